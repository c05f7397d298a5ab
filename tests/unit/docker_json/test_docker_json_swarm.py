"""Tests secrets, configs, the cluster and the engine against JSON as Docker writes it."""

import json
from base64 import b64decode
from typing import Any

from cryptography import x509

from covey import docker_json
from covey.client.views import ClusterStatus, ManagerStatus, Reachability
from covey.identity.certificates import create_root
from covey.model.objects import (
    Cluster,
    FileVersion,
    Meta,
    Node,
    NodeDescription,
    NodeStatus,
    RootCa,
    StoredFile,
    Task,
    TaskStatus,
)
from covey.model.specs import ClusterSpec, Platform, Resources, StoredFileSpec
from covey.model.states import FileKind, NodeRole, TaskState

SECOND = 1_000_000_000
BASE = {
    "Version": {"Index": 7},
    "CreatedAt": "1970-01-01T00:00:01Z",
    "UpdatedAt": "1970-01-01T00:00:02.5Z",
}
META = Meta(7, SECOND, 2_500_000_000)
ROOT = create_root("c1", 1_795_217_021 * SECOND).certificate_pem.decode()
CLUSTER = Cluster(
    id="c1",
    meta=META,
    spec=ClusterSpec(address_pools=("10.0.0.0/8",), subnet_prefix_length=24, vxlan_port=4789),
    root_ca=RootCa(certificate_pem=ROOT),
)
NODE = Node(
    id="m1",
    description=NodeDescription(
        "host-1", Platform("linux", "arm64"), Resources(2 * SECOND, 1024), "0.1.0", {"disk": "ssd"}
    ),
    status=NodeStatus(address="10.9.0.1"),
    role=NodeRole.MANAGER,
)
STATUS = ClusterStatus(
    (ManagerStatus("m1", "host-1", "10.9.0.1:2377", True, True, Reachability.REACHABLE),), has_quorum=True
)


def written(value: Any) -> Any:
    return json.loads(docker_json.encode(value))


def test_secret() -> None:
    file = StoredFile("f1", META, StoredFileSpec(FileKind.SECRET, "pw", {"a": "b"}), (FileVersion(1, 3),))
    assert written(docker_json.secret(file)) == {
        "ID": "f1",
        **BASE,
        "Spec": {"Name": "pw", "Labels": {"a": "b"}},
    }


def test_config() -> None:
    file = StoredFile("f1", META, StoredFileSpec(FileKind.CONFIG, "app", templated=True))
    assert written(docker_json.config(file, b"abc")) == {
        "ID": "f1",
        **BASE,
        "Spec": {"Name": "app", "Labels": {}, "Data": "YWJj", "Templating": {"Name": "golang"}},
    }


def test_swarm() -> None:
    found = written(docker_json.swarm(CLUSTER, docker_json.DockerJoinTokens("w", "m")))
    tls = found.pop("TLSInfo")
    assert found == {
        "ID": "c1",
        **BASE,
        "Spec": {
            "Name": "default",
            "Labels": {},
            "Orchestration": {"TaskHistoryRetentionLimit": 5},
            "Raft": {
                "SnapshotInterval": 10_000,
                "KeepOldSnapshots": 1,
                "LogEntriesForSlowFollowers": 500,
                "ElectionTick": 16,
                "HeartbeatTick": 2,
            },
            "Dispatcher": {"HeartbeatPeriod": SECOND},
            "CAConfig": {"NodeCertExpiry": 90 * 86_400 * SECOND},
            "TaskDefaults": {},
            "EncryptionConfig": {"AutoLockManagers": False},
        },
        "RootRotationInProgress": False,
        "DefaultAddrPool": ["10.0.0.0/8"],
        "SubnetSize": 24,
        "DataPathPort": 4789,
        "JoinTokens": {"Worker": "w", "Manager": "m"},
    }
    root = x509.load_pem_x509_certificate(tls["TrustRoot"].encode())
    assert b64decode(tls["CertIssuerSubject"]) == root.subject.public_bytes()
    assert tls["CertIssuerPublicKey"].startswith("MFkw")  # a key of P-256
    assert "JoinTokens" not in written(docker_json.swarm(CLUSTER))


def test_nodes_trust_the_root_of_the_cluster() -> None:
    """`docker node ls` shows a TLS status of Ready if both are equal."""
    cluster = written(docker_json.info(NODE, CLUSTER, 1, STATUS))["Swarm"]["Cluster"]
    node = written(docker_json.node(NODE, cluster=CLUSTER))
    assert node["Description"]["TLSInfo"] == cluster["TLSInfo"] != {}


def test_info_of_a_manager() -> None:
    states = (TaskState.RUNNING, TaskState.FAILED, TaskState.PREPARING)
    tasks = [Task(status=TaskStatus(state)) for state in states]
    found = written(
        docker_json.info(NODE, CLUSTER, 3, STATUS, tasks, now_ns=SECOND, kernel="6.1.0", system="Debian 12")
    )
    about = {
        "ID": "m1",
        "Name": "host-1",
        "NCPU": 2,
        "MemTotal": 1024,
        "Architecture": "aarch64",
        "OSType": "linux",
        "Labels": ["disk=ssd"],
        "ServerVersion": "0.1.0",
        "Containers": 2,
        "ContainersRunning": 1,
        "ContainersStopped": 1,
        "KernelVersion": "6.1.0",
        "OperatingSystem": "Debian 12",
        "SystemTime": "1970-01-01T00:00:01Z",
        "Warnings": None,
    }
    assert found.items() >= about.items()
    assert "overlay" in found["Plugins"]["Network"]
    del found["Swarm"]["Cluster"]
    assert found["Swarm"] == {
        "NodeID": "m1",
        "NodeAddr": "10.9.0.1",
        "LocalNodeState": "active",
        "ControlAvailable": True,
        "Error": "",
        "RemoteManagers": [{"NodeID": "m1", "Addr": "10.9.0.1:2377"}],
        "Nodes": 3,
        "Managers": 1,
    }


def test_info_without_a_quorum_says_so() -> None:
    status = ClusterStatus(advice=("start manager host-2",))
    assert written(docker_json.info(NODE, CLUSTER, 3, status))["Swarm"]["Error"] == "start manager host-2"


def test_version() -> None:
    found = written(docker_json.version(NODE, "6.1.0"))
    [engine] = found.pop("Components")
    assert found == {
        "Platform": {"Name": "Covey"},
        "Version": "0.1.0",
        "ApiVersion": "1.50",
        "MinAPIVersion": "1.24",
        "GitCommit": "",
        "GoVersion": "",
        "Os": "linux",
        "Arch": "arm64",
        "KernelVersion": "6.1.0",
    }
    assert (engine["Name"], engine["Version"], engine["Details"]["ApiVersion"]) == ("Engine", "0.1.0", "1.50")
