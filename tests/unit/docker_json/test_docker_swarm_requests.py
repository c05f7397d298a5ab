"""What Docker's clients send for the cluster, in Covey's settings, and what a host tells them about itself."""

import json
from typing import Any

import pytest
from msgspec.structs import replace

from covey import docker_json
from covey.client.daemon import DaemonInfo
from covey.docker_json import DockerSwarmSpec
from covey.docker_json.parse import decode
from covey.docker_json.parse.swarm import DockerSwarmInit, DockerSwarmJoin, availability, cluster_spec
from covey.docker_json.swarm import DockerEncryption
from covey.errors import InvalidArgument
from covey.model.objects import Cluster
from covey.model.specs import ClusterSpec
from covey.model.states import Availability, NodeRole

SECOND = 1_000_000_000
PRESENT = ClusterSpec(
    heartbeat_period_ms=7000, task_history_per_slot=3, tunnel_rotation_ns=9, address_pools_ipv6=("fd00::/48",)
)


def laid_over(**wanted: Any) -> ClusterSpec:
    return cluster_spec(decode(json.dumps(wanted).encode(), DockerSwarmSpec), PRESENT)


def test_what_docker_writes_for_a_cluster_changes_nothing() -> None:
    shown = json.loads(docker_json.encode(docker_json.swarm(Cluster(spec=PRESENT))))["Spec"]
    assert laid_over(**shown) == PRESENT
    assert laid_over() == PRESENT


def test_only_what_is_given_changes() -> None:
    changed = laid_over(
        Orchestration={"TaskHistoryRetentionLimit": -7},
        Dispatcher={"HeartbeatPeriod": 2 * SECOND},
        CAConfig={"NodeCertExpiry": 3600 * SECOND},
    )
    expected = replace(
        PRESENT, task_history_per_slot=-1, heartbeat_period_ms=2000, node_certificate_ns=3600 * SECOND
    )
    assert changed == expected
    assert laid_over(Orchestration={"TaskHistoryRetentionLimit": 0}).task_history_per_slot == 0
    assert laid_over(Dispatcher={"HeartbeatPeriod": 5}).heartbeat_period_ms == 1, "too short, not absent"


def test_tuning_of_raft_is_kept_and_changes_nothing_else() -> None:
    raft = {"SnapshotInterval": 10_000, "KeepOldSnapshots": 0, "ElectionTick": 10, "HeartbeatTick": 1}
    changed = laid_over(Raft=raft)
    assert replace(changed, docker=None) == PRESENT
    shown = json.loads(docker_json.encode(docker_json.swarm(Cluster(spec=changed))))["Spec"]
    assert raft.items() <= shown["Raft"].items()


@pytest.mark.parametrize(
    ("wanted", "says"),
    [
        ({"CAConfig": {"ExternalCAs": [{"Protocol": "cfssl", "URL": "https://ca"}]}}, "--external-ca"),
        ({"CAConfig": {"ForceRotate": -1}}, "ForceRotate -1 is out of range"),
        ({"Raft": {"SnapshotInterval": -5}}, "SnapshotInterval -5 is out of range"),
        ({"TaskDefaults": {"LogDriver": {"Name": "syslog"}}}, "--log-driver for each service"),
        ({"Name": "prod"}, "'prod'"),
    ],
)
def test_settings_that_covey_lacks_are_refused(wanted: dict[str, Any], says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        laid_over(**wanted)


def test_what_docker_sends_to_create_and_join() -> None:
    body = {
        "ListenAddr": "0.0.0.0:2377",
        "AdvertiseAddr": "eth0",
        "DefaultAddrPool": None,
        "ForceNewCluster": False,
        "Spec": {"Labels": None, "Raft": {"ElectionTick": 0, "HeartbeatTick": 0}, "CAConfig": {}},
        "AutoLockManagers": False,
        "Availability": "active",
        "SubnetSize": 24,
    }
    wanted = decode(json.dumps(body).encode(), DockerSwarmInit)
    assert (wanted.AdvertiseAddr, wanted.DefaultAddrPool, wanted.SubnetSize) == ("eth0", (), 24)
    assert cluster_spec(wanted.settings, ClusterSpec()) == ClusterSpec()
    assert cluster_spec(replace(wanted, AutoLockManagers=True).settings, ClusterSpec()).autolock


@pytest.mark.parametrize(("sent", "autolock"), [(None, True), (True, True), (False, False)])
def test_only_an_update_that_says_so_turns_autolock_off(sent: bool | None, autolock: bool) -> None:
    wanted = DockerSwarmSpec(EncryptionConfig=DockerEncryption(sent))
    assert cluster_spec(wanted, ClusterSpec(autolock=True)).autolock is autolock
    join = decode(b'{"remoteAddrs": ["m1:2377"], "joinToken": "t"}', DockerSwarmJoin)
    assert (join.RemoteAddrs, join.JoinToken) == (("m1:2377",), "t")
    assert (availability(""), availability("drain")) == (Availability.ACTIVE, Availability.DRAIN)
    with pytest.raises(InvalidArgument, match="'off' is unknown; use active, pause or drain"):
        availability("off")


@pytest.mark.parametrize(
    ("host", "state"),
    [
        (DaemonInfo(), "inactive"),
        (DaemonInfo(under_way="`covey join`"), "pending"),
        (DaemonInfo(problem="a file is damaged"), "error"),
        (DaemonInfo(node_id="n1", under_way="`covey leave`"), "active"),
    ],
)
def test_the_state_of_a_host(host: DaemonInfo, state: str) -> None:
    assert docker_json.swarm_info_of_host(host).LocalNodeState == state


def test_what_a_worker_knows_about_its_cluster() -> None:
    worker = DaemonInfo(node_id="n1", cluster_id="c1", managers=("m1:2377",), advertise_address="10.0.0.2")
    assert json.loads(docker_json.encode(docker_json.swarm_info_of_host(worker))) == {
        "NodeID": "n1",
        "NodeAddr": "10.0.0.2",
        "LocalNodeState": "active",
        "ControlAvailable": False,
        "Error": "",
        "RemoteManagers": [{"NodeID": "", "Addr": "m1:2377"}],
    }
    manager = docker_json.swarm_info_of_host(replace(worker, role=NodeRole.MANAGER), "no quorum")
    assert (manager.ControlAvailable, manager.Error) == (True, "no quorum")
    alone = json.loads(docker_json.encode(docker_json.swarm_info_of_host(DaemonInfo())))
    assert alone["RemoteManagers"] is None
