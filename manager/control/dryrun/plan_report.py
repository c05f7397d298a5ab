"""The report of a dry run: what happened to a service's tasks, as steps in the order in which they began."""

from msgspec.structs import replace

from covey.model.data_reports import left_data
from covey.model.data_waits import awaits_data, waits_for_ever
from covey.model.objects import Node, Revision, Service, Task
from covey.model.quantity import counted
from covey.model.services.dependencies import describe_wait, held_for, waits_for
from covey.model.services.jobs import extent
from covey.model.services.serving import is_open_to_clients, serves
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.specs import ServiceSpec, UpdateConfig
from covey.model.states import FailureAction, TaskState, UpdateOrder
from covey.model.updates.stable_revision import current_revision
from covey.v1.control_pb2 import (
    PLAN_ACTION_CREATE,
    PLAN_ACTION_KEEP,
    PLAN_ACTION_STOP,
    PLAN_ACTION_WAIT,
    PlanAction,
    PlanStep,
)
from manager.store.transaction import Change
from manager.store.view import BY_SERVICE, View
from manager.volumes.data_notes import notes

INCOMPLETE = "the plan is incomplete: computing all of it would take too long"


class PlanReport:
    """Takes note of what happens to the tasks of one service, and lists it in the end.

    It is created after the change was made, and before the leader has planned.
    """

    def __init__(self, view: View, service: Service) -> None:
        self._view = view
        self._service_id = service.id
        self._kind = _spec(view, service).mode.kind
        self._held = waits_for(held_for(service)) if service.hold else ""  # what its new tasks wait for
        self._begun: dict[str, None] = {}  # created, or told to stop, in this order
        self._latest: dict[str, Task] = {}
        self._numbers: dict[str, int] = {}  # of the tasks' revisions, by their ids
        self._made: dict[str, str] = {}  # with the services that they wait for when they are made, as text
        self._waited: dict[SlotKey, str] = {}  # why a slot waited for its data
        self._had_node = {task.id for task in view.find(Task, BY_SERVICE, service.id) if task.node_id}
        self._served = any(serves(view, task) for task in view.find(Task, BY_SERVICE, service.id))
        self._refilled: set[SlotKey] = set()
        self._lingered: set[str] = set()
        self._promoted: set[int] = set()  # the slots that canaries have moved into
        self._holders: dict[SlotKey, str] = {}
        for task in view.find(Task, BY_SERVICE, service.id):
            self._take(task)
            if _is_live(task):
                self._holders[slot_key(self._kind, task)] = task.id

    def note(self, change: Change) -> None:
        """A task was made, changed or forgotten."""
        before, after = change.before, change.after
        if not isinstance(after, Task) or after.service_id != self._service_id:
            return
        if before is None:
            service = self._view.get(Service, self._service_id)
            assert service is not None, "the service of a task is there as long as the task is"
            is_old = service.hold and service.hold.serving_revision_id == after.revision_id
            waits = self._held or describe_wait(service, _spec(self._view, service))
            self._made[after.id] = "of the old revision, while the update waits" if is_old else waits
            self._begun[after.id] = None
            self._refilled.add(slot_key(self._kind, after))
        elif isinstance(before, Task) and _is_live(before) and not after.desired_state.wants_up:
            self._begun.setdefault(after.id)
            if after.lingers:
                self._lingered.add(after.id)
        if isinstance(before, Task) and before.canary and not after.canary:
            self._promoted.add(after.slot)
        self._take(after)

    def steps(self, service: Service) -> list[PlanStep]:
        """List what happened. Tasks to which nothing happened come last."""
        steps = []
        holders = dict(self._holders)
        for task_id in self._begun:
            task = self._latest[task_id]
            if task_id not in self._made:
                reason = self._why_stopped(task, service) + (
                    "; it lingers first" if task_id in self._lingered else ""
                )
                steps.append(self._step(PLAN_ACTION_STOP, task, reason=reason))
                continue
            replaced = holders.pop(slot_key(self._kind, task), "")
            waits = not task.node_id or task.status.state <= TaskState.PENDING
            action = PLAN_ACTION_WAIT if waits else PLAN_ACTION_CREATE
            reason = task.status.err if waits else self._made[task_id]
            steps.append(self._step(action, task, reason=reason, replaces=replaced))
        kept = [task for id, task in self._latest.items() if id not in self._begun and _is_live(task)]
        return steps + [self._step(PLAN_ACTION_KEEP, task) for task in kept]

    def harms(self, service: Service, *, drained_id: str = "") -> list[str]:
        """Say what people may regret: an outage, and tasks without data. Tasks on a drained node stop in the end."""
        left = [task for task in self._latest.values() if _is_live(task)]
        may_serve = any(task.node_id != drained_id and is_open_to_clients(self._view, task) for task in left)
        may_get_node = any(not (task.node_id or task.status.err) for task in left)
        is_down = self._served and not (may_serve or may_get_node or self._kind.job)
        outage = [f"{service.name} would have no running task"] if is_down else []
        return [*outage, *self._data_warnings(service)]

    def _data_warnings(self, service: Service) -> list[str]:
        """Say which tasks wait for their data although no step shows them, and whose wait would run out.

        What the change itself does to data is reported by `manager.data_check`.
        """
        texts = list[tuple[Task, str]]()
        for task in self._latest.values():
            if awaits_data(task) and task.id not in self._made:
                texts.append((task, task.status.err))
            waited = "" if task.id in self._had_node else self._waited.get(slot_key(self._kind, task))
            if waited and (left := left_data(task)) is not None:
                texts.append((task, waited))
                texts.append(
                    (task, f"would start without its data in {left.volume} on node {left.node_name}")
                )
        return notes(service, texts)

    def _why_stopped(self, task: Task, service: Service) -> str:
        if service.stopped:
            return "the service is stopped"
        if slot_key(self._kind, task) in self._refilled:
            return "replaced by another task"
        if task.slot in self._promoted:
            return "replaced by its canary"
        mode = _spec(self._view, service).mode
        if mode.kind.everywhere:
            return task.status.err or "its node no longer meets its requirements"
        wanted = extent(mode)[0] if mode.kind.job else mode.replicas
        return task.status.err or f"the service only needs {wanted}"

    def _take(self, task: Task) -> None:
        self._latest[task.id] = task
        if awaits_data(task) and not waits_for_ever(task):
            self._waited[slot_key(self._kind, task)] = task.status.err
        if task.revision_id not in self._numbers:
            revision = self._view.get(Revision, task.revision_id)
            assert revision is not None, f"revision {task.revision_id} is there as long as a task is of it"
            self._numbers[task.revision_id] = revision.number

    def _step(self, action: PlanAction, task: Task, reason: str = "", replaces: str = "") -> PlanStep:
        node = self._view.get(Node, task.node_id) if task.node_id else None
        fresh = task.id in self._made
        return PlanStep(
            action=action,
            task_id="" if fresh else task.id,
            slot=task.slot,
            node_id=task.node_id,
            node_name=node.description.hostname if node is not None else "",
            revision=self._numbers[task.revision_id],
            reason=reason,
            replaces=replaces,
        )


def _is_live(task: Task) -> bool:
    return task.desired_state.wants_up and not task.status.state.terminal


def _spec(view: View, service: Service) -> ServiceSpec:
    return current_revision(view, service).spec


def describe_rollout(
    after: ServiceSpec, steps: list[PlanStep], *, back: bool = False, is_database: bool = False
) -> str:
    """Say how many tasks are replaced, and by which rules; empty if none is, or if it is a job.

    With `back` it is a rollback, which has rules of its own.
    """
    replaced = sum(bool(step.replaces) for step in steps)
    if not replaced or after.mode.kind.job:
        return ""
    tasks = counted(replaced, "task")
    config = after.rollback if back else after.update
    if is_database:
        config = replace(config, order=UpdateOrder.STOP_FIRST)
    return f"{tasks} replaced, {describe_rollout_rules(config)}"


def describe_rollout_rules(config: UpdateConfig) -> str:
    """Say by which rules a rollout replaces tasks."""
    words = [f"{config.parallelism} at a time" if config.parallelism else "all at once"]
    start_first = config.order is UpdateOrder.START_FIRST
    words.append("new tasks start first" if start_first else "old tasks stop first")
    if config.delay_ns:
        words.append(f"{config.delay_ns / 1e9:g} s apart")
    if config.failure_action is FailureAction.CONTINUE:
        words.append("continued even if tasks fail")
    else:
        what = "paused" if config.failure_action is FailureAction.PAUSE else "rolled back"
        failed = f"more than {config.max_failure_ratio:.0%} fail" if config.max_failure_ratio else "one fails"
        words.append(f"{what} if {failed} within {config.monitor_ns / 1e9:g} s")
    return ", ".join(words)


def warnings_of(service: Service, *, ended: bool) -> list[str]:
    """List what people must know beside the steps."""
    warnings = []
    if service.allocation_error:
        warnings.append(service.allocation_error)
    if service.hold:
        warnings.append(f"its new tasks would not start: it {service.update_status.message}")
    elif service.update_status.state.paused:
        warnings.append(f"the rollout would pause: {service.update_status.message}")
    if not ended:
        warnings.append(INCOMPLETE)
    return warnings
