"""The messages of the session's stream, as structs.

Field names are those of `proto/covey/v1/dispatcher.proto`: `covey.wire.codec` converts by them. Types of `covey.model`
are sent as they are.
"""

from covey import limits
from covey.model.assignments import (
    Assignments,
    KeptVolumes,
    NamedVolumes,
    ProxyCertificates,
    TaskReport,
    VolumeReport,
)
from covey.model.diagnosis.audit import AuditReport
from covey.model.diagnosis.host_files import HostFile
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import ClusterVersion, NodeDescription, NodeTrust, Part
from covey.model.services.autoscaling import UsageSample
from covey.model.states import NodeRole
from covey.model.updates.error_limits import RouteAnswers


class TableVersion(Part, frozen=True):
    """The version of one network's table. Only `Register` has the `digest` of its rows."""

    network_id: str = ""
    version: ClusterVersion = ClusterVersion()
    digest: bytes = b""


class Register(Part, frozen=True):
    """The first message of a session. For the `tables` that the agent has, the manager sends only what changed since."""

    description: NodeDescription = NodeDescription()
    last_seen: ClusterVersion = ClusterVersion()
    tables: tuple[TableVersion, ...] = ()
    takes_batches: bool = False
    certificates_digest: bytes = b""
    takes_pieces: bool = False


class Heartbeat(Part, frozen=True):
    """The node is alive. `clock_offset.py` explains the times; `tables` are as in `TablesApplied`."""

    sent_ns: int = 0
    clock_offset_ns: int = 0
    tables: tuple[TableVersion, ...] = ()
    samples: tuple[UsageSample, ...] = ()
    answers: tuple[RouteAnswers, ...] = ()


class StatusReport(Part, frozen=True):
    """Statuses since the last report. `sequence` counts the reports of a session, from 1."""

    sequence: int = 0
    reports: tuple[TaskReport, ...] = ()


class TablesApplied(Part, frozen=True):
    """The table versions that forwarding, VIPs and DNS use now."""

    tables: tuple[TableVersion, ...] = ()


class SessionStarted(Part, frozen=True):
    """The manager's answer to `Register`. `version` is the newest version of the cluster that the manager has."""

    session_id: str = ""
    heartbeat_period_ms: int = limits.heartbeat_period_ms
    version: ClusterVersion = ClusterVersion()
    managers: tuple[str, ...] = ()
    vxlan_port: int = 0
    takes_volumes: bool = False
    feature_level: int = 0


class Pace(Part, frozen=True):
    """How to spare the leader of a large cluster. `reconnect_spread_ms` is 0 in a small one."""

    heartbeat_period_ms: int = limits.heartbeat_period_ms
    reconnect_spread_ms: int = 0


class Piece(Part, frozen=True):
    """A part of a large message. The stream joins them; to the session, each is a sign of life."""

    data: bytes = b""
    last: bool = False


class StatusAcknowledged(Part, frozen=True):
    """Every report up to `sequence` is committed."""

    sequence: int = 0


class Redirect(Part, frozen=True):
    """This manager is not the leader. `leader` is the leader's address, empty if there is none."""

    leader: str = ""
    managers: tuple[str, ...] = ()


class CloneRefused(Part, frozen=True):
    """Another host is this node. The manager ends the stream."""

    reason: str = ""


class Alive(Part, frozen=True):
    """The manager's answer to a heartbeat."""

    heartbeat_sent_ns: int = 0
    now_ns: int = 0
    common_offset_ns: int = 0


class NodeMembership(Part, frozen=True):
    """The role that this node should have, the managers' addresses, and the roots to trust."""

    role: NodeRole = NodeRole.WORKER
    managers: tuple[str, ...] = ()
    trust: NodeTrust = NodeTrust()


class Withdrawn(Part, frozen=True):
    """No node sends these tasks new connections any more (nodes without a session do not count)."""

    task_ids: tuple[str, ...] = ()


class LogSelection(Part, frozen=True):
    """Which log records are wanted. `tail` None or negative means all; `since_ns` is UTC."""

    follow: bool = False
    tail: int | None = None
    since_ns: int = 0
    no_stdout: bool = False
    no_stderr: bool = False


class LogSubscription(Part, frozen=True):
    """The manager asks for the logs of some tasks, or, with `cancel`, does not want them any more."""

    subscription_id: str = ""
    task_ids: tuple[str, ...] = ()
    options: LogSelection = LogSelection()
    cancel: bool = False
    cursors: dict[str, bytes] = {}  # noqa: RUF012  msgspec copies it


class AuditQuestion(Part, frozen=True):
    """Audit the node and, with `repair`, repair what can be repaired. Describe the host in at most `file_bytes` bytes."""

    audit_id: str = ""
    repair: bool = False
    file_bytes: int = 0


class AuditAnswer(Part, frozen=True):
    """The answer to an `AuditQuestion`. `refusal` says why there is no report."""

    audit_id: str = ""
    report: AuditReport = AuditReport()
    refusal: str = ""
    files: tuple[HostFile, ...] = ()


class IncomingCall(Part, frozen=True):
    """A manager holds a call to this node: dial it."""

    call_id: str = ""
    manager: str = ""


OutgoingMessage = (
    Register | Heartbeat | StatusReport | TablesApplied | NodeDescription | AuditAnswer | VolumeReport
)
IncomingMessage = (
    SessionStarted
    | Pace
    | Piece
    | StatusAcknowledged
    | Assignments
    | NetworkTable
    | NetworkTableDelta
    | LogSubscription
    | Redirect
    | CloneRefused
    | Alive
    | NodeMembership
    | Withdrawn
    | AuditQuestion
    | IncomingCall
    | NamedVolumes
    | KeptVolumes
    | ProxyCertificates
)
