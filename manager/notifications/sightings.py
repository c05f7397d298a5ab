"""How long each problem has lasted, or has been gone, as this leader has seen it. Pure; times are monotonic."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from covey.model.images.newer_images import NEWS_KIND
from covey.model.problem import ClusterProblem, ProblemSeverity

STEP_MAX_MS = 10_000  # a leader that stood still for longer has seen nothing meanwhile


@dataclass(slots=True)
class Sighting:
    """A problem that stands by itself. `lasted_ms` adds up across short gaps; `critical_ms` does not."""

    problem: ClusterProblem
    lasted_ms: int = 0
    critical_ms: int = 0
    seen_at_ms: int = 0


class Sightings:
    """Follows the list of problems. `now_ms` is its own clock: the time for which it has looked."""

    def __init__(self) -> None:
        self.now_ms = 0
        self.present = dict[str, Sighting]()
        """The troubles of the last list that no other one explains, in its order."""
        self.consequences = dict[str, list[ClusterProblem]]()
        self._recent = dict[str, Sighting]()
        self._listed_at_ms = dict[str, int]()
        self._looked_at_ms: int | None = None

    def look(self, problems: Sequence[ClusterProblem], at_ms: int, gap_ms: int, memory_ms: int) -> None:
        """Take the next list. After `gap_ms` without it, a problem begins anew. `gone_ms` is exact up to `memory_ms`."""
        step_ms = 0 if self._looked_at_ms is None else min(at_ms - self._looked_at_ms, STEP_MAX_MS)
        self._looked_at_ms, self.now_ms = at_ms, self.now_ms + step_ms
        before, self.present = self.present, {}
        self.consequences = defaultdict(list)
        for problem in problems:
            self._listed_at_ms[problem.key] = self.now_ms
            if problem.is_trouble and problem.caused_by:
                self.consequences[problem.caused_by].append(problem)
            elif problem.is_trouble or problem.kind == NEWS_KIND:
                self.present[problem.key] = self._see(problem, step_ms if problem.key in before else 0)
        self._recent = {key: it for key, it in self._recent.items() if self.now_ms - it.seen_at_ms < gap_ms}
        self._listed_at_ms = {
            key: at for key, at in self._listed_at_ms.items() if self.now_ms - at <= memory_ms
        }

    def _see(self, problem: ClusterProblem, step_ms: int) -> Sighting:
        seen = self._recent.setdefault(problem.key, Sighting(problem))
        stays_critical = step_ms and problem.severity == seen.problem.severity == ProblemSeverity.CRITICAL
        seen.critical_ms = seen.critical_ms + step_ms if stays_critical else 0
        seen.problem, seen.lasted_ms, seen.seen_at_ms = problem, seen.lasted_ms + step_ms, self.now_ms
        return seen

    def gone_ms(self, key: str) -> int:
        """Return for how long no list has had a problem, not even as advice or as a consequence."""
        return self.now_ms - self._listed_at_ms.get(key, 0)
