"""The commands of the docs' pages that need a running cluster, run on the cluster of the test run."""

from pathlib import Path

import pytest

from tests.support.dev_cluster import DevCluster
from tests.support.pages import ON_A_CLUSTER, check_output, run_commands

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


@pytest.mark.parametrize("page", ON_A_CLUSTER, ids=lambda page: page.name)
def test_the_commands_of_a_page(page: Path, dev: DevCluster) -> None:
    check_output(page, run_commands(page, dev.paths))
