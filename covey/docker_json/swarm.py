"""The cluster in Docker's JSON, which calls it a swarm."""

from msgspec.structs import asdict, replace

from covey import limits
from covey.client.daemon import DaemonInfo
from covey.client.views import ClusterStatus
from covey.model.objects import Cluster, Node
from covey.model.specs import DockerSettings
from covey.model.states import NodeRole

from .common import DockerDriver, DockerObject, DockerPart, always, stored
from .trust import DockerTlsInfo, cluster_tls_info


class DockerOrchestration(DockerPart, frozen=True):
    """How many ended tasks are kept in each slot."""

    TaskHistoryRetentionLimit: int | None = None


class DockerRaft(DockerPart, frozen=True):
    """The settings of Raft. What clients set is shown, and has no effect."""

    SnapshotInterval: int = 0
    KeepOldSnapshots: int | None = None
    LogEntriesForSlowFollowers: int = 0
    ElectionTick: int = always(0)
    HeartbeatTick: int = always(0)


RAFT = DockerRaft(
    SnapshotInterval=limits.log_entries_between_snapshots,
    KeepOldSnapshots=limits.snapshots_kept - 1,
    LogEntriesForSlowFollowers=limits.log_entries_kept_for_followers,
    ElectionTick=limits.raft_election_ticks,
    HeartbeatTick=limits.raft_heartbeat_ticks,
)


class DockerDispatcher(DockerPart, frozen=True):
    """How often nodes report to the managers."""

    HeartbeatPeriod: int = 0


class DockerExternalCa(DockerPart, frozen=True):
    """A certificate authority outside the cluster. Covey uses none."""

    Protocol: str = always("")
    URL: str = always("")


class DockerCaConfig(DockerPart, frozen=True):
    """For how long certificates of nodes are valid. Another `ForceRotate`, or a root with its key, starts a rotation."""

    NodeCertExpiry: int = 0
    ExternalCAs: tuple[DockerExternalCa, ...] = ()
    SigningCACert: str = ""
    SigningCAKey: str = ""
    ForceRotate: int = 0


class DockerTaskDefaults(DockerPart, frozen=True):
    """Defaults for tasks. Covey has none, and refuses them."""

    LogDriver: DockerDriver | None = None


class DockerEncryption(DockerPart, frozen=True):
    """Whether a manager needs the unlock key to start. An update without the field keeps it as it is."""

    AutoLockManagers: bool | None = None


class DockerSwarmSpec(DockerPart, frozen=True):
    """The settings of the cluster."""

    Name: str = ""
    Labels: dict[str, str] = always({})
    Orchestration: DockerOrchestration = always(DockerOrchestration())
    Raft: DockerRaft = always(DockerRaft())
    Dispatcher: DockerDispatcher = always(DockerDispatcher())
    CAConfig: DockerCaConfig = always(DockerCaConfig())
    TaskDefaults: DockerTaskDefaults = always(DockerTaskDefaults())
    EncryptionConfig: DockerEncryption = always(DockerEncryption())


class DockerJoinTokens(DockerPart, frozen=True):
    """The tokens with which hosts join."""

    Worker: str = always("")
    Manager: str = always("")


class DockerCluster(DockerObject, frozen=True):
    """The cluster, as `GET /info` has it."""

    Spec: DockerSwarmSpec = always(DockerSwarmSpec())
    TLSInfo: DockerTlsInfo = always(DockerTlsInfo())
    RootRotationInProgress: bool = always(False)
    DefaultAddrPool: tuple[str, ...] = always(())
    SubnetSize: int = always(0)
    DataPathPort: int = always(0)


class DockerSwarm(DockerCluster, frozen=True):
    """The cluster, as `GET /swarm` has it."""

    JoinTokens: DockerJoinTokens | None = None


class DockerPeer(DockerPart, frozen=True):
    """A manager."""

    NodeID: str = always("")
    Addr: str = always("")


class DockerSwarmInfo(DockerPart, frozen=True):
    """What a node knows about its cluster."""

    NodeID: str = always("")
    NodeAddr: str = always("")
    LocalNodeState: str = always("inactive")
    ControlAvailable: bool = always(False)
    Error: str = always("")
    RemoteManagers: tuple[DockerPeer, ...] | None = always(None)
    Nodes: int = 0
    Managers: int = 0
    Cluster: DockerCluster | None = None


def swarm(cluster: Cluster, tokens: DockerJoinTokens | None = None) -> DockerSwarm:
    """Translate the cluster for `GET /swarm`. The join tokens are only there if they are given."""
    return DockerSwarm(**asdict(_cluster(cluster)), JoinTokens=tokens)


def swarm_info(node: Node, cluster: Cluster, nodes: int, status: ClusterStatus) -> DockerSwarmInfo:
    """Translate what `node` knows about its cluster of that many `nodes`."""
    manager = node.role is NodeRole.MANAGER
    own = next((each.address for each in status.managers if each.node_id == node.id), "")
    return DockerSwarmInfo(
        NodeID=node.id,
        NodeAddr=node.status.address or own.rpartition(":")[0].strip("[]"),  # until its agent has connected
        LocalNodeState="active",
        ControlAvailable=manager,
        Error="" if status.has_quorum else "; ".join(status.advice) or "the managers have no quorum",
        RemoteManagers=tuple(DockerPeer(each.node_id, each.address) for each in status.managers),
        Nodes=nodes if manager else 0,
        Managers=len(status.managers) if manager else 0,
        Cluster=_cluster(cluster) if manager else None,
    )


def swarm_info_of_host(host: DaemonInfo, problem: str = "") -> DockerSwarmInfo:
    """Translate what a host knows about its cluster without a manager. `problem` is why none answers, if one should."""
    if host.locked:
        return DockerSwarmInfo(LocalNodeState="locked", Error=host.problem)
    if host.node_id:
        state = "active"
    elif host.problem:
        state = "error"
    else:
        state = "pending" if host.under_way else "inactive"
    return DockerSwarmInfo(
        NodeID=host.node_id,
        NodeAddr=host.advertise_address,
        LocalNodeState=state,
        ControlAvailable=bool(host.node_id) and host.role is NodeRole.MANAGER,
        Error=problem or host.problem,
        RemoteManagers=tuple(DockerPeer(Addr=address) for address in host.managers) or None,
    )


def _cluster(cluster: Cluster) -> DockerCluster:
    spec, kept = cluster.spec, cluster.spec.docker or DockerSettings()
    return DockerCluster(
        *stored(cluster.id, cluster.meta),
        Spec=DockerSwarmSpec(
            Name="default",
            Labels=kept.labels,
            Orchestration=DockerOrchestration(spec.task_history_per_slot),
            Raft=replace(RAFT, **{name: kept.raft[name] for name in kept.raft.keys() & asdict(RAFT)}),
            Dispatcher=DockerDispatcher(spec.heartbeat_period_ms * 1_000_000),
            CAConfig=DockerCaConfig(spec.node_certificate_ns, ForceRotate=cluster.root_rotation.force_rotate),
            EncryptionConfig=DockerEncryption(bool(spec.autolock)),
        ),
        TLSInfo=cluster_tls_info(cluster),
        RootRotationInProgress=cluster.root_rotation.in_progress,
        DefaultAddrPool=spec.address_pools + spec.address_pools_ipv6,
        SubnetSize=spec.subnet_prefix_length,
        DataPathPort=spec.vxlan_port,
    )
