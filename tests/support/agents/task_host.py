"""A model of a host for tests of the agent's task state machine: it delivers assignments and performs actions."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address

from agent.health.health_checks import Probe, ProbeFinished
from agent.images.images import ImageConfig, LocalImage
from agent.network.networks import Listener
from agent.runtime.runtime import ContainerState, ExecResult, Exit, ObservedContainer
from agent.tasks.assignment_cache import KINDS
from agent.tasks.container_files import NodeFacts
from agent.tasks.events import (
    Action,
    ActionFailure,
    ActionFinished,
    ActionResult,
    AttachedNetwork,
    AttachNetwork,
    CancelAction,
    ClosePorts,
    ContainerExited,
    CreateContainer,
    DetachNetwork,
    DrainConnections,
    Effect,
    Event,
    FailureKind,
    FetchFiles,
    InspectVolumes,
    NetworkReady,
    PortsScanned,
    PullImage,
    RemoveContainer,
    RemoveOrphans,
    ReportStatus,
    RestoreNetworks,
    SavedTaskState,
    SaveRow,
    ScanPorts,
    SignalContainer,
    StartContainer,
    StateRestored,
    WatchContainer,
)
from agent.tasks.io.action_runner import _ACTS
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.task_files import FetchedFile
from covey.model.assignments import Assignments, AssignmentSet, TaskReport
from covey.model.objects import ClusterVersion, Endpoint, Network, Revision, Subnet, Task, TaskStatus
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    NetworkSpec,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import TaskState
from covey.statemachine import Tick

NODE = NodeFacts(node_id="n1", name="host1")
IMAGE = LocalImage("sha256:1", ("/layers/a",), ImageConfig(cmd=("sleep", "3600")))
ACTIONS = (
    PullImage,
    AttachNetwork,
    FetchFiles,
    CreateContainer,
    StartContainer,
    ClosePorts,
    DrainConnections,
    SignalContainer,
    DetachNetwork,
    RemoveContainer,
)


def revision(id: str = "r1", *, drain_ns: int = 0, **container: object) -> Revision:
    """A revision on one network. Its tasks get their stop signal without draining, unless `drain_ns` is given."""
    spec = TaskSpec(
        container=ContainerSpec(image="demo/web:1", **container),  # type: ignore[arg-type]
        networks=(NetworkAttachmentSpec(target="net"),),
    )
    whole = ServiceSpec(name="web", task=spec, endpoint=EndpointSpec(drain_ns=drain_ns))
    return Revision(id=id, service_id="web", number=1, spec=whole)


def task(id: str, desired: TaskState = TaskState.RUNNING, state: TaskState = TaskState.ASSIGNED) -> Task:
    return Task(
        id=id,
        service_id="web",
        revision_id="r1",
        slot=1,
        node_id="n1",
        desired_state=desired,
        status=TaskStatus(state=state),
    )


def endpoint(task_id: str, number: int = 1) -> Endpoint:
    return Endpoint(
        id=f"e-{task_id}", network_id="net", node_id="n1", task_id=task_id, addresses=(f"10.0.0.{number}",)
    )


NETWORK = Network(
    id="net", spec=NetworkSpec(name="front"), vni=4096, subnets=(Subnet("10.0.0.0/24", "10.0.0.1"),)
)


def full(*tasks: Task, revisions: Sequence[Revision] = (revision(),), index: int = 1) -> Assignments:
    changed = AssignmentSet(
        tasks=tasks,
        revisions=tuple(revisions),
        networks=(NETWORK,),
        endpoints=tuple(endpoint(t.id, n) for n, t in enumerate(tasks, 2)),
    )
    return Assignments(full=True, version=ClusterVersion(1, index), changed=changed)


@dataclass
class TaskHost:
    """A host with its tasks. `step` passes in an event and records the effects; `finish` completes one action."""

    tasks: NodeTasks = field(default_factory=lambda: NodeTasks(NODE))
    image: LocalImage = IMAGE
    templated: bool = False  # whether secrets and configs are templates
    containers: dict[str, ContainerState] = field(default_factory=dict)
    exits: dict[str, Exit] = field(default_factory=dict)
    attached: set[str] = field(default_factory=set)
    watched: set[str] = field(default_factory=set)
    pending: dict[str, Action] = field(default_factory=dict)
    probes: dict[str, Probe] = field(default_factory=dict)
    scans: int = 0
    listening: tuple[Listener, ...] | None = (Listener(IPv4Address(0), 80),)  # in every container
    inspecting: set[str] = field(default_factory=set)
    cancelled: set[str] = field(default_factory=set)
    starts: list[str] = field(default_factory=list)
    reports: list[TaskReport] = field(default_factory=list)
    disk: dict[tuple[str, str], object] = field(default_factory=dict)
    effects: list[Effect] = field(default_factory=list)
    now_ms: int = 0

    def step(self, event: Event | Tick) -> list[Effect]:
        effects = list(self.tasks.step(event))
        for effect in effects:
            self._note(effect)
        self.effects += effects
        for scan in (each for each in effects if isinstance(each, ScanPorts)):
            self.scans += 1
            self.step(PortsScanned(scan.task_id, self.listening))
        return effects

    def _note(self, effect: Effect) -> None:
        if isinstance(effect, ACTIONS):
            assert effect.task_id not in self.pending, "one action at a time"
            self.pending[effect.task_id] = effect
        match effect:
            case CancelAction(task_id):
                assert isinstance(self.pending[task_id], PullImage | FetchFiles | DrainConnections)
                self.cancelled.add(task_id)
            case Probe(task_id):
                assert self.containers.get(task_id) is not None, "a health check needs a container"
                self.probes[task_id] = effect
            case InspectVolumes(task_id):
                self.inspecting.add(task_id)
            case WatchContainer(task_id):
                self.watched.add(task_id)
            case ReportStatus(report):
                self.reports.append(report)
            case SaveRow(kind, id, value):
                self.disk[kind, id] = value
                if value is None:
                    del self.disk[kind, id]
            case RestoreNetworks(_, sandboxes, _):
                self.attached = {sandbox.task_id for sandbox in sandboxes}
            case RemoveOrphans(ids):
                for id in ids:
                    self.containers.pop(id, None)
            case _:
                pass

    def tick(self, ms: int) -> None:
        self.now_ms += ms
        self.step(Tick(self.now_ms))

    def finish(self, task_id: str, failure: ActionFailure | None = None, *, done: bool = True) -> None:
        """Complete a task's pending action. With a `failure`, `done` says whether it took effect anyway."""
        action = self.pending.pop(task_id)
        self.cancelled.discard(task_id)
        result = self.perform(action) if failure is None or done else None
        kind = action.kind if isinstance(action, SignalContainer) else _ACTS[type(action)]
        self.step(ActionFinished(task_id, kind, None if failure else result, failure))

    def perform(self, action: Action) -> ActionResult:
        """Apply an action to the model."""
        id = action.task_id
        match action:
            case PullImage():
                return self.image
            case AttachNetwork():
                self.attached.add(id)
                return AttachedNetwork(f"/netns/{id}")
            case FetchFiles(_, files):
                return tuple(
                    FetchedFile(
                        each.file_id,
                        each.version,
                        f"{each.title} {{{{.Task.Slot}}}}".encode(),
                        self.templated,
                    )
                    for each in files
                )
            case CreateContainer():
                assert id in self.attached
                assert id not in self.containers or self.containers[id] is not ContainerState.RUNNING
                self.containers[id] = ContainerState.CREATED
                return 100
            case StartContainer():
                assert self.containers[id] is ContainerState.CREATED
                assert id not in self.starts, f"{id} was started twice"
                self.starts.append(id)
                self.containers[id] = ContainerState.RUNNING
                return 100
            case SignalContainer(_, _, number):
                if self.containers.get(id) is ContainerState.RUNNING and number == 9:
                    self.end(id, 137, notify=False)
            case DetachNetwork():
                self.attached.discard(id)
            case RemoveContainer():
                self.containers.pop(id, None)
        return None

    def answer(self, task_id: str, code: int | None = 0, output: str = "", *, error: str = "") -> None:
        """Complete a task's pending health check.

        Code None means a timeout; `error` is an error that kept it from running.
        """
        del self.probes[task_id]
        result = ExecResult(code, output, "" if code is not None else "it took longer than 1 s")
        self.step(ProbeFinished(task_id, None if error else result, error))

    def end(self, task_id: str, code: int | None, *, notify: bool = True) -> None:
        """Make a running container exit. With `notify` False, the agent is not notified yet."""
        self.containers[task_id] = ContainerState.EXITED
        self.exits[task_id] = Exit(code)
        if notify:
            self.tell_exit(task_id)

    def tell_exit(self, task_id: str) -> None:
        if task_id in self.watched:
            self.watched.discard(task_id)
            self.step(ContainerExited(task_id, self.exits[task_id]))

    def run(self, *task_ids: str) -> None:
        """Complete actions, of these tasks or of all, until none is pending."""
        while ids := [id for id in self.pending if not task_ids or id in task_ids]:
            self.finish(ids[0])
            for id in list(self.watched):
                if self.containers.get(id) is not ContainerState.RUNNING:
                    self.tell_exit(id) if id in self.exits else self.watched.discard(id)

    def settle(self) -> None:
        self.step(NetworkReady("net"))

    def restart(self) -> "TaskHost":
        """Restart the agent: return the same host with a new state machine, restored from the disk."""
        kinds = {kind: [v for (k, _), v in sorted(self.disk.items()) if k == kind] for kind in KINDS}
        stored = AssignmentSet(
            tasks=tuple(kinds["task"]),  # type: ignore[arg-type]
            revisions=tuple(kinds["revision"]),  # type: ignore[arg-type]
            networks=tuple(kinds["network"]),  # type: ignore[arg-type]
            endpoints=tuple(kinds["endpoint"]),  # type: ignore[arg-type]
            nodes=tuple(kinds["node"]),  # type: ignore[arg-type]
            volumes=tuple(kinds["volume"]),  # type: ignore[arg-type]
        )
        host = TaskHost(
            image=self.image,
            listening=self.listening,
            containers=self.containers,
            exits=self.exits,
            starts=self.starts,
            disk=self.disk,
            now_ms=self.now_ms,
        )
        host.tasks.step(Tick(self.now_ms))
        locals = {id: value for (kind, id), value in self.disk.items() if kind == "local"}
        assert all(isinstance(value, SavedTaskState) for value in locals.values())
        observed = tuple(
            ObservedContainer(id, state, 100, self.exits.get(id) if state is ContainerState.EXITED else None)
            for id, state in sorted(self.containers.items())
        )
        host.step(StateRestored(stored, locals, observed))  # type: ignore[arg-type]
        return host

    def reboot(self) -> "TaskHost":
        """Reboot the host: all containers end, and their exit codes are lost."""
        for id in self.containers:
            if self.containers[id] is not ContainerState.EXITED:
                self.containers[id], self.exits[id] = (
                    ContainerState.EXITED,
                    Exit(None, reason="the host restarted"),
                )
        self.attached.clear()
        return self.restart()

    def state(self, task_id: str) -> TaskState:
        return self.tasks.records[task_id].status.state

    def states(self, task_id: str) -> list[TaskState]:
        """The states that were reported of a task, without repetitions."""
        seen = [r.status.state for r in self.reports if r.task_id == task_id]
        return [s for i, s in enumerate(seen) if i == 0 or s != seen[i - 1]]


TRANSIENT = ActionFailure(FailureKind.TRANSIENT, "the registry does not answer")
FATAL = ActionFailure(FailureKind.FATAL, "there is no such image")
NOT_ATTEMPTED = ActionFailure(FailureKind.NOT_ATTEMPTED, "disk full")
