"""The commands of the docs' pages that need a running cluster, typed on the cluster of the test run."""

from pathlib import Path

import pytest

from tests.support.dev_cluster import DevCluster
from tests.support.pages import EXPECTED, ON_A_CLUSTER, RUN, look_at, typed

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


@pytest.mark.parametrize("page", ON_A_CLUSTER, ids=lambda page: page.name)
def test_the_commands_of_a_page(page: Path, dev: DevCluster) -> None:
    said = typed(page, dev.paths)
    dev.power_on()
    for row in dev.rows("node", "ls"):
        for label in row["spec"]["labels"]:  # type: ignore[index]
            dev.covey("node", "update", "--label-rm", label, str(row["id"]))
    look_at(page, said)


def test_every_page_that_is_run_is_looked_at() -> None:
    assert {page.name for page in RUN} == set(EXPECTED)
