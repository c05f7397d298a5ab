"""One planning pass of the orchestrator: its draft, its time, and its budget of writes."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from random import Random

from msgspec.structs import replace

from covey.derived.known_copies import KnownCopies
from covey.ids import new_id
from covey.model.data_waits import awaits_data
from covey.model.objects import Meta, Node, Revision, Service, Task, TaskStatus
from covey.model.reasons import with_error
from covey.model.services.slot_key import SlotKey
from covey.model.services.timeline import Stage
from covey.model.states import Availability, NodeState, SilenceState, TaskState
from manager.store.draft import Draft
from manager.store.lookup import confines_strictly
from manager.timeline import with_stage, with_stop

from .outage import OutageDetector
from .trackers import PausingClock


def loses_tasks(node: Node) -> bool:
    """Tell whether a node's tasks must run elsewhere: it is drained, or down other than in a mass silence."""
    down = node.status.state is NodeState.DOWN and not node.status.keeps_tasks
    return down or node.spec.availability is Availability.DRAIN


_NEW = Meta()


@dataclass(slots=True)
class PlanContext:
    """What all steps of a pass share. Everything that they write goes through here."""

    draft: Draft
    rng: Random
    now_ms: int
    now_ns: int
    objects_left: int
    """The budget: roughly how many more objects this pass may write."""
    history_per_slot: int
    given_up_nodes: frozenset[str] = frozenset()
    """Nodes that have been down for so long that their tasks are orphaned."""
    evictions: Mapping[str, str] = field(default_factory=dict[str, str])
    """The tasks that must leave their node because it lacks something now: their ids, with the reason."""
    drain_until_ms: Mapping[str, int] = field(default_factory=dict[str, int])
    """The deadlines of the drained nodes that may keep their tasks for now."""
    drained_slots: Mapping[str, Mapping[str, set[int]]] = field(
        default_factory=dict[str, dict[str, set[int]]]
    )
    """By such a node and by service: the slots that ran there when its drain began."""
    unreachable_nodes: frozenset[str] = frozenset()
    """Nodes whose running tasks get no requests, because of a condition."""
    outages: OutageDetector = field(default_factory=OutageDetector)
    data_clock: PausingClock = field(default_factory=PausingClock)
    """The clock of data waits. It is paused in a mass silence."""
    orphaned: list[tuple[Task, Revision]] = field(default_factory=list[tuple[Task, Revision]])
    """The tasks that this pass has orphaned. It may have deleted them and their revisions too."""
    wake_ms: int | None = None
    revisions: dict[str, Revision] = field(default_factory=dict[str, Revision])  # a cache
    lost_nodes: dict[str, bool] = field(default_factory=lambda: {"": False})  # a cache of `is_lost`
    copies: KnownCopies | None = None  # a cache, for the advice to waiting tasks
    nodes: dict[str, Node | None] = field(default_factory=dict[str, Node | None])  # a cache

    @property
    def exhausted(self) -> bool:
        """Tell whether this pass has used its budget; the next pass does the rest."""
        return self.objects_left <= 0

    def wake_at(self, ms: int) -> None:
        """Ask for another pass at `ms` at the latest."""
        self.wake_ms = ms if self.wake_ms is None else min(self.wake_ms, ms)

    def take_wake(self) -> int | None:
        """Return the earliest time that `wake_at` has asked for, and reset it."""
        wake_ms, self.wake_ms = self.wake_ms, None
        return wake_ms

    def node(self, id: str) -> Node | None:
        """Find a node. One that was given up counts as removed."""
        try:
            return self.nodes[id]
        except KeyError:
            found = None if id in self.given_up_nodes else self.draft.get(Node, id)
            self.nodes[id] = found
            return found

    def is_down(self, node_id: str) -> bool:
        """Tell whether a node is down or gone, so that it cannot say what its tasks do."""
        node = self.node(node_id)
        return node is None or node.status.state is NodeState.DOWN

    def keeps_tasks(self, node_id: str) -> bool:
        """Tell whether a node is down, but its tasks are not replaced for now."""
        node = self.node(node_id)
        return node is not None and node.status.keeps_tasks

    def is_orphaned(self, task: Task) -> bool:
        """Tell whether a task is on a node that is gone for good, and will never say how the task ended."""
        state = task.status.state
        return state >= TaskState.ASSIGNED and not state.terminal and self.node(task.node_id) is None

    def is_lost(self, node_id: str) -> bool:
        """Tell whether tasks must leave this node: it is down, drained or removed. False for a task without a node."""
        known = self.lost_nodes.get(node_id)
        if known is None:
            node = self.node(node_id)
            known = node is None or loses_tasks(node)
            self.lost_nodes[node_id] = known
        return known

    def revision(self, id: str) -> Revision:
        """Return a revision that a task or service refers to, which therefore exists."""
        found = self.revisions.get(id)
        if found is None:
            found = self.draft.get(Revision, id)
            assert found is not None, f"revision {id} is kept as long as something refers to it"
            self.revisions[id] = found
        return found

    def create(
        self,
        revision: Revision,
        slot: SlotKey,
        desired: TaskState,
        message: str = "created",
        quick_ends: int = 0,
        *,
        after_ns: int = 0,
        run: int = 0,
        restarts: int = 0,
    ) -> Task:
        """Write a new task of `revision` into the draft. It has the node of its slot, if that has one.

        `after_ns` is when the last task of its slot was created. Their order holds even if a leader's clock was ahead.
        """
        service = self.draft.get(Service, revision.service_id)
        task = Task(
            id=new_id(self.rng),
            meta=Meta(created_at_ns=after_ns + 1) if after_ns > self.now_ns else _NEW,
            service_id=revision.service_id,
            revision_id=revision.id,
            slot=slot.number,
            canary=slot.is_canary,
            node_id=slot.node_id,
            desired_state=desired,
            status=TaskStatus(state=TaskState.NEW, message=message, at_ns=self.now_ns),
            quick_ends=quick_ends,
            run=run,
            restarts=restarts,
            strict_confinement=confines_strictly(self.draft, revision.id),
            restart_round=service.restart_round if service else 0,
        )
        self.draft.put(task)
        self.objects_left -= _objects_of(revision)
        return task

    def set_desired(self, task: Task, state: TaskState, why: str = "") -> Task:
        """Raise the desired state of a task, and say `why`. One that no agent knows of yet ends at once."""
        assert state >= task.desired_state, f"the desired state of task {task.id} only rises"
        told = state >= TaskState.SHUTDOWN and task.desired_state.wants_up and not task.status.state.terminal
        timed = with_stop(self.draft, task, self.now_ns) if told else task
        after = replace(timed, desired_state=state)
        if told and task.silence:
            after = replace(after, silence=SilenceState.NONE)
        if told and awaits_data(task):
            after = with_error(replace(after, missing_data=None), "")
        if why:
            after = with_error(after, why)
        if state >= TaskState.SHUTDOWN and task.status.state < TaskState.ASSIGNED:
            ended = TaskStatus(
                state=TaskState.SHUTDOWN,
                message="stopped before it was assigned a node",
                err=why,
                at_ns=self.now_ns,
            )
            after = replace(with_stage(after, Stage.STOPPED, self.now_ns), status=ended)
        return self.put(after) if after != task else after

    def put(self, task: Task) -> Task:
        """Write a changed task."""
        self.draft.put(task)
        self.objects_left -= 2
        return task

    def orphan(self, task: Task) -> Task:
        """End a task whose node is gone for good."""
        self.orphaned.append((task, self.revision(task.revision_id)))
        last = task.status
        status = TaskStatus(TaskState.ORPHANED, "its node is gone", last.err, self.now_ns, reason=last.reason)
        return self.put(replace(with_stage(task, Stage.STOPPED, self.now_ns), status=status))

    def delete(self, task: Task) -> None:
        """Delete a task."""
        self.draft.delete(Task, task.id)
        self.objects_left -= 2


def _objects_of(revision: Revision) -> int:
    """Estimate the cost of a new task in the budget: its creation, its assignment, and its endpoints."""
    return 2 + len(revision.spec.task.networks)
