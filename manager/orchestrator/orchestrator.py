"""The orchestrator: keeps a work queue of dirty services, and reconciles them one after another."""

from collections.abc import Iterable
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.model.nodes.conditions import for_planners, is_ranked_last, is_unreachable
from covey.model.objects import (
    Cluster,
    Network,
    Node,
    Object,
    Revision,
    Service,
    Task,
    Volume,
)
from covey.model.reasons import TaskReason
from covey.model.services.autoscaling import new_scaling
from covey.model.services.slot_key import SlotKey
from covey.model.states import NodeState, TaskState
from covey.model.updates.stable_revision import stable_revision
from manager.allocator.allocator import differ_in_addresses
from manager.allocator.reservations import ReservationTimers
from manager.scheduler.sidecars import owner_service, sidecar_services
from manager.store.draft import Draft
from manager.store.lookup import find_cluster
from manager.store.transaction import Change
from manager.store.view import BY_NAME, BY_NODE, BY_SERVICE, View
from manager.volumes.moves import MoveLeases

from . import (
    backoff,
    canaries,
    data_wait,
    deletion,
    dependents,
    drain,
    eviction,
    holds,
    jobs,
    lingering,
    one_offs,
    reaper,
    restart,
    rollout,
    schedules,
    sidecars,
    silent_addresses,
    silent_nodes,
    start_order,
    task_moves,
    time_limits,
    trials,
)
from .data_watch import DATA_KINDS, DataWatch
from .dependency_graph import WaitingServices
from .outage import BootIdOf, OutageDetector
from .plan_context import PlanContext, loses_tasks
from .service_context import ServiceContext, build_service_context
from .slots import Slot
from .trackers import PausingClock, ServiceTracker
from .wanted_slots import SlotsToOpen, adjust_slots, can_run, first_slots, slots_to_open

_AWAITS_OWNER = TaskReason.AWAITS_OWNER  # enum lookups are slow


class Orchestrator:
    """Writes into a draft which tasks there should be. `view` is the store, to find out who is affected.

    `observe` marks services as *dirty* when a change may call for other tasks. `plan` reconciles only those,
    and services whose timer is due. So a pass costs in proportion to the changes, not to the cluster.
    """

    def __init__(self, view: View, rng: Random, boot_id_of: BootIdOf | None = None) -> None:
        self._view = view
        self._rng = rng
        self._dirty: dict[str, None] = {}  # a FIFO queue of services to reconcile
        self._due_ms: dict[str, int] = {}  # timers: when to reconcile a service again
        self._trackers: dict[str, ServiceTracker] = {}
        self._to_open: dict[str, SlotsToOpen] = {}  # by service
        # Services in a rollout, a drain or the like: every new state of a task matters.
        self._watched: set[str] = set()
        self._global: set[str] = set()  # global services: every change of a node matters
        # By the tasks that wait for their owners: both services. Any change may concern them.
        self._unplaced_sidecars: dict[str, tuple[str, ...]] = {}
        self._waiting = WaitingServices()  # every change of their dependencies matters
        self._removed_services: dict[str, set[str]] = {}  # by name; their tasks are stopping
        self._removed_networks: set[str] = set()  # to be deleted once nobody uses them
        self._check_networks = False
        # By node; None until the next pass, which has a clock.
        self._down_since_ms: dict[str, int | None] = {}
        self._given_up: set[str] = set()  # nodes that have been down for a day
        self._in_mass_silence: set[str] = set()  # nodes that are down, but keep their tasks
        self._data_clock = PausingClock()
        self._usable_nodes: set[str] = set()  # those that do not lose their tasks
        self._unreachable_nodes: set[str] = set()  # by a condition: their tasks are replaced
        self._changed_nodes: set[str] = set()  # their tasks may have to leave
        # Tasks that must leave, with the reason, by node; until all services have been reconciled.
        self._evictions: dict[str, dict[str, str]] = {}
        self._drains = drain.DrainDeadlines()
        self._outages = OutageDetector(boot_id_of)
        self._moves = MoveLeases()
        self._data = DataWatch(view)
        self._reservations = ReservationTimers()

    def observe(self, changes: Iterable[Change]) -> None:
        """Mark the services and nodes that these changes affect."""
        change = None
        for change in changes:
            kind, before, after = change.kind, change.before, change.after
            if kind is Task:
                self._observe_task(before, after)
            elif kind is Service:
                self._observe_service(change.id, before, after)
            elif kind is Node:
                self._observe_node(change.id, before, after)
            elif isinstance(after, Revision) and (after.spec.one_off or new_scaling(before, after)):
                self._dirty[after.service_id] = None
            elif kind in DATA_KINDS:
                if kind is Volume:
                    self._moves.observe(change.id, after if isinstance(after, Volume) else None)
                self._dirty |= dict.fromkeys(self._data.concerned(before, after))
            elif kind is Cluster and _changes_data_rules(before, after):
                self._dirty |= dict.fromkeys(service.id for service in self._view.all(Service))
            elif kind is Network and isinstance(after, Network) and after.pending_delete:
                self._removed_networks.add(after.id)
            if self._removed_networks and (kind is Network or after is None):
                self._check_networks = True
        if change is not None:
            self._dirty |= dict.fromkeys(id for ids in self._unplaced_sidecars.values() for id in ids)

    def _observe_service(self, id: str, before: Object | None, after: Object | None) -> None:
        service = after if isinstance(after, Service) else None
        if service is not None and isinstance(before, Service) and differ_in_addresses(before, service):
            return  # no decision here depends on them; each new service gets them with its first plan
        self._waiting.observe(id, service)
        if service is not None:
            self._dirty |= dict.fromkeys(self._data.after_service(service.name))
        if service is not None and service.pending_delete:
            self._removed_services.setdefault(service.name, set()).add(id)
        elif service is None and isinstance(before, Service):
            removed = self._removed_services.get(before.name, set())
            removed.discard(id)
            if not removed:
                self._removed_services.pop(before.name, None)
        if service is not None:
            self._dirty[id] = None
            if self._waiting:
                self._mark_dependents(service)

    def _mark_named(self, name: str) -> None:
        self._dirty |= dict.fromkeys(service.id for service in self._view.find(Service, BY_NAME, name))

    def _observe_task(self, before: Object | None, after: Object | None) -> None:
        if self._unplaced_sidecars and before is not None:
            self._unplaced_sidecars.pop(before.id, None)
        if isinstance(after, Task) and after.status.reason == _AWAITS_OWNER:
            revision = self._view.get(Revision, after.revision_id)
            owner = revision and owner_service(self._view, revision.spec)
            self._unplaced_sidecars[after.id] = (owner.id, after.service_id) if owner else (after.service_id,)
        if self._waiting and isinstance(after, Task):
            service = self._view.get(Service, after.service_id)
            if service is not None:
                self._mark_dependents(service)
        if not isinstance(after, Task):
            if isinstance(before, Task):
                self._dirty[before.service_id] = None
            return
        had_node = False
        if (
            data_wait.concerns(after)
            or data_wait.concerns(before)
            or (after.move is not None and not after.move.ended)
        ):
            self._dirty[after.service_id] = None
        if isinstance(before, Task):
            had_node = bool(before.node_id)
            if backoff.is_stable(before, after):
                self._tracker_of(after.service_id).stable_tasks.add(after.id)
        if after.status.state.terminal or after.service_id in self._watched:
            self._dirty[after.service_id] = None
        elif after.node_id and not had_node and after.node_id not in self._usable_nodes:
            # The node was lost while the plan that chose it was being committed, when it had no task yet.
            self._dirty[after.service_id] = None

    def _mark_dependents(self, service: Service) -> None:
        self._dirty |= dict.fromkeys(sorted(self._waiting.waiting_for(service)))

    def _observe_node(self, id: str, before: Object | None, after: Object | None) -> None:
        node = after if isinstance(after, Node) else None
        self._outages.observe(id, before if isinstance(before, Node) else None, node)
        self._reservations.observe(id, node)
        if isinstance(before, Node) and isinstance(after, Node) and _is_same_for_tasks(before, after):
            return
        keeps = isinstance(after, Node) and after.status.keeps_tasks
        (self._in_mass_silence.add if keeps else self._in_mass_silence.discard)(id)
        usable = isinstance(after, Node) and not loses_tasks(after) and not keeps
        (self._usable_nodes.add if usable else self._usable_nodes.discard)(id)
        unreachable = isinstance(after, Node) and eviction.is_evictable(after) and is_unreachable(after)
        (self._unreachable_nodes.add if unreachable else self._unreachable_nodes.discard)(id)
        self._drains.observe(id, node)
        if isinstance(after, Node) and after.status.state is NodeState.DOWN:
            self._down_since_ms.setdefault(id, None)
        else:
            self._down_since_ms.pop(id, None)
            self._given_up.discard(id)
        self._changed_nodes.add(id)
        self._dirty |= dict.fromkeys(self._data.after_node(id, before, after))

    @property
    def busy(self) -> bool:
        """Tell whether there is work for a pass now."""
        return bool(self._dirty or self._to_open or self._changed_nodes) or self._check_networks

    @property
    def has_more(self) -> bool:
        """Tell whether the last pass reached its limit before it had created all missing tasks."""
        return bool(self._to_open)

    @property
    def wake_at_ms(self) -> int | None:
        """Say when the next timer is due."""
        orphans = [
            since_ms + limits.orphan_after_ms
            for id, since_ms in self._down_since_ms.items()
            if since_ms is not None and id not in self._given_up
        ]
        others = (*self._moves.due_ms, *self._reservations.due_ms)
        return min((*self._due_ms.values(), *orphans, *others), default=None)

    def recheck(self, service_id: str, node_id: str = "") -> None:
        """Requeue a service, and the tasks of a node if one is named: a plan for them was refused."""
        self._dirty[service_id] = None
        if node_id:
            self._changed_nodes.add(node_id)

    def plan(self, draft: Draft, now_ms: int, now_ns: int, objects_max: int) -> None:
        """Reconcile every dirty service, into `draft`.

        About `objects_max` objects are written at most. Services that are not reached stay dirty.
        """
        self._give_up_nodes(now_ms)
        self._moves.call_off_expired(draft, now_ms)
        self._reservations.release_due(draft, now_ms)
        plan = self._plan_context(draft, now_ms, now_ns, objects_max)
        changed_nodes = sorted(self._changed_nodes)
        self._changed_nodes.clear()
        plan.evictions = self._check_nodes(draft, changed_nodes)
        plan.drain_until_ms, plan.drained_slots = self._drains.at(draft, now_ms), self._drains.slots
        if self._outages.happened(draft):
            self._restart_in_order(draft)
        self._dirty |= dict.fromkeys([id for id, ms in self._due_ms.items() if ms <= now_ms])
        for node_id in changed_nodes:
            self._follow_node(plan, node_id)
        if self._check_services(plan):
            self._open_slots(plan)
            self._evictions.clear()
            self._remove_networks(draft)

    def _check_services(self, plan: PlanContext) -> bool:
        """Reconcile dirty services until the pass has used its budget. Tells whether it got through all of them."""
        for service_id in list(self._dirty):
            del self._dirty[service_id]
            self._check_service(plan, service_id)
            if plan.exhausted and self._dirty:
                return False
        return True

    def _open_slots(self, plan: PlanContext) -> None:
        """Create the next batch of tasks of services that scale up by many."""
        for service_id, to_open in list(self._to_open.items()):
            if plan.draft.get(Service, service_id) == to_open.service:
                to_open.open(plan)
            else:  # it has changed, and that commit has not been observed yet
                self._dirty[service_id] = None
            if not to_open.missing or service_id in self._dirty:
                del self._to_open[service_id]

    def _remove_networks(self, draft: Draft) -> None:
        self._check_networks = False
        for network_id in sorted(self._removed_networks):
            network = draft.get(Network, network_id)
            if (
                network is None
                or not network.pending_delete
                or deletion.finish_network_removal(draft, network)
            ):
                self._removed_networks.discard(network_id)

    def _restart_in_order(self, draft: Draft) -> None:
        """After an outage, have services wait for those that they depend on."""
        for service in draft.all(Service):
            if stable_revision(draft, service).spec.depends_on:
                self._tracker_of(service.id).after_outage = True
                self._dirty[service.id] = None

    def _plan_context(self, draft: Draft, now_ms: int, now_ns: int, objects_max: int) -> PlanContext:
        cluster = find_cluster(draft)
        history = limits.task_history_per_slot if cluster is None else cluster.spec.task_history_per_slot
        self._data_clock.advance(now_ms, pause=bool(self._in_mass_silence))
        return PlanContext(
            draft,
            self._rng,
            now_ms,
            now_ns,
            objects_max,
            history,
            frozenset(self._given_up),
            unreachable_nodes=frozenset(self._unreachable_nodes),
            outages=self._outages,
            data_clock=self._data_clock,
        )

    def _give_up_nodes(self, now_ms: int) -> None:
        """Give up nodes that have been down for a day, which orphans their tasks. A new leader restarts the timer."""
        for node_id, since_ms in self._down_since_ms.items():
            if since_ms is None:
                self._down_since_ms[node_id] = now_ms
            elif since_ms + limits.orphan_after_ms <= now_ms and node_id not in self._given_up:
                self._given_up.add(node_id)
                self._changed_nodes.add(node_id)

    def _check_nodes(self, draft: Draft, node_ids: Iterable[str]) -> dict[str, str]:
        """Say which tasks must leave the nodes that changed, and why.

        This is not done in `observe`, because a plan that puts tasks on the node may still be in flight then.
        """
        for node_id in node_ids:
            tasks = draft.find(Task, BY_NODE, node_id)
            self._evictions.pop(node_id, None)
            node = draft.get(Node, node_id)
            if node is not None and tasks:
                found = {
                    **eviction.over_capacity(draft, node),
                    **eviction.lost_encryption(draft, node),
                    **eviction.lost_access(draft, node),
                    **eviction.cannot_start(node, tasks),
                }
                if found:
                    self._evictions[node_id] = found
        return {task_id: why for found in self._evictions.values() for task_id, why in found.items()}

    def _follow_node(self, plan: PlanContext, node_id: str) -> None:
        """Mark the global services and those with tasks on a changed node, unless the fast path handles them."""
        by_service: dict[str, list[Task]] = {id: [] for id in sorted(self._global)}
        for task in plan.draft.find(Task, BY_NODE, node_id):
            by_service.setdefault(task.service_id, []).append(task)
        for id, tasks in by_service.items():
            if id in self._dirty:
                continue
            service, tracker = plan.draft.get(Service, id), self._trackers.get(id)
            if (
                service is None
                or tracker is None
                or service.pending_delete
                or id in self._watched
                or service.name in self._removed_services
                or not _reconcile_node(build_service_context(plan, service, tracker, tasks), node_id)
            ):
                self._dirty[id] = None

    def _check_service(self, plan: PlanContext, service_id: str) -> None:
        """Reconcile one service, and set its timer."""
        self._due_ms.pop(service_id, None)
        self._to_open.pop(service_id, None)
        service = plan.draft.get(Service, service_id)
        if service is None:
            self._forget(service_id)
            return
        if found := sidecar_services(plan.draft, service.name):
            self._dirty |= dict.fromkeys(
                each.id for each in found if not sidecar_services(plan.draft, each.name)
            )
        if service_id not in self._trackers and not self._view.find(Task, BY_SERVICE, service_id):
            first = first_slots(plan, service)
            if first is not None:
                self._tracker_of(service_id).seen_before = True
                first.open(plan)
                if first.missing:
                    self._to_open[service_id] = first
                return
        tracker = self._tracker_of(service_id)
        tasks = silent_addresses.update_waits(
            plan, service, tracker, plan.draft.find(Task, BY_SERVICE, service_id)
        )
        if service.pending_delete:
            self._global.discard(service_id)
            self._watched.discard(service_id)
            if deletion.remove_service(plan, service, tasks):
                self._forget(service_id)
            data_wait.withdraw_releases(plan.draft, service)
            self._mark_named(service.name)  # its successor may wait for these tasks
        else:
            if service.trial is not None:
                plan.draft.put(service := trials.after_promotion(service))
            ctx = build_service_context(plan, service, tracker, tasks)
            for removed_id in sorted(self._removed_services.get(service.name, ())):
                ctx.note_predecessors(plan.draft.find(Task, BY_SERVICE, removed_id))
            self._reconcile(ctx)
            if lingering.update_lingering(ctx, tasks):
                self._watched.add(service_id)
        silent_addresses.release(plan, service, tracker)
        if plan.exhausted:
            plan.wake_at(plan.now_ms)
        wake_ms = plan.take_wake()
        if wake_ms is not None and service_id in self._trackers:
            self._due_ms[service_id] = wake_ms

    def _reconcile(self, ctx: ServiceContext) -> None:
        """Bring the tasks of a service in line with what it should have, step by step."""
        id, plan, draining = ctx.service.id, ctx.plan, False
        start_order.update_awaited(ctx, holds.cannot_complete)
        holds.update_hold(ctx)
        data_wait.update_waits(ctx)
        silent = silent_nodes.mark_tasks(ctx)
        eviction.stop_lost_tasks(ctx)
        eviction.stop_unfit_tasks(ctx)
        eviction.stop_unplaced_tasks(ctx)
        sidecars.follow_each_other(ctx)
        if (schedule := plan.revision(ctx.service.revision_id).spec.schedule) is not None:
            schedules.run_on_schedule(ctx, schedule)
        elif ctx.revision.spec.time_limit_ns:
            time_limits.run_limited_job(ctx)
        elif ctx.service.stopped:
            _stop_service(ctx)
        elif one_offs.is_started_by_hand(ctx):
            one_offs.stop_restarts(ctx)
        elif ctx.is_job:
            one_offs.restart_after_success(ctx)
            jobs.run_job(ctx)
        else:
            moving = task_moves.advance(ctx)
            _run_service(ctx)
            draining = drain.replace_tasks(ctx) or moving
        silent_nodes.stop_replaced(ctx)
        if not (ctx.service.stopped or one_offs.is_started_by_hand(ctx)):
            _start_ready_tasks(ctx)
        one_offs.note_end(ctx)
        reaper.delete_old(ctx)
        if ctx.volumes and not plan.exhausted:
            data_wait.withdraw_releases(plan.draft, ctx.service)
        self._data.note(id, ctx.live_tasks() if ctx.volumes else ())
        if (to_open := slots_to_open(ctx)) is not None:
            self._to_open[id] = to_open
        ctx.tracker.seen_before = True
        ctx.tracker.prune(lambda task_id: plan.draft.get(Task, task_id) is None, ctx.slots)
        (self._global.add if ctx.is_global else self._global.discard)(id)
        watched = (
            dependents.restart_dependents(ctx)
            or draining
            or silent
            or ctx.awaits_placement
            or ctx.service.update_status.state.in_progress
            or ctx.service.trial
        )
        (self._watched.add if watched else self._watched.discard)(id)

    def _tracker_of(self, service_id: str) -> ServiceTracker:
        """Return what is remembered of a service."""
        if service_id not in self._trackers:
            self._trackers[service_id] = ServiceTracker()
        return self._trackers[service_id]

    def _forget(self, service_id: str) -> None:
        self._trackers.pop(service_id, None)
        self._data.note(service_id, ())
        self._due_ms.pop(service_id, None)
        self._watched.discard(service_id)
        self._global.discard(service_id)


def _run_service(ctx: ServiceContext) -> None:
    """Fill the slots of a service that is no job, and advance its rollout or its trial of canaries."""
    canary_slots = canaries.take_out_slots(ctx)
    slots = adjust_slots(ctx)
    _note_restarted(ctx, slots)
    restart.fill_slots(ctx, slots)
    if ctx.is_global:  # a node that gets no new task may have one already, beside the one that has ended
        restart.fill_slots(ctx, [slot for slot in ctx.slots.values() if slot.live and slot.unhandled])
    if ctx.service.trial is None:
        ctx.tracker.trial_since_ms = None
        rollout.step(ctx, slots)
    else:
        canaries.run_trial(ctx, slots, canary_slots)


def _stop_service(ctx: ServiceContext) -> None:
    """Stop all tasks of a service that a user has stopped. Its slots and their history stay.

    A rollout in progress stops half way with its service. When the service is started, its slots are filled as they
    were, and the rollout continues from there, as it does under a new leader. If none was in progress, an update made
    meanwhile has nothing to replace: slots are filled with tasks of the current revision.
    """
    ctx.tracker.was_stopped = True
    for slot in ctx.slots.values():
        if ctx.plan.exhausted:
            return
        ctx.set_desired(slot, (*slot.live, *slot.unhandled), TaskState.SHUTDOWN)
    ctx.tracker.rollout = ctx.tracker.trial_since_ms = None


def _note_restarted(ctx: ServiceContext, slots: list[Slot]) -> None:
    """Forget that a service was stopped, once its slots are seen to be filled: a plan that fills them may be refused."""
    if not ctx.tracker.was_stopped:
        return
    if all(slot.live or slot.unhandled for slot in slots):
        ctx.tracker.was_stopped = False
    else:
        ctx.plan.wake_at(ctx.plan.now_ms)


def _start_ready_tasks(ctx: ServiceContext) -> None:
    for slot in ctx.slots.values():
        if ctx.plan.exhausted:
            return
        restart.start_ready_task(ctx, slot)


def _changes_data_rules(before: Object | None, after: Object | None) -> bool:
    """Tell whether a change of the cluster changes whether or how long tasks wait for their data."""
    if not (isinstance(before, Cluster) and isinstance(after, Cluster)):
        return False
    same_rules = (before.spec.data_wait, before.volumes_migrated) == (
        after.spec.data_wait,
        after.volumes_migrated,
    )
    return not same_rules or before.unheard_nodes != after.unheard_nodes


def _is_same_for_tasks(before: Node, after: Node) -> bool:
    """Tell whether a node's change is irrelevant to tasks."""
    same_status = replace(before.status, message=after.status.message) == after.status
    return same_status and (before.spec, for_planners(before.description), before.role) == (
        after.spec,
        for_planners(after.description),
        after.role,
    )


def _reconcile_node(ctx: ServiceContext, node_id: str) -> bool:
    """The fast path for a changed node: give a global service its task there. Tells whether nothing else is to be done.

    `ctx` has only the service's tasks on that node. A full reconciliation reads all tasks, and a global service has one
    on every node. But when a node joins, registers or gets a label, the slots on other nodes stay as they are.
    """
    if not _is_steady(ctx):
        return False
    node = ctx.plan.node(node_id)
    if ctx.slots:
        healthy = node is not None and eviction.is_evictable(node) and not is_ranked_last(node)
        return healthy and all(_slot_stays(ctx, slot) for slot in ctx.slots.values())
    if ctx.is_global and node is not None and can_run(node, ctx.revision):
        if ctx.plan.exhausted:
            return False
        ctx.create(Slot(SlotKey(node_id=node_id)), ctx.revision, TaskState.RUNNING)
    return True


def _is_steady(ctx: ServiceContext) -> bool:
    """Tell whether the slots of a service are independent of each other, and of anything but their nodes."""
    waits = ctx.service.stopped or task_moves.is_changing(ctx.service)
    return not (waits or ctx.is_job or ctx.removing or ctx.tracker.was_stopped)


def _slot_stays(ctx: ServiceContext, slot: Slot) -> bool:
    """Tell whether the tasks of a slot on a healthy node have ended and were handled, or may go on as they are."""
    if slot.unhandled or (ctx.is_global and not slot.live):
        return False
    return all(task.status.state.terminal or _task_stays(ctx, task) for task in slot.tasks)


def _task_stays(ctx: ServiceContext, task: Task) -> bool:
    if task.desired_state is not TaskState.RUNNING or task.silence or data_wait.concerns(task):
        return False
    return not (ctx.is_stale(task) or task.id in ctx.plan.evictions or eviction.why_unfit(ctx, task))
