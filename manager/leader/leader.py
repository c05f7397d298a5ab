"""The leader as a state machine: commits go in, transactions come out, one at a time."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from random import Random
from typing import Protocol

from covey import errors
from covey.model.objects import KINDS, Endpoint, Object, Service, Task
from covey.statemachine import StateMachine, Tick
from covey.statemachine.backoff import Backoff
from manager.allocator.allocator import Allocator
from manager.autoscaler.autoscaler import Autoscaler
from manager.autoscaler.samples import Samples
from manager.orchestrator.orchestrator import Orchestrator
from manager.orchestrator.outage import BootIdOf
from manager.orchestrator.rebalancer import Rebalancer
from manager.releases.error_watcher import ErrorWatcher
from manager.releases.recorder import OutcomeRecorder
from manager.releases.route_counts import RouteCounts
from manager.scheduler.scheduler import Scheduler
from manager.store.draft import Draft
from manager.store.kinds import ObjectKind
from manager.store.transaction import Change, Commit, Transaction
from manager.store.view import View

PLANNER_DEBOUNCE_MS = 5
PLANNER_PASS_OBJECTS_MAX = 2_000  # objects written by one planning pass: one transaction, and a short delay
PLANNER_READ_OBJECTS = 1_000  # objects that a new leader reads before it lets other work run
PLANNER_RETRY_MS = 100  # after a transaction failed for another reason than a conflict; then doubled
PLANNER_RETRY_MS_MAX = 5_000


@dataclass(frozen=True, slots=True)
class Changed:
    """The store has applied an entry."""

    commit: Commit


@dataclass(frozen=True, slots=True)
class PlanCommitted:
    """The transaction in flight was applied."""


@dataclass(frozen=True, slots=True)
class PlanRefused:
    """The transaction in flight was refused, and nothing of it applied."""

    error: errors.Refused


@dataclass(frozen=True, slots=True)
class CommitPlan:
    """Propose a transaction to the store. The answer is `PlanCommitted` or `PlanRefused`."""

    transaction: Transaction


class Planner(Protocol):
    """A planner of a higher layer. It plans before the orchestrator, once `wake_at_ms` has come."""

    wake_at_ms: int | None

    def observe(self, changes: Iterable[Change]) -> None:
        """Take note of what was committed."""

    def plan(self, draft: Draft, now_ms: int, now_ns: int) -> None:
        """Write what is due."""


class Leader:
    """Has the planners plan, and keeps one transaction in flight.

    `view` is the store. `Tick` tells the time, and planning happens only there, once `wake_at_ms` has come.
    `clock_ns` is for the times that people read.

    With `in_turns` other things run in the same process: the store is read in small steps (`load`), and each `Tick`
    runs one planner alone. So heartbeats of managers and agents wait for one planner at most, and a few quick ones.

    `boot_id_of` says which nodes have registered with this leader (see `manager.orchestrator.outage`). Without
    `samples`, as in a dry run, nothing is autoscaled; without `rebalances`, no task is moved to a better node;
    without `route_counts`, no errors are judged; without `follow_ups`, nothing follows the outcome of a release.
    """

    def __init__(
        self,
        view: View,
        rng: Random,
        now_ms: int,
        clock_ns: Callable[[], int],
        in_turns: bool = False,
        boot_id_of: BootIdOf | None = None,
        samples: Samples | None = None,
        *,
        route_counts: RouteCounts | None = None,
        follow_ups: Planner | None = None,
        rebalances: bool = True,
    ) -> None:
        self._view = view
        self._in_turns = in_turns
        self._clock_ns = clock_ns
        self._scheduler = Scheduler(view)
        self._orchestrator = Orchestrator(view, rng, boot_id_of)
        self._outcomes = OutcomeRecorder(rng)
        self._errors = ErrorWatcher(route_counts, rng)
        self._follow_ups = follow_ups
        self._allocator = Allocator(rng)
        self.autoscaler = Autoscaler(view, samples)
        self._rebalancer = Rebalancer(self._scheduler, rng, enabled=rebalances)
        self._in_flight: Transaction | None = None
        # How many objects each planner may write in a pass. Smaller plans conflict less often, so this is halved after
        # a refusal, and doubled again after a commit.
        self._objects_max = PLANNER_PASS_OBJECTS_MAX
        self._now_ms = now_ms
        self._draft: Draft | None = None  # of a pass that is under way
        self._steps: list[Callable[[Draft], None]] = []  # what is left of it
        self._plan_at_ms: int | None = now_ms
        self._hold_until_ms = now_ms  # no pass before that
        self._backoff_ms = Backoff(PLANNER_RETRY_MS, PLANNER_RETRY_MS_MAX)
        if not in_turns:
            for kind in KINDS:
                self._observe([Change(kind, None, obj) for obj in view.all(kind)])

    @property
    def allocator(self) -> Allocator:
        """The allocator, which knows the addresses and ports in use; for audits."""
        return self._allocator

    def load(self, objects: Mapping[ObjectKind, Mapping[str, Object]]) -> Iterator[None]:
        """Observe all objects, in small steps. Later commits must be told afterwards, in their order."""
        for kind in KINDS:
            rest = iter(objects[kind].values())
            while some := [Change(kind, None, obj) for obj in islice(rest, PLANNER_READ_OBJECTS)]:
                self._observe(some)
                yield

    def step(self, event: Changed | PlanCommitted | PlanRefused | Tick) -> Sequence[CommitPlan]:
        """Take one event. At most one transaction comes out, and none while another is in flight."""
        match event:
            case Changed(commit):
                self._observe(commit.changes)
            case PlanCommitted():
                assert self._in_flight is not None, "what is committed was in flight"
                self._in_flight = None
                self._backoff_ms.reset()
                self._objects_max = min(2 * self._objects_max, PLANNER_PASS_OBJECTS_MAX)
            case PlanRefused(error):
                self._undo_plan(error)
            case Tick(now_ms):
                assert now_ms >= self._now_ms, "time runs forward"
                self._now_ms = now_ms
                if self._draft is None and self._in_flight is None and self._is_due():
                    self._begin_pass()
                if self._draft is not None:
                    return self._continue_pass(self._draft)
        self._set_next_pass()
        return ()

    @property
    def in_pass(self) -> bool:
        """Whether a pass has begun, and some planners have not run yet."""
        return self._draft is not None

    @property
    def wake_at_ms(self) -> int | None:
        """When the next `Tick` is needed, if nothing happens before."""
        if self._draft is not None:
            return self._now_ms
        return None if self._in_flight is not None else self._plan_at_ms

    def _observe(self, changes: Sequence[Change]) -> None:
        self._rebalancer.observe(changes)
        self.autoscaler.observe(changes)
        self._errors.observe(changes)
        if self._follow_ups is not None:
            self._follow_ups.observe(changes)
        self._orchestrator.observe(changes)
        self._outcomes.observe(changes)
        self._allocator.observe(changes)
        self._scheduler.observe(changes)

    def _is_due(self) -> bool:
        return self._plan_at_ms is not None and self._plan_at_ms <= self._now_ms

    def _set_next_pass(self) -> None:
        """Set the next pass a few milliseconds ahead, so that changes which come together are planned together."""
        planners = (self._orchestrator, self._allocator, self._scheduler, self._rebalancer, self._outcomes)
        if any(each.busy for each in planners):
            # Work left over from this pass starts the next one at once.
            debounce_ms = 0 if self._orchestrator.has_more else PLANNER_DEBOUNCE_MS
            soon = max(self._now_ms + debounce_ms, self._hold_until_ms)
            self._plan_at_ms = soon if self._plan_at_ms is None else min(self._plan_at_ms, soon)
            return
        timers = (
            self.autoscaler.wake_at_ms,
            self._errors.wake_at_ms,
            self._follow_ups.wake_at_ms if self._follow_ups else None,
            self._orchestrator.wake_at_ms,
            self._outcomes.wake_at_ms,
            self._scheduler.wake_at_ms,
            self._rebalancer.wake_at_ms,
        )
        due = [max(ms, self._hold_until_ms) for ms in timers if ms is not None]
        self._plan_at_ms = min(due, default=None)

    def _begin_pass(self) -> None:
        """Begin a pass. All planners write one draft; what one has written, the next ones observe like a commit.

        The planners observe other commits at once, also during a pass. If one conflicts with the draft, the
        transaction is refused.
        """
        self._plan_at_ms = None
        self._draft = Draft(self._view)
        self._steps = [self._orchestrate, self._allocate, self._assign]

    def _orchestrate(self, draft: Draft) -> None:
        self._rebalancer.plan(draft, self._now_ms, self._clock_ns())
        self.autoscaler.plan(draft, self._now_ms, self._clock_ns())
        self._errors.plan(draft, self._now_ms, self._clock_ns())
        if self._follow_ups is not None:
            self._follow_ups.plan(draft, self._now_ms, self._clock_ns())
        self._orchestrator.plan(draft, self._now_ms, self._clock_ns(), self._objects_max)
        self._outcomes.plan(draft, self._now_ms, self._clock_ns())

    def _allocate(self, draft: Draft) -> None:
        self._allocator.observe(draft.changes())
        self._allocator.plan(draft, self._clock_ns(), self._objects_max)

    def _assign(self, draft: Draft) -> None:
        self._scheduler.observe(draft.changes(), draft)
        now_ns, blocked = self._clock_ns(), self._allocator.blocked
        self._scheduler.plan(draft, self._now_ms, now_ns, self._objects_max, blocked)

    def _continue_pass(self, draft: Draft) -> Sequence[CommitPlan]:
        """Run the next planner; after the last one, return what they wrote."""
        while self._steps:
            self._steps.pop(0)(draft)
            if self._in_turns and self._steps:
                return ()
        self._draft = None
        transaction = draft.transaction()
        self._set_next_pass()
        if not transaction:
            return ()
        self._in_flight = transaction
        return (CommitPlan(transaction),)

    def _written(self, transaction: Transaction) -> Iterator[Change]:
        """List what a transaction changes. Objects that others deleted meanwhile are left out: that was observed."""
        for obj in transaction.put:
            yield Change(type(obj), self._view.get(type(obj), obj.id), obj)
        for key in transaction.delete:
            if (present := self._view.get(key.kind, key.id)) is not None:
                yield Change(key.kind, present, None)

    def _undo_plan(self, error: errors.Refused) -> None:
        """Have all planners observe what the store has, since nothing of the refused draft happened."""
        transaction, self._in_flight = self._in_flight, None
        assert transaction is not None, "what is refused was in flight"
        for change in self._written(transaction):
            present = self._view.get(change.kind, change.id)
            drafted = change.after or change.before
            assert drafted is not None, "a change has a before or an after"
            self._observe((Change(change.kind, drafted if present is None else None, present),))
            self._allocator.recheck(drafted)
            if isinstance(drafted, Task):
                self._orchestrator.recheck(drafted.service_id, drafted.node_id)
            elif isinstance(drafted, Endpoint) and drafted.standby:
                self._orchestrator.recheck(drafted.service_id)
            elif isinstance(drafted, Service):
                self._orchestrator.recheck(drafted.id)
        self._objects_max = max(self._objects_max // 2, 1)
        if isinstance(error, errors.Conflict):
            delay_ms = PLANNER_DEBOUNCE_MS
        else:  # such as a full disk: retry with exponential backoff
            delay_ms = self._backoff_ms.take()
        self._plan_at_ms = None
        self._hold_until_ms = self._now_ms + delay_ms


_: type[StateMachine[Changed | PlanCommitted | PlanRefused, CommitPlan]] = Leader
