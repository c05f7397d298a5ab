"""The commands of the docs' pages that make a cluster and remove it, run one page after another."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import cluster
from devcluster.paths import ClusterPaths
from tests.support.campaign import in_campaign
from tests.support.pages import WITH_THEIR_OWN, check_output, run_commands

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

# `make test` does what these pages say in `test_managers.py`, `test_managers_lost.py`, `test_dev_commands.py` and
# `test_templates_and_resources.py`.
SLOW = (
    "recover-from-lost-quorum.md",
    "run-several-managers.md",
    "try-on-one-machine.md",
    "reserve-generic-resources.md",
)
PAGES = [in_campaign(page) if page.name in SLOW else page for page in WITH_THEIR_OWN]


@pytest.fixture
def paths() -> Iterator[ClusterPaths]:
    paths = ClusterPaths(f"t{os.getpid()}")
    yield paths
    if paths.root.exists():
        cluster.down(paths)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_the_commands_of_a_page(page: Path, paths: ClusterPaths) -> None:
    check_output(page, run_commands(page, paths))
    assert not paths.root.exists(), "it ends with what removes its cluster"
