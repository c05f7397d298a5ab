"""The problems of services. Whatever keeps the tasks of one from running has one key, so an outage is one problem."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property

from msgspec.structs import replace

from covey import limits
from covey.model.containers.limits_hit import completed_despite_oom, limits_hit, oom_remedy, oom_text
from covey.model.data_reports import awaited_data, waiting_summary
from covey.model.data_waits import counted_state
from covey.model.names import container_name, listed, node_name
from covey.model.objects import Node, Revision, Service, Task
from covey.model.placement.sidecars import left_network_text
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.quantity import counted, duration_text
from covey.model.reasons import TaskReason
from covey.model.released_texts import task_reason
from covey.model.services.dependencies import run_once
from covey.model.services.schedules import explained_run_text
from covey.model.services.serving import serves
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.stacks import stack_of
from covey.model.states import RestartCondition, RunState, TaskState
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.paused_releases import (
    failed_rollback_remedy,
    is_kept_for_data,
    keeping_remedy,
    paused_stack,
    without_remedies,
)
from covey.model.updates.stable_revision import stable_revision

from .facts import ProblemFacts
from .failures import FAILED_STATES, crash_loops, current_failures, in_order, is_stable, is_still_wanted
from .releases import is_job_of_undone_release

_RUNNING = TaskState.RUNNING  # enum lookups are slow
_SECOND_NS = 1_000_000_000
_HOW: Mapping[str, str] = {
    TaskReason.COMMAND_NOT_FOUND: "its command is not in the container",
    TaskReason.COMMAND_NOT_EXECUTABLE: "its command cannot be executed",
    TaskReason.OUT_OF_MEMORY: "it ran out of memory",
    TaskReason.UNHEALTHY: "it was unhealthy",
    TaskReason.LOST: "its container is gone",
}


def service_key(name: str) -> str:
    """Return the key of the problem that the tasks of a service do not run as they should."""
    return f"service:{name}"


def of_services(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the problems of all services. Whoever started a one-off task sees how it ends, so that is none."""
    hinted = set[str]()
    unsound = (each for each in facts.view.all(Service) if each.id not in facts.sound_services)
    for service in sorted(unsound, key=lambda each: f"{each.name}:"):  # as their titles are listed
        check = ServiceCheck(facts, service, hinted)
        if found := check.shared_files():
            yield found
        if check.is_wanted and check.stable.spec.one_off is None:
            rollbacks, of_tasks = (check.rolled_back(), check.skipped_rollback()), check.of_tasks()
            if of_tasks and check.failures and is_job_of_undone_release(facts, service):
                of_tasks = None
            yield from filter(None, (of_tasks, *rollbacks, check.out_of_memory()))


class ServiceCheck:
    """Judges one service. `hinted` collects the nodes for whose data a service in the same list has the ways out."""

    def __init__(self, facts: ProblemFacts, service: Service, hinted: set[str] | None = None) -> None:
        self._hinted = set[str]() if hinted is None else hinted
        self._facts, self._service, self._name = facts, service, service.name
        self._tasks = facts.view.tasks_of(service.id)
        self.stable = stable_revision(facts.view, service)
        self._kind = self.stable.spec.mode.kind
        self.is_wanted = not (service.pending_delete or service.stopped)

    @cached_property
    def failures(self) -> list[Task]:
        """See `current_failures`."""
        return current_failures(self._facts.view, self._service, self.stable, self._tasks, self._facts.now_ns)

    def of_tasks(self) -> ClusterProblem | None:
        """Say what keeps its tasks from running as they should, if anything."""
        if not self.is_wanted:
            return None
        if (found := self._blocked() or self._paused()) is not None:
            return found
        if (schedule := self.stable.spec.schedule) is not None:
            runs = self._service.schedule.runs if self._service.schedule else ()
            if not (runs and runs[-1].state is RunState.RUNNING):
                return None if schedule.suspended else self._failed_run()
        if found := self._awaits_data() or self._failing() or self._stuck() or self._unhealthy():
            return found
        return self._failed_run() if schedule is not None else self._restarting() or self._ended()

    def rolled_back(self) -> ClusterProblem | None:
        """Say for a while that the managers have rolled an update back. The service works, but not as was asked."""
        status, current = self._service.update_status, self._facts.revision(self._service.revision_id)
        if not (
            status.state.rollback and current.author == AUTOMATIC and self._is_recent(status.started_at_ns)
        ):
            return None
        if status.state.paused:  # it did not go back; see `_paused`
            return None
        undone = self._facts.view.get(Revision, self._service.previous_revision_id)
        has_lost_backups = (
            undone is not None and undone.spec.backup is not None and current.spec.backup is None
        )
        left = left_network_text(current.spec, undone.spec if undone else None)
        stack = stack_of(current.spec.labels)
        return ClusterProblem(
            f"rolled-back:{self._name}",
            ProblemKind.ROLLED_BACK,
            ProblemSeverity.WARNING,
            f"{self._name}: update rolled back",
            f"an update failed, so {self._name} went back to "
            + ("its earlier version" if stack else f"revision {current.restores}")
            + (", which makes no backups" if has_lost_backups else "")
            + (left and f"; {left}"),
            f"`covey service history {self._name}` shows what the update changed; this warning ends with the next "
            f"update, with `covey service restart {self._name}`, or after a day",
            began_at_ns=status.started_at_ns,
            service=self._name,
        )

    def skipped_rollback(self) -> ClusterProblem | None:
        """Say for a while that an automatic rollback has left the service as it is, to keep its data."""
        skipped, name = self._service.skipped_rollback, self._name
        if not (
            skipped and skipped.revision_id == self._service.revision_id and self._is_recent(skipped.at_ns)
        ):
            return None
        return ClusterProblem(
            f"rollback-skipped:{name}",
            ProblemKind.ROLLBACK_SKIPPED,
            ProblemSeverity.WARNING,
            f"{name}: not rolled back",
            f"a change failed, but {name} was not rolled back: {skipped.reason}",
            keeping_remedy(name),
            began_at_ns=skipped.at_ns,
            service=name,
        )

    def shared_files(self) -> ClusterProblem | None:
        """Say that a task runs a server on the files of another one. Nodes prevent that, but stop no task for it."""
        for task in self._tasks:
            inspection = task.status.inspection
            if inspection and inspection.other_server and not task.status.state.terminal:
                node, own = self._facts.view.get(Node, task.node_id), container_name(self.stable.spec, task)
                first, second = sorted((own, inspection.other_server))
                return ClusterProblem(
                    f"shared-files:{first}",  # the other task's service gives the same problem
                    ProblemKind.SERVERS_SHARE_FILES,
                    ProblemSeverity.CRITICAL,
                    f"{self._name}: two servers use the same files",
                    f"tasks {first} and {second} on node {node_name(node) if node else task.node_id} both run "
                    f"{task.status.database or 'a server'} on the same files, which corrupts them",
                    "dump the data from the one that clients use, stop the other (`covey service stop` or `covey service "
                    "scale`), and restore the dump if data is missing",
                    service=self._name,
                    node_id=task.node_id,
                    task_id=task.id,
                )
        return None

    def out_of_memory(self) -> ClusterProblem | None:
        """Say for a while that the kernel has killed processes of a task that runs on, or has completed."""
        after_ns = self._facts.now_ns - limits.problem_oom_shown_s * _SECOND_NS
        starved = [
            t
            for t in self._tasks
            if (hit := t.status.limits_hit)
            and hit.oom_kills
            and hit.oom_at_ns > after_ns
            and (t in self._live or completed_despite_oom(self._service, t))
        ]
        if not starved:
            return None
        task = max(starved, key=lambda each: limits_hit(each).oom_at_ns)
        spec, node = self._facts.revision(task.revision_id).spec, self._facts.view.get(Node, task.node_id)
        name = self._name if self._kind.everywhere else f"{self._name}.{task.slot}"
        where = f"task {name} on node {node_name(node) if node else task.node_id}"
        others = f"; also in {counted(len(starved) - 1, 'other task')}" if starved[1:] else ""
        return ClusterProblem(
            f"out-of-memory:{self._name}",
            ProblemKind.OUT_OF_MEMORY,
            ProblemSeverity.WARNING,
            f"{self._name}: out of memory",
            f"in {where}, {oom_text(limits_hit(task).oom_kills, spec)}{others}",
            oom_remedy(spec),
            began_at_ns=min(limits_hit(each).oom_at_ns for each in starved),
            service=self._name,
            task_id=task.id,
        )

    def _blocked(self) -> ClusterProblem | None:
        service = self._service
        error = service.allocation_error or (service.schedule.error if service.schedule else "")
        if not error:
            return None
        return self._problem(ProblemKind.SERVICE_BLOCKED, "blocked", error, service.meta.updated_at_ns)

    def _paused(self) -> ClusterProblem | None:
        status, name = self._service.update_status, self._name
        if not status.state.paused:
            return None
        noun = "rollback" if status.state.rollback else "update"
        why = "a service that it depends on has failed" if self._service.hold else "tasks have failed"
        found = self._problem(
            ProblemKind.UPDATE_PAUSED,
            f"{noun} paused",
            f"its {noun} is paused, because {why}",
            self._service.meta.updated_at_ns,
        )
        if hold := self._service.hold:
            first = next((each.dependency.service for each in hold.dependencies), "")
            found = replace(found, caused_by=service_key(first))
            if not hold.serving_revision_id:  # nothing has run, so there is nothing to go back to
                return replace(found, remedy="correct that service, and deploy again")
        elif self._runs_once():  # a rollback would run an old migration again
            return replace(found, severity=ProblemSeverity.WARNING)
        if paused_stack(
            self._service, self._facts.revision(self._service.revision_id)
        ):  # see `with_stack_remedies`
            return replace(found, detail=without_remedies(status.message, name))
        if status.state.rollback or is_kept_for_data(self._service):
            remedy = failed_rollback_remedy(name) if status.state.rollback else keeping_remedy(name)
            return replace(found, remedy=remedy, detail=without_remedies(status.message, name))
        is_first = self._service.last_revision_number == 1
        back = "" if status.is_restart or is_first else f", `covey service rollback {name}` rolls it back"
        return replace(
            found, remedy=f"`covey service update {name}` continues it{back}", detail=status.message
        )

    def _runs_once(self) -> bool:
        if self.stable.spec.task.restart.condition is RestartCondition.ANY:
            return False
        services = self._facts.view.all(Service)
        return self._name in run_once([self._facts.revision(each.revision_id).spec for each in services])

    def _failed_run(self) -> ClusterProblem | None:
        """A failure counts until a later run has completed, so that a job that fails each time is one problem."""
        runs = self._service.schedule.runs if self._service.schedule else ()
        good = max((run.number for run in runs if run.state is RunState.COMPLETE), default=0)
        failed = [run for run in runs if run.state is RunState.FAILED and run.number > good]
        if not failed:
            return None
        how = f": {_how(self.failures[0])}" if self.failures and not failed[-1].error else ""
        cause = explained_run_text(failed[-1]) + how
        return self._problem(ProblemKind.RUN_FAILED, "run failed", cause, failed[0].ended_at_ns)

    def _awaits_data(self) -> ClusterProblem | None:
        waiting = [task for task in self._late if awaited_data(task)]
        if not waiting:
            return None
        first, missing = waiting[0], awaited_data(waiting[0])
        assert missing is not None, "only those are listed"
        reason, why = task_reason(first.status), waiting_summary(missing)
        if reason in (
            TaskReason.AWAITS_DATA,
            TaskReason.AWAITS_DATA_FOREVER,
        ):  # the leader's, with a long hint
            if missing.is_lost or missing.node_id not in self._hinted:
                why = first.status.err
            elif reason == TaskReason.AWAITS_DATA:
                why += ", but only for a time"
            if not missing.is_lost:  # that hint is about one volume
                self._hinted.add(missing.node_id)
        cause = f"task {self._name}.{first.slot} {why}"
        found = self._problem(ProblemKind.SERVICE_AWAITS_DATA, "waits for data", cause, _since(waiting))
        return replace(found, caused_by=self._outage(waiting))

    def _failing(self) -> ClusterProblem | None:
        looping = crash_loops(self._live, self._facts.now_ns)
        # A container that is lost once, as by a reboot or with its node, says nothing of the service.
        if not looping and all(_is_lost(each) and not each.quick_ends for each in self.failures):
            return None
        cause = (
            f"a task has failed: {_how(self.failures[0])}"
            if self.failures
            else "its tasks exit soon after they start"
        )
        found = self._problem(ProblemKind.SERVICE_FAILING, "failing", cause, self._failing_since(looping))
        return replace(found, caused_by=self._outage(self.failures))

    def _failing_since(self, looping: Sequence[Task]) -> int:
        """Return the time of the first known failure in a row."""
        slots = {slot_key(self._kind, task) for task in self.failures}
        first = dict[SlotKey, int]()
        for task in in_order(each for each in self._tasks if each.status.state in FAILED_STATES):
            slot = slot_key(self._kind, task)
            if slot in slots and (slot not in first or not task.quick_ends):
                first[slot] = task.status.at_ns
        return min(first.values()) if first else _since(looping)

    def _stuck(self) -> ClusterProblem | None:
        """Find tasks that are cut off, or that cannot start and say why."""
        stuck = [t for t in self._late if t.silence or (t.status.err and t.status.state < TaskState.STARTING)]
        if not stuck:
            return None
        unplaced = [task for task in stuck if not task.node_id]
        nodes = (self._facts.view.get(Node, id) for id in {task.node_id for task in stuck})
        names = listed(sorted(node_name(node) for node in nodes if node is not None))
        if unplaced:  # the leader has written this error
            cause = f"{counted(len(unplaced), 'task waits', 'tasks wait')}: {unplaced[0].status.err}"
        elif stuck[0].status.reason == TaskReason.AWAITS_SERVER:  # it names only tasks and mounts
            cause = (
                f"{counted(len(stuck), 'task waits', 'tasks wait')} on node {names}: {stuck[0].status.err}"
            )
        else:
            cause = f"tasks {'are cut off with' if stuck[0].silence else 'cannot start on'} node {names}"
        kind = ProblemKind.SERVICE_DEGRADED if self._running else ProblemKind.SERVICE_PENDING
        found = self._problem(kind, "degraded" if self._running else "pending", cause, _since(stuck))
        return replace(found, detail="" if unplaced else stuck[0].status.err, caused_by=self._outage(stuck))

    def _unhealthy(self) -> ClusterProblem | None:
        kept = [task for task in self._live if task.status.kept_unhealthy]
        if not kept:
            return None
        cause = f"{counted(len(kept), 'task is', 'tasks are')} unhealthy, and kept running without traffic"
        kind = ProblemKind.SERVICE_DEGRADED if self._running else ProblemKind.SERVICE_FAILING
        return self._problem(kind, "unhealthy", cause, min(task.meta.updated_at_ns for task in kept), kept[0])

    def _restarting(self) -> ClusterProblem | None:
        """Find a slot whose tasks fail again and again, though each runs for a while. Lost hosts do not count."""
        after_ns = self._facts.now_ns - limits.problem_restarts_window_s * _SECOND_NS
        slots = defaultdict[SlotKey, list[Task]](list)
        for task in self._tasks:
            has_failed = task.status.state in FAILED_STATES and not _is_lost(task)
            if has_failed and not task.quick_ends and task.status.at_ns > after_ns:
                own = self._facts.view.get(Revision, task.revision_id)
                is_current = own is not None and own.restart_generation == self.stable.restart_generation
                if is_current and is_still_wanted(self._facts.view, self._service, self.stable, task):
                    slots[slot_key(self._kind, task)].append(task)
        worst = max(map(in_order, slots.values()), key=len, default=list[Task]())
        if len(worst) < limits.problem_restarts or self._kind.job:
            return None
        window = duration_text(limits.problem_restarts_window_s * _SECOND_NS)
        cause = f"tasks of one slot have failed {len(worst)} times in {window}; the last: {_how(worst[-1])}"
        kind = ProblemKind.SERVICE_RESTARTING
        return self._problem(kind, "restarts often", cause, worst[0].status.at_ns, worst[-1])

    def _ended(self) -> ClusterProblem | None:
        """Find slots whose tasks have ended, and that nothing fills again."""
        service, mode = self._service, self.stable.spec.mode
        is_busy = service.awaited or service.hold or service.trial or service.update_status.state.in_progress
        if is_busy or mode.kind.job or mode.kind.everywhere or self._running >= mode.replicas:
            return None
        if self.stable.spec.task.restart.condition is RestartCondition.NONE:
            return None  # its command is meant to run once
        filled = {task.slot for task in self._live}
        ended = [
            task
            for task in {each.slot: each for each in in_order(self._tasks)}.values()
            if task.status.state is TaskState.COMPLETE
            and task.slot <= mode.replicas
            and task.slot not in filled
        ]
        if not ended:
            return None
        kind = ProblemKind.SERVICE_DEGRADED if self._running else ProblemKind.SERVICE_ENDED
        cause = "tasks have completed, and the restart policy starts no others"
        found = self._problem(kind, "degraded" if self._running else "ended", cause, _since(ended))
        return replace(found, severity=ProblemSeverity.WARNING)

    def _problem(
        self, kind: str, word: str, cause: str, began_at_ns: int, failure: Task | None = None
    ) -> ClusterProblem:
        name, mode = self._name, self.stable.spec.mode
        failure = failure or next(iter(self.failures), None)
        if not (mode.kind.job or mode.kind.everywhere):
            cause = f"{self._running} of {mode.replicas} tasks are running; {cause}"
        is_served = any(serves(self._facts.view, t) and is_stable(t, self._facts.now_ns) for t in self._live)
        is_down = not (is_served or mode.kind.job) and bool(mode.kind.everywhere or mode.replicas)
        has_log = failure is not None and failure.status.state is TaskState.FAILED
        return ClusterProblem(
            service_key(name),
            kind,
            ProblemSeverity.CRITICAL if is_down else ProblemSeverity.WARNING,
            f"{name}: {word}",
            cause,
            f"`covey service why {name}` explains it"
            + (f", `covey service logs {name}` shows its output" if has_log else ""),
            (failure.status.err or failure.status.message) if failure else "",
            began_at_ns,
            service=name,
            task_id=failure.id if failure else "",
        )

    @cached_property
    def _live(self) -> list[Task]:
        return [
            task for task in self._tasks if task.desired_state.wants_up and not task.status.state.terminal
        ]

    @cached_property
    def _running(self) -> int:
        return sum(counted_state(task) is _RUNNING and not task.canary for task in self._live)

    @cached_property
    def _late(self) -> list[Task]:
        """The tasks that should run, and do not. A global service is not meant to run on a node that is down."""
        late = [
            task
            for task in self._live
            if (task.status.state < _RUNNING or task.silence)
            and task_reason(task.status) != TaskReason.AWAITS_MOVE
        ]
        if self._kind.everywhere and self._running:
            return [task for task in late if not task.silence]
        return late

    def _outage(self, tasks: Sequence[Task]) -> str:
        """Return the key of a node's outage, if all of these tasks are on, wait for, or replace one on such a node."""
        if not self._facts.down or not tasks:
            return ""
        former = {slot_key(self._kind, task): task.node_id for task in in_order(self._tasks) if task.node_id}
        keys = [
            self._facts.outage_of(
                [
                    task.node_id or former.get(slot_key(self._kind, task), ""),
                    missing.node_id if (missing := awaited_data(task)) else "",
                ]
            )
            for task in tasks
        ]
        return min(keys)

    def _is_recent(self, at_ns: int) -> bool:
        return self._facts.now_ns - at_ns < limits.problem_event_shown_s * _SECOND_NS


def _since(tasks: Sequence[Task]) -> int:
    """Return when the first of these tasks got into its state. That of a silent one is the leader's word."""
    return min(task.meta.updated_at_ns if task.silence else task.status.at_ns for task in tasks)


def _is_lost(task: Task) -> bool:
    return task.status.state is TaskState.ORPHANED or task.status.reason == TaskReason.LOST


def _how(failed: Task) -> str:
    """Say how a task has failed, without its error: that may quote its output, or values of its variables."""
    status = failed.status
    if known := _HOW.get(task_reason(status)):
        return known
    if status.exit_code is not None:
        return f"exit code {status.exit_code}"
    return "its node was lost" if status.state is TaskState.ORPHANED else "it could not be started"
