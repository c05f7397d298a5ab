"""The planner that stores the outcomes of releases, and deletes the history of a stack that was removed."""

from collections.abc import Iterable
from functools import partial
from random import Random

from msgspec.structs import replace

from covey.model.objects import Release, Revision, Service, Task
from covey.model.stacks import stack_of
from covey.model.states import ReleaseOutcome
from covey.model.updates.releases import changed_services, is_unfit, numbered
from manager.orchestrator.plan_context import PlanContext
from manager.store.draft import Draft
from manager.store.transaction import Change

from .outcomes import StartTimer, has_recovered, with_awaited, with_outcomes
from .stacks import services_of, stored_history

_Timers = dict[tuple[str, str, int], StartTimer]  # by release, service and restart generation


class OutcomeRecorder:
    """Runs after the orchestrator, on the same draft. So the end of a rollout and its outcome are one transaction.

    Only stacks with a release in progress, or whose last release has failed, cost anything.
    """

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._dirty = set[str]()  # stacks
        self._watched = dict[str, set[str]]()  # by stack: the ids of the services whose changes matter
        self._timers = dict[str, _Timers]()  # by stack
        self._due_ms = dict[str, int]()  # by stack

    @property
    def busy(self) -> bool:
        """Tell whether there is work for a pass now."""
        return bool(self._dirty)

    @property
    def wake_at_ms(self) -> int | None:
        """Say when the next timer is due."""
        return min(self._due_ms.values(), default=None)

    def observe(self, changes: Iterable[Change]) -> None:
        """Mark the stacks that these changes affect."""
        services = set[str]()
        for change in changes:
            item = change.after or change.before
            if isinstance(item, Task):
                services.add(item.service_id)
            elif isinstance(item, Service):
                services.add(item.id)
            elif isinstance(item, Release):
                self._dirty.add(item.stack)
            elif isinstance(item, Revision) and not change.after and (stack := stack_of(item.spec.labels)):
                self._dirty.add(stack)  # its last service may be gone
        self._dirty.update(stack for stack, ids in self._watched.items() if not ids.isdisjoint(services))

    def plan(self, draft: Draft, now_ms: int, now_ns: int) -> None:
        """Write the outcomes that are known by now into `draft`."""
        if self._watched:
            self.observe(draft.changes())
        self._dirty.update(stack for stack, ms in self._due_ms.items() if ms <= now_ms)
        stacks, self._dirty = sorted(self._dirty), set()
        for stack in stacks:
            self._plan_stack(PlanContext(draft, self._rng, now_ms, now_ns, 0, 0), stack)

    def _plan_stack(self, plan: PlanContext, stack: str) -> None:
        known, timers = self._timers.pop(stack, {}), _Timers()
        self._due_ms.pop(stack, None)
        self._watched.pop(stack, None)
        history = stored_history(plan.draft, stack)
        if history and _is_removed(plan.draft, history[-1]):
            for release in history:
                plan.draft.delete(Release, release.id)
            return

        def timer_in(release: Release, revision: Revision) -> StartTimer:
            key = release.id, revision.service_id, revision.restart_generation
            return timers.setdefault(key, known.get(key) or StartTimer())

        last, watched = numbered(history)[-1:], set[str]()
        for stored in history:
            timer_of = partial(timer_in, stored)
            release, may_recover = with_outcomes(plan, stored, timer_of), stored in last
            if may_recover and has_recovered(plan, release, timer_of):
                release = replace(release, recovered=True)
            plan.draft.put(release)
            for each in changed_services(stored):
                if each.outcome is ReleaseOutcome.IN_PROGRESS or (may_recover and is_unfit(stored)):
                    watched.add(each.service_id)
                    if service := plan.draft.get(Service, each.service_id):
                        watched.update(one.id for one in with_awaited(plan.draft, service))
        if watched:
            self._watched[stack], self._timers[stack] = watched, timers
        if (wake_ms := plan.take_wake()) is not None:
            self._due_ms[stack] = wake_ms


def _is_removed(draft: Draft, newest: Release) -> bool:
    """Tell whether a stack has no service any more. Usually one look at its newest release answers that."""
    found = (draft.get(Service, each.service_id) for each in newest.services)
    return not (any(each and not each.pending_delete for each in found) or services_of(draft, newest.stack))
