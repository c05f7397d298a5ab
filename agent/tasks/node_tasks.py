"""The state machine for all tasks of this node: takes assignments and results, returns actions.

Every event ends in `_advance`, which asks the lifecycle for the next step of a task until an action is under way or the
task has to wait.
"""

import heapq
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from agent.health.health_checks import HealthChecks, ProbeFinished
from agent.health.monitor import HealthMonitor
from covey import limits
from covey.errors import Refused, Unavailable
from covey.model.assignments import Assignments, TaskReport
from covey.model.objects import Network, Revision, Task
from covey.model.reasons import TaskReason
from covey.model.services.timeline import Stage
from covey.model.states import HealthState, TaskState
from covey.statemachine import StateMachine, Tick

from .action_builder import ActionBuilder, awaits_credentials
from .assignment_cache import AssignmentCache
from .concurrency_limits import ConcurrencyLimits
from .container_files import NodeFacts
from .events import (
    ActionFailure,
    ActionFinished,
    AssignmentsReceived,
    AttachNetwork,
    CancelAction,
    ContainerExited,
    ContainerRemoved,
    Effect,
    Event,
    FailureKind,
    ForgetStatus,
    MonitorEnded,
    NetworkAssigned,
    NetworkReady,
    NetworkUnassigned,
    PauseChanged,
    PortsScanned,
    ProcessesKilled,
    PullDelayed,
    RemoveOrphans,
    ReportStatus,
    ResolvConfRead,
    SaveRow,
    StartContainer,
    StateRestored,
    StopPlanned,
    TasksWithdrawn,
    ThrottlingChanged,
    VolumesInspected,
    WallClock,
    WatchContainer,
    WritesScanned,
)
from .fixed_addresses import address_phase
from .lifecycle import (
    ActionKind,
    ContainerPhase,
    EnterExitState,
    EnterState,
    Goal,
    Wait,
    goal_of,
    next_step,
)
from .one_offs import files_are_in_use, may_be_changed_by, new_run
from .port_scans import PortScans
from .restore import new_record, recover_records
from .sidecars import NodeSidecars
from .task_record import NO_MONITOR, START_STAGES, TaskRecord
from .volume_exclusion import VolumeWaits

TASK_PROGRESS_REPORT_MS = 1_000  # after which an agent reports a step of a task that has led to no new state

S = TaskState


@dataclass(slots=True)
class NodeTasks:
    """The node's tasks. Private methods return nothing: they append effects to `_effects`, which `step` returns.

    `ready_networks` are the networks that have a table in force.
    """

    node: NodeFacts
    assignments: AssignmentCache = field(default_factory=AssignmentCache)
    records: dict[str, TaskRecord] = field(default_factory=dict[str, TaskRecord])
    ready_networks: set[str] = field(default_factory=set[str])
    concurrency: ConcurrencyLimits = field(default_factory=ConcurrencyLimits)
    checks: HealthChecks = field(default_factory=HealthChecks)
    now_ms: int = 0
    now_ns: int = 0
    _wakeups: list[tuple[int, str]] = field(default_factory=list[tuple[int, str]])
    _volumes: VolumeWaits = field(default_factory=VolumeWaits)
    _ports: PortScans = field(default_factory=PortScans)
    _awaiting_files: set[str] = field(default_factory=set[str])
    _sidecars: NodeSidecars = field(default_factory=NodeSidecars)
    _effects: list[Effect] = field(default_factory=list[Effect])

    @property
    def wake_ms(self) -> int | None:
        """When the next Tick is needed; None if only an event can change anything."""
        times = [at_ms for at_ms, _ in self._wakeups[:1]]
        others = self.checks.wake_ms, self._ports.wake_ms, self._volumes.wake_ms(self.now_ms)
        return min(times + [ms for ms in others if ms is not None], default=None)

    @property
    def _builder(self) -> ActionBuilder:
        return ActionBuilder(self.node, self.assignments, self.records)

    def has_ended(self, task_id: str) -> bool:
        """Whether the task's container writes nothing more: it has ended, or the task is not on this node."""
        record = self.records.get(task_id)
        return record is None or record.status.state.terminal

    def revision_of(self, record: TaskRecord) -> Revision | None:
        """What the task's container was made from. If the managers remove that, it is kept in memory only."""
        return self.assignments.revisions.get(record.task.revision_id, record.last_revision)

    def step(self, event: Event | Tick) -> Sequence[Effect]:
        """Handle one event; returns the effects to perform, in order."""
        match event:
            case Tick(now_ms):
                assert now_ms >= self.now_ms, "time runs forward"
                self.now_ms = now_ms
                self._advance_due()
            case WallClock(now_ns):
                self.now_ns = now_ns
            case StateRestored():
                self._restore(event)
            case AssignmentsReceived(assignments):
                self._apply_assignments(assignments)
            case ActionFinished():
                self._action_finished(event)
            case PullDelayed(task_id, text):
                self._report_problem(self.records[task_id], text, text)
            case ContainerExited():
                self._container_exited(event)
            case MonitorEnded(task_id):
                self._monitor_ended(task_id)
            case ContainerRemoved(task_id):
                self._container_removed(task_id)
            case PauseChanged():
                self._pause_changed(event)
            case ProcessesKilled() | ThrottlingChanged() | WritesScanned():
                self._observed(event)
            case StopPlanned(task_id, signal, grace_ms):
                if (record := self.records.get(task_id)) is not None:
                    record.stop_signal, record.grace_ms = signal, grace_ms
            case NetworkReady(network_id):
                self._network_ready(network_id)
            case TasksWithdrawn(task_ids):
                self._withdrawn(task_ids)
            case ProbeFinished():
                self._probe_finished(event)
            case VolumesInspected(task_id):
                self._volumes_inspected(event, self.records.get(task_id))
            case PortsScanned():
                self._ports_scanned(event)
            case ResolvConfRead(text):
                self._follow_resolv_conf(text)
        return self._finish_step()

    def _finish_step(self) -> Sequence[Effect]:
        waiting, self._awaiting_files = self._awaiting_files, set()
        for task_id in sorted(id for id in waiting if id in self.records):
            self._advance(self.records[task_id])
        while changed := list(self._sidecars.changed(self.records, self.now_ms)):
            for record, goal in changed:
                self._raise_goal(record, goal)
                if record.task.id in self.records:
                    self._advance(record)
        self._start_queued()
        self._start_where_volumes_are_free()
        for record in self._volumes.inspections.note_shared_files(self.records):
            self._save_and_report(record)
        self._effects += self._volumes.inspections.due(self.records, self.now_ms)
        self._effects += self._ports.due(self.records, self.now_ms)
        self._effects += self.checks.due_probes(self.now_ms)
        effects, self._effects = self._effects, []
        return effects

    # --- assignments -----------------------------------------------------------------------------------

    def _restore(self, event: StateRestored) -> None:
        assert not self.records, "the state is restored once, before anything else"
        self.assignments.load(event.assigned)
        self.records, orphans = recover_records(self.assignments, event)
        self._sidecars.add(*self.records.values())
        self._effects.append(self._builder.restore_networks(self.now_ms))
        if orphans:
            self._effects.append(RemoveOrphans(orphans))
        for record in list(self.records.values()):
            record.drain.is_superseded = record.has_old_files(self.assignments.told)
            if record.goal >= Goal.STOP or record.health is HealthState.UNHEALTHY:
                record.drain.begin(self.now_ms, unwell=record.goal < Goal.STOP)
            if record.container is ContainerPhase.RUNNING:
                self._watch(record, taken_over=True)
            self._report(record)
            self._advance(record)

    def _withdrawn(self, task_ids: Iterable[str]) -> None:
        for task_id in task_ids:
            if (record := self.records.get(task_id)) is not None:
                record.drain.withdrawn = True
                self._advance(record)

    def _follow_resolv_conf(self, text: str) -> None:
        """Use the node's new name servers, for running containers as well.

        A file that names none is ignored: it is being written, or the host is offline for a moment.
        """
        node = self.node.with_resolv_conf(text)
        if node == self.node or not node.upstreams:
            return
        old, self.node = self.node, node
        if node.upstreams != old.upstreams:
            self._effects += self._builder.resolver_updates()

    def _apply_assignments(self, message: Assignments) -> None:
        for record in self.records.values():
            record.last_revision = self.revision_of(record)
        networks_before = set(self.assignments.networks)
        changed_rows = self.assignments.apply(message)
        self._effects += changed_rows
        removed = networks_before - self.assignments.networks.keys()
        self.ready_networks -= removed
        self._effects += [NetworkUnassigned(network_id) for network_id in sorted(removed)]
        self._effects += [
            NetworkAssigned(row.value) for row in changed_rows if isinstance(row.value, Network)
        ]
        for record in list(self.records.values()):
            record.drain.is_superseded = record.has_old_files(self.assignments.told)
            if record.drain.is_superseded and record.goal >= Goal.STOP:
                self._cancel(record, ActionKind.DRAIN)
                self._advance(record)
        self._remove_tasks([id for id in self.records if id not in self.assignments.tasks])
        for record in [each for each in self.records.values() if may_be_changed_by(each, message)]:
            record.outdated = True
            self._advance(record)
        for task in message.changed.tasks:
            self._take_task(task)
        for record in self.records.values() if message.changed.revisions else ():
            self._effects += self._builder.port_limits(record)
            self._ports.watch(record, self.assignments, self.now_ms)
        if message.full:
            self._report_what_managers_missed()

    def _report_what_managers_missed(self) -> None:
        """Report the tasks that are further than the managers know."""
        for record in self.records.values():
            task = self.assignments.tasks.get(record.task.id)
            if task is not None and task.status.state < record.status.state:
                self._report(record)

    def _remove_tasks(self, task_ids: list[str]) -> None:
        if not task_ids:
            return
        self._effects.append(ForgetStatus(tuple(task_ids)))
        for task_id in task_ids:
            self._raise_goal(self.records[task_id], Goal.REMOVE)

    def _take_task(self, task: Task) -> None:
        """Take a task that is new or has changed."""
        record = self.records.get(task.id)
        if record is None:
            self._add_task(task)
            return
        record.task = task
        self._effects += self._builder.port_limits(record)
        self.checks.follow_load(task, self.now_ms)
        record.drain.update(self.assignments, task)
        if record.goal is Goal.REMOVE:
            # It was removed, and is assigned again before it has ended: it still ends, but that is reported now.
            record.goal = Goal.STOP
            record.one_off = record.one_off or new_run(self.revision_of(record), ())
            self._report(record)
        self._raise_goal(record, goal_of(task.desired_state))

    def _add_task(self, task: Task) -> None:
        record = new_record(self.assignments, task, self.records.values(), self.now_ns)
        self.records[task.id] = record
        self._sidecars.add(record)
        self._effects.append(SaveRow("local", task.id, record.saved_state))
        self._advance(record)

    def _raise_goal(self, record: TaskRecord, goal: Goal) -> None:
        if goal <= record.goal:
            return
        record.goal = goal
        record.retry_at_ms = 0
        if goal >= Goal.STOP:
            record.drain.begin(self.now_ms)
            self.checks.end(record.task.id)
            self._cancel(record, ActionKind.PULL)
            self._cancel(record, ActionKind.FETCH)
        self._advance(record)

    def _cancel(self, record: TaskRecord, kind: ActionKind) -> None:
        if record.action is kind and not record.cancelled:
            record.cancelled = True
            self._effects.append(CancelAction(record.task.id))

    def _network_ready(self, network_id: str) -> None:
        if network_id in self.ready_networks:
            return
        self.ready_networks.add(network_id)
        for record in list(self.records.values()):
            if network_id in record.awaited_networks:
                self._advance(record)

    # --- the next step ---------------------------------------------------------------------------------

    def _advance(self, record: TaskRecord, *, volumes_free: bool = False) -> None:
        """Take the task's next steps, until an action is under way or there is nothing to do for now."""
        while record.action is None and self.now_ms >= record.retry_at_ms:
            record.files_in_use = files_are_in_use(record, self.records.values())
            record.address = address_phase(record, self.assignments, self.records.values())
            if record.files_in_use or record.address.waits:
                self._awaiting_files.add(record.task.id)
            self._sidecars.refresh(record, self.records)
            situation = record.situation(self.now_ms, self.ready_networks, volumes_free=volumes_free)
            match next_step(situation):
                case EnterState(state):
                    self._enter_state(record, state)
                case EnterExitState():
                    exit = record.exit
                    succeeded = exit is not None and exit.code == 0 and not exit.oom_killed
                    self._enter_state(record, S.COMPLETE if succeeded else S.FAILED)
                case Wait():
                    if (at_ms := record.next_deadline_ms(situation)) is not None:
                        self._wake_at(record, at_ms)
                    if situation.awaits_owner and record.one_off is None:
                        self._report_problem(
                            record,
                            "owner",
                            "waits until the task whose network it shares is running and healthy",
                        )
                    self._volumes.note(record, situation, self.now_ms)
                    return
                case ActionKind.FORGET:
                    del self.records[record.task.id]
                    self._effects.append(SaveRow("local", record.task.id, None))
                    return
                case ActionKind() as kind:
                    self._begin(record, kind)
                    if record.action is not None or record.queued_action is not None:
                        return

    def _start_where_volumes_are_free(self) -> None:
        """Start the tasks that wait only for their volumes, or report why not.

        This comes last in a step, as a message may tell one task to start before it tells another to stop.
        """
        waits = self._volumes.check(self.records, self.assignments, self.ready_networks, self.now_ms)
        for record, wait in waits:
            if wait is None:
                self._advance(record, volumes_free=True)
            elif record.note_wait(wait.text, wait.reason, self.now_ns):
                self._report(record)

    def _volumes_inspected(self, event: VolumesInspected, record: TaskRecord | None) -> None:
        if self._volumes.inspections.finish(event, record, self.now_ms) and record:
            self._save_and_report(record)
        elif record and record.has_unstored_findings:
            self._report(record)  # managers of earlier releases have dropped them

    def _enter_state(self, record: TaskRecord, state: TaskState) -> None:
        assert state > record.status.state, f"{record.task.id}: {record.status.state!r} to {state!r}"
        has_waited = record.health is HealthState.HEALTHY or record.status.reason == TaskReason.AWAITS_PORT
        record.status = record.status_of(state, self.now_ns)
        record.attempts = 0
        if state is S.STARTING:
            record.reach(Stage.RELEASED, self.now_ns)
        elif state is S.RUNNING and has_waited:
            record.reach(Stage.HEALTHY, self.now_ns)
            self._volumes.inspections.request(record.task.id, self.now_ms)
        elif state.terminal:
            record.reach(Stage.STOPPED, self.now_ns)
            record.files = None
        self._save_and_report(record)

    def _save_and_report(self, record: TaskRecord) -> None:
        self._effects.append(SaveRow("local", record.task.id, record.saved_state))
        self._report(record)

    def _report(self, record: TaskRecord) -> None:
        record.reported_timeline = record.timeline
        if record.goal is not Goal.REMOVE and record.status.state >= S.ACCEPTED:
            self._effects.append(ReportStatus(TaskReport(record.task.id, record.status, record.timeline)))

    def _reach(self, record: TaskRecord, stage: Stage) -> None:
        """Note what an action has reached. If no new state is reported soon, this is, so that people see the step."""
        record.reach(stage, self.now_ns)
        self._wake_at(record, self.now_ms + TASK_PROGRESS_REPORT_MS)

    def _begin(self, record: TaskRecord, kind: ActionKind) -> None:
        """Begin an action, or queue it if too many are under way. If it cannot be built, it fails at once."""
        if not self.concurrency.acquire(kind):
            if record.queued_action is not kind:
                record.queued_action = kind
                self.concurrency.queue(kind, record.task.id)
            return
        record.queued_action = None
        try:
            action = self._builder.build(record, kind)
        except (Refused, Unavailable) as error:
            self.concurrency.release(kind)
            failure_kind = FailureKind.FATAL if isinstance(error, Refused) else FailureKind.TRANSIENT
            self._action_failed(record, kind, ActionFailure(failure_kind, str(error)))
            return
        record.action = kind
        if isinstance(action, AttachNetwork) and action.sandbox is not None:
            record.allow_from, record.closed = action.sandbox.allow_from, action.sandbox.closed
        elif isinstance(action, StartContainer) and action.manages:
            self._effects.append(SaveRow("local", action.manages, self.records[action.manages].saved_state))
        self._effects.append(action)
        if kind is ActionKind.SIGNAL:
            self._reach(record, Stage.DRAINED)

    # --- results ---------------------------------------------------------------------------------------

    def _action_finished(self, event: ActionFinished) -> None:
        record = self.records[event.task_id]
        assert record.action is event.kind, f"{event} while {record.action} is under way"
        record.action = None
        self.concurrency.release(event.kind)
        if event.failure is not None:
            if record.cancelled:
                record.cancelled = False
            else:
                self._action_failed(record, event.kind, event.failure)
        else:
            record.cancelled = False
            record.attempts = 0
            record.apply_success(event, self.now_ms)
            if event.kind in START_STAGES:
                self._reach(record, START_STAGES[event.kind])
            if event.kind in (ActionKind.ATTACH, ActionKind.UPDATE):
                self._effects.append(SaveRow("local", record.task.id, record.saved_state))
                self._effects += self._builder.port_limits(record)
            elif event.kind is ActionKind.START:
                self._watch(record)
        self._advance(record)

    def _action_failed(self, record: TaskRecord, kind: ActionKind, failure: ActionFailure) -> None:
        """Retry the action later, or let the lifecycle end the task."""
        missing = awaits_credentials(self.assignments, record)
        if record.apply_failure(kind, failure, awaits_credentials=missing):
            self._retry(record, failure)

    def _container_exited(self, event: ContainerExited) -> None:
        record = self.records.get(event.task_id)
        if record is None or record.container is not ContainerPhase.RUNNING:
            return
        record.container, record.exit, record.unwritten_at_exit = (
            ContainerPhase.EXITED,
            event.exit,
            event.unwritten,
        )
        by_itself = record.action is not ActionKind.SIGNAL and not record.kill_at_ms
        record.job_done = by_itself and event.exit.code == 0 and self.assignments.is_job(record.task)
        self.checks.end(event.task_id)
        self._cancel(record, ActionKind.DRAIN)
        self._advance(record)

    def _container_removed(self, task_id: str) -> None:
        record = self.records.get(task_id)
        if record is not None and record.container is ContainerPhase.EXITED and record.status.state.terminal:
            record.container = ContainerPhase.ABSENT
            self._advance(record)

    def _pause_changed(self, event: PauseChanged) -> None:
        record = self.records.get(event.task_id)
        if record is not None and not record.status.state.terminal:
            self.checks.set_paused(event.task_id, paused=event.paused)
            record.status = replace(record.status, paused=event.paused)
            self._report(record)

    def _observed(self, event: ProcessesKilled | ThrottlingChanged | WritesScanned) -> None:
        if not self.has_ended(event.task_id):
            self.records[event.task_id].note_observed(event, self.now_ns)
            self._save_and_report(self.records[event.task_id])

    def _watch(self, record: TaskRecord, *, taken_over: bool = False) -> None:
        """Wait for the container's end, and check its health. `taken_over`: it was started by the previous agent."""
        task_id, check = record.task.id, record.check
        self._effects.append(WatchContainer(task_id))
        self._volumes.inspections.watch(record, self.now_ms)
        self._ports.watch(record, self.assignments, self.now_ms)
        if check is None or record.goal >= Goal.STOP or record.health is HealthState.UNHEALTHY:
            return
        if taken_over:
            self.checks.take_over(task_id, check, record.shown_health, self.now_ms)
            self.checks.set_paused(task_id, paused=record.status.paused)
        else:
            self.checks.begin(task_id, check, self.now_ms)
        self.checks.follow_load(record.task, self.now_ms)

    # --- health ----------------------------------------------------------------------------------------

    def _ports_scanned(self, event: PortsScanned) -> None:
        if self._ports.finish(event, self.records, self.assignments, self.now_ms):
            self._save_and_report(self.records[event.task_id])
        elif (record := self.records.get(event.task_id)) and not record.awaits_port:
            self._advance(record)

    def _probe_finished(self, event: ProbeFinished) -> None:
        monitor = self.checks.handle_result(event, self.now_ms)
        if monitor is None:
            return
        record = self.records[event.task_id]
        if record.one_off is not None and record.only_shows_health:
            if monitor.state is not record.one_off.health:
                record.one_off = replace(record.one_off, health=monitor.state)
                self._effects.append(SaveRow("local", record.task.id, record.saved_state))
        elif monitor.state is HealthState.UNHEALTHY and monitor.check.keeps_unhealthy:
            if monitor.failure and record.keep_unhealthy(monitor):
                self._save_and_report(record)
        elif monitor.state is not record.health:
            self._health_changed(record, monitor)
        elif record.status.state is S.STARTING or monitor.not_run >= monitor.check.retries:
            if record.note_failed_check(monitor, event.trouble):
                self._report(record)
        elif not event.trouble:
            self._report_problem(record, "", "")

    def _health_changed(self, record: TaskRecord, monitor: HealthMonitor) -> None:
        """The container has become healthy or unhealthy."""
        record.health, record.reported_problem = monitor.state, ""
        if monitor.state is HealthState.UNHEALTHY:
            self._give_up(record, monitor.failure, serves=False)
        elif record.status.kept_unhealthy:
            record.note_recovery()
            if record.status.state is S.RUNNING:  # else that state is reported next
                self._save_and_report(record)
        self._advance(record)

    def _monitor_ended(self, task_id: str) -> None:
        if (record := self.records.get(task_id)) is None or record.container is not ContainerPhase.RUNNING:
            return
        if record.goal < Goal.STOP and record.health is not HealthState.UNHEALTHY:
            self._give_up(record, NO_MONITOR, serves=True)
            self._advance(record)

    def _give_up(self, record: TaskRecord, why: str, *, serves: bool) -> None:
        """Report a task as unhealthy, before it is stopped. If it still `serves`, its open connections may finish."""
        record.note_unhealthy(why)
        record.drain.begin(self.now_ms, unwell=not serves)
        self.checks.end(record.task.id)
        self._save_and_report(record)

    def _report_problem(self, record: TaskRecord, kind: str, text: str) -> None:
        if record.note_problem(kind, text):
            self._report(record)

    def _retry(self, record: TaskRecord, failure: ActionFailure) -> None:
        record.retry_at_ms = self.now_ms + limits.task_retry_delay_ms
        self._wake_at(record, record.retry_at_ms)
        waits = failure.kind is FailureKind.BLOCKED
        text, reason = (failure.text, failure.reason) if waits else (f"{failure.text}; trying again", "")
        if not record.status.state.terminal and record.note_wait(text, reason, self.now_ns):
            self._report(record)

    # --- timers and queues -----------------------------------------------------------------------------

    def _wake_at(self, record: TaskRecord, at_ms: int) -> None:
        heapq.heappush(self._wakeups, (at_ms, record.task.id))

    def _advance_due(self) -> None:
        due = set()
        while self._wakeups and self._wakeups[0][0] <= self.now_ms:
            due.add(heapq.heappop(self._wakeups)[1])
        for task_id in sorted(due & self.records.keys()):
            record = self.records[task_id]
            if record.timeline != record.reported_timeline:
                self._report(record)
            self._advance(record)

    def _start_queued(self) -> None:
        while (task_id := self.concurrency.next()) is not None:
            if (record := self.records.get(task_id)) is not None:
                record.queued_action = None
                self._advance(record)


_: type[StateMachine[Event, Effect]] = NodeTasks
