"""The orchestrator's in-memory state: timers, and the progress of rollouts and drains.

All of it may be lost at any moment. A new leader starts empty, restarts the timers, and continues. So
whatever decides which tasks there should be must also be in the store.

Times are monotonic milliseconds of this leader.
"""

from collections.abc import Callable, Container
from dataclasses import dataclass, field
from typing import NamedTuple

from covey.model.services.slot_key import SlotKey


@dataclass(slots=True)
class PausingClock:
    """A clock that can be paused."""

    now_ms: int = 0
    paused: bool = False
    set_at_ms: int = 0

    def advance(self, real_ms: int, *, pause: bool) -> None:
        """Advance to a real time; with `pause`, stop counting from there."""
        if not self.paused:
            self.now_ms += real_ms - self.set_at_ms
        self.set_at_ms, self.paused = real_ms, pause


@dataclass(slots=True)
class SlotUpdate:
    """A slot whose task a rollout is replacing: it waits for the new task, `task_id`.

    The start deadline counts from `since_ms`. It is paused while the new task has to wait: for services that this one
    depends on, or for an old task that may take long to stop, because its service asks for that.
    """

    task_id: str
    since_ms: int
    is_deadline_paused: bool = False


@dataclass(slots=True)
class Retry:
    """A slot whose new tasks failed: how many did, and when the next one may be made."""

    attempts: int
    at_ms: int


@dataclass(slots=True)
class RolloutTracker:
    """What this leader has seen of one rollout.

    While a slot is being updated, it is in one of these:

    * `updating`: the rollout waits for its new task. As many slots as the parallelism allows may be here and in
      `delayed_until_ms` together.
    * `delayed_until_ms`: its new task runs, and the delay between two slots is not over yet.
    """

    generation: int
    """The restart generation that its tasks are to have."""
    rollback: bool
    last_progress_ms: int
    """When a slot was last finished. One monitor period later the rollout may be complete."""
    restart_round: int = 0
    slots_total: int = 1
    """How many slots it updates: the denominator of the failure ratio."""
    updating: dict[SlotKey, SlotUpdate] = field(default_factory=dict[SlotKey, SlotUpdate])
    delayed_until_ms: dict[SlotKey, int] = field(default_factory=dict[SlotKey, int])
    retries: dict[SlotKey, Retry] = field(default_factory=dict[SlotKey, Retry])
    first_running_ms: dict[str, int | None] = field(default_factory=dict[str, int | None])
    """When each new task was first seen running, by its id; None if it was not yet."""
    failed: dict[str, str] = field(default_factory=dict[str, str])
    """The new tasks that failed, by their ids, each with the reason. The last one is the newest."""
    old_starting: list[str] = field(default_factory=list[str])
    """The ids of old tasks that were starting when this took over canaries. Their slots are down meanwhile."""

    def start_slot(self, key: SlotKey, task_id: str, now_ms: int) -> None:
        """Wait for a new task in a slot."""
        self.updating[key] = SlotUpdate(task_id, now_ms)
        self.first_running_ms.setdefault(task_id, None)

    def finish_slot(self, key: SlotKey, now_ms: int, delay_ms: int) -> None:
        """Mark a slot as updated. The next slot may begin after `delay_ms`."""
        del self.updating[key]
        self.last_progress_ms = now_ms
        if delay_ms:
            self.delayed_until_ms[key] = now_ms + delay_ms

    def is_busy(self, key: SlotKey) -> bool:
        """Tell whether a slot is being updated, or waits out the delay after that. Both count against the parallelism."""
        return key in self.updating or key in self.delayed_until_ms


class Iteration(NamedTuple):
    """Within what restarts are counted: the `run` of a scheduled job, or else a restart `generation`."""

    run: int
    generation: int


@dataclass(slots=True)
class DrainReplacement:
    """The task that is to replace one on a drained node, how many failed before it, and when to make the next."""

    task_id: str
    attempts: int = 0
    retry_at_ms: int | None = None


@dataclass(slots=True)
class ServiceTracker:
    """What this leader remembers of one service."""

    start_at_ms: dict[str, int] = field(default_factory=dict[str, int])
    """When a replacement may start, by its task id: once the delay of its restart is over."""
    trial_since_ms: tuple[object, int] | None = None
    """The canaries' restart generation and whether all of them are ready; and since when that is so."""
    waiting_since_ms: dict[str, int] = field(default_factory=dict[str, int])
    """Since when a task waits for those before it to end, or a job for a task that stops."""
    restarts_ms: dict[SlotKey, tuple[Iteration, dict[str, int]]] = field(
        default_factory=dict[SlotKey, tuple[Iteration, dict[str, int]]]
    )
    """The newest iteration of each slot, and when its tasks were restarted. That is for policies that allow so many
    restarts within a window."""
    awaiting_since_ms: int | None = None
    """Since when its tasks wait for the services that it depends on."""
    after_outage: bool = False
    """Set after an outage, until the store says that its tasks wait for the services that it depends on."""
    data_awaited_since_ms: dict[SlotKey, int] = field(default_factory=dict[SlotKey, int])
    """Since when a slot waits for the node that has its data, by `PlanContext.data_clock`."""
    address_silent_since_ms: dict[str, int] = field(default_factory=dict[str, int])
    """Since when a task holds a fixed address on a node that is down, by its id and the same clock."""
    lingering_since_ms: dict[str, int] = field(default_factory=dict[str, int])
    """Since when a task lingers, by its id."""
    run_seen_ms: tuple[int, int] | None = None
    """When the run of a job with a time limit began, by the time of day; and when this leader first saw it."""
    stalled_since_ms: tuple[frozenset[str], int] | None = None
    """The tasks that keep a run from ending while the next one is due, and since when they are the only ones."""
    stable_tasks: set[str] = field(default_factory=set[str])
    """Tasks that ended after they had run for a while: they reset the back-off."""
    was_stopped: bool = False
    """Set while the service is stopped, and after it was started again until its slots are filled."""
    seen_before: bool = False
    """Set once this leader has reconciled the service. A rollout that it finds before was begun by another leader."""
    rollout: RolloutTracker | None = None
    drain_replacements: dict[SlotKey, DrainReplacement] = field(
        default_factory=dict[SlotKey, DrainReplacement]
    )

    def note_restart(self, key: SlotKey, iteration: Iteration, task_id: str, now_ms: int) -> None:
        """Record the restart of a task, for the window of the restart policy."""
        known = self.restarts_ms.get(key)
        if known is None or known[0] != iteration:
            known = self.restarts_ms[key] = (iteration, {})
        known[1][task_id] = now_ms

    def restarts_since(self, key: SlotKey, iteration: Iteration, since_ms: int) -> int:
        """Count the restarts of an iteration in a slot after a moment; earlier ones are dropped."""
        known = self.restarts_ms.get(key)
        if known is None or known[0] != iteration:
            return 0
        recent = {id: ms for id, ms in known[1].items() if ms > since_ms}
        self.restarts_ms[key] = (iteration, recent)
        return len(recent)

    def prune(self, is_gone: Callable[[str], bool], slots: Container[SlotKey]) -> None:
        """Drop the timers of deleted tasks, and the restarts in slots other than these."""
        for key in [key for key in self.restarts_ms if key not in slots]:
            del self.restarts_ms[key]
        for key in [key for key in self.data_awaited_since_ms if key not in slots]:
            del self.data_awaited_since_ms[key]
        for timers in (self.start_at_ms, self.waiting_since_ms):
            for id in [id for id in timers if is_gone(id)]:
                del timers[id]
        self.stable_tasks -= {id for id in self.stable_tasks if is_gone(id)}
