"""The events and effects of the dispatcher's state machine (`sessions`).

Events say what has happened; effects say what the dispatcher has to do.
"""

from dataclasses import dataclass, field

from covey.model.assignments import (
    Assignments,
    KeptVolumes,
    NamedVolumes,
    ProxyCertificates,
    TaskReport,
    VolumeReport,
)
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import ClusterVersion, NodeDescription, NodeHost, NodeTrust
from covey.model.services.autoscaling import UsageSample
from covey.model.states import NodeRole, NodeState
from covey.model.updates.error_limits import RouteAnswers
from manager.store.transaction import Commit


@dataclass(frozen=True, slots=True)
class Registered:
    """An agent opened a session. `last_seen` is the newest version it has seen; `tables` are the versions it has."""

    session_id: str
    node_id: str
    address: str
    description: NodeDescription
    last_seen: ClusterVersion
    tables: tuple[tuple[str, ClusterVersion], ...] = ()
    digests: tuple[tuple[str, bytes], ...] = ()
    certificates_digest: bytes = b""


@dataclass(frozen=True, slots=True)
class SessionClosed:
    """A session's stream has ended."""

    session_id: str


@dataclass(frozen=True, slots=True)
class HeartbeatReceived:
    """An agent sent a heartbeat. `versions` are as in `TableVersionsApplied`."""

    session_id: str
    sent_ns: int = 0
    clock_offset_ns: int = 0
    versions: tuple[tuple[str, ClusterVersion], ...] = ()
    samples: tuple[UsageSample, ...] = ()
    answers: tuple[RouteAnswers, ...] = ()


@dataclass(frozen=True, slots=True)
class CheckedIn:
    """A node has called on another connection, because its session is silent."""

    node_id: str
    session_id: str


@dataclass(frozen=True, slots=True)
class LeaderLost:
    """The host of the leader before this one has given no sign of life since the election."""

    node_id: str


@dataclass(frozen=True, slots=True)
class BacklogChanged:
    """A session's stream has much left to send, or has caught up."""

    session_id: str
    is_backlogged: bool


@dataclass(frozen=True, slots=True)
class LoopLagged:
    """Since the last `Tick`, this manager was too busy for so long to take what agents sent."""

    lag_ms: int


@dataclass(frozen=True, slots=True)
class StatusesReported:
    """An agent reported the statuses of some of its tasks."""

    session_id: str
    sequence: int
    reports: tuple[TaskReport, ...]


@dataclass(frozen=True, slots=True)
class StatusesWritten:
    """The reports of a `WriteStatuses` are committed. `acknowledged` has sessions, and the last report of each."""

    acknowledged: tuple[tuple[str, int], ...]


@dataclass(frozen=True, slots=True)
class TableVersionsApplied:
    """A node's kernel and DNS server follow these versions of its network tables now."""

    session_id: str
    versions: tuple[tuple[str, ClusterVersion], ...]


@dataclass(frozen=True, slots=True)
class NodeDescribed:
    """A node's description has changed."""

    session_id: str
    description: NodeDescription


@dataclass(frozen=True, slots=True)
class VolumesReported:
    """An agent reported all volumes of its node."""

    session_id: str
    report: VolumeReport


@dataclass(frozen=True, slots=True)
class SignedOff:
    """A node says that it is leaving the cluster. `address` is where that came from."""

    node_id: str
    address: str = ""


@dataclass(frozen=True, slots=True)
class CommitApplied:
    """The store has applied a commit."""

    commit: Commit


@dataclass(frozen=True, slots=True)
class ManagersChanged:
    """The control addresses of the managers have changed. The leader's is the first."""

    managers: tuple[str, ...]


Event = (
    Registered
    | SessionClosed
    | HeartbeatReceived
    | CheckedIn
    | LeaderLost
    | BacklogChanged
    | LoopLagged
    | StatusesReported
    | StatusesWritten
    | TableVersionsApplied
    | NodeDescribed
    | VolumesReported
    | SignedOff
    | CommitApplied
    | ManagersChanged
)


@dataclass(frozen=True, slots=True)
class StartSession:
    """Tell an agent that its session has started. This comes before everything else in a session."""

    session_id: str
    heartbeat_period_ms: int
    version: ClusterVersion
    managers: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class AnswerHeartbeat:
    """Answer an agent's heartbeat."""

    session_id: str
    heartbeat_sent_ns: int = 0
    common_offset_ns: int = 0


@dataclass(frozen=True, slots=True)
class SendPace:
    """Tell an agent how to spare the leader of a large cluster."""

    session_id: str
    heartbeat_period_ms: int
    reconnect_spread_ms: int


@dataclass(frozen=True, slots=True)
class SendMembership:
    """Tell an agent its node's role, the addresses of the managers, and the roots to trust."""

    session_id: str
    role: NodeRole
    managers: tuple[str, ...]
    trust: NodeTrust = field(default_factory=NodeTrust)


@dataclass(frozen=True, slots=True)
class SendUpdate:
    """Send an agent assignments, a network's table or the certificates of routes, or a delta of them."""

    session_id: str
    message: Assignments | NetworkTable | NetworkTableDelta | ProxyCertificates


@dataclass(frozen=True, slots=True)
class SendKeptVolumes:
    """Tell an agent which volumes no prune may remove. If that `can_wait`, it goes with the next message."""

    session_id: str
    message: NamedVolumes | KeptVolumes
    can_wait: bool = False


@dataclass(frozen=True, slots=True)
class SendWithdrawn:
    """Tell an agent that these tasks of its node get no new connections any more."""

    session_id: str
    task_ids: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class AcknowledgeStatuses:
    """Tell an agent that its status reports up to `sequence` are committed. `can_wait`: with the next message."""

    session_id: str
    sequence: int
    can_wait: bool = False


@dataclass(frozen=True, slots=True)
class RefuseClone:
    """Tell an agent that another host is its node. `EndSession` follows."""

    session_id: str
    reason: str


@dataclass(frozen=True, slots=True)
class EndSession:
    """End a session's stream."""

    session_id: str
    reason: str


@dataclass(frozen=True, slots=True)
class WriteNode:
    """Commit a node's state. An empty `address` and no `description` leave those as they are."""

    node_id: str
    state: NodeState
    message: str
    address: str = ""
    description: NodeDescription | None = None
    keeps_tasks: bool = False
    lost_after: ClusterVersion | None = None  # stays until the node is ready
    reason: str = ""  # the code of `message`


@dataclass(frozen=True, slots=True)
class WriteClones:
    """Commit which other hosts have a node's identity."""

    node_id: str
    clones: tuple[NodeHost, ...]


@dataclass(frozen=True, slots=True)
class WriteStatuses:
    """Commit the reports, then answer with `StatusesWritten(acknowledged)`."""

    reports: tuple[tuple[str, TaskReport], ...]
    acknowledged: tuple[tuple[str, int], ...]


@dataclass(frozen=True, slots=True)
class WriteVolumes:
    """Commit which volumes a node has. A later one for the same node replaces it."""

    node_id: str
    report: VolumeReport


Effect = (
    StartSession
    | AnswerHeartbeat
    | SendPace
    | SendMembership
    | SendUpdate
    | SendKeptVolumes
    | SendWithdrawn
    | AcknowledgeStatuses
    | RefuseClone
    | EndSession
    | WriteNode
    | WriteClones
    | WriteStatuses
    | WriteVolumes
)
