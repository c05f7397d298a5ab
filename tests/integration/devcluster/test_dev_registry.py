"""Tests the registry of dev clusters and its sample images."""

import fcntl
import json
import os
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import cluster_lock, members, namespaces, registry, sweep
from devcluster.fabric import Fabric, default_publish
from devcluster.images import samples
from devcluster.paths import REGISTRY, ClusterPaths

pytestmark = pytest.mark.root

WRITTEN = {"demo-web-1", "demo-web-2", "demo-tools-1", "demo-redis-1", "stamp"}


@pytest.fixture(scope="module")
def place() -> Iterator[ClusterPaths]:
    place = ClusterPaths(f"tr{os.getpid()}")
    with cluster_lock.locked(place):
        sweep.clear(place)
        Fabric(place).build(default_publish)
        Fabric(place).plug("w1")
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv(
                "REGISTRY_AUTH_FILE", "/no/such/auth.json"
            )  # skopeo's, and no setting of the registry
            registry.start(place)
        registry.push_samples(place)
    yield place
    with cluster_lock.locked(place):
        sweep.remove(place)


def inspected(place: ClusterPaths, reference: str) -> dict[str, object]:
    image = f"docker://{place.registry}/{reference}"
    argv = ["skopeo", "inspect", "--tls-verify=false", "--config", image]
    return dict(json.loads(namespaces.run(place.netns("w1"), argv))["config"])


def test_the_catalogue(place: ClusterPaths) -> None:
    assert registry.catalogue(place) == ["demo/redis", "demo/tools", "demo/web"]


def test_a_node_can_read_the_images_over_the_fabric(place: ClusterPaths) -> None:
    assert inspected(place, "demo/web:2")["Entrypoint"] == ["/bin/serve"]
    assert inspected(place, "demo/tools:1")["Cmd"] == ["/bin/idle"]


def test_starting_it_again_changes_nothing(place: ClusterPaths) -> None:
    before = members.processes_of_member(place, REGISTRY)
    registry.start(place)
    registry.push_samples(place)
    assert members.processes_of_member(place, REGISTRY) == before


def test_a_later_registry_has_the_same_images_without_a_push(place: ClusterPaths) -> None:
    later = ClusterPaths(f"tl{os.getpid()}")
    with cluster_lock.locked(later):
        try:
            Fabric(later).build(default_publish)
            Fabric(later).plug("w1")
            registry.start(later)
            with pytest.MonkeyPatch.context() as without_skopeo:
                without_skopeo.setenv("PATH", "/nonexistent")
                registry.push_samples(later)
            assert [inspected(later, each) for each in samples.available()] == [
                inspected(place, each) for each in samples.available()
            ]
        finally:
            sweep.remove(later)


@pytest.mark.campaign
def test_only_one_process_writes_images_at_a_time(tmp_path: Path) -> None:
    folder = tmp_path / "images"
    (folder / "old").mkdir(parents=True)
    with (tmp_path / "images.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # the other one is at work
        writing = threading.Thread(target=samples.write_all, args=(folder,))
        writing.start()
        writing.join(1.0)
        assert (folder / "old").exists()
        assert writing.is_alive()
    writing.join()
    assert {path.name for path in folder.iterdir()} == WRITTEN


@pytest.mark.campaign
def test_written_images_are_kept_while_current(tmp_path: Path) -> None:
    samples.write_all(tmp_path)
    before = (tmp_path / "demo-tools-1" / "index.json").stat().st_mtime_ns
    samples.write_all(tmp_path)
    assert (tmp_path / "demo-tools-1" / "index.json").stat().st_mtime_ns == before
    assert {path.name for path in tmp_path.iterdir()} == WRITTEN
