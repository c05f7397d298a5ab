"""The commands of each section of the manual work, and print what it shows. `tests/support/manual` has the rules."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.support.clusters.dev_cluster import DevCluster, remove_cluster
from tests.support.manual.running import run, script_of
from tests.support.manual.sections import Section, sections

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]


def cases(wanted: Callable[[Section], bool]) -> list[object]:
    return [
        pytest.param(each, id=each.name, marks=() if each.settings.ci else pytest.mark.campaign)
        for each in sections()
        if wanted(each)
    ]


def needs_its_own(section: Section) -> bool:
    return section.makes_its_cluster or section.settings.cluster is not None


@pytest.fixture
def paths() -> Iterator[ClusterPaths]:
    paths = ClusterPaths(f"s{os.getpid()}")
    yield paths
    if paths.root.exists():
        remove_cluster(paths)


@pytest.mark.parametrize("section", cases(lambda each: not needs_its_own(each)))
def test_on_the_shared_cluster(section: Section, dev: DevCluster, tmp_path: Path) -> None:
    run(section, dev.paths, tmp_path)


@pytest.mark.parametrize("section", cases(needs_its_own))
def test_on_a_new_cluster(section: Section, paths: ClusterPaths, tmp_path: Path) -> None:
    script_of(section)  # refuses before a cluster is made
    if section.settings.cluster is not None:
        config = DevClusterConfig(**section.settings.cluster)
        cluster.up(paths, config, lambda _step: None)
        made = DevCluster(paths, config)
        made.until_agents_answer()
        made.until_gateways_answer()
    run(section, paths, tmp_path)
