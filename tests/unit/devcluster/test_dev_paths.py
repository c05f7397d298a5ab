"""Tests the names, addresses and saved configurations of dev clusters."""

from pathlib import Path

import pytest

from covey.errors import Corrupt, InvalidArgument, NotFound
from devcluster import cluster_config, cluster_lock
from devcluster import paths as places
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths, address_of, ipv6_of


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ClusterPaths:
    monkeypatch.setattr(places, "BASE", tmp_path / "base")
    return ClusterPaths("t")


@pytest.mark.parametrize("name", ["", "a" * 21, "Dev", "1st", "a/b", "..", "a-", "a b", "ä"])
def test_invalid_names_are_refused(name: str) -> None:
    with pytest.raises(InvalidArgument, match="not a valid cluster name"):
        ClusterPaths(name)


def test_socket_paths_fit_into_a_socket_address() -> None:
    longest = ClusterPaths("a" * 20)
    assert len(str(longest.socket("w250"))) < 100


def test_addresses_are_different_and_stable() -> None:
    assert address_of("m1") == "10.77.1.1"
    assert address_of("w250") == "10.77.2.250"
    members = ["registry", "outside", "m1", "m20", "w1", "w250"]
    assert len({address_of(member) for member in members}) == len(members)
    assert ipv6_of("m1") == "fd77::1:1"
    assert ipv6_of("w250") == "fd77::2:250"
    assert ipv6_of("outside") == "fd77::3"
    assert len({ipv6_of(member) for member in members}) == len(members)


@pytest.mark.parametrize("node", ["", "m", "m0", "x1", "w01", "w1 ", "W1"])
def test_a_missing_node(node: str) -> None:
    with pytest.raises(NotFound, match="unknown node"):
        address_of(node)


@pytest.mark.parametrize("node", ["m21", "w251", "w999"])
def test_too_many_nodes(node: str) -> None:
    with pytest.raises(InvalidArgument, match="at most"):
        address_of(node)


def test_a_saved_configuration_can_be_loaded(place: ClusterPaths) -> None:
    asked = DevClusterConfig(1, 5, ("80", "9000-9001"), ("w1:gpu=a", "w5:ssd=3", "w1:gpu=b"))
    cluster_config.save(place, asked)
    assert cluster_config.load(place) == asked
    assert [found.name for found in places.clusters_of_checkout()] == ["t"]


def test_a_missing_configuration(place: ClusterPaths) -> None:
    with pytest.raises(NotFound, match="covey dev up --name t"):
        cluster_config.load(place)


@pytest.mark.parametrize(
    "text", ["", "[]", "{}", '{"format": 1}', '{"format": 2}', '{"format": 1, "managers": "x"}']
)
def test_the_error_for_a_corrupt_configuration_names_the_file_and_the_remedy(
    place: ClusterPaths, text: str
) -> None:
    place.root.mkdir(parents=True)
    place.config_file.write_text(text)
    with pytest.raises(Corrupt, match=r"cluster\.json.*covey dev down"):
        cluster_config.load(place)


def test_invalid_sizes_are_refused() -> None:
    for managers, workers in ((0, 1), (21, 1), (1, -1), (1, 251)):
        with pytest.raises(InvalidArgument):
            DevClusterConfig(managers, workers)


def test_generic_resources_of_nodes() -> None:
    asked = DevClusterConfig(1, 2, generic=("w1:gpu=a", "w2:ssd=3", "w1:gpu=b:c"))
    assert [asked.generic_of(node) for node in asked.nodes] == [[], ["gpu=a", "gpu=b:c"], ["ssd=3"]]


@pytest.mark.parametrize("offer", ["gpu=1", "w3:gpu=1", "w1:gpu", "w1:=1"])
def test_invalid_generic_resources_are_refused(offer: str) -> None:
    with pytest.raises((InvalidArgument, NotFound), match=r"NODE:KIND|no node|gpu|kind"):
        DevClusterConfig(1, 2, generic=(offer,))


def test_the_lock_is_taken_again_if_the_cluster_was_removed_meanwhile(place: ClusterPaths) -> None:
    with cluster_lock.locked(place):
        place.lock.unlink()
        place.root.rmdir()
    with cluster_lock.locked(place):
        assert place.lock.exists()
