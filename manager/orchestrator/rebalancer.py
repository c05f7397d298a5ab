"""The rebalancer: moves running tasks to nodes that the scheduler finds strictly better for them.

It works in *runs*; between runs no task moves. A run goes through the services in rounds, until a round moves nothing.
A node is *eligible* ("well" for users) while it is ready, active, and has no condition that ranks it last. With
`--rebalance-after` it is *stabilizing* for that long first, and automatic runs move nothing to it meanwhile.

| state | until | next state |
|---|---|---|
| idle | somebody asks (`Cluster.rebalance`), or `_AutoTrigger` is due | searching |
| searching | the next move has to wait: too many are under way, one has its node, or the round is over | blocked |
| searching | a round is over that moved nothing, and no move is under way | idle |
| blocked | a move ends | searching |

* The scheduler places the task as if it were not there, and its own node wins ties. So no move is reversed.
* The replacement is bound to the node that the scheduler chose. `task_moves` has the hand-over.
* A service has one move at a time, and so has a node. A move lasts until the old task has ended, and the new one has
  served for the service's monitor period. After a failed move, that revision does not go to that node again.
* Preferences of several services may contradict each other. So a slot moves only a few times in a run.

Moves and requests are in the store. A new leader continues them, and restarts the stabilization of all nodes.

For a service that is spread evenly, a node is better if it has at least two fewer tasks of that service, or else at
least two fewer in total. The total of the task's own node leaves out other services with `pack` or `near`, because
their tasks could follow. Stabilization also restarts when a node boots or its labels change; `covey cluster rebalance`
does not wait for it.

The old task stops once the new one serves (`start-first`), or has its container (`stop-first`). A move fails if the new
task fails before that, takes more than 5 minutes, or if an update or a drain begins. Each move is in the leader's log
and in `covey events --filter event=rebalance`.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import is_ranked_last, is_schedulable
from covey.model.objects import Cluster, Node, Revision, Service, Task, TaskMove
from covey.model.placement.rebalancing import is_rebalanced, move_text, why_never_moved, why_task_stays
from covey.model.services.serving import serves
from covey.model.services.slot_key import SlotKey
from covey.model.states import TaskState, UpdateOrder
from manager.scheduler.scheduler import Scheduler
from manager.store.draft import Draft
from manager.store.lookup import find_cluster
from manager.store.transaction import Change
from manager.store.view import BY_SERVICE, View

from .plan_context import PlanContext
from .slots import is_live
from .task_moves import CALLED_OFF, is_changing

STEPS_PER_PASS = 20  # each may have the scheduler look at all nodes
PASS_PAUSE_MS = 20  # between the passes of a run
_NOT_CONVERGED = "is being updated, or not all of its tasks are ready"


@dataclass(slots=True)
class _Move:
    """A move under way. `nodes` are its source and target; empty until the next pass."""

    service_id: str
    nodes: tuple[str, ...] = ()
    serving_since_ms: int | None = None


@dataclass(slots=True)
class _RunProgress:
    """The progress of a run. `queue` has the services that this round has not finished."""

    services: list[str]
    queue: dict[str, None]
    requested: bool
    candidates: list[str] | None = None  # a stack of the tasks to try, of the first service in `queue`
    has_moved: bool = False  # in this round
    skipped: dict[str, str] = field(default_factory=dict[str, str])  # the reason, by service


@dataclass(slots=True)
class _AutoTrigger:
    """When an automatic run is due: a node has stabilized, or a service has changed that the last run postponed.

    `new_nodes` says since when the nodes are eligible that no run has considered yet; None until the next pass.
    """

    after_ms: int = 0  # `--rebalance-after`; 0: off
    all_nodes_new: bool = False
    new_nodes: dict[str, int | None] = field(default_factory=dict[str, int | None])
    postponed: set[str] = field(default_factory=set[str])  # services that had not converged
    postponed_changed: bool = False
    not_before_ms: int = 0  # at most one run in each `after_ms`, however many nodes come

    def set_time(self, view: View, now_ms: int) -> None:
        if self.all_nodes_new:
            self.new_nodes = dict.fromkeys(node.id for node in view.all(Node) if _is_eligible(node))
            self.all_nodes_new = False
        self.new_nodes = {id: now_ms if ms is None else ms for id, ms in self.new_nodes.items()}

    def stabilizing(self, now_ms: int) -> set[str]:
        return {id for id, ms in self.new_nodes.items() if ms is None or ms + self.after_ms > now_ms}

    def due_ms(self) -> int | None:
        if self.postponed_changed and self.postponed:
            return self.not_before_ms
        stable_ms = [ms + self.after_ms for ms in self.new_nodes.values() if ms is not None]
        return max(min(stable_ms), self.not_before_ms) if stable_ms else None

    def fire(self, now_ms: int) -> list[str] | None:
        """Return the services for a run: all (None) if a node has stabilized, else the postponed ones."""
        self.not_before_ms = now_ms + self.after_ms
        count, stabilizing = len(self.new_nodes), self.stabilizing(now_ms)
        self.new_nodes = {id: ms for id, ms in self.new_nodes.items() if id in stabilizing}
        return sorted(self.postponed) if len(stabilizing) == count else None


class Rebalancer:
    """Begins moves in a draft, and records their ends. It plans first, while `scheduler` is in sync with the draft."""

    def __init__(self, scheduler: Scheduler, rng: Random, *, enabled: bool = True) -> None:
        self._scheduler = scheduler
        self._rng = rng
        self._enabled = enabled
        self._ineligible: set[str] = set()  # nodes
        # What begins a run.
        self._requested = False
        self._auto = _AutoTrigger()
        # What is under way.
        self._run: _RunProgress | None = None
        self._moves: dict[str, _Move] = {}  # by the new task
        # What was tried since the last run over all services began.
        self._failed_nodes: defaultdict[str, set[str]] = defaultdict(set)  # by revision
        self._times_moved = Counter[tuple[str, int]]()  # by service and slot
        self.busy = False
        """Whether there is something to look at now."""
        self.wake_at_ms: int | None = None
        """When the next timer is due."""

    # --- observing ---

    def observe(self, changes: Iterable[Change]) -> None:
        """Take note of changes."""
        for change in changes if self._enabled else ():
            kind, after = change.kind, change.after
            if kind is Task:
                if isinstance(after, Task) and after.move is not None and not after.move.ended:
                    self._moves.setdefault(after.id, _Move(after.service_id))
                if (self._moves or self._auto.postponed) and isinstance(task := after or change.before, Task):
                    self._observe_service(task.service_id)
            elif kind is Service:
                self._observe_service(change.id)
            elif kind is Node:
                self._observe_node(change)
            elif isinstance(after, Cluster):
                self._observe_cluster(after)

    def _observe_service(self, id: str) -> None:
        if id in self._auto.postponed and not self._auto.postponed_changed:
            self.busy = self._auto.postponed_changed = True
        self.busy = self.busy or any(move.service_id == id for move in self._moves.values())

    def _observe_node(self, change: Change) -> None:
        before, after, id = change.before, change.after, change.id
        eligible = isinstance(after, Node) and _is_eligible(after)
        (self._ineligible.discard if eligible or after is None else self._ineligible.add)(id)
        if not (eligible and isinstance(after, Node)):
            self._auto.new_nodes.pop(id, None)
        elif self._auto.after_ms and not (isinstance(before, Node) and _stayed_eligible(before, after)):
            self._auto.new_nodes[id] = None
            self.busy = True
        self.busy = self.busy or bool(self._moves)

    def _observe_cluster(self, cluster: Cluster) -> None:
        after_ms = (cluster.spec.rebalance_after_ns or 0) // 1_000_000
        if (after_ms, cluster.rebalance.in_progress) == (self._auto.after_ms, self._requested):
            return
        if after_ms != self._auto.after_ms:
            self._auto = _AutoTrigger(after_ms, all_nodes_new=bool(after_ms))
            if self._run is not None and not self._run.requested:
                self._run = None
        self._requested, self.busy = cluster.rebalance.in_progress, True

    # --- planning ---

    def plan(self, draft: Draft, now_ms: int, now_ns: int) -> None:
        """Record the moves that have ended, and begin at most one."""
        if not self.busy and (self.wake_at_ms is None or self.wake_at_ms > now_ms):
            return
        self.busy = False
        plan = PlanContext(draft, self._rng, now_ms, now_ns, objects_left=0, history_per_slot=0)
        for task_id, move in list(self._moves.items()):
            self._check_move(plan, task_id, move)
        self._auto.set_time(draft, now_ms)
        if self._requested and (self._run is None or not self._run.requested):
            self._begin_run(draft, None, requested=True)
        elif self._run is None and (due_ms := self._auto.due_ms()) is not None:
            if due_ms > now_ms:
                plan.wake_at(due_ms)
            else:
                self._begin_run(draft, self._auto.fire(now_ms), requested=False)
        if self._run is not None:
            self._search(plan, self._run)
        self.wake_at_ms = plan.take_wake()

    def _begin_run(self, view: View, only: list[str] | None, *, requested: bool) -> None:
        """Begin a run. One for `only` the postponed services keeps the failures and counts of the last run."""
        if only is None:
            self._failed_nodes.clear()
            self._times_moved.clear()
        self._auto.postponed.clear()
        self._auto.postponed_changed = False
        services = only or [each.id for each in sorted(view.all(Service), key=lambda each: each.name)]
        self._run = _RunProgress(services, dict.fromkeys(services), requested)

    def _search(self, plan: PlanContext, run: _RunProgress) -> None:
        """Look for the next move. A blocked run returns without a timer: the end of a move wakes it."""
        avoided = self._ineligible.union(() if run.requested else self._auto.stabilizing(plan.now_ms))
        for _ in range(STEPS_PER_PASS):
            if len(self._moves) >= limits.rebalance_moves_max or (self._moves and not run.queue):
                return
            if not run.queue and not run.has_moved:
                self._end_run(plan, run)
                break
            if not run.queue:
                run.queue, run.has_moved = dict.fromkeys(run.services), False
            service_id = next(iter(run.queue))
            if run.candidates is None:
                run.candidates = self._candidates(plan.draft, run, service_id)
            if not run.candidates:
                del run.queue[service_id]
                run.candidates = None
                continue
            task = plan.draft.get(Task, run.candidates[-1])
            target = self._better_node(plan, task, avoided) if task is not None else None
            if task is None or target is None:
                run.candidates.pop()
                continue
            if any({task.node_id, target.id}.intersection(move.nodes) for move in self._moves.values()):
                return
            run.candidates = None
            if task.id in self._candidates(plan.draft, run, service_id):  # the list may be stale
                del run.queue[service_id]
                self._begin_move(plan, task, target)
                break
        plan.wake_at(plan.now_ms + PASS_PAUSE_MS)

    def _candidates(self, view: View, run: _RunProgress, service_id: str) -> list[str]:
        """List one movable task of a service for each eligible node; the node with most of its tasks comes last."""
        run.skipped.pop(service_id, None)
        service = view.get(Service, service_id)
        revision = view.get(Revision, service.revision_id) if service is not None else None
        if service is None or revision is None or service.pending_delete or not is_rebalanced(revision.spec):
            return []
        if service.stopped or any(move.service_id == service_id for move in self._moves.values()):
            return []
        tasks = view.find(Task, BY_SERVICE, service_id)
        if why := why_never_moved(revision.spec) or _why_not_converged(view, service, revision, tasks):
            run.skipped[service_id] = why
            return []
        live = sorted(filter(is_live, tasks), key=lambda task: task.slot)
        on_node = Counter(task.node_id for task in live)
        if why := next(filter(None, map(why_task_stays, live)), ""):
            run.skipped[service_id] = why
        chosen = {
            task.node_id: task.id
            for task in live
            if task.node_id not in self._ineligible
            and not why_task_stays(task)
            and self._times_moved[service_id, task.slot] < limits.rebalance_moves_per_slot
        }
        return [chosen[id] for id in sorted(chosen, key=lambda id: (on_node[id], id))]

    def _better_node(self, plan: PlanContext, task: Task, avoided: set[str]) -> Node | None:
        service = plan.draft.get(Service, task.service_id)
        if service is None or not is_live(task):
            return None
        failed = self._failed_nodes.get(service.revision_id, ())
        return self._scheduler.better_node(plan.draft, service, task, avoided.union(failed), plan.now_ms)

    def _begin_move(self, plan: PlanContext, old: Task, target: Node) -> None:
        service, source = plan.draft.get(Service, old.service_id), plan.node(old.node_id)
        assert service is not None, "the service of a candidate is there"
        assert source is not None, "the scheduler knows the node of a task for which it finds a better one"
        revision = plan.revision(service.revision_id)
        starts_first = revision.spec.update.order is UpdateOrder.START_FIRST
        in_slot = (t for t in plan.draft.find(Task, BY_SERVICE, service.id) if t.slot == old.slot)
        task = plan.create(
            revision,
            SlotKey(old.slot),
            TaskState.RUNNING if starts_first else TaskState.READY,
            after_ns=max(each.meta.created_at_ns for each in in_slot),
        )
        plan.put(
            replace(task, node_id=target.id, move=TaskMove(old.id, node_name(source), node_name(target)))
        )
        self._moves[task.id] = _Move(service.id, (source.id, target.id))

    def _check_move(self, plan: PlanContext, task_id: str, move: _Move) -> None:
        """End a move once its new task has taken over, or was told to stop."""
        task = plan.draft.get(Task, task_id)
        if task is not None and task.move is not None and not task.move.ended:
            old = plan.draft.get(Task, task.move.task_id)
            move.nodes = (task.node_id,) if old is None else (old.node_id, task.node_id)
            if not task.desired_state.wants_up:
                self._failed_nodes[task.revision_id].add(task.node_id)
                error = task.status.err.removeprefix(CALLED_OFF) or _how_it_ended(task)
            elif _has_taken_over(plan, task, old, move):
                error = ""
            else:
                return
            self._times_moved[task.service_id, task.slot] += 1
            _record_end(plan, task, replace(task.move, ended=True, error=error))
        del self._moves[task_id]
        if self._run is not None:
            self._run.queue[move.service_id] = None
            self._run.has_moved = True

    def _end_run(self, plan: PlanContext, run: _RunProgress) -> None:
        self._run = None
        if self._auto.after_ms:
            self._auto.postponed = {id for id, why in run.skipped.items() if why == _NOT_CONVERGED}
            # One of them may have converged since it was looked at.
            self._auto.postponed_changed = any(_has_converged(plan.draft, id) for id in self._auto.postponed)
        if not run.requested:
            return
        names = defaultdict[str, list[str]](list)
        for id, why in run.skipped.items():
            if (service := plan.draft.get(Service, id)) is not None:
                names[why].append(service.name)
        left = tuple(f"{listed(sorted(some))}: {why}" for why, some in sorted(names.items()))
        for cluster in list(plan.draft.all(Cluster)):
            ended = replace(cluster.rebalance, in_progress=False, left_alone=left)
            plan.draft.put(replace(cluster, rebalance=ended))
        self._requested = False  # if the plan is refused, the request is observed again


def _is_eligible(node: Node) -> bool:
    return is_schedulable(node) and not is_ranked_last(node)


def _stayed_eligible(before: Node, after: Node) -> bool:
    """Tell whether an eligible node was eligible before, with the same labels and without a reboot."""
    same = (before.description.boot_id, before.spec.labels) == (after.description.boot_id, after.spec.labels)
    return same and _is_eligible(before)


def _why_not_converged(view: View, service: Service, revision: Revision, tasks: Iterable[Task]) -> str:
    """Say why no task of a service may move for now; empty if each slot has one task, which serves."""
    wanted = [task for task in tasks if task.desired_state.wants_up]
    serve = all(serves(view, task) for task in wanted)
    full = len(wanted) == len({task.slot for task in wanted}) == revision.spec.mode.replicas
    return "" if serve and full and not is_changing(service) else _NOT_CONVERGED


def _has_converged(view: View, service_id: str) -> bool:
    service = view.get(Service, service_id)
    revision = view.get(Revision, service.revision_id) if service is not None else None
    if service is None or revision is None:
        return False
    return not _why_not_converged(view, service, revision, view.find(Task, BY_SERVICE, service_id))


def _has_taken_over(plan: PlanContext, task: Task, old: Task | None, move: _Move) -> bool:
    """Tell whether the old task of a move is gone, and the new one has served for the monitor period."""
    if not serves(plan.draft, task):
        move.serving_since_ms = None
        return False
    if move.serving_since_ms is None:
        move.serving_since_ms = plan.now_ms
    until_ms = move.serving_since_ms + plan.revision(task.revision_id).spec.update.monitor_ns // 1_000_000
    if until_ms > plan.now_ms:
        plan.wake_at(until_ms)
        return False
    if old is None or old.status.state.terminal:
        return True
    return not old.desired_state.wants_up and plan.is_down(old.node_id)


def _how_it_ended(task: Task) -> str:
    code = task.status.exit_code
    return f"the new task exited with code {code}" if code is not None else "the new task was stopped"


def _record_end(plan: PlanContext, task: Task, move: TaskMove) -> None:
    """Write the end of a move into its task, and into the request that somebody waits for."""
    plan.put(replace(task, move=move))
    cluster, service = find_cluster(plan.draft), plan.draft.get(Service, task.service_id)
    if cluster is None or service is None or not (run := cluster.rebalance).in_progress:
        return
    latest = (*run.latest, move_text(service.name, task.slot, move))[-limits.rebalance_moves_kept :]
    if move.error:
        run = replace(run, failed=run.failed + 1, latest=latest)
    else:
        run = replace(run, moved=run.moved + 1, latest=latest)
    plan.draft.put(replace(cluster, rebalance=run))
