"""The planner that ends the watches of errors, and rolls back the update or release that has failed.

The store gets the baseline and the outcome of a watch, and nothing in between. So a new leader counts again.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.model.objects import AnswerCounts, ErrorWatch, Release, Service
from covey.model.quantity import counted
from covey.model.specs import ErrorLimit
from covey.model.stacks import stack_of
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.model.updates.error_limits import WatchOutcome, counts_text, judged_revisions, open_watch
from covey.model.updates.releases import is_rolled_out
from covey.model.updates.stable_revision import current_revision
from manager.store.draft import Draft
from manager.store.transaction import Change
from manager.store.view import View

from .automatic_rollback import roll_back_release, roll_back_update
from .error_judge import REQUESTS_MIN, ErrorJudge
from .error_watches import (
    changed_by,
    has_closed_route,
    has_settled,
    is_in_force,
    is_still_judged,
    releases_of,
    taking_over,
    updates_in,
    with_changes_by_hand,
)
from .last_deploy import release_id
from .outages import Outages, needed_by
from .route_counts import RouteCounts
from .stacks import services_of

_LOOK_MS = 1_000
_OVERTAKEN = "it has failed or was replaced before the watch ended"


@dataclass(slots=True)
class _Judging:
    """A watch that counts. Until it `has_all` changed services in their new version, it can only fail.

    It begins before that if only services are left that the route does not need, or if an update waits at a closed
    port, and begins again with the last one.
    """

    watch: ErrorWatch
    judge: ErrorJudge
    outages: Outages
    has_all: bool


class ErrorWatcher:
    """Looks at all open watches every second. Without any, it never wakes; without `counts`, it does nothing."""

    def __init__(self, counts: RouteCounts | None, rng: Random) -> None:
        self._is_active, self._counts, self._rng = counts is not None, counts or RouteCounts(), rng
        self._services, self._releases = set[str](), set[str]()  # ids of those that are watched
        self._judges = dict[str, _Judging]()
        self._open = dict[str, ErrorWatch]()  # as they were at the last look
        self._good = set[str]()  # ids of the services whose open watch has looked good
        self._due_ms = 0

    def observe(self, changes: Iterable[Change]) -> None:
        """Take note of the watches that open and end."""
        for change in changes if self._is_active else ():
            if isinstance(change.after, Service):
                self._counts.track(change.after.name)
            elif isinstance(change.before, Service):
                self._counts.forget(change.before.name)
            if isinstance(change.after, Service) and (watch := open_watch(change.after)):
                self._services.add(change.id)
                if watch.before is None:  # at once, or the next change could replace it unseen
                    self._due_ms = 0
            elif isinstance(change.after, Release) and change.after.is_watched:
                self._releases.add(change.id)
            elif change.kind is Service:
                self._services.discard(change.id)
                self._judges.pop(change.id, None)
                self._open.pop(change.id, None)
                self._good.discard(change.id)
            elif change.kind is Release:
                self._releases.discard(change.id)

    @property
    def wake_at_ms(self) -> int | None:
        """Say when the next look is due."""
        return self._due_ms if self._services or self._releases else None

    def plan(self, draft: Draft, now_ms: int, now_ns: int) -> None:
        """If a look is due, write the outcomes that are known by now."""
        if self.wake_at_ms is None or now_ms < self._due_ms:
            return
        self._due_ms = now_ms + _LOOK_MS
        for id in sorted(self._services):
            if (service := draft.get(Service, id)) is not None and (watch := open_watch(service)):
                if (joined := with_changes_by_hand(draft, watch)) != watch:
                    draft.put(service := replace(service, error_watch=(watch := joined)))
                self._look(draft, service, watch, now_ms, now_ns)
        services = filter(None, (draft.get(Service, id) for id in self._services))
        awaited = {id for each in services if open_watch(each) for id in _judged_entries(draft, each)}
        for id in sorted(self._releases - awaited):
            if (release := draft.get(Release, id)) is not None and release.is_watched:
                draft.put(_without_watch(draft, release, now_ns))

    def _look(self, draft: Draft, service: Service, watch: ErrorWatch, now_ms: int, now_ns: int) -> None:
        limit = current_revision(draft, service).spec.error_limit
        release = draft.get(Release, _release_id(draft, service, watch))
        is_of_other_service = not (watch.release or watch.revision_before)
        if (
            limit is None
            or (watch.release and not is_still_judged(draft, release, watch))
            or (is_of_other_service and not any(is_in_force(draft, id) for id in judged_revisions(watch)))
        ):
            draft.put(
                replace(
                    service, error_watch=replace(watch, outcome=WatchOutcome.CANCELLED, reason=_OVERTAKEN)
                )
            )
            return
        if watch.before is None:
            watch = replace(watch, before=self._counts.baseline(service.name, now_ms))
            earlier = self._open.get(service.id)
            if earlier and (service.id not in self._good or (earlier.release and not watch.release)):
                watch = taking_over(draft, service, watch, earlier)
            self._open[service.id] = watch
            self._good.discard(service.id)
            draft.put(replace(service, error_watch=watch))
            return
        self._open[service.id] = watch
        self._good.discard(service.id)
        self._count(draft, service, watch, limit, now_ms, now_ns)

    def _count(
        self, draft: Draft, service: Service, watch: ErrorWatch, limit: ErrorLimit, now_ms: int, now_ns: int
    ) -> None:
        assert watch.before is not None, "the first look stores it"
        total, known = self._counts.total(service.name), self._judges.get(service.id)
        changed = changed_by(draft, service, watch)
        if known is None or known.watch != watch or not known.has_all:
            unsettled = {each.id for each in changed if not has_settled(draft, each)}
            has_served = len(unsettled) < len(changed) and unsettled.isdisjoint(needed_by(draft, service))
            if known is None or known.watch != watch or not unsettled:
                if has_served or not unsettled or has_closed_route(draft, service):
                    judge, outages = ErrorJudge(watch.before, total, now_ms), Outages(changed, now_ms)
                    self._judges[service.id] = _Judging(watch, judge, outages, has_all=not unsettled)
                return
        judge, outages = known.judge, known.outages
        excuse = outages.find_excuse(draft, service, now_ms)
        if outages.awaits_first_start:  # that uses up none of the watch's time
            known.judge = judge = ErrorJudge(watch.before, total, now_ms)
        outcome = judge.step(limit, total, excuse, now_ms, outages.crashes)
        if judge.looks_good and known.has_all:
            self._good.add(service.id)
        if outcome is WatchOutcome.FAILED or (outcome and known.has_all):
            self._end(draft, service, limit, known, outcome, now_ms, now_ns)

    def _end(
        self,
        draft: Draft,
        service: Service,
        limit: ErrorLimit,
        known: _Judging,
        outcome: WatchOutcome,
        now_ms: int,
        now_ns: int,
    ) -> None:
        watch, judge, outages = known.watch, known.judge, known.outages
        release = draft.get(Release, _release_id(draft, service, watch))
        reason = _reason(service.name, limit, outcome, judge, watch.before or AnswerCounts())
        if outcome is WatchOutcome.FAILED and outages.crashes:
            crashes = f"{outages.crashed} went down {counted(outages.crashes, 'time')}"
            reason = f"{crashes}; {reason}" if judge.counted.requests else crashes
        elif outcome is not WatchOutcome.FAILED and _has_ended_otherwise(draft, service, watch, release):
            outcome, reason = WatchOutcome.CANCELLED, _OVERTAKEN
        watch = replace(watch, outcome=outcome, reason=reason, counted=judge.counted)
        draft.put(service := replace(service, error_watch=watch))
        if outcome is WatchOutcome.FAILED:
            self._counts.exclude_from_baseline(service.name, now_ms + limits.error_baseline_ms)
            self._roll_back(draft, service, watch, release, now_ns)

    def _roll_back(
        self, draft: Draft, service: Service, watch: ErrorWatch, release: Release | None, now_ns: int
    ) -> None:
        before = {each.id: each.revision_id for each in changed_by(draft, service, watch)}
        notes: tuple[str, ...] = ()
        if release is None:
            notes += roll_back_update(draft, service, watch, self._rng, now_ns)
        else:  # the updates first, or the release's rollback would skip their services
            for id, update in updates_in(draft, watch).items():
                if (updated := draft.get(Service, id)) is not None:
                    notes += roll_back_update(draft, updated, update, self._rng, now_ns)
            earlier = releases_of(draft, service, watch.earlier_releases)
            notes += roll_back_release(draft, release, watch.reason, self._rng, now_ns, earlier).notes
        rolled_back = tuple(
            each.id for each in changed_by(draft, service, watch) if each.revision_id != before[each.id]
        )
        watch = replace(watch, rolled_back=rolled_back, notes=notes)
        draft.put(replace(draft.get(Service, service.id) or service, error_watch=watch))


def _has_ended_otherwise(view: View, service: Service, watch: ErrorWatch, release: Release | None) -> bool:
    """Tell whether a change must not be said to have passed, however few its errors were."""
    if release is not None and release.outcome is not ReleaseOutcome.IN_PROGRESS:
        return not release.recovered
    return any(each.update_status.state.paused for each in changed_by(view, service, watch))


def _without_watch(view: View, release: Release, now_ns: int) -> Release:
    """Return a release for which no watch is open any more. If none came to an end, it must not count as a success."""
    own = (
        each
        for each in services_of(view, release.stack).values()
        if release.id in _judged_entries(view, each)
    )
    watches = [each.error_watch for each in own if each.error_watch]
    unjudged = [each.reason for each in watches if each.outcome == WatchOutcome.NOT_JUDGED]
    made = (id for each in watches if release.kind is ReleaseKind.DEPLOY for id in each.revision_ids)
    has_ended = unjudged or any(each.outcome == WatchOutcome.PASSED for each in watches)
    if has_ended and all(is_in_force(view, id) for id in made):  # else a change by hand has passed
        return replace(release, is_watched=False, not_judged=release.not_judged or next(iter(unjudged), ""))
    if not is_rolled_out(release):
        return release  # its rollout may still fail
    return replace(release, is_watched=False, outcome=ReleaseOutcome.REPLACED, ended_at_ns=now_ns)


def _judged_entries(view: View, service: Service) -> list[str]:
    """Return the ids of the history's entries that a watch decides. A change of an image has that of its revision."""
    watch = service.error_watch or ErrorWatch()
    return [
        _release_id(view, service, watch),
        *(id for id in judged_revisions(watch) if is_in_force(view, id)),
    ]


def _release_id(view: View, service: Service, watch: ErrorWatch) -> str:
    stack = stack_of(current_revision(view, service).spec.labels)
    return release_id(stack, watch.release) if watch.release else ""


def _reason(
    name: str, limit: ErrorLimit, outcome: WatchOutcome, judge: ErrorJudge, before: AnswerCounts
) -> str:
    answered = f"the routes of {name} answered {counts_text(judge.counted)} with a server error"
    if outcome is not WatchOutcome.NOT_JUDGED:
        return f"{answered} (limit: {limit.percent:g}%; before: {counts_text(before)})"
    why = f"{judge.down} was down" if judge.down else f"there were too few requests (it takes {REQUESTS_MIN})"
    if not judge.down and judge.counted.requests >= REQUESTS_MIN:
        why = "errors had just begun when the time was up"
    return f"{why}; {answered}" if judge.counted.requests else why
