import json
import os
from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace

from agent.session.description import describe
from covey.errors import Corrupt, FailedPrecondition
from covey.identity import NodeIdentity, new_key, node_identity
from covey.model.nodes import node_config
from covey.model.specs import GenericResource, Resources
from covey.model.states import Availability
from node import lock, membership
from node.daemon import renewal_due
from node.membership import HostMembership
from node.new_cluster import cluster_spec, create_cluster
from node.settings import DaemonSettings

NOW_NS = 1_700_000_000_000_000_000


def an_identity() -> NodeIdentity:
    spec = cluster_spec((), 0, 0)
    return create_cluster(spec, new_key(), "m1", Availability.ACTIVE, Random(7), NOW_NS).identity


def joined(state: Path) -> tuple[HostMembership, NodeIdentity]:
    identity = an_identity()
    record = HostMembership(cluster_id=identity.identity.cluster_id, managers=("10.0.0.1:2377",))
    state.mkdir(parents=True)
    membership.save(state, record)
    node_identity.save(membership.identity_dir(state), identity)
    return record, identity


def test_a_host_is_in_a_cluster_once_it_has_a_certificate(tmp_path: Path) -> None:
    state = tmp_path / "state"
    record, identity = joined(state)
    assert membership.load(state) == (record, identity)
    (membership.identity_dir(state) / "certificate.pem").unlink()
    assert membership.load(state) is None


def test_leaving_deletes_the_state_but_keeps_images_and_volumes(tmp_path: Path) -> None:
    state, run = tmp_path / "state", tmp_path / "run"
    joined(state)
    run.mkdir()
    for folder in ("manager", "agent", "images", "volumes"):
        (state / folder).mkdir()
        (state / folder / "content").touch()
    membership.begin_leave(state)
    membership.forget(state, run)
    assert not membership.is_leaving(state)
    assert sorted(path.name for path in state.iterdir()) == ["identity", "images", "volumes"]
    membership.forget(state, run)  # once more, after an interruption


def test_records_of_two_clusters_are_not_mixed(tmp_path: Path) -> None:
    state = tmp_path / "state"
    joined(state)
    membership.save(state, HostMembership(cluster_id="another"))
    with pytest.raises(Corrupt, match="another"):
        membership.load(state)
    (state / "node.json").write_text("{")
    with pytest.raises(Corrupt, match=r"node\.json"):
        membership.load(state)


def test_the_processes_can_read_coveyds_configuration(tmp_path: Path) -> None:
    settings = DaemonSettings(
        state_dir=str(tmp_path / "s"), run_dir=str(tmp_path), node_name="m1", memory="2g", cpus=0.5
    )
    identity = an_identity()
    record = HostMembership(cluster_id=identity.identity.cluster_id, advertise_address="10.0.0.1")
    config = membership.node_config(settings, record, identity)
    assert (config.memory_bytes, config.nano_cpus) == (2 * 1024**3, 500_000_000)
    path = membership.write_config(config)
    assert path.stat().st_mode & 0o777 == 0o600
    assert node_config.load(path) == config


def test_the_error_of_a_second_coveyd_names_the_first(tmp_path: Path) -> None:
    held = lock.acquire(tmp_path / "run", "run-dir")
    with pytest.raises(FailedPrecondition, match=r"process \d+.*--run-dir"):
        lock.acquire(tmp_path / "run", "run-dir")
    os.close(held)
    os.close(lock.acquire(tmp_path / "run", "run-dir"))


def test_a_certificate_is_renewed_within_its_lifetime() -> None:
    identity = an_identity()
    life = identity.not_after_ns - identity.not_before_ns
    assert not renewal_due(identity, 0.5, identity.not_before_ns + life // 2 - 1)
    assert renewal_due(identity, 0.5, identity.not_before_ns + life // 2)


def test_the_resources_of_a_host_reach_the_managers(tmp_path: Path) -> None:
    member = joined(tmp_path / "state")
    settings = DaemonSettings(
        state_dir=str(tmp_path / "state"),
        run_dir=str(tmp_path),
        node_name="m1",
        generic_resource=("gpu=a", "ssd=3"),
        label=("rack=r7", "fast"),
    )
    config = node_config.load(membership.write_config(membership.node_config(settings, *member)))
    described = describe(config, "host", "amd64", 2, 1 << 30, "1")
    assert described.resources == Resources(
        nano_cpus=2 * 10**9,
        memory_bytes=1 << 30,
        generic=(GenericResource("gpu", "a", 1), GenericResource("ssd", count=3)),
    )
    assert described.engine_labels == {"rack": "r7", "fast": ""}


def test_a_host_without_a_cluster_configures_the_gateway(tmp_path: Path) -> None:
    settings = DaemonSettings(run_dir=str(tmp_path), node_name="m1", docker_socket="/run/x/docker.sock")
    path = membership.write_config(membership.host_config(settings))
    assert path.name == "host.json"
    config = node_config.load(path)
    assert (config.node_id, config.node_name, config.docker_socket) == ("", "m1", "/run/x/docker.sock")


def test_older_versions_can_read_the_record_unless_it_has_a_listen_address(tmp_path: Path) -> None:
    state = tmp_path / "state"
    record, _ = joined(state)
    assert "listen_address" not in (state / "node.json").read_text()
    released = {"format", "cluster_id", "advertise_address", "data_address", "managers", "vxlan_port"}
    membership.save(state, replace(record, advertise_interface="eth0", advertise_is_local=True))
    assert json.loads((state / "node.json").read_text()).keys() == released
    changed = replace(record, listen_address="10.0.0.1", data_interface="eth1", control_port=5000)
    membership.save(state, changed)
    found = membership.load(state)
    assert found is not None
    assert found[0] == changed


class LaterConfig(node_config.NodeConfig, frozen=True):
    later: int = 3


def test_older_processes_can_read_their_configuration_unless_a_later_setting_is_set(tmp_path: Path) -> None:
    path = membership.write_config(LaterConfig("/state", str(tmp_path)))
    assert node_config.load(path) == node_config.NodeConfig("/state", str(tmp_path))
    assert list(json.loads(path.read_text()))[-1] == "container_log", "the last field of release 0.3.0"
    membership.write_config(LaterConfig("/state", str(tmp_path), later=0))
    assert json.loads(path.read_text())["later"] == 0
