"""How far a service has converged at one moment: what the progress display shows."""

from collections.abc import Collection
from dataclasses import dataclass

from covey import limits
from covey.client.views import Progress, ServiceDetail
from covey.derived.database_servers import database_server
from covey.errors import FailedPrecondition
from covey.model.containers.limits_hit import forced_stop_texts
from covey.model.data_reports import awaited_data, waiting_summary
from covey.model.data_waits import waits_for_ever
from covey.model.objects import Task
from covey.model.reasons import TaskReason
from covey.model.released_texts import awaits_port
from covey.model.services.dependencies import held_for
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState

NOTE_AFTER_S = 2.0  # shorter waits are not worth a warning


class DataAwaitedError(FailedPrecondition):
    """A service will not run until somebody acts, because it, or one that it depends on, waits for its data."""


class DataWaitWatch:
    """Follows one service. `stuck` are the names of the services that the command has given up for their data."""

    def __init__(self, stuck: Collection[str] = ()) -> None:
        self._stuck = stuck
        self._since_s: float | None = None
        self._told = set[str]()

    def check(self, progress: Progress, now_s: float) -> list[str]:
        """Return the warnings that are due, each only once. Raises `DataAwaitedError` if waiting does not help."""
        service, notes = progress.detail.service, progress.detail.awaited_data
        for each in (*service.awaited, *held_for(service)) if not service.stopped else ():
            if each.service in self._stuck:
                raise DataAwaitedError(f"it waits for {each.service}, which cannot run without its data")
        if not notes:
            self._since_s = None
            return []
        if self._since_s is None:
            self._since_s = now_s
        waited_s = now_s - self._since_s
        if any(map(waits_for_ever, progress.tasks)):
            if waited_s >= limits.converge_data_wait_s:
                raise DataAwaitedError("\n".join(notes))
            return []
        due = [note for note in notes if note not in self._told and waited_s >= NOTE_AFTER_S]
        self._told.update(due)
        return due


class ForcedStops:
    """Collects the tasks that a change has killed or cut off from clients. Managers may delete them before it is done.

    `revision_before` is the number of the revision that the change found; None if it replaces no tasks.
    """

    def __init__(self, revision_before: int | None) -> None:
        self._revision_before = revision_before
        self._earlier: set[str] | None = None
        self._stopped = dict[str, Task]()

    def note(self, progress: Progress) -> None:
        """Take the next state of the service."""
        found = [
            task
            for task in progress.tasks
            if task.status.limits_hit and task.status.state is TaskState.SHUTDOWN
        ]
        if self._earlier is None:  # the change may have stopped tasks before the watch began
            revision = progress.detail.revision
            is_ours = self._revision_before not in (None, revision.number)
            self._earlier = {
                task.id
                for task in found
                if not is_ours or task.meta.updated_at_ns < revision.meta.created_at_ns
            }
        self._stopped.update((task.id, task) for task in found if task.id not in self._earlier)

    def warnings(self, spec: ServiceSpec) -> list[str]:
        """Return one warning for each kind of forced stop."""
        stopped = self._stopped.values()
        is_database = database_server(spec, stopped) is not None
        return list(forced_stop_texts(spec.name, stopped, is_database=is_database))


@dataclass(frozen=True, slots=True)
class SlotProgress:
    """The task in one slot (or on one node, for a global service): its state, and its error."""

    name: str
    state: TaskState
    ok: bool
    error: str = ""
    error_is_previous: bool = False
    """The error is from the previous task in this slot."""
    gave_up: bool = False
    """The task has ended, and the restart policy prevents another one."""
    crash_loops: int = 0
    """How many tasks in a row ended soon after they had started; 0 if too few to matter."""
    keeps_completing: bool = False
    """The command ends with exit code 0 soon after its start, and is started again each time."""
    kept_unhealthy: bool = False


@dataclass(frozen=True, slots=True)
class Convergence:
    """How far a service has converged.

    `failure` says why waiting longer does not help, if so. `summary` replaces the usual line about the number
    of tasks. If `final`, a converged service does not have to be watched any longer. `restarted_at_ns` is when
    a task last began to run in place of one that failed quickly, by the clock of its node.
    """

    slots: tuple[SlotProgress, ...]
    desired: int
    converged: bool
    failure: str = ""
    summary: str = ""
    final: bool = False
    restarted_at_ns: int = 0

    def steady_s(self, now_ns: int) -> float:
        """Return how long a converged service must stay so. A restarted task must show that it does not fail again."""
        ran_ms = max(0, now_ns - self.restarted_at_ns) // 1_000_000
        return max(limits.converge_stable_ms, limits.restart_stable_ms - ran_ms) / 1000

    @property
    def running(self) -> int:
        """Count the slots that are done: their task is running, or has completed for a job."""
        return sum(slot.ok for slot in self.slots)


class UnhealthyWatch:
    """Ends the wait for tasks that are kept while unhealthy. They get a few more checks: a peer may just have come up."""

    def __init__(self) -> None:
        self._since_s: float | None = None

    def failure(self, progress: Progress, state: Convergence, now_s: float) -> str:
        """Return the error, once nothing else has been missing for long enough."""
        missing = [slot for slot in state.slots if not slot.ok]
        if not missing or not all(slot.kept_unhealthy for slot in missing):
            self._since_s = None
            return ""
        if self._since_s is None:
            self._since_s = now_s
        spec = progress.detail.revision.spec
        check = spec.task.container.health
        interval_s = ((check.interval_ns if check else 0) or limits.health_interval_ns) / 1e9
        if now_s - self._since_s < limits.converge_unhealthy_s + 2 * interval_s:
            return ""
        return (
            f"task {spec.name}.{missing[0].name} is {missing[0].error}; it keeps running, and gets traffic when its "
            "health check passes"
        )


class ServerWatch:
    """Ends the wait for a task whose files another server has. That gets a moment: the same deploy may stop it."""

    def __init__(self) -> None:
        self._since_s: float | None = None

    def check(self, progress: Progress, now_s: float) -> None:
        """Raise `DataAwaitedError`, once some task has waited for long enough."""
        waiting = (task for task in progress.tasks if task.status.reason == TaskReason.AWAITS_SERVER)
        if (task := next((each for each in waiting if each.desired_state.wants_up), None)) is None:
            self._since_s = None
            return
        if self._since_s is None:
            self._since_s = now_s
        if now_s - self._since_s >= limits.converge_server_wait_s:
            name = progress.detail.service.name
            raise DataAwaitedError(f"a task of {name} waits until its files are free: {task.status.err}")


def error_of(task: Task) -> str:
    """Return the error of a task for its line. The ways out of a wait for data get lines of their own."""
    missing = awaited_data(task)
    return task.status.err if missing is None else waiting_summary(missing)


def removal_text(detail: ServiceDetail) -> str:
    """Return a message if the service is being removed."""
    return "the service is being removed" if detail.service.pending_delete else ""


def allocation_text(detail: ServiceDetail) -> str:
    """Return a message if the service lacks a port or an address, unless waiting helps."""
    return "" if awaits_port(detail.service) else detail.service.allocation_error


def crash_loop_text(slot: SlotProgress, service: str) -> str:
    """Describe a task that keeps failing, and say what to do."""
    last = f", last error: {slot.error}" if slot.error else ""
    return (
        f"task {service}.{slot.name} keeps exiting soon after it starts ({slot.crash_loops} "
        f"times in a row{last}); `covey service why {service}` explains the state"
    )
