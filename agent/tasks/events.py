"""Events (past tense) and effects (imperatives) of the node's tasks.

Some effects are actions. Each action is answered by one `ActionFinished`, and a task has at most one action under way.
The order of effects matters: a `SaveRow` must be on disk before a `StartContainer` or `RemoveContainer` that comes
after it.
"""

from collections.abc import Mapping
from enum import Enum, auto

from msgspec import Struct

from agent.dns.feed import Resolver
from agent.health.check import Check
from agent.health.health_checks import Probe, ProbeFinished
from agent.images.images import LocalImage
from agent.network.networks import Listener, Sandbox
from agent.runtime.runtime import HOST_NETNS, Container, Exit, ObservedContainer
from covey.model.assignments import Assignments, AssignmentSet, TaskReport
from covey.model.objects import LimitsHit, MountInspection, Network, PortScan, TaskStatus, Timeline
from covey.model.reasons import TaskReason
from covey.model.specs import RegistryAuth, Resources
from covey.model.states import HealthState, PullPolicy

from .container_files import NodeFacts
from .lifecycle import ActionKind
from .task_files import FetchedFile, WantedFile


class VolumeUse(Struct, frozen=True, omit_defaults=True):
    """The named volumes and writable bind mounts of a container, and whose it is. Its task may outlast its assignment."""

    names: tuple[str, ...] = ()
    writable: tuple[str, ...] = ()
    service_id: str = ""
    service_name: str = ""
    slot: int = 0
    task_name: str = ""
    targets: dict[
        str, str
    ] = {}  # the names or host paths of the writable ones, by their paths in the container
    command_digest: str = ""  # equal for containers with the same image, command and variables
    # What `database_server` says of its spec
    database: str = ""
    database_targets: tuple[str, ...] = ()
    is_declared: bool = False
    is_exclusive: bool = False


class ServerFiles(Struct, frozen=True):
    """A database server that a container runs or would run. Without a `title`, it is one that Covey does not know.

    `locations` (`io/file_identity.py`) are where its files are or, unless it `has_files`, where they may be created.
    """

    title: str
    locations: tuple[str, ...]
    has_files: bool = False
    is_declared: bool = False
    is_running: bool = False  # its process exists

    @property
    def is_certain(self) -> bool:
        """Whether other servers must stay away."""
        return self.has_files or self.is_declared


class OneOffRun(Struct, frozen=True, omit_defaults=True):
    """What only the task of a one-off has."""

    start: int = 0  # rises each time that somebody starts the one-off
    image: LocalImage | None = None  # that of its files, even if the tag has moved since
    places: tuple[str, ...] = ()  # see `Sandbox`
    limits: Resources | None = None  # those in force; None if that is not known
    health: HealthState = HealthState.NONE  # if that is only shown; the task itself has none then


class SavedTaskState(Struct, frozen=True, omit_defaults=True):
    """What is saved on disk of a task besides its assignment, until nothing of it is left on the host."""

    status: TaskStatus = TaskStatus()  # the last one
    netns: str = ""  # the path of its network namespace
    grace_ms: int = 0  # the grace period after the stop signal
    check: Check | None = None  # its health check
    unhealthy: str = ""  # why it was found unhealthy
    timeline: Timeline = Timeline()
    volumes: VolumeUse | None = None
    # That of an ended task's status. The agent's database has it apart from the status.
    reason: str = ""
    image_volumes: bool | None = None  # of its status too, and also stored apart
    one_off: OneOffRun | None = None
    owner_id: str = ""
    self_managed: bool = False  # see `Sandbox`
    limits_hit: LimitsHit | None = None  # of its status, and kept apart like `reason`
    kept_unhealthy: bool = False  # likewise
    database: str | None = None  # likewise
    inspection: MountInspection | None = None  # likewise
    ports: PortScan | None = None  # likewise


class FailureKind(Enum):
    """Whether it can help to try an action again."""

    FATAL = auto()
    TRANSIENT = auto()
    NOT_ATTEMPTED = auto()  # the action was not begun, so trying again is always safe
    BLOCKED = auto()  # likewise, and the task waits for something that its text and reason name


class ActionFailure(Struct, frozen=True):
    """Why an action failed. `text` is for people."""

    kind: FailureKind
    text: str
    denied: bool = False  # the registry wants other credentials
    reason: str = TaskReason.NOT_STARTED  # of the task, if it ends for this


class AttachedNetwork(Struct, frozen=True):
    """The path of a task's network namespace, and its addresses on the gateway bridge, if it has any."""

    netns: str
    gateway_addresses: tuple[str, ...] = ()


class DrainTimedOut(Struct, frozen=True):
    """The result of a drain after which connections are still open."""

    drain_time_ms: int


ActionResult = LocalImage | DrainTimedOut | AttachedNetwork | tuple[FetchedFile, ...] | int | None


class StateRestored(Struct, frozen=True):
    """The agent has started. This is what the previous one saved on disk, and what is on the host."""

    assigned: AssignmentSet
    saved_states: Mapping[str, SavedTaskState]
    observed: tuple[ObservedContainer, ...]


class AssignmentsReceived(Struct, frozen=True):
    """A manager sent assignments: complete, or a delta to the ones before. The session has checked that they fit."""

    assignments: Assignments


class ActionFinished(Struct, frozen=True):
    """The action under way for a task has ended, with a result or a failure."""

    task_id: str
    kind: ActionKind
    result: ActionResult = None
    failure: ActionFailure | None = None


class PullDelayed(Struct, frozen=True):
    """The running pull of a task waits, and `text` says why. If that is empty, the pull continues."""

    task_id: str
    text: str


class ContainerExited(Struct, frozen=True):
    """A task's container has ended. Nothing was written to the mounts whose targets are `unwritten`."""

    task_id: str
    exit: Exit
    unwritten: tuple[str, ...] = ()


class MonitorEnded(Struct, frozen=True):
    """A task's container runs on without the process that writes its log and records its exit code."""

    task_id: str


class ContainerRemoved(Struct, frozen=True):
    """Somebody has removed the container of a task that has ended."""

    task_id: str


class PauseChanged(Struct, frozen=True):
    """Somebody has paused a container, or let it go on."""

    task_id: str
    paused: bool


class ProcessesKilled(Struct, frozen=True):
    """The kernel has killed processes of a running container for memory; `total` counts all since its start."""

    task_id: str
    total: int


class ThrottlingChanged(Struct, frozen=True):
    """The CPU limit of a container has begun or ceased to slow it down."""

    task_id: str
    throttled: bool


Starvation = ProcessesKilled | ThrottlingChanged


class VolumesInspected(Struct, frozen=True):
    """The result of InspectVolumes: the name of the database, if there is one, or an error.

    `locations` are those of all the directories that the container has mounted for writing.
    """

    task_id: str
    database: str = ""
    error: str = ""
    inspection: MountInspection | None = None
    locations: tuple[str, ...] = ()
    servers: tuple[ServerFiles, ...] = ()


class PortsScanned(Struct, frozen=True):
    """The result of ScanPorts; None if the sockets could not be read."""

    task_id: str
    listeners: tuple[Listener, ...] | None


class WritesScanned(Struct, frozen=True):
    """Of the targets in the status of a running task, only these are still unwritten."""

    task_id: str
    unwritten: tuple[str, ...]


class StopPlanned(Struct, frozen=True):
    """Somebody has chosen how a container is to be stopped, once the managers ask for that."""

    task_id: str
    signal: str
    grace_ms: int


class NetworkReady(Struct, frozen=True):
    """The first table of a network is in force."""

    network_id: str


class TasksWithdrawn(Struct, frozen=True):
    """No node sends these tasks new connections any more (nodes without a session do not count)."""

    task_ids: tuple[str, ...]


class WallClock(Struct, frozen=True):
    """The time of day, UTC. It is only written into statuses; nothing is decided by it."""

    now_ns: int


class ResolvConfRead(Struct, frozen=True):
    """The node's resolv.conf was read again: a VPN, or another network, may have brought other name servers."""

    text: str


Event = (
    StateRestored
    | AssignmentsReceived
    | ActionFinished
    | PullDelayed
    | ContainerExited
    | MonitorEnded
    | ContainerRemoved
    | PauseChanged
    | Starvation
    | StopPlanned
    | VolumesInspected
    | PortsScanned
    | WritesScanned
    | NetworkReady
    | TasksWithdrawn
    | ProbeFinished
    | WallClock
    | ResolvConfRead
)


class PullImage(Struct, frozen=True):
    """Pull the image as `policy` says; one `from_cluster` whenever it is missing. The result is a LocalImage."""

    task_id: str
    reference: str
    auth: RegistryAuth | None
    policy: PullPolicy = PullPolicy.MISSING
    from_cluster: bool = False
    known: LocalImage | None = None  # the result in any case, as long as the node has it


class AttachNetwork(Struct, frozen=True):
    """Build the task's network namespace. Without a `sandbox` the task has the `shared` one: the node's, or its owner's.

    The result is an AttachedNetwork.
    """

    task_id: str
    sandbox: Sandbox | None
    shared: str = HOST_NETNS


class FetchFiles(Struct, frozen=True):
    """Fetch the task's secrets and configs from a manager. The result is a FetchedFile for each."""

    task_id: str
    files: tuple[WantedFile, ...]


class CreateContainer(Struct, frozen=True):
    """Create the container and serve it DNS. An unfinished container of an earlier try is removed first.

    The result is the container's pid. Without a `resolver` it uses the node's own name servers, or none.
    """

    task_id: str
    container: Container
    resolver: Resolver | None


class UpdateContainer(Struct, frozen=True):
    """Give a one-off task other limits or networks; None leaves them. The rest is for its files in /etc."""

    task_id: str
    limits: Resources | None
    sandbox: Sandbox | None
    resolver: Resolver | None
    extra_hosts: tuple[str, ...]
    node: NodeFacts


class StartContainer(Struct, frozen=True):
    """Start the container, which is created. `manages` is the task whose network it can change, if any.

    A `sandbox` replaces the task's first: it has ports that are opened only now.
    """

    task_id: str
    manages: str = ""
    sandbox: Sandbox | None = None


class ClosePorts(Struct, frozen=True):
    """Stop forwarding the node's published ports to the task. Open connections go on."""

    task_id: str


class DrainConnections(Struct, frozen=True):
    """Wait until the container has no connections, at most `drain_time_ms`.

    `withdrawn` False: the managers did not confirm in time that no node sends it new connections.
    """

    task_id: str
    pid: int
    drain_time_ms: int
    withdrawn: bool = True


class SignalContainer(Struct, frozen=True):
    """Send a signal to the container's first process."""

    task_id: str
    kind: ActionKind
    signal: int


class DetachNetwork(Struct, frozen=True):
    """Remove the task's network namespace and its DNS resolver."""

    task_id: str


class RemoveContainer(Struct, frozen=True):
    """Remove the container and its log.

    `forgotten`: the managers have removed the task, so its last status need not be on disk before. That way a disk that a
    container has filled can be freed again.
    """

    task_id: str
    forgotten: bool = False


Action = (
    PullImage
    | AttachNetwork
    | FetchFiles
    | CreateContainer
    | UpdateContainer
    | StartContainer
    | ClosePorts
    | DrainConnections
    | SignalContainer
    | DetachNetwork
    | RemoveContainer
)


class CancelAction(Struct, frozen=True):
    """Cancel the task's PullImage, FetchFiles or DrainConnections. An ActionFinished with a failure still follows."""

    task_id: str


class WatchContainer(Struct, frozen=True):
    """Wait for the container's end; answered by ContainerExited."""

    task_id: str


class InspectVolumes(Struct, frozen=True):
    """Search a created or running container for database servers and their files; answered by VolumesInspected."""

    task_id: str
    pid: int
    use: VolumeUse


class ScanPorts(Struct, frozen=True):
    """Read on which ports a running container listens; answered by PortsScanned."""

    task_id: str
    pid: int


class ReportStatus(Struct, frozen=True):
    """Send the task's status to the managers."""

    report: TaskReport


class ForgetStatus(Struct, frozen=True):
    """Do not send statuses of these tasks any more: the managers removed them."""

    task_ids: tuple[str, ...]


class SaveRow(Struct, frozen=True):
    """Save `value` on disk under its kind and id. None removes what is there."""

    kind: str
    id: str
    value: Struct | None


class NetworkAssigned(Struct, frozen=True):
    """The node has tasks on this network now, or the network has changed."""

    network: Network


class NetworkUnassigned(Struct, frozen=True):
    """The node has no task on this network any more."""

    network_id: str


class RestoreNetworks(Struct, frozen=True):
    """After a restart of the agent: make the host have exactly these networks, namespaces and resolvers.

    Finish it before the effects that come after it.
    """

    networks: tuple[Network, ...]
    sandboxes: tuple[Sandbox, ...]
    resolvers: tuple[Resolver, ...]


class UpdateResolver(Struct, frozen=True):
    """Serve a task's container DNS with other settings."""

    resolver: Resolver


class LimitPorts(Struct, frozen=True):
    """Replace the allow list of a task's ports in host mode, and close or open its whole network."""

    task_id: str
    allow_from: tuple[str, ...]
    closed: bool = False


class RemoveOrphans(Struct, frozen=True):
    """Remove containers that belong to no task of this node."""

    container_ids: tuple[str, ...]


Effect = (
    Action
    | CancelAction
    | WatchContainer
    | InspectVolumes
    | ScanPorts
    | Probe
    | ReportStatus
    | ForgetStatus
    | SaveRow
    | NetworkAssigned
    | NetworkUnassigned
    | RestoreNetworks
    | UpdateResolver
    | LimitPorts
    | RemoveOrphans
)
