"""The planner that changes the number of replicas of autoscaled services."""

from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field

from msgspec.structs import replace

from covey import limits
from covey.model.objects import Node, Revision, Scaling, Service, Task
from covey.model.quantity import duration_text
from covey.model.services.autoscaling import requested_version, scales_itself, with_replicas, within_bounds
from covey.model.specs import Autoscale
from covey.model.updates.canaries import preview_name
from covey.model.updates.stable_revision import current_revision, stable_revision
from manager.store.draft import Draft
from manager.store.transaction import Change
from manager.store.view import BY_SERVICE, View

from .recommendation import Recommendation, has_extra_tasks, measure, recommend
from .samples import Samples

GROWTH_PERIOD_MS = 15_000  # within it, a service at most doubles, or gains `GROWTH_TASKS` if that is more
GROWTH_TASKS = 4


@dataclass(slots=True)
class _ScaleHistory:
    """The recent recommendations and scale-ups of a service, as (time, replicas).

    `peaks` is a monotonic queue: its first entry is the highest recommendation of the stabilization window. `grown_from`
    has the replicas before each scale-up of the last `GROWTH_PERIOD_MS`.
    """

    peaks: deque[tuple[int, int]]
    grown_from: deque[tuple[int, int]] = field(default_factory=deque[tuple[int, int]])

    def note(self, recommended: int, window_ms: int, now_ms: int) -> None:
        while self.peaks and self.peaks[-1][1] <= recommended:
            self.peaks.pop()
        self.peaks.append((now_ms, recommended))
        while now_ms - self.peaks[0][0] > window_ms:
            self.peaks.popleft()
        while self.grown_from and now_ms - self.grown_from[0][0] >= GROWTH_PERIOD_MS:
            self.grown_from.popleft()

    def growth_limit(self, replicas: int) -> int:
        base = min([replicas, *(count for _, count in self.grown_from)])
        return max(replicas, 2 * base, base + GROWTH_TASKS)


@dataclass(frozen=True, slots=True)
class _Decision:
    """The last evaluation of a service. `limited_by` says why it does not get what is recommended."""

    recommendations: list[Recommendation]
    replicas: int
    limited_by: str


class Autoscaler:
    """Evaluates all autoscaled services together, every `limits.autoscale_period_ms`. Without any, it never wakes."""

    def __init__(self, view: View, samples: Samples | None) -> None:
        self._view = view
        self._is_active = samples is not None
        self._samples = samples or Samples()
        self._services: dict[str, None] = {}
        self._histories: dict[str, _ScaleHistory] = {}
        self._decisions: dict[str, _Decision] = {}
        self._due_ms = 0

    def observe(self, changes: Iterable[Change]) -> None:
        """Take note of the services that begin and cease to scale themselves."""
        for change in changes if self._is_active else ():
            if change.kind is Service:
                if _scaled_revision(self._view, change.id) is not None:
                    self._services[change.id] = None
                else:
                    for known in (self._services, self._histories, self._decisions):
                        known.pop(change.id, None)
            elif change.kind is Node and change.after is None:
                self._samples.forget(change.id)

    @property
    def wake_at_ms(self) -> int | None:
        """Say when the next evaluation is due."""
        return self._due_ms if self._services else None

    def plan(self, draft: Draft, now_ms: int, now_ns: int) -> None:
        """If an evaluation is due, write the numbers of replicas that change."""
        if not self._services or now_ms < self._due_ms:
            return
        self._due_ms = now_ms + limits.autoscale_period_ms
        for service_id in list(self._services):
            if (revision := _scaled_revision(draft, service_id)) is None:
                continue
            decision = self._decisions[service_id] = self._decide(draft, revision, now_ms)
            if (before := revision.spec.mode.replicas) != decision.replicas:
                reason = "; ".join(
                    filter(None, (decision.recommendations[0].arithmetic(), decision.limited_by))
                )
                _scale(draft, service_id, Scaling(now_ns, before, decision.replicas, reason))

    def _decide(self, view: View, revision: Revision, now_ms: int) -> _Decision:
        spec, replicas = revision.spec, revision.spec.mode.replicas
        assert spec.autoscale is not None, "it scales itself"
        tasks = view.find(Task, BY_SERVICE, revision.service_id)
        served = [task for task in tasks if not (task.canary and _is_preview(view, task))]
        recommendations = recommend(spec, measure(spec, served, lambda task: self._samples.of(task, now_ms)))
        recommended = recommendations[0].replicas
        if has_extra_tasks(served):
            recommended = max(recommended, replicas)
        history = self._histories.setdefault(revision.service_id, _ScaleHistory(deque([(now_ms, replicas)])))
        history.note(recommended, spec.autoscale.window_ns // 1_000_000, now_ms)
        if recommended > replicas:
            allowed = min(recommended, history.growth_limit(replicas))
        else:
            allowed = min(replicas, history.peaks[0][1])
        decided = within_bounds(spec.autoscale, allowed)
        if decided > replicas:
            history.grown_from.append((now_ms, replicas))
        limited_by = _describe_limit(spec.autoscale, recommended, decided, now_ms - history.peaks[0][0])
        return _Decision(recommendations, decided, limited_by)

    def explain(self, service_id: str) -> list[str]:
        """Return the arithmetic of a service's last evaluation; nothing if there was none."""
        if (decision := self._decisions.get(service_id)) is None:
            return []
        return list(
            filter(None, (*(each.arithmetic() for each in decision.recommendations), decision.limited_by))
        )


def _scaled_revision(view: View, service_id: str) -> Revision | None:
    """Return the stable revision of a service, if that is to be scaled now."""
    service = view.get(Service, service_id)
    if service is None or service.stopped or service.pending_delete:
        return None
    revision = stable_revision(view, service)
    return revision if scales_itself(revision.spec) else None


def _scale(draft: Draft, service_id: str, scaling: Scaling) -> None:
    """Write a number of replicas into the current revision. During a trial, it is that of both sides from now on."""
    service = draft.get(Service, service_id)
    assert service is not None, "it was just evaluated"
    revision = current_revision(draft, service)
    spec, kept = (
        with_replicas(revision.spec, scaling.after),
        (*revision.scalings, scaling)[-limits.scalings_kept :],
    )
    draft.put(replace(revision, spec=spec, scalings=kept, unscaled_version=requested_version(revision)))
    if service.trial is not None:
        draft.put(replace(service, trial=replace(service.trial, replicas=0)))


def _is_preview(view: View, task: Task) -> bool:
    revision = view.get(Revision, task.revision_id)
    return revision is not None and bool(preview_name(revision.spec, task))


def _describe_limit(autoscale: Autoscale, recommended: int, decided: int, peak_age_ms: int) -> str:
    if decided == recommended:
        return ""
    if decided < recommended:
        if decided == autoscale.max_replicas:
            return f"{decided} is the maximum"
        return f"it scales up to {decided} at most within {GROWTH_PERIOD_MS // 1000}s"
    if decided == autoscale.min_replicas:
        return f"{decided} is the minimum"
    left_s = max(autoscale.window_ns // 1_000_000 - peak_age_ms, 0) // 1000 + 1
    left, window = duration_text(left_s * 10**9), duration_text(autoscale.window_ns)
    return f"it stays at {decided} for another {left}, until the load has been lower for {window}"
