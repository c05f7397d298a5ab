"""Events (past tense) and effects (imperatives) of the session with a manager.

Every stream has a number. Events of a stream that is not the current one any more are ignored.
"""

from msgspec import Struct

from covey.model.assignments import (
    Assignments,
    KeptVolumes,
    NamedVolumes,
    ProxyCertificates,
    TaskReport,
    VolumeReport,
)
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import (
    AuditSummary,
    ClusterVersion,
    NetworkRepair,
    NodeCondition,
    NodeDescription,
    RouteFault,
    TunnelKey,
)
from covey.model.services.autoscaling import UsageSample
from covey.model.specs import Resources
from covey.model.updates.error_limits import RouteAnswers

from .messages import (
    AuditAnswer,
    AuditQuestion,
    IncomingCall,
    IncomingMessage,
    LogSubscription,
    NodeMembership,
    OutgoingMessage,
)


class StreamOpened(Struct, frozen=True):
    """Stream `number` is open."""

    number: int


class StreamClosed(Struct, frozen=True):
    """Stream `number` could not be opened, or broke."""

    number: int
    reason: str


class MessageReceived(Struct, frozen=True):
    """The manager at the other end of stream `number` sent a message."""

    number: int
    message: IncomingMessage


class LeaderReached(Struct, frozen=True):
    """A check-in with the manager at `address` was answered by the leader, which has this address and node id."""

    address: str
    leader: str
    leader_id: str = ""
    took_ms: int = 0

    @property
    def is_direct(self) -> bool:
        """Whether no other manager has passed it on."""
        return self.address == self.leader


class ClockRead(Struct, frozen=True):
    """The time of day, UTC. It is only compared with the leader's."""

    now_ns: int


class StatusChanged(Struct, frozen=True):
    """A task has a new status, which the managers should know."""

    report: TaskReport


class TasksDropped(Struct, frozen=True):
    """The managers removed these tasks: their statuses need not be sent any more."""

    task_ids: tuple[str, ...]


class TableInForce(Struct, frozen=True):
    """The kernel and the DNS server use this version of a network's table now."""

    network_id: str
    version: ClusterVersion


class DescriptionChanged(Struct, frozen=True):
    """The node's description has changed."""

    description: NodeDescription


class ResourcesChanged(Struct, frozen=True):
    """The host has more or fewer processors, or another amount of memory."""

    resources: Resources


class RebootNeedChanged(Struct, frozen=True):
    """The host needs a reboot, or does not any more."""

    is_needed: bool


class RemarksChanged(Struct, frozen=True):
    """The problems that this host has with networks, its interfaces, and what it says of snapshots, are these now."""

    remarks: tuple[str, ...]
    interfaces: tuple[str, ...] = ()
    last_repair: NetworkRepair = NetworkRepair()
    takes_snapshots: bool = False
    no_room_to_rewrite: str = ""


class ConditionsChanged(Struct, frozen=True):
    """The node's conditions are these now."""

    conditions: tuple[NodeCondition, ...]


class RouteFaultsChanged(Struct, frozen=True):
    """The routes whose requests fail on this node are these now."""

    faults: tuple[RouteFault, ...]


class KeysChanged(Struct, frozen=True):
    """The public keys of the node's tunnels are these now, the newest last."""

    keys: tuple[TunnelKey, ...]


class VolumesListed(Struct, frozen=True):
    """The node's volumes are these. `round` was the `listing_round` when the listing began; None: the present one."""

    report: VolumeReport
    round: int | None = None


class UsageSampled(Struct, frozen=True):
    """The tasks of autoscaled services have used this much lately."""

    samples: tuple[UsageSample, ...]


class RoutesAnswered(Struct, frozen=True):
    """The proxy has answered these requests since its counters were last read."""

    answers: tuple[RouteAnswers, ...]


class MembershipApplied(Struct, frozen=True):
    """coveyd has done what `ApplyMembership` asked for, or has failed to (not `ok`)."""

    ok: bool


class AuditFinished(Struct, frozen=True):
    """An audit that a manager asked for has finished."""

    answer: AuditAnswer


class SelfAudited(Struct, frozen=True):
    """The node was audited, whoever asked for it. The counts are part of the node's description."""

    summary: AuditSummary


Event = (
    StreamOpened
    | StreamClosed
    | MessageReceived
    | LeaderReached
    | ClockRead
    | StatusChanged
    | TasksDropped
    | TableInForce
    | DescriptionChanged
    | ResourcesChanged
    | RebootNeedChanged
    | RemarksChanged
    | ConditionsChanged
    | RouteFaultsChanged
    | KeysChanged
    | VolumesListed
    | UsageSampled
    | RoutesAnswered
    | MembershipApplied
    | AuditFinished
    | SelfAudited
)


class OpenStream(Struct, frozen=True):
    """Open stream `number` to the manager at `address`; answered by StreamOpened or StreamClosed."""

    number: int
    address: str
    relayed: bool = False  # that manager is asked to pass it on to the leader


class CheckIn(Struct, frozen=True):
    """Call the leader through the manager at `address`, on a new connection; answered by LeaderReached, or not at all."""

    address: str
    session_id: str


class SendToManager(Struct, frozen=True):
    """Send a message on stream `number`. Messages keep the order of these effects."""

    number: int
    message: OutgoingMessage


class CloseStream(Struct, frozen=True):
    """Close stream `number`. `reason` is for the log."""

    number: int
    reason: str


class ApplyAssignments(Struct, frozen=True):
    """Apply these assignments to the tasks. They are complete, or a delta to the ones before."""

    assignments: Assignments


class ApplyTable(Struct, frozen=True):
    """Apply this table to the kernel and the DNS server; answered by TableInForce, unless a newer table replaces it.

    `change` is the delta that led to this table; None if the table came complete.
    """

    table: NetworkTable
    change: NetworkTableDelta | None = None


class DropTable(Struct, frozen=True):
    """The node has no task on this network any more."""

    network_id: str


class RelistVolumes(Struct, frozen=True):
    """List the node's volumes again. The answer is `VolumesListed`."""


class KeepVolumes(Struct, frozen=True):
    """Keep these volumes from prunes, also after a restart."""

    message: NamedVolumes | KeptVolumes


class ServeCertificates(Struct, frozen=True):
    """Have the proxy serve exactly these certificates. They must not be saved."""

    certificates: ProxyCertificates


class SaveSession(Struct, frozen=True):
    """Save the newest version seen, and the managers' addresses, for the next start.

    It comes after the effects with the data of that version, and must not be saved before them.
    """

    last_seen: ClusterVersion
    managers: tuple[str, ...]


class UpdateLogSubscription(Struct, frozen=True):
    """Start to publish logs, or stop, as the subscription says."""

    subscription: LogSubscription


class ApplyMembership(Struct, frozen=True):
    """Have coveyd apply this role and these managers; answered by MembershipApplied."""

    membership: NodeMembership


class NotifyWithdrawn(Struct, frozen=True):
    """Tell the tasks that no node sends them new connections any more."""

    task_ids: tuple[str, ...]


class NoteClone(Struct, frozen=True):
    """Let coveyd know that the managers refuse this host as a clone, for this reason."""

    reason: str


class RunAudit(Struct, frozen=True):
    """Audit the node; answered by AuditFinished."""

    question: AuditQuestion


class AnswerCall(Struct, frozen=True):
    """Answer a call that a manager holds."""

    call: IncomingCall


Effect = (
    OpenStream
    | CheckIn
    | SendToManager
    | CloseStream
    | ApplyAssignments
    | ApplyTable
    | DropTable
    | RelistVolumes
    | KeepVolumes
    | ServeCertificates
    | SaveSession
    | UpdateLogSubscription
    | ApplyMembership
    | NotifyWithdrawn
    | NoteClone
    | RunAudit
    | AnswerCall
)
