"""What the orchestrator knows of one service during a planning pass, and how it changes the service's tasks."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from operator import attrgetter

from covey import limits
from covey.derived.waits import Waits
from covey.model.images.platforms import made_for
from covey.model.objects import Node, Revision, Service, Task
from covey.model.placement.constraint import parse_all
from covey.model.routing.closed_routes import closed_published_text, closed_route_text
from covey.model.services.schedules import last_run, running_run
from covey.model.services.serving import serves
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.states import TaskState
from covey.model.updates.history import is_skipped
from covey.model.updates.lingering import linger_of
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import writes_files
from manager.scheduler.sidecars import sidecar_services, sidecars_of
from manager.store.view import BY_SERVICE
from manager.volumes.homes import volumes_of

from .plan_context import PlanContext
from .revision_files import require_used
from .slots import Slot, age_key
from .trackers import Iteration, ServiceTracker

STOP_MARGIN_MS = 10_000  # on top of drain time and grace period, for the node to report the stop of a task


@dataclass(slots=True)
class ServiceContext:
    """One service during a planning pass: its revision, its slots, and what is remembered of it.

    The revision is the one that its replicas should have: during a trial the stable one.

    All changes of tasks go through this class or through `plan`. So the slots show at any moment what the draft has.
    """

    plan: PlanContext
    service: Service
    revision: Revision
    tracker: ServiceTracker
    slots: dict[SlotKey, Slot]
    removing: list[Task]
    """Tasks that are to end and be deleted. They are in no slot any more."""
    revisions: Sequence[Revision] = ()
    """All revisions that the service had when the pass came to it."""
    stale_revisions: dict[str, bool] = field(default_factory=dict[str, bool])
    """Whether the tasks of a revision are stale, where that is the same on every node. A cache of `is_stale`."""
    over_max_replicas: set[str] | None = None
    """See `_exceeds_max_replicas`."""
    earlier_revision: Revision | None = None
    """A cache of `revision_for_new_slots`."""
    earlier_ports: frozenset[int] | None = None
    """A cache of `_opened_before`."""
    missing_slots: int = 0
    """How many slots are to be opened once everything else is done: see `wanted_slots.SlotsToOpen`."""
    predecessors: dict[SlotKey, list[Task]] = field(default_factory=dict[SlotKey, list[Task]])
    """Tasks that were removed with their slot or their service, and may still write files. New ones wait for them."""
    silent_predecessors: set[SlotKey] = field(default_factory=set[SlotKey])
    """The slots that have such a task on a node that is down."""
    awaits_placement: bool = False
    """Whether a task is only started once it has a node: see `has_silent_writer`."""
    volumes: dict[str, Waits] = field(default_factory=dict[str, Waits])
    """The volumes and folders of those revisions that have any."""
    linger_ms: int = 0
    """For how long its tasks linger: see `lingering`."""

    @property
    def is_global(self) -> bool:
        """Tell a global service from a replicated one."""
        return self.revision.spec.mode.kind.everywhere

    @property
    def is_job(self) -> bool:
        """Tell whether tasks are meant to end by themselves."""
        return self.revision.spec.mode.kind.job

    @property
    def has_failed(self) -> bool:
        """Tell whether the rollout of its revision is paused. That revision then gets no further slot."""
        return self.service.update_status.state.paused and not (self.service.hold or self.service.trial)

    @property
    def run(self) -> int:
        """The number of the latest run of a scheduled job; otherwise 0."""
        return run.number if (run := last_run(self.service)) is not None else 0

    @property
    def restarts_max(self) -> int:
        """How often the task of a slot is restarted; 0: no limit. A run must end, or no other one follows."""
        default = limits.scheduled_restarts if self.service.schedule is not None else 0
        return self.revision.spec.task.restart.max_attempts or default

    def iteration_of(self, task: Task) -> Iteration:
        """Say within what the restarts of a task are counted."""
        generation = 0 if task.run else self.plan.revision(task.revision_id).restart_generation
        return Iteration(task.run, generation)

    @property
    def target_state(self) -> TaskState:
        """The desired state of a task that may run."""
        return TaskState.COMPLETE if self.is_job else TaskState.RUNNING

    def is_stale(self, task: Task) -> bool:
        """Tell whether a task must be replaced by one of the current revision.

        It must if it belongs to another restart generation or round. Where the current revision has stricter placement
        rules, it must also if its node does not satisfy the constraints, or has more tasks of the service than is
        allowed. Of a scheduled job, the tasks of earlier runs are stale.
        """
        if self.service.schedule is not None:
            return task.run != self.run
        if task.restart_round != self.service.restart_round:
            return True
        stale = self.stale_revisions.get(task.revision_id)
        if stale is not None:
            return stale
        revision = self.plan.revision(task.revision_id)
        if revision.restart_generation != self.revision.restart_generation:
            self.stale_revisions[revision.id] = True
            return True
        current, own = self.revision.spec.task.placement, revision.spec.task.placement
        same_maximum = current.max_replicas_per_node in (0, own.max_replicas_per_node)
        if same_maximum and current.constraints == own.constraints:
            self.stale_revisions[revision.id] = False
            return False
        node = self.plan.node(task.node_id) if task.node_id else None
        if node is None:
            return False
        if not self.meets_constraints(node):
            return True
        return not same_maximum and self._exceeds_max_replicas(task)

    def _exceeds_max_replicas(self, task: Task) -> bool:
        """Tell whether a task exceeds a lowered maximum of replicas per node. The newest tasks are the surplus."""
        if self.over_max_replicas is None:
            maximum = self.revision.spec.task.placement.max_replicas_per_node
            by_node: dict[str, list[Task]] = {}
            for slot in self.slots.values():
                for live in slot.live:
                    by_node.setdefault(live.node_id, []).append(live)
            self.over_max_replicas = set()
            for node_id, tasks in by_node.items():
                if node_id:
                    surplus = sorted(tasks, key=self._keep_order)[maximum:]
                    self.over_max_replicas.update(each.id for each in surplus)
        return task.id in self.over_max_replicas

    def _keep_order(self, task: Task) -> tuple[bool, tuple[bool, int, int, str]]:
        """Sort the tasks of a node by who stays: those placed by the present maximum first, then the oldest."""
        maximum = self.plan.revision(task.revision_id).spec.task.placement.max_replicas_per_node
        return maximum != self.revision.spec.task.placement.max_replicas_per_node, age_key(task)

    def meets_constraints(self, node: Node) -> bool:
        """Tell whether a node satisfies the constraints of the current revision."""
        return meets_constraints(self.revision, node)

    def last_task(self, slot: Slot) -> Task | None:
        """Return the task to which the restart policy applies: the newest; of a job, preferably one of this iteration.

        One that was meant to run until this pass comes first. Newer ones beside it were of an update that was undone.
        If that has failed, the slot belongs to the task that was last written: it has outlasted the others.
        """
        if self.has_failed:
            return max(
                slot.tasks, key=lambda t: (self._was_wanted(t), t.meta.version, age_key(t)), default=None
            )
        if not self.is_job:
            return max(slot.tasks, key=lambda task: (self._was_wanted(task), age_key(task)), default=None)
        return max(slot.tasks, key=lambda task: (not self.is_stale(task), age_key(task)), default=None)

    def _was_wanted(self, task: Task) -> bool:
        before = self.plan.draft.base.get(Task, task.id)
        return before is not None and before.desired_state.wants_up

    def may_still_run(self, task: Task) -> bool:
        """Tell whether a task may still run: it has not ended, and its node could say so."""
        state = task.status.state
        return state >= TaskState.ASSIGNED and not state.terminal and not self.plan.is_down(task.node_id)

    def has_silent_writer(self, slot: Slot) -> bool:
        """Tell whether a stopped task of a slot may still write files on a node that is down.

        The next task may get that very node when it returns. So it is only started once it has a node that is up.
        """
        return slot.key in self.silent_predecessors or any(
            not task.desired_state.wants_up and self._may_write(task) and self.plan.is_down(task.node_id)
            for task in slot.tasks
        )

    def _may_write(self, task: Task) -> bool:
        state = task.status.state
        unfinished = state >= TaskState.ASSIGNED and not state.terminal
        return unfinished and writes_files(self.plan.revision(task.revision_id).spec)

    def stop_timeout_ms(self, task: Task) -> int:
        """How long others wait for a task to stop: never less than it may take to withdraw, drain and stop it."""
        own, current = self.plan.revision(task.revision_id).spec, self.revision.spec
        drain_ns = max(own.endpoint.drain_ns, current.endpoint.drain_ns)
        sidecars = (
            sidecars_of(self.plan.draft, own.name) if own.mode.replicas == 1 else ()
        )  # they stop before it
        grace_ns = max((each.revision.spec.task.container.stop_grace_ns for each in sidecars), default=0)
        grace_ns += own.task.container.stop_grace_ns
        stop_ms = limits.withdrawal_wait_ms + (drain_ns + grace_ns) // 1_000_000 + STOP_MARGIN_MS
        return max(limits.restart_old_task_wait_ms, stop_ms)

    def is_held(self, revision: Revision) -> bool:
        """Tell whether a deploy keeps the tasks of a revision from starting: see `holds`."""
        return self.service.hold is not None and revision.number >= self.service.hold.first_revision

    def must_wait(self, revision: Revision) -> bool:
        """Tell whether the tasks of a revision wait for other services."""
        return bool(self.service.awaited) or self.is_held(revision)

    def _revision_before_hold(self) -> Revision | None:
        """Find the revision that ran before a deploy's hold; None if its secrets, configs or networks are gone."""
        hold = self.service.hold
        if hold is None or not hold.serving_revision_id:
            return None
        revision = self.plan.revision(hold.serving_revision_id)
        return revision if require_used(self.plan.draft, revision.spec) else None

    def revision_for_new_slots(self) -> Revision:
        """Return its revision; if that has failed, the one that worked before, as long as a slot still has that."""
        if not self.has_failed:
            return self.revision
        if self.earlier_revision is None:
            tasks = (task for slot in self.slots.values() for task in slot.tasks if self._was_wanted(task))
            earlier = map(self.plan.revision, {task.revision_id for task in tasks if self.is_stale(task)})
            usable = (e for e in earlier if not is_skipped(e) and require_used(self.plan.draft, e.spec))
            self.earlier_revision = max(usable, key=attrgetter("number"), default=self.revision)
        return self.earlier_revision

    def of_candidate(self, slots: dict[SlotKey, Slot]) -> "ServiceContext":
        """Return the context of the canaries, which have these slots and the current revision."""
        current = self.plan.revision(self.service.revision_id)
        return replace(self, revision=current, slots=slots, stale_revisions={}, over_max_replicas=None)

    def live_tasks(self) -> Iterator[Task]:
        """Yield the live tasks of all slots."""
        return (task for slot in self.slots.values() for task in slot.live)

    def serves(self, task: Task) -> bool:
        """See `covey.model.services.serving`."""
        return serves(self.plan.draft, task)

    def closed_route(self, task: Task) -> str:
        """Say which routed or published port an update still waits for in a new task that runs; empty if none.

        A rollback waits for none. Nor does the owner of a sidecar, which may listen only once the update is complete.
        """
        if task.status.state is not TaskState.RUNNING or self.service.update_status.state.rollback:
            return ""
        spec = self.revision.spec
        why = closed_route_text(spec, (task,)) or closed_published_text(spec, task, self._opened_before)
        return "" if why and sidecar_services(self.plan.draft, self.service.name) else why

    def _opened_before(self) -> frozenset[int]:
        """Return the ports on which tasks of other revisions have listened, including those that have ended."""
        if self.earlier_ports is None:
            tasks = self.plan.draft.find(Task, BY_SERVICE, self.service.id)
            scans = (task.status.ports for task in tasks if task.revision_id != self.revision.id)
            self.earlier_ports = frozenset(port for scan in scans if scan for port in scan.open)
        return self.earlier_ports

    def create(
        self,
        slot: Slot,
        revision: Revision,
        desired: TaskState,
        message: str = "created",
        quick_ends: int = 0,
    ) -> Task:
        """Make a new task in a slot. While the service waits for others, it is only prepared.

        In place of a revision that is held, it gets the one that ran before.
        """
        if self.is_held(revision):
            revision = self._revision_before_hold() or revision
        if self.must_wait(revision) or slot.key in self.predecessors or self.has_silent_writer(slot):
            desired = min(desired, TaskState.READY)
        after_ns = max((each.meta.created_at_ns for each in slot.tasks), default=0)
        restarted = slot.newest if revision.spec.one_off is not None else None
        task = self.plan.create(
            revision,
            slot.key,
            desired,
            message,
            quick_ends,
            after_ns=after_ns,
            run=self.run,
            restarts=0 if restarted is None else restarted.restarts + 1,
        )
        slot.put(task)
        return task

    def set_desired(self, slot: Slot, tasks: Iterable[Task], state: TaskState) -> None:
        """Raise the desired state of some tasks of a slot."""
        for task in tasks:
            slot.put(self.plan.set_desired(task, state))

    def remove_slot(self, slot: Slot) -> None:
        """Have the tasks of a slot stop and be deleted, and forget the slot."""
        for task in slot.tasks:
            self.removing.append(self.plan.set_desired(task, TaskState.REMOVE))
        del self.slots[slot.key]

    def note_predecessors(self, tasks: Iterable[Task]) -> None:
        """Have new tasks wait for those of these removed tasks that may still write files."""
        for task in filter(self._may_write, tasks):
            key = slot_key(self.revision.spec.mode.kind, task)
            if self.plan.is_down(task.node_id):
                self.silent_predecessors.add(key)
            else:
                self.predecessors.setdefault(key, []).append(task)


def meets_constraints(revision: Revision, node: Node) -> bool:
    """Tell whether a node satisfies the constraints of a revision."""
    return all(each.holds(node) for each in parse_all(revision.spec.task.placement.constraints))


def fits(revision: Revision, node: Node) -> bool:
    """Tell whether a node satisfies the constraints of a revision, and the image is made for its platform."""
    return meets_constraints(revision, node) and made_for(revision.spec.task.placement.platforms, node)


def build_service_context(
    plan: PlanContext, service: Service, tracker: ServiceTracker, tasks: Iterable[Task]
) -> ServiceContext:
    """Sort the tasks of a service into its slots, and those into their order. A run keeps its revision."""
    run = running_run(service)
    revision = stable_revision(plan.draft, service) if run is None else plan.revision(run.revision_id)
    kind = revision.spec.mode.kind
    slots: dict[SlotKey, Slot] = {}
    removing: list[Task] = []
    for task in tasks:
        if task.desired_state >= TaskState.REMOVE:
            removing.append(task)
            continue
        key = slot_key(kind, task)
        slot = slots.get(key)
        if slot is not None:
            slot.add(task)
        elif (
            task.desired_state < TaskState.SHUTDOWN
            and task.status.state < TaskState.COMPLETE
            and not task.silence
        ):
            slots[key] = Slot(key, (task,), (task,))  # one live task, as in most slots
        else:
            slots[key] = slot = Slot(key)
            slot.add(task)
    # Sorting holds the GIL, so sort plain numbers or strings: that is several times faster than sorting the keys.
    in_order = sorted(slots, key=attrgetter("node_id" if kind.everywhere else "number"))
    ctx = ServiceContext(plan, service, revision, tracker, {key: slots[key] for key in in_order}, removing)
    ctx.linger_ms = linger_of(revision.spec).ns // 1_000_000
    ctx.note_predecessors(removing)
    ctx.revisions = plan.draft.find(Revision, BY_SERVICE, service.id)
    for each in ctx.revisions:
        if (volumes := volumes_of(plan.draft, service, each)) is not None:
            ctx.volumes[each.id] = volumes
    return ctx
