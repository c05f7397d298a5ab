"""Responses of the API that are not objects of the model."""

from enum import IntEnum

from msgspec import field

from covey.model.diagnosis.audit import AuditReport
from covey.model.diagnosis.host_files import HostFile
from covey.model.difference import FieldChange
from covey.model.objects import (
    AuditSummary,
    Cluster,
    ClusterVersion,
    Endpoint,
    Network,
    Node,
    Part,
    Revision,
    Service,
    StoredFile,
    Task,
)
from covey.model.problem import ClusterProblem
from covey.model.specs import PortConfig
from covey.model.states import Affinity, EndpointMode, EndpointState, ServiceModeKind


class ServiceDetail(Part, frozen=True):
    """A service with its current revision, and the counts of its tasks.

    `awaited_data` and `left_data` are sentences: which tasks wait for their data, and which data it went on without.
    `stable_revision` is only set while the current one is a candidate. `awaited_promotions` names the services that
    must be promoted before a deploy goes on with this one.
    """

    service: Service = Service()
    revision: Revision = Revision()
    running: int = 0
    desired: int = 0
    completed: int = 0
    awaited_data: tuple[str, ...] = ()
    left_data: tuple[str, ...] = ()
    stable_revision: Revision | None = None
    awaited_promotions: tuple[str, ...] = ()

    @property
    def stable(self) -> Revision:
        """The revision that serves."""
        return self.stable_revision or self.revision


class PlanAction(IntEnum):
    """What a step of a plan does. WAIT: the task would find no node."""

    CREATE = 0
    STOP = 1
    KEEP = 2
    WAIT = 3


class PlanStep(Part, frozen=True):
    """One step of a plan. A task that does not exist yet has no id; `replaces` is the id of a task."""

    action: PlanAction = PlanAction.CREATE
    task_id: str = ""
    slot: int = 0
    node_id: str = ""
    node_name: str = ""
    revision: int = 0
    reason: str = ""
    replaces: str = ""


class Plan(Part, frozen=True):
    """The steps that a request would cause, in the order in which they would begin.

    `harms` are the `warnings` that say that the service would have no running task, or that tasks would lack their data.
    If the request would be refused as risky, `risk_code` accepts it.
    """

    steps: tuple[PlanStep, ...] = ()
    changes: tuple[FieldChange, ...] = ()
    warnings: tuple[str, ...] = ()
    rollout: str = ""
    lingering: str = ""
    notes: tuple[str, ...] = ()
    harms: tuple[str, ...] = ()
    risk_code: str = ""


class ServicePlan(Part, frozen=True):
    """What would happen to the tasks of one service. Those that would stay are left out."""

    name: str = ""
    kind: ServiceModeKind = ServiceModeKind.REPLICATED
    tasks: Plan = Plan()


class NodePlan(Part, frozen=True):
    """What a change of a node would cause, for the services whose tasks would change."""

    services: tuple[ServicePlan, ...] = ()
    warnings: tuple[str, ...] = ()
    risk_code: str = ""


class ResolveImages(IntEnum):
    """When the digests of a stack's images are looked up."""

    ALWAYS = 0
    CHANGED = 1
    NEVER = 2


class StackAction(IntEnum):
    """What deploying a stack does to one part of it."""

    KEEP = 0
    CREATE = 1
    UPDATE = 2
    REMOVE = 3


class StackStep(Part, frozen=True):
    """What happens to one part of a stack. `kind` is `service`, `network`, `secret` or `config`.

    The rest is for services: `revision_before` is the number of the revision that was current, 0 for a new service.
    `tasks` says in a plan what would happen to them. In a rollback, `restores` is the number of the target revision.
    """

    action: StackAction = StackAction.KEEP
    kind: str = ""
    id: str = ""
    name: str = ""
    changes: tuple[FieldChange, ...] = ()
    replaces_tasks: bool = False
    revision_before: int = 0
    tasks: Plan = Plan()
    restores: int = 0


class StackRollback(Part, frozen=True):
    """What rolling back a stack did, or would do. A step with the action KEEP was rolled back before.

    `notes` say which services are skipped, and what happens to secrets, configs and access limits. `target` is the
    number of the release to which it returns; 0 if there is none. If that was named, `skipped` has the names of the
    services that still differ from it.
    """

    steps: tuple[StackStep, ...] = ()
    warnings: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    target: int = 0
    skipped: tuple[str, ...] = ()
    risk_code: str = ""


class StackDeployment(Part, frozen=True):
    """What deploying a stack did, or would do. `release` is the number of the release that it made, or 0."""

    steps: tuple[StackStep, ...] = ()
    warnings: tuple[str, ...] = ()
    release: int = 0
    notes: tuple[str, ...] = ()


class RuledOut(Part, frozen=True):
    """The nodes one filter rules out, and what would change that."""

    filter: str = ""
    nodes: tuple[str, ...] = ()
    detail: str = ""
    remedy: str = ""


class TaskExplanation(Part, frozen=True):
    """A task, and why it is in its state."""

    task: Task = Task()
    name: str = ""
    node_name: str = ""
    text: str = ""


class Explanation(Part, frozen=True):
    """Why a service's tasks are where they are. `open` are the nodes that would take one more.

    If a task waits for its data, the nodes are judged for that one, and `nodes_for` is its name. `notes` say what
    the service does by itself. `failed` is the task whose log shows best what is wrong. `deadlock` is the part of
    `advice` about tasks that seem to wait for each other to become healthy.
    """

    service_id: str = ""
    summary: str = ""
    advice: tuple[str, ...] = ()
    tasks: tuple[TaskExplanation, ...] = ()
    ruled_out: tuple[RuledOut, ...] = ()
    open: tuple[str, ...] = ()
    nodes: int = 0
    nodes_for: str = ""
    notes: tuple[str, ...] = ()
    scales_itself: bool = False
    failed: TaskExplanation | None = None
    deadlock: str = ""


class Progress(Part, frozen=True):
    """A service and all its tasks at one moment. `down_nodes` has the names of the nodes that are down, by id.

    `unplanned`: the leader has yet to create the tasks of a global service or job.
    """

    detail: ServiceDetail = ServiceDetail()
    tasks: tuple[Task, ...] = ()
    down_nodes: dict[str, str] = field(default_factory=dict[str, str])
    unplanned: bool = False


class AuditedNode(Part, frozen=True):
    """What a node found when it audited itself; `unanswered` says why nothing is known."""

    node_id: str = ""
    hostname: str = ""
    report: AuditReport = AuditReport()
    unanswered: str = ""


class ClusterAudit(Part, frozen=True):
    """An audit of the cluster: its nodes, and what the managers keep (None if that audit did not finish).

    `local`: a node was asked by itself, and the managers were not.
    """

    nodes: tuple[AuditedNode, ...] = ()
    managers: AuditReport | None = None
    local: bool = False


class StoredKind(Part, frozen=True):
    """How many objects of a kind the managers keep, and how many bytes they have."""

    kind: str = ""
    count: int = 0
    bytes: int = 0


class ClusterDescription(Part, frozen=True):
    """What a report of a problem needs of each node, by its id, and of the managers."""

    audit: ClusterAudit = ClusterAudit()
    files: dict[str, tuple[HostFile, ...]] = field(default_factory=dict[str, tuple[HostFile, ...]])
    store: tuple[StoredKind, ...] = ()


class NetworkDetail(Part, frozen=True):
    """A network and everything on it."""

    network: Network = Network()
    endpoints: tuple[Endpoint, ...] = ()


class NetworkFollower(Part, frozen=True):
    """A node on a network, and how far it follows its table: `behind_entries` of the managers' log, -1 if unknown."""

    node_id: str = ""
    node_name: str = ""
    connected: bool = False
    applied: ClusterVersion = ClusterVersion()
    behind_entries: int = 0
    endpoints: tuple[Endpoint, ...] = ()


class NetworkBackend(Part, frozen=True):
    """One task of a service on a network; new connections go to it while it is ACTIVE."""

    task_id: str = ""
    task_name: str = ""
    node_id: str = ""
    node_name: str = ""
    addresses: tuple[str, ...] = ()
    state: EndpointState = EndpointState.JOINING


class NetworkService(Part, frozen=True):
    """A service as the nodes on a network know it, with where its connections go."""

    service_id: str = ""
    name: str = ""
    aliases: tuple[str, ...] = ()
    mode: EndpointMode = EndpointMode.VIP
    virtual_ips: tuple[str, ...] = ()
    ports: tuple[PortConfig, ...] = ()
    affinity: Affinity = Affinity.NONE
    backends: tuple[NetworkBackend, ...] = ()


class NetworkTruth(Part, frozen=True):
    """The current state of a network. `version` is that of its newest table, `removal` what its removal waits for."""

    version: ClusterVersion = ClusterVersion()
    nodes: tuple[NetworkFollower, ...] = ()
    services: tuple[NetworkService, ...] = ()
    removal: str = ""


class LogLine(Part, frozen=True):
    """One line a container wrote, without its newline. If `partial`, the next one of its task and stream continues it."""

    task_id: str
    node_id: str
    at_ns: int
    stderr: bool
    data: bytes
    partial: bool = False


class StoredObject(Part, frozen=True):
    """An object of the cluster's state. One field is set."""

    cluster: Cluster | None = None
    node: Node | None = None
    service: Service | None = None
    revision: Revision | None = None
    task: Task | None = None
    network: Network | None = None
    endpoint: Endpoint | None = None
    file: StoredFile | None = None


class ObjectChange(Part, frozen=True):
    """An object before and after a change. `before` is None for a new one, `after` for a deleted one."""

    before: StoredObject | None = None
    after: StoredObject | None = None


class StateChange(Part, frozen=True):
    """One change of the cluster's state, or a part of it; see `WatchChangesResponse` in the API."""

    version: ClusterVersion | None = None
    at_ns: int = 0
    changes: tuple[ObjectChange, ...] = ()
    missed: bool = False
    complete: bool = False


class LogOptions(Part, frozen=True):
    """What to read: `tail` records per task (-1 means all), from `since_ns` (UTC) on, and then `follow`."""

    follow: bool = False
    tail: int = -1
    since_ns: int = 0
    no_stdout: bool = False
    no_stderr: bool = False


class Reachability(IntEnum):
    """Whether a manager answers the one that was asked."""

    UNKNOWN = 0
    UNREACHABLE = 1
    REACHABLE = 2


class ManagerStatus(Part, frozen=True):
    """One manager as another sees it. `behind_entries` counts log entries; -1 while unknown.

    `round_trip_us` is between it and the leader, and `election_timeout_ms` is how long the two wait for a sign of life
    from each other. Both are 0 while unknown, and for the leader.
    """

    node_id: str = ""
    hostname: str = ""
    address: str = ""
    leader: bool = False
    voter: bool = False
    reachability: Reachability = Reachability.UNKNOWN
    behind_entries: int = 0
    raft_id: int = 0
    round_trip_us: int = 0
    election_timeout_ms: int = 0


class ClusterStatus(Part, frozen=True):
    """The status of the managers, as seen by the one that was called. `advice` says what is wrong and what to do.

    `audit` is the result of the leader's last audit of the store. `notes` are worth knowing, but no problems.
    `warnings` are the part of `advice` that makes other answers of the managers misleading. `problems` is the
    whole list of what is wrong, with services and routes, if it was asked for; `more_problems` had no room in it.
    """

    managers: tuple[ManagerStatus, ...] = ()
    answered_by: str = ""
    has_quorum: bool = False
    term: int = 0
    applied_index: int = 0
    leader_silent_ms: int = 0
    epoch: int = 0
    store: str = ""
    advice: tuple[str, ...] = ()
    audit: AuditSummary = AuditSummary()
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    problems: tuple[ClusterProblem, ...] = ()
    more_problems: int = 0
    feature_level: int = 0
