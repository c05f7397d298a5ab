"""What the agent knows of one task, and its status in words."""

from collections.abc import Collection
from dataclasses import dataclass, field

from msgspec.structs import replace

from agent.health.check import Check
from agent.health.monitor import HealthMonitor
from agent.images.images import LocalImage
from agent.network.networks import Sandbox
from agent.runtime.runtime import HOST_NETNS, Exit
from agent.volumes.told_volumes import ToldVolumes
from covey import limits
from covey.model.networks.fixed_addresses import AddressKey
from covey.model.objects import LimitsHit, MountInspection, Revision, Task, TaskStatus, Timeline
from covey.model.reasons import TaskReason, pending_check
from covey.model.services.timeline import Stage
from covey.model.states import HealthState, TaskState

from .draining import DrainProgress
from .events import (
    ActionFailure,
    ActionFinished,
    AttachedNetwork,
    DrainTimedOut,
    FailureKind,
    OneOffRun,
    ProcessesKilled,
    SavedTaskState,
    Starvation,
    VolumeUse,
    WritesScanned,
)
from .lifecycle import ActionKind, AddressPhase, ContainerPhase, DrainPhase, Goal, Situation, StopPhase
from .task_files import FetchedFile

TASK_TABLE_WAIT_MS = 2_000  # how long the start of a container waits for the first tables of its networks

S = TaskState

_MESSAGES = {
    S.ACCEPTED: "accepted",
    S.PREPARING: "preparing",
    S.READY: "prepared",
    S.STARTING: "starting",
    S.RUNNING: "started",
    S.COMPLETE: "finished",
    S.SHUTDOWN: "shut down",
    S.FAILED: "failed",
    S.REJECTED: "rejected",
}
_HAS_HEALTH = (S.STARTING, S.RUNNING, S.COMPLETE, S.SHUTDOWN, S.FAILED)
_NO_LIMITS_HIT = LimitsHit()
_KILLED = 128 + 9  # by SIGKILL
LOST = "the container is gone from this node, and its exit status is unknown"
NO_MONITOR = "conmon, the process that writes its log, was killed or has crashed"
START_STAGES = {
    ActionKind.PULL: Stage.IMAGE,
    ActionKind.ATTACH: Stage.NETWORK,
    ActionKind.FETCH: Stage.FILES,
    ActionKind.CREATE: Stage.CONTAINER,
    ActionKind.START: Stage.STARTED,
}
"""The actions that lead to the start, with the stage that each reaches."""
_DRAIN_ACTIONS = (ActionKind.CLOSE_PORTS, ActionKind.DRAIN)


@dataclass(slots=True)
class TaskRecord:
    """One task. Times are monotonic milliseconds; 0 means that there is no such time."""

    task: Task
    goal: Goal
    status: TaskStatus
    last_revision: Revision | None = None  # see `NodeTasks.revision_of`

    # The container
    container: ContainerPhase = ContainerPhase.ABSENT
    exit: Exit | None = None
    pid: int = 0
    image: LocalImage | None = None
    job_done: bool = False  # a job's container exited with code 0 before it was asked to stop
    volumes: VolumeUse | None = None  # None if it has neither named ones nor writable bind mounts
    unwritten_at_exit: tuple[str, ...] = ()  # of its targets; none unless this agent has seen the exit

    # A one-off task
    one_off: OneOffRun | None = None
    sandbox: Sandbox | None = None  # as the networks were last told; None if that is not known
    outdated: bool = False
    update_error: str = ""
    files_in_use: bool = False

    # A sidecar, or an owner
    awaits_owner: bool = False
    ends_with_owner: bool = False
    has_sidecars: bool = False

    # Secrets and configs
    has_files: bool = False  # known from the pull on
    files: tuple[FetchedFile, ...] | None = None  # in memory until the container has them

    # The network
    network_exists: bool = False  # some part of its network namespace may exist
    netns: str = ""  # the path of the namespace, once it is complete
    self_managed: bool = False  # see `Sandbox`
    gateway_addresses: tuple[
        str, ...
    ] = ()  # its addresses on the gateway bridge, until the container is created
    allow_from: tuple[str, ...] = ()  # of its ports in host mode, as the networks were last told
    closed: bool = False  # see `Sandbox`; as the networks were last told
    addresses: frozenset[AddressKey] = frozenset()  # those that it may use, as the networks were last told
    address: AddressPhase = AddressPhase.SETTLED
    awaited_networks: frozenset[str] = frozenset()  # their tables should be in force before the start
    start_deadline_ms: int = 0  # start it then, whether these tables are in force or not

    # The action under way, or the one that waits for its turn
    action: ActionKind | None = None
    queued_action: ActionKind | None = None
    cancelled: bool = False
    attempts: int = 0  # failed ones, of the actions that lead to the start
    failure: ActionFailure | None = None  # why an action has failed for good
    retry_at_ms: int = 0

    # Stopping
    drain: DrainProgress = field(default_factory=DrainProgress)
    stop_signal: str = ""
    grace_ms: int = 0  # how long it may take to end after the stop signal
    kill_at_ms: int = 0
    killed: bool = False

    # Health
    check: Check | None = None
    health: HealthState = HealthState.NONE  # STARTING again while its status is `kept_unhealthy`
    awaits_port: bool = False  # see `port_scans.py`
    unhealthy_reason: str = ""
    reported_problem: str = ""  # the problem with its health check that was last reported

    # What people see of its progress. It begins when the agent received the task.
    timeline: Timeline = field(default_factory=Timeline)
    reported_timeline: Timeline = field(default_factory=Timeline)

    def situation(
        self, now_ms: int, ready_networks: Collection[str], *, volumes_free: bool = False
    ) -> Situation:
        """What the next step depends on. `ready_networks` are those that have a table in force.

        `volumes_free`: it has just been found that no other task stands in the way (`volume_exclusion.py`).
        """
        has_tables = all(id in ready_networks for id in self.awaited_networks)
        return Situation(
            state=self.status.state,
            goal=self.goal,
            container=self.container,
            stop=self._stop_phase(now_ms),
            image_present=self.image is not None,
            network_exists=self.network_exists,
            network_ready=self.network_exists and bool(self.netns),
            files_missing=self.has_files and self.files is None,
            tables_in_force=has_tables or now_ms >= self.start_deadline_ms,
            volumes_free=volumes_free
            or self.volumes is None
            or not (self.volumes.writable or self.volumes.targets),
            files_in_use=self.files_in_use,
            awaits_owner=self.awaits_owner,
            awaits_port=self.awaits_port,
            has_sidecars=self.has_sidecars and not self.drain.is_superseded,
            outdated=self.outdated,
            address=self.address,
            failed=self.failure is not None,
            drain=self.drain.phase(now_ms),
            health=self.health,
            job_done=self.job_done,
        )

    @property
    def name(self) -> str:
        """What messages about its volumes call it."""
        return (self.volumes.task_name if self.volumes else "") or self.task.id

    @property
    def has_unstored_findings(self) -> bool:
        """Whether its assignment lacks what inspections have found in its mounts."""
        stored = self.task.status
        return (self.status.database, self.status.inspection) != (stored.database, stored.inspection)

    @property
    def unwritten_targets(self) -> tuple[str, ...]:
        """The targets of the mounts to which nothing was written, as in its status."""
        return self.status.inspection.unwritten_targets if self.status.inspection else ()

    def _inspection_with(self, unwritten: tuple[str, ...]) -> MountInspection | None:
        if self.status.inspection is None and not unwritten:
            return None
        return replace(self.status.inspection or MountInspection(), unwritten_targets=unwritten)

    @property
    def has_own_network(self) -> bool:
        """Whether its network namespace is neither the node's nor another task's."""
        return self.netns != HOST_NETNS and not self.task.owner_id

    @property
    def shown_health(self) -> HealthState:
        """The result of its health check, whether that has consequences or not."""
        if self.status.kept_unhealthy:
            return HealthState.UNHEALTHY
        return self.one_off.health if self.one_off and self.only_shows_health else self.health

    @property
    def only_shows_health(self) -> bool:
        """Whether it has a health check without consequences."""
        return self.one_off is not None and self.one_off.health is not HealthState.NONE

    @property
    def limits_hit(self) -> LimitsHit:
        """The limits that it has run into, as in its status."""
        return self.status.limits_hit or _NO_LIMITS_HIT

    @limits_hit.setter
    def limits_hit(self, value: LimitsHit) -> None:
        self.status = replace(self.status, limits_hit=None if value == _NO_LIMITS_HIT else value)

    def has_old_files(self, told: ToldVolumes) -> bool:
        """Tell whether it writes to a named volume that is superseded."""
        names = self.volumes.writable if self.volumes else ()
        return any(told.is_superseded(name, self.task.volume_ids) for name in names)

    def note_observed(self, event: Starvation | WritesScanned, now_ns: int) -> None:
        """Put into the status that the container lacks memory or CPU time, or has written to some of its mounts."""
        if isinstance(event, WritesScanned):
            left = tuple(each for each in self.unwritten_targets if each in event.unwritten)
            self.status = replace(self.status, inspection=self._inspection_with(left))
        elif isinstance(event, ProcessesKilled):
            self.limits_hit = replace(self.limits_hit, oom_kills=event.total, oom_at_ns=now_ns)
        else:
            self.limits_hit = replace(self.limits_hit, throttled=event.throttled)

    def next_deadline_ms(self, situation: Situation) -> int | None:
        """When time alone changes the situation; None if it does not."""
        if situation.stop is StopPhase.ASKED:
            return self.kill_at_ms
        if situation.drain is DrainPhase.AWAITING_WITHDRAWAL:
            return self.drain.withdrawal_deadline_ms
        return None if situation.tables_in_force else self.start_deadline_ms

    def _stop_phase(self, now_ms: int) -> StopPhase:
        if self.killed:
            return StopPhase.KILLED
        if not self.kill_at_ms:
            return StopPhase.NOT_ASKED
        return StopPhase.OVERDUE if now_ms >= self.kill_at_ms else StopPhase.ASKED

    def apply_success(self, event: ActionFinished, now_ms: int) -> None:
        """Note what a successful action has changed."""
        match event.kind, event.result:
            case ActionKind.PULL, LocalImage() as image:
                self.image = image
                self.one_off = self.one_off and replace(self.one_off, image=image)
            case ActionKind.UPDATE, _:
                self.update_error = ""
            case ActionKind.ATTACH, AttachedNetwork(netns, gateway_addresses):
                self.netns, self.gateway_addresses = netns, gateway_addresses
            case ActionKind.FETCH, tuple() as files:
                self.files = files
            case ActionKind.CREATE, int(pid):
                self.files = None
                self.container, self.pid = ContainerPhase.CREATED, pid
                self.start_deadline_ms = now_ms + TASK_TABLE_WAIT_MS
            case ActionKind.START, int(pid):
                self.container, self.pid = ContainerPhase.RUNNING, pid
            case ActionKind.DRAIN, DrainTimedOut(drain_ms):
                self.drain.connections_done = True
                self.limits_hit = replace(self.limits_hit, drain_ms=drain_ms)
            case (ActionKind.CLOSE_PORTS | ActionKind.DRAIN) as kind, _:
                self._finish_drain_action(kind)
            case ActionKind.SIGNAL, _:
                self.kill_at_ms = now_ms + self.grace_ms
            case ActionKind.KILL, _:
                self.killed = True
                # Not if the user has asked for no grace period, or a sidecar has lost its own with its owner.
                if self.grace_ms > 1 and not self.ends_with_owner:
                    self.limits_hit = replace(self.limits_hit, grace_ms=self.grace_ms)
            case ActionKind.DETACH, _:
                self.network_exists = False
            case ActionKind.REMOVE, _:
                self.container = ContainerPhase.ABSENT
            case _:
                raise AssertionError(f"{event.kind} does not return {event.result!r}")

    def apply_failure(self, kind: ActionKind, failure: ActionFailure, *, awaits_credentials: bool) -> bool:
        """Note that an action failed; returns whether to retry it.

        The actions that lead to the start are retried a few times. After that the task has failed for good, and the
        lifecycle ends it. A start is retried only if it was not even begun: no container is started twice. With
        `awaits_credentials`, what the registry denied is retried for as long as it takes.

        A drain does not stop the task from ending: if it fails, it counts as done. All other actions are retried
        until they succeed.
        """
        if kind is ActionKind.UPDATE:  # whoever has asked for the change takes it back
            self.update_error, self.sandbox = printable(failure.text), None
            self.one_off = self.one_off and replace(self.one_off, limits=None)
            return False
        if kind in _DRAIN_ACTIONS:
            self._finish_drain_action(kind)
            return False
        if kind not in START_STAGES or (failure.denied and awaits_credentials):
            return True
        begun = failure.kind not in (FailureKind.NOT_ATTEMPTED, FailureKind.BLOCKED)
        if begun:
            self.attempts += 1
        fatal = failure.kind is FailureKind.FATAL or (kind is ActionKind.START and begun)
        if fatal or self.attempts >= limits.task_attempts_max:
            self.failure = failure
            return False
        return True

    def _finish_drain_action(self, kind: ActionKind) -> None:
        if kind is ActionKind.CLOSE_PORTS:
            self.drain.ports_open = False
        else:
            self.drain.connections_done = True

    def note_problem(self, kind: str, text: str) -> bool:
        """Put into the status why the task does not get on, unless it has this `kind` already. Returns if it is new."""
        if kind == self.reported_problem:
            return False
        self.reported_problem = kind
        self._set_error(printable(text))
        return True

    def note_failed_check(self, monitor: HealthMonitor, trouble: str) -> bool:
        """As `note_problem`, for a check that fails or cannot be run. A failure that does not count is no error."""
        if trouble:
            return self.note_problem(trouble, f"its health check cannot be run: {trouble}")
        if monitor.failures:
            return self.note_problem(monitor.failure_kind, f"its health check fails: {monitor.failure}")
        if not (monitor.failure and self.note_problem(f"pending {monitor.failure_kind}", "")):
            return False
        message = printable(f"its health check has not passed yet: {monitor.failure}")
        self.status = replace(self.status, message=message, reason=TaskReason.CHECK_PENDING)
        return True

    def note_wait(self, text: str, reason: str, now_ns: int) -> bool:
        """Put into the status what the task waits for. Returns whether that is new."""
        if is_new := self.status.err != (err := printable(text)):
            self.status = replace(self.status, err=err, reason=reason, at_ns=now_ns)
        return is_new

    def note_unhealthy(self, why: str) -> None:
        """Mark the task as unhealthy."""
        self.health, self.unhealthy_reason = HealthState.UNHEALTHY, printable(f"unhealthy: {why}")
        self.status = replace(self.status, health=self.health, kept_unhealthy=False)
        self._set_error(self.unhealthy_reason)

    def keep_unhealthy(self, monitor: HealthMonitor) -> bool:
        """Mark the task as unhealthy, but let it run on like one that is starting. Returns if that is news."""
        self.health = HealthState.STARTING
        self.status = replace(self.status, health=HealthState.UNHEALTHY, kept_unhealthy=True)
        return self.note_problem(f"unhealthy {monitor.failure_kind}", f"unhealthy: {monitor.failure}")

    def note_recovery(self) -> None:
        """Mark a task that was kept while unhealthy as healthy."""
        self.status = replace(self.status, health=HealthState.HEALTHY, kept_unhealthy=False)
        self._set_error("")

    def _set_error(self, err: str) -> None:
        message = _MESSAGES[self.status.state] if pending_check(self.status) else self.status.message
        self.status = replace(self.status, message=message, err=err, reason="")

    def reach(self, stage: Stage, now_ns: int) -> None:
        """Note when the task reached a stage for the first time. Nothing is noted if an older release received it."""
        begun_at_ns, reached_ms = self.timeline.begun_at_ns, self.timeline.reached_ms
        if begun_at_ns and stage not in reached_ms:
            reached_ms = {**reached_ms, stage.value: max(0, now_ns - begun_at_ns) // 1_000_000}
            self.timeline = Timeline(reached_ms, begun_at_ns)

    @property
    def saved_state(self) -> SavedTaskState:
        """The part of this that is saved on disk. Without a check, the health STARTING is only shown to managers."""
        health = self.health if self.status.reason == TaskReason.AWAITS_PORT else self.status.health
        return SavedTaskState(
            replace(
                self.status,
                health=health,
                reason="",
                image_volumes=None,
                paused=False,
                limits_hit=None,
                database=None,
                inspection=None,
                ports=None,
                kept_unhealthy=False,
            ),
            self.netns,
            self.grace_ms,
            self.check,
            self.unhealthy_reason,
            self.timeline,
            self.volumes,
            self.status.reason,
            self.status.image_volumes,
            self.one_off,
            self.task.owner_id,
            self.self_managed,
            self.status.limits_hit,
            self.status.kept_unhealthy,
            self.status.database,
            self.status.inspection,
            self.status.ports,
        )

    def status_of(self, state: TaskState, now_ns: int) -> TaskStatus:
        """The task's status in a new `state`, with a message for people."""
        err, reason, exit_code = "", "", self.status.exit_code
        if state.terminal:
            err, reason = self._ending(state)
            exit_code = self.exit.code if self.exit is not None else None
        hit = self.status.limits_hit
        if state.terminal and self.exit and self.exit.oom_kills > self.limits_hit.oom_kills:
            hit = replace(self.limits_hit, oom_kills=self.exit.oom_kills, oom_at_ns=now_ns)
        message = _MESSAGES[state]
        if (
            state is S.SHUTDOWN and not err and pending_check(self.status)
        ):  # it explains a missed start deadline
            message, reason = self.status.message, self.status.reason
        health = self.health
        if state is S.SHUTDOWN and self.status.kept_unhealthy:  # it explains a failed update
            health, err = HealthState.UNHEALTHY, err or self.status.err
        return TaskStatus(
            state=state,
            message=message,
            err=printable(err),
            at_ns=now_ns,
            exit_code=exit_code,
            pid=self.pid if state is S.RUNNING else 0,
            health=health if state in _HAS_HEALTH else HealthState.NONE,
            reason=reason,
            image_volumes=self.status.image_volumes,
            paused=self.status.paused and not state.terminal,
            limits_hit=hit,
            database=self.status.database,
            ports=self.status.ports,
            inspection=self._inspection_with(self.unwritten_at_exit)
            if state.terminal
            else self.status.inspection,
        )

    def _ending(self, state: TaskState) -> tuple[str, str]:
        """Why the task ended: in words, and as a reason."""
        if self.failure is not None and state is not S.SHUTDOWN:
            return self.failure.text, self.failure.reason
        if self.unhealthy_reason and state is S.FAILED:
            return self.unhealthy_reason, TaskReason.UNHEALTHY
        if self.ends_with_owner and state is S.SHUTDOWN:
            return "stopped with the task whose network it shares", ""
        if self.exit is None:
            return (LOST, TaskReason.LOST) if state is S.FAILED else ("", "")
        if state in (S.COMPLETE, S.SHUTDOWN):
            return "", ""
        return describe_exit(self.exit), _reason_of(self.exit)


def _reason_of(exit: Exit) -> str:
    if exit.oom_killed:
        return TaskReason.OUT_OF_MEMORY
    if exit.code is None:
        return TaskReason.LOST
    return "" if exit.reason else TaskReason.EXITED


def describe_exit(exit: Exit) -> str:
    """How a container ended, in words."""
    why = exit.reason
    if exit.oom_killed:  # the kernel killed some process in it: perhaps only a command or a health check
        killed = exit.code in (None, _KILLED)
        why = "it ran out of memory" if killed else "some of its processes ran out of memory while it ran"
    if exit.code is None:
        return f"lost: {why}" if why else LOST
    text = f"exit code {exit.code}"
    if exit.code > 128:
        text += f" (signal {exit.code - 128})"
    return f"{text}: {why}" if why else text


def printable(text: str) -> str:
    """The text as a status may have it: one line, bounded, without control characters.

    It may contain output of a container, which can be anything.
    """
    text = "".join(_shown(each) for each in text)
    limit = limits.task_error_chars_max
    return text if len(text) <= limit else text[: limit - 1] + "…"


def _shown(char: str) -> str:
    if char.isprintable():
        return char
    return " " if char.isspace() else "\N{REPLACEMENT CHARACTER}"
