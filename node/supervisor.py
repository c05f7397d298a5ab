"""Decides when processes are started, stopped and restarted. A state machine: it touches no process itself.

A process that ends is restarted: at once if it had been running for a while, otherwise after a delay that
doubles each time. A process that is no longer wanted, or has to restart, gets SIGTERM, and SIGKILL if it does
not stop in time.

    absent --Start--> running --ended--> waiting (if wanted) --due--> running
                      running --Terminate--> stopping --ended--> absent or running; --due--> Kill
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum

from covey import limits
from covey.statemachine import StateMachine, Tick
from covey.statemachine.backoff import Backoff

CHILD_STABLE_MS = 30_000


@dataclass(frozen=True, slots=True)
class WantedChanged:
    """Exactly these processes should run from now on."""

    names: frozenset[str]


@dataclass(frozen=True, slots=True)
class ConfigChanged:
    """The configuration of the processes has changed, so each one has to restart."""


@dataclass(frozen=True, slots=True)
class ProcessStarted:
    """A process has started."""

    name: str
    pid: int


@dataclass(frozen=True, slots=True)
class ProcessEnded:
    """A process has ended, or could not be started (`pid` 0). `how` is the reason."""

    name: str
    pid: int
    how: str


@dataclass(frozen=True, slots=True)
class StartProcess:
    """Start the process; respond with `ProcessStarted` or `ProcessEnded`."""

    name: str


@dataclass(frozen=True, slots=True)
class TerminateProcess:
    """Send SIGTERM to the process."""

    name: str
    pid: int


@dataclass(frozen=True, slots=True)
class KillProcess:
    """Send SIGKILL to the whole process group."""

    name: str
    pid: int


Event = WantedChanged | ConfigChanged | ProcessStarted | ProcessEnded
Effect = StartProcess | TerminateProcess | KillProcess


class ChildState(Enum):
    """The state of a process."""

    ABSENT = "absent"
    STARTING = "starting"
    RUNNING = "running"
    STOPPING = "stopping"
    WAITING = "waiting"


@dataclass(slots=True)
class Child:
    """One process. `due_ms` is when a waiting one is started, or a stopping one is killed."""

    name: str
    state: ChildState = ChildState.ABSENT
    pid: int = 0
    restarts: int = 0
    last_error: str = ""
    since_ms: int = 0
    due_ms: int | None = None
    backoff_ms: Backoff[int] = field(
        default_factory=lambda: Backoff(limits.child_backoff_ms_min, limits.child_backoff_ms_max)
    )


@dataclass(slots=True)
class Supervisor:
    """All processes of a node. No process ever runs twice at the same time."""

    now_ms: int = 0
    wanted: frozenset[str] = frozenset()
    children: dict[str, Child] = field(default_factory=dict[str, Child])

    def step(self, event: Event | Tick) -> Sequence[Effect]:
        """Handle one event and return the effects."""
        match event:
            case Tick(now_ms):
                return self._tick(now_ms)
            case WantedChanged(names):
                self.wanted = names
                for name in names:
                    self.children.setdefault(name, Child(name))
                return self._settle()
            case ConfigChanged():
                return [effect for child in self._ordered() for effect in self._stop(child)]
            case ProcessStarted(name, pid):
                return self._started(self.children[name], pid)
            case ProcessEnded(name, pid, how):
                return self._ended(self.children[name], pid, how)

    def next_due_ms(self) -> int | None:
        """Return when the next Tick is due, if no other event comes first."""
        return min((c.due_ms for c in self.children.values() if c.due_ms is not None), default=None)

    def all_stopped(self, but: frozenset[str] = frozenset()) -> bool:
        """Return whether no process is running, except these."""
        others = [child for child in self.children.values() if child.name not in but]
        return all(child.state in (ChildState.ABSENT, ChildState.WAITING) for child in others)

    def _ordered(self) -> list[Child]:
        return [self.children[name] for name in sorted(self.children)]

    def _tick(self, now_ms: int) -> list[Effect]:
        assert now_ms >= self.now_ms, "time runs forward"
        self.now_ms = now_ms
        effects: list[Effect] = []
        for child in self._ordered():
            if child.due_ms is None or child.due_ms > now_ms:
                continue
            child.due_ms = None
            if child.state is ChildState.WAITING:
                effects.append(self._start(child))
            elif child.state is ChildState.STOPPING:
                child.last_error = "did not stop in time and was killed"
                # the kernel may need time to end a process; try again
                child.due_ms = now_ms + limits.child_stop_ms
                effects.append(KillProcess(child.name, child.pid))
        return effects

    def _settle(self) -> list[Effect]:
        effects: list[Effect] = []
        for child in self._ordered():
            if child.name in self.wanted:
                if child.state is ChildState.ABSENT:
                    child.backoff_ms.reset()
                    effects.append(self._start(child))
            elif child.state is ChildState.WAITING:
                child.state, child.due_ms = ChildState.ABSENT, None
            else:
                effects.extend(self._stop(child))
        return effects

    def _start(self, child: Child) -> StartProcess:
        child.state, child.since_ms = ChildState.STARTING, self.now_ms
        return StartProcess(child.name)

    def _stop(self, child: Child) -> list[Effect]:
        if child.state is not ChildState.RUNNING:
            return []  # a process that is just starting is checked again afterwards
        child.state, child.due_ms = ChildState.STOPPING, self.now_ms + limits.child_stop_ms
        return [TerminateProcess(child.name, child.pid)]

    def _started(self, child: Child, pid: int) -> list[Effect]:
        assert child.state is ChildState.STARTING, child
        child.state, child.pid, child.since_ms = ChildState.RUNNING, pid, self.now_ms
        return [] if child.name in self.wanted else self._stop(child)

    def _ended(self, child: Child, pid: int, how: str) -> list[Effect]:
        assert child.pid == pid or not pid, (child, pid)
        expected = child.state is ChildState.STOPPING
        child.pid, child.due_ms = 0, None
        if child.name not in self.wanted:
            child.state = ChildState.ABSENT
            return []
        if expected:
            return [self._start(child)]
        child.last_error = how
        child.restarts += 1
        if self.now_ms - child.since_ms >= CHILD_STABLE_MS:
            child.backoff_ms.reset()
        child.state, child.due_ms = ChildState.WAITING, self.now_ms + child.backoff_ms.take()
        return []


_: type[StateMachine[Event, Effect]] = Supervisor
