"""The commands of the docs' pages that make a cluster and remove it, run one page after another."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster.paths import ClusterPaths
from tests.support.clusters.dev_cluster import remove_cluster
from tests.support.commands.pages import WITH_THEIR_OWN, check_output, run_commands
from tests.support.runs.campaign import in_campaign

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

# Only the campaign runs these pages. CI has short cases of most of their features: `test_managers.py`,
# `test_managers_lost.py`, `test_faults.py`, `test_templates_and_resources.py` and `test_awaited_backups.py`.
SLOW = (
    "first-cluster.md",
    "keep-a-standby.md",
    "recover-a-cluster.md",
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
        remove_cluster(paths)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_the_commands_of_a_page(page: Path, paths: ClusterPaths) -> None:
    check_output(page, run_commands(page, paths))
    assert not paths.root.exists(), "it ends with what removes its cluster"
