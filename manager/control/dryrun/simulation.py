"""The simulation of a dry run: the leader on private tables, and agents that do at once what they are told."""

from collections.abc import Callable, Collection, Sequence
from random import Random

from msgspec.structs import replace

from covey import errors
from covey.derived.database_servers import newest_reports
from covey.model.objects import Node, Revision, Service, Task, TaskStatus
from covey.model.services.dependencies import held_for
from covey.model.states import DependencyCondition, NodeState, TaskState
from covey.model.updates.lingering import desired_on_node
from covey.statemachine import Tick
from manager.leader.leader import PLANNER_DEBOUNCE_MS, Changed, Leader, PlanCommitted, PlanRefused
from manager.orchestrator.dependency_graph import find_named
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Change, Commit, Transaction
from manager.store.view import BY_SERVICE

DRYRUN_PASSES_MAX = 20_000  # planning passes for one `--plan`


class Simulation:
    """One dry run. It changes `tables`, which are its own. `on_change` is called for every change of a task, in order."""

    def __init__(self, tables: Tables, rng: Random, now_ns: int, *, rebalances: bool = False) -> None:
        self.tables = tables
        self.on_change: Callable[[Change], None] = lambda _change: None
        self._begun_ns = now_ns
        self._now_ms = self._changed_ms = 0
        self._databases = dict[str, TaskStatus]()  # by service
        self._leader = Leader(tables, rng, self._now_ms, self._now_ns, rebalances=rebalances)
        # Tasks for which an agent may have something to do.
        self._changed_tasks = dict.fromkeys(task.id for task in tables.all(Task))

    def apply_change(self, change: Callable[[Draft], Sequence[str]]) -> dict[str, Revision | None]:
        """Make the change; returns the revisions that were current before, by the ids of its services."""
        draft, before = Draft(self.tables), dict[str, Revision | None]()
        for service_id in change(draft):
            present = self.tables.get(Service, service_id)
            before[service_id] = (
                self.tables.get(Revision, present.revision_id) if present is not None else None
            )
        if transaction := draft.transaction():
            self._observe(self._commit(transaction))
        return before

    def run(
        self,
        service_ids: Collection[str],
        is_cancelled: Callable[[], bool],
        *,
        rests: bool = True,
        quiet_ms: int = 0,
    ) -> bool:
        """Plan and let agents act, in turn, until nothing is left to do; tells whether it came to that.

        It does not if it needs too many passes, or is cancelled. Planning comes first, so that a job's tasks have not
        ended when the leader sees the change. With `rests`, timers are not waited for once the services are at rest,
        unless they are due within `quiet_ms` of the last change of a task.
        """
        due_ms = self._leader.wake_at_ms
        if due_ms is not None and due_ms <= PLANNER_DEBOUNCE_MS:
            self._now_ms = due_ms
            self._plan()
        for _ in range(DRYRUN_PASSES_MAX):
            if is_cancelled():
                return False
            self._run_agents(service_ids)
            wake_at_ms = self._leader.wake_at_ms
            if wake_at_ms is None:
                return True
            is_timer = wake_at_ms > max(self._now_ms, self._changed_ms + quiet_ms) + PLANNER_DEBOUNCE_MS
            if rests and is_timer and all(map(self._is_at_rest, service_ids)):
                return True
            self._now_ms = max(self._now_ms, wake_at_ms)
            self._plan()
        return False

    def _now_ns(self) -> int:
        return self._begun_ns + self._now_ms * 1_000_000

    def _plan(self) -> None:
        for effect in self._leader.step(Tick(self._now_ms)):
            try:
                commit = self._commit(effect.transaction)
            except errors.Refused as error:
                self._leader.step(PlanRefused(error))
            else:
                self._leader.step(PlanCommitted())
                self._observe(commit)

    def _commit(self, transaction: Transaction) -> Commit:
        return self.tables.commit(transaction, self._now_ns())

    def _observe(self, commit: Commit) -> None:
        for change in commit.changes:
            if change.kind is Task:
                self._changed_tasks[change.id], self._changed_ms = None, self._now_ms
                self.on_change(change)
        self._leader.step(Changed(commit))

    def _run_agents(self, service_ids: Collection[str]) -> None:
        """Bring every task to its desired state, as the agents of nodes that are ready would."""
        changed, self._changed_tasks = self._changed_tasks, {}
        draft = Draft(self.tables)
        awaited = self._awaited_to_complete(service_ids)
        for task_id in changed:
            task = draft.get(Task, task_id)
            if task is None or not task.node_id:
                continue
            node = draft.get(Node, task.node_id)
            if node is None or node.status.state is not NodeState.READY:
                continue
            state = _next_state(task, finishes=task.service_id in service_ids)
            if task.service_id in awaited and (state or task.status.state) is TaskState.RUNNING:
                state = TaskState.COMPLETE
            if state is not None:
                status = TaskStatus(state, "simulated", "", self._now_ns(), image_volumes=False)
                found = self._findings_of(task)
                status = replace(status, database=found.database, inspection=found.inspection)
                draft.put(replace(task, status=status))
        if transaction := draft.transaction():
            self._observe(self._commit(transaction))

    def _findings_of(self, task: Task) -> TaskStatus:
        """Assume that a task finds the database that the tasks of its service have found so far."""
        if task.service_id not in self._databases:
            reports = newest_reports(self.tables.find(Task, BY_SERVICE, task.service_id))
            found = (each for each in reports if each.database)
            self._databases[task.service_id] = next(found, next(iter(reports), TaskStatus(database="")))
        return self._databases[task.service_id]

    def _awaited_to_complete(self, service_ids: Collection[str]) -> set[str]:
        """Find the services that these are held for until they complete. They need not be jobs."""
        services = (self.tables.get(Service, id) for id in service_ids)
        found = (
            find_named(self.tables, each.service)
            for service in services
            if service is not None
            for each in held_for(service)
            if each.condition is DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY
        )
        return {service.id for service in found if service is not None}

    def _is_at_rest(self, service_id: str) -> bool:
        """Tell whether nothing more happens to the service: no rollout is in progress, and no task is to come."""
        service = self.tables.get(Service, service_id)
        if service is None:
            return True
        if service.trial is not None and service.trial.ready:
            return True
        if service.hold:
            return service.update_status.state.paused
        if service.update_status.state.in_progress and not service.stopped:
            return False
        return not any(self._is_pending(task) for task in self.tables.find(Task, BY_SERVICE, service_id))

    def _is_pending(self, task: Task) -> bool:
        """Tell whether a task has yet to start: its start is delayed, or no planner has looked at it."""
        status = task.status
        if not task.desired_state.wants_up or status.state.terminal:
            return False
        if status.state <= TaskState.PENDING:
            return not status.err
        return task.desired_state < TaskState.RUNNING


def _next_state(task: Task, *, finishes: bool) -> TaskState | None:
    """Say which state an agent brings a task to, if it is another one. Only tasks that `finishes` complete."""
    state, wanted = task.status.state, desired_on_node(task)
    if state < TaskState.ASSIGNED or state.terminal:
        return None
    if not wanted.wants_up:
        return TaskState.SHUTDOWN
    reached = TaskState.RUNNING if wanted is TaskState.COMPLETE and not finishes else wanted
    return reached if reached > state else None
