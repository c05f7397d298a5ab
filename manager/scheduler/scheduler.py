"""The scheduler: which groups of tasks wait for a node, when they are tried, and what is written."""

from collections import defaultdict, deque
from collections.abc import Collection, Container, Iterable, Iterator
from itertools import islice

from covey import limits
from covey.derived.database_servers import OWN_VOLUMES
from covey.model.data_waits import is_only_stamped
from covey.model.objects import (
    BackupSeries,
    Binding,
    Cluster,
    Node,
    Revision,
    Service,
    SpareCopy,
    Task,
    Volume,
)
from covey.model.reasons import TaskReason
from covey.model.states import TaskState
from covey.model.volumes import local_mounts
from manager.store.draft import Draft
from manager.store.transaction import Change
from manager.store.view import BY_SERVICE, View
from manager.volumes.binding_upkeep import align_bindings

from .demand import Demand, Reservation, demand_of, occupies_node
from .feasibility import must_move_for_sidecars
from .node_set import NodeSet
from .pending_reason import explain, explain_bound
from .placement import Placer, describe_choice, find_better_node, reject
from .plan_writer import PlanWriter
from .replica_waits import only_server
from .sidecars import sidecar_services
from .task_group import GroupKey, TaskGroup, read_group
from .volume_placement import VolumePlacer

NODES_ASKED_PER_OBJECT = 500  # choosing among this many nodes takes as long as writing one object
EXPLANATION_REFRESH_MS = 2_000  # how often the reason of a pending task is updated at most

_PENDING = TaskState.PENDING  # enum lookups are slow, and this one is made for each task
_AWAITS_MOUNT, _AWAITS_FIRST = TaskReason.AWAITS_MOUNT, TaskReason.AWAITS_FIRST_REPLICA
_DATA_KINDS = frozenset((Volume, Binding, SpareCopy, BackupSeries))  # waiting tasks name the copies too
_FAILED = (TaskState.FAILED, TaskState.REJECTED)


class RecentFailures:
    """When tasks of each revision last failed on each node, so that nodes where they keep failing are filled last.

    This is not stored: a new leader begins with none. It rules no node out. A node also counts as failing for as long as
    a task of the service waits there for a disk.
    """

    def __init__(self) -> None:
        self._untimed: list[tuple[str, str]] = []  # they get their time in the next pass, which has a clock
        self._at_ms: defaultdict[str, dict[str, deque[int]]] = defaultdict(dict)
        # The service and node of each task that waits for a disk.
        self._blocked: dict[str, tuple[str, str]] = {}

    def observe_wait(self, task_id: str, task: object) -> None:
        """Take note of whether a task waits for a disk; it is None once deleted."""
        if isinstance(task, Task) and task.status.reason == _AWAITS_MOUNT and task.desired_state.wants_up:
            self._blocked[task_id] = task.service_id, task.node_id
        elif self._blocked:
            self._blocked.pop(task_id, None)

    def observe(self, before: object, after: object) -> None:
        """Take note of a task that has failed though it was meant to run."""
        if not isinstance(before, Task) or not isinstance(after, Task):
            return
        failed = after.status.state in _FAILED and before.status.state < TaskState.COMPLETE
        if failed and before.desired_state.wants_up and after.node_id:
            self._untimed.append((after.revision_id, after.node_id))

    def set_time(self, now_ms: int) -> None:
        """Set the time of the failures that were observed since the last call."""
        for revision_id, node_id in self._untimed:
            times = self._at_ms[revision_id].setdefault(node_id, deque(maxlen=limits.scheduler_failures_max))
            times.append(now_ms)
        self._untimed.clear()

    def forget(self, revision_id: str) -> None:
        """Forget a revision that was deleted."""
        self._at_ms.pop(revision_id, None)

    def last_failure_ms(self, revision_id: str) -> dict[str, int]:
        """Return when a task of a revision last failed on each node, for the nodes where one has."""
        return {node_id: times[-1] for node_id, times in self._at_ms.get(revision_id, {}).items()}

    def failing_nodes(self, service_id: str, revision_id: str, now_ms: int) -> frozenset[str]:
        """Find the nodes on which many tasks of a revision failed recently, or one waits for a disk."""
        blocked = frozenset(node_id for id, node_id in self._blocked.values() if id == service_id)
        if revision_id not in self._at_ms:
            return blocked
        since_ms = now_ms - limits.scheduler_failure_window_ms
        return blocked.union(
            node_id
            for node_id, times in self._at_ms[revision_id].items()
            if len(times) == times.maxlen and times[0] > since_ms
        )


class Scheduler:
    """Gives pending tasks their nodes, in a draft. `view` is the store, to read what tasks reserve."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._nodes = NodeSet()
        self._placer = Placer(self._nodes)
        self._failures = RecentFailures()
        self._demands: dict[str, Demand] = {}  # by revision
        # The tasks that wait for a node, each with the reason that it gives.
        self._pending: dict[GroupKey, dict[str, str]] = {}
        self._bound: dict[str, str] = {}  # pending tasks of global services, and their nodes
        self._dirty: set[GroupKey] = set()  # to be retried even if no node has changed
        self._dirty_bound: set[str] = set()
        self._with_volumes: set[GroupKey] = set()  # the pending groups that are known to have volumes
        self._paired: set[GroupKey] = set()  # those that depend on other tasks, such as an owner or sidecars
        self._tried: dict[GroupKey, int] = {}  # the version of `_nodes` at which a group was last tried
        self._tried_bound = -1
        self._explained_ms: dict[GroupKey, int] = {}  # when the reason was last written
        self._due_ms: dict[GroupKey, int] = {}  # when it may be written again

    # --- observing ---

    def observe(self, changes: Iterable[Change], view: View | None = None) -> None:
        """Take note of changes; `view` is the draft they were written in, if they are not committed."""
        change = None
        for change in changes:
            kind, before, after = change.kind, change.before, change.after
            if kind is Task:
                self._failures.observe_wait(change.id, after)
                if before is not None:
                    self._failures.observe(before, after)
                if isinstance(after, Task):
                    self._observe_task(after, view or self._view)
                elif isinstance(before, Task):
                    self._forget(before)
                    self._nodes.observe_reservation(before.id, None)
            elif kind is Node:
                self._nodes.observe_node(change.id, after if isinstance(after, Node) else None)
            elif kind is Revision and after is None:
                self._demands.pop(change.id, None)
                self._failures.forget(change.id)
            elif kind is Service and isinstance(after, Service):
                key = (after.id, after.revision_id)
                if key in self._pending:
                    self._dirty.add(key)
                is_same = isinstance(before, Service) and before.revision_id == after.revision_id
                if not is_same or after.pending_delete:  # the wait for a volume is that of all its writers
                    self._dirty.update(self._with_volumes)
                    self._dirty_bound.update(self._bound)
            elif kind is Cluster:
                self._dirty.update(self._pending)
                self._dirty_bound.update(self._bound)
            elif kind in _DATA_KINDS and not is_only_stamped(before, after):
                self._dirty.update(self._with_volumes)
                self._dirty_bound.update(self._bound if kind in (Volume, Binding) else ())
        if change is not None:  # they depend on the tasks, specs and volumes of other services
            self._dirty |= self._paired

    def _observe_task(self, task: Task, view: View) -> None:
        if task.status.state is not _PENDING:
            self._forget(task)
            reservation = None
            if occupies_node(task):
                active, demand = task.desired_state.wants_up, self._demand(task, view)
                reservation = Reservation(
                    task.node_id, task.service_id, task.slot, active, demand, task.generic
                )
            self._nodes.observe_reservation(task.id, reservation)
            return
        self._nodes.observe_reservation(task.id, None)  # it had a node in a plan that was refused
        if not task.desired_state.wants_up:
            self._forget(task)
        elif task.node_id:
            self._bound[task.id] = task.node_id
            self._dirty_bound.add(task.id)
        else:
            key, reason = (task.service_id, task.revision_id), task.status.err
            group = self._pending.setdefault(key, {})
            if not reason or task.id not in group:
                self._dirty.add(key)
            group[task.id] = reason

    def _demand(self, task: Task, view: View) -> Demand:
        known = self._demands.get(task.revision_id)
        if known is None:
            revision, service = view.get(Revision, task.revision_id), view.get(Service, task.service_id)
            if revision is None:
                return Demand()  # it was deleted meanwhile; the deletion of the task will be observed next
            known = demand_of(revision, service)
            is_final = revision.spec.one_off is None and (known.nano_cpus or known.memory_bytes)
            if is_final or not revision.spec.endpoint.ports:
                self._demands[task.revision_id] = known
        return known

    def _forget(self, task: Task) -> None:
        """Remove a task from the pending ones, if it is among them."""
        if task.id in self._bound:
            del self._bound[task.id]
            self._dirty_bound.discard(task.id)
        key = (task.service_id, task.revision_id)
        group = self._pending.get(key)
        if group is not None and group.pop(task.id, None) is not None and not group:
            self._forget_group(key)

    def _forget_group(self, key: GroupKey) -> None:
        del self._pending[key]
        for by_group in (self._tried, self._explained_ms, self._due_ms):
            by_group.pop(key, None)
        self._dirty.discard(key)
        self._with_volumes.discard(key)
        self._paired.discard(key)

    @property
    def busy(self) -> bool:
        """Tell whether there is something to try now."""
        if self._dirty or self._dirty_bound or (self._bound and self._tried_bound != self._nodes.version):
            return True
        return any(version != self._nodes.version for version in self._tried.values())

    @property
    def wake_at_ms(self) -> int | None:
        """Say when a reason may be written again."""
        return min(self._due_ms.values(), default=None)

    # --- planning ---

    def plan(
        self, draft: Draft, now_ms: int, now_ns: int, objects_max: int, blocked: Container[str] = ()
    ) -> None:
        """Give nodes to the tasks that can have one, about `objects_max` at most, and say why the others wait.

        `blocked` tasks lack an address or a port, and are left alone.
        """
        self._failures.set_time(now_ms)
        writer = PlanWriter(draft, self._nodes, now_ns, objects_max)
        self._plan_bound(draft, writer, blocked)
        version = self._nodes.version
        due = {key for key, ms in self._due_ms.items() if ms <= now_ms}
        keys = [
            key
            for key in self._pending
            if key in self._dirty or key in due or self._tried.get(key) != version
        ]
        for key in sorted(
            keys,
            key=lambda key: (
                _has_owner(draft, key),
                not self._has_data(draft, key),
                _has_affinity(draft, key),
                _is_job(draft, key),
                _only_reads(draft, key),
            ),
        ):
            # Sidecars follow their owner at once, before others take the room that was found for them.
            for each in (key, *self._sidecar_groups(draft, key)):
                if each in self._pending and writer.left <= 0:
                    self._dirty.add(each)
                elif each in self._pending:
                    self._plan_group(draft, writer, each, now_ms, blocked)

    def _sidecar_groups(self, draft: Draft, key: GroupKey) -> list[GroupKey]:
        service = draft.get(Service, key[0])
        sidecars = () if service is None else sidecar_services(draft, service.name)
        return [other for each in sidecars for other in self._pending if other[0] == each.id]

    def better_node(
        self, view: View, service: Service, task: Task, avoided: Collection[str], now_ms: int
    ) -> Node | None:
        """Find a node that is strictly better for a running task than its own, among those not `avoided`."""
        group, own = read_group(view, (service.id, service.revision_id)), self._nodes.nodes.get(task.node_id)
        if group is None or own is None:
            return None
        group.failing_nodes = self._failures.failing_nodes(service.id, service.revision_id, now_ms)
        with self._nodes.without(task.id):
            return find_better_node(self._placer, self._nodes, group, own, avoided)

    def _has_data(self, draft: Draft, key: GroupKey) -> bool:
        """Tell whether a group's service has data somewhere. It goes first: others could take the room that it needs."""
        service = draft.get(Service, key[0])
        return service is not None and bool(draft.find(Binding, BY_SERVICE, service.name))

    def _plan_bound(self, draft: Draft, writer: PlanWriter, blocked: Container[str]) -> None:
        """Check the tasks that were created with a node: those of global services, and those of rebalancing."""
        again = self._tried_bound != self._nodes.version
        todo = list(self._bound) if again else [id for id in self._bound if id in self._dirty_bound]
        self._dirty_bound.clear()
        groups, placers = dict[GroupKey, TaskGroup | None](), dict[GroupKey, VolumePlacer]()
        for task in filter(None, (draft.get(Task, id) for id in todo if id not in blocked)):
            if (key := (task.service_id, task.revision_id)) not in groups:
                groups[key] = read_group(draft, key)
            group, info = groups[key], self._nodes.nodes.get(task.node_id)
            if writer.left <= 0:
                self._dirty_bound.add(task.id)
            elif group is None or info is None:
                continue
            elif group.volumes is not None:
                if key not in placers:
                    placers[key] = VolumePlacer(draft, self._nodes, self._placer, writer, group)
                if placers[key].place([task]):
                    self._bound.pop(task.id, None)
            elif ruled_out := reject(group, (info,)):
                writer.explain(task, explain_bound(ruled_out))
            else:
                moved = task.move and f"rebalancing found it better than {task.move.from_node}"
                writer.assign((task,), (info,), group, moved or "its service runs on every suitable node")
                self._bound.pop(task.id, None)
        self._tried_bound = self._nodes.version

    def _plan_group(
        self, draft: Draft, writer: PlanWriter, key: GroupKey, now_ms: int, blocked: Container[str]
    ) -> None:
        self._dirty.discard(key)
        self._due_ms.pop(key, None)
        group = read_group(draft, key)
        if group is None:
            self._tried[key] = self._nodes.version
            return
        group.failing_nodes = self._failures.failing_nodes(*key, now_ms)
        group.last_failure_ms = self._failures.last_failure_ms(key[1])
        pending: Iterator[Task] = (
            task for id in self._pending[key] if id not in blocked and (task := draft.get(Task, id))
        )
        if (server := only_server(group)) is not None:
            pending = _in_slot_of(server, pending, group, writer)
        if group.sidecars or group.confinement or server:
            self._paired.add(key)
        if text := _wait_for_owner(group):
            self._tried[key] = self._nodes.version
            for task in pending:
                writer.explain(task, text, TaskReason.AWAITS_OWNER)
            return
        if group.volumes is not None:
            self._plan_with_volumes(draft, writer, key, group, list(pending))
            return
        tasks = list(islice(pending, writer.left + 1))  # thousands may follow
        if not tasks or writer.left <= 0:
            self._tried[key] = self._nodes.version
            self._dirty.update((key,) if writer.left <= 0 else ())
            return
        batch = tasks[: writer.left]
        replaced = self._nodes.nodes_of_slots(group.service.id, [task.slot for task in batch])
        nodes = len(self._nodes.nodes)
        chosen = self._placer.place(group, len(batch), replaced)
        writer.left -= nodes // NODES_ASKED_PER_OBJECT
        why = describe_choice(group, chosen.feasible, nodes)
        writer.assign(batch, chosen.nodes, group, why)
        for task, _ in zip(batch, chosen.nodes, strict=False):
            self._forget(task)
        if len(chosen.nodes) < len(batch):
            self._tried[key] = self._nodes.version
            self._explain(draft, writer, group, now_ms, blocked)
        elif len(batch) < len(tasks):
            self._dirty.add(key)

    def _plan_with_volumes(
        self, draft: Draft, writer: PlanWriter, key: GroupKey, group: TaskGroup, tasks: list[Task]
    ) -> None:
        self._with_volumes.add(key)
        self._tried[key] = self._nodes.version
        align_bindings(draft, group.service)  # the orchestrator may not have come to a new spec yet
        placed = VolumePlacer(draft, self._nodes, self._placer, writer, group).place(tasks)
        if any(
            task.status.reason == _AWAITS_FIRST
            for task in filter(None, (draft.get(Task, e.id) for e in tasks))
        ):
            self._paired.add(key)
        if writer.left <= 0:
            self._dirty.add(key)
        for task in placed:
            self._forget(task)

    def _explain(
        self, draft: Draft, writer: PlanWriter, group: TaskGroup, now_ms: int, blocked: Container[str]
    ) -> None:
        """Write why the tasks of a group wait. Updates of an existing reason are rate-limited.

        Finding the reason runs the filters on every node, and the group is retried whenever a task ends anywhere.
        """
        key = (group.service.id, group.revision.id)
        reasons = {id: reason for id, reason in self._pending[key].items() if id not in blocked}
        if key in self._explained_ms and now_ms < self._explained_ms[key] + EXPLANATION_REFRESH_MS:
            reasons = {id: reason for id, reason in reasons.items() if not reason}
            self._due_ms[key] = self._explained_ms[key] + EXPLANATION_REFRESH_MS
        else:
            self._explained_ms[key] = now_ms
        if not reasons:
            return
        nodes = self._nodes.sorted()
        text = explain(reject(group, nodes), len(nodes))
        stale = [id for id, reason in reasons.items() if reason != text]
        if len(stale) > writer.left:
            self._dirty.add(key)
        for id in stale[: max(writer.left, 0)]:
            if (task := draft.get(Task, id)) is not None:
                writer.explain(task, text)


def _in_slot_of(server: Task, tasks: Iterable[Task], group: TaskGroup, writer: PlanWriter) -> Iterator[Task]:
    """Yield the tasks that are or replace a database's only server. The others are told why they wait."""
    for task in tasks:
        if (task.slot, task.canary) == (server.slot, server.canary):
            yield task
        elif writer.left > 0:
            where = "on the file server" if group.volumes and group.volumes.served_mounts else "in its volume"
            text = f"task {group.task_name(server.id)} already runs the database {where}; hint: {OWN_VOLUMES}"
            writer.explain(task, text, TaskReason.AWAITS_SERVER)


def _only_reads(view: View, key: GroupKey) -> bool:
    """Tell whether a group has local volumes, and writes to none. It follows the services that write to them."""
    revision = view.get(Revision, key[1])
    mounts = () if revision is None else local_mounts(revision.spec)
    return bool(mounts) and all(each.read_only for each in mounts)


def _has_owner(view: View, key: GroupKey) -> bool:
    revision = view.get(Revision, key[1])
    return revision is not None and bool(revision.spec.task.network_of)


def _wait_for_owner(group: TaskGroup) -> str:
    """Say why a sidecar is not even tried; empty if it is.

    One with volumes is also tried while its owner finds no node. Its data may be the reason, and that wait must run.
    """
    owner, confined = group.owner, group.confinement
    if confined is None or not group.revision.spec.task.network_of:
        return ""
    if owner is not None and confined.ids:
        moves = group.revision.spec.one_off is None and must_move_for_sidecars(group.view, owner)
        return (
            f"waits until {group.revision.spec.task.network_of} has moved to a node that suits both"
            if moves
            else ""
        )
    if owner is not None and owner.status.err and group.volumes is not None:
        return ""
    return f"{confined.detail}; hint: {confined.remedy}"


def _is_job(view: View, key: GroupKey) -> bool:
    """Tell whether a group is of a job with mounts. It follows a service that is deployed with it."""
    revision = view.get(Revision, key[1])
    return revision is not None and revision.spec.mode.kind.job and bool(revision.spec.task.container.mounts)


def _has_affinity(draft: Draft, key: GroupKey) -> bool:
    """Tell whether a group wants to be near other services. It goes last, since they may be waiting too."""
    revision = draft.get(Revision, key[1])
    rules = revision.spec.task.placement.rules if revision is not None else None
    return rules is not None and bool(rules.near)
