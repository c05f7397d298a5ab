"""Chooses the probes of each round, and finds the broken paths in their answers. Pure.

Each round tries the next few paths, with a small and a full-size probe. A path whose full-size probe is lost becomes a
suspect, and is tried in every round until such a probe is answered. Meanwhile the largest size that passes is searched.
The number of suspects is bounded, so a round costs the same in a cluster of any size.
"""

from collections import deque
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from random import Random

from covey import limits

from .targets import PathKey, Target

SMALL_BYTES = 64
SEARCH_STEPS = 12  # each round narrows the search for an MTU by this factor
NEW_PATH_ROUNDS = (
    3  # a new peer is left alone for so long: it drops our packets until its tables name this node
)

PathProbe = tuple[PathKey, int]
"""A path, and the size of the packet inside VXLAN."""


@dataclass(slots=True)
class _Suspect:
    """A path that lost a probe. `passed` is the largest size that was answered (0: none), `lost` the next that was not.

    `repeats` counts the rounds in a row with the same exact result, and `verdict` is the last result that had enough.
    """

    passed: int
    lost: int
    repeats: int = 0
    verdict: int | None = None

    def sizes(self) -> set[int]:
        if not self.passed:
            return set()
        span = self.lost - self.passed
        return {self.passed + 1, *(self.passed + span * step // SEARCH_STEPS for step in range(SEARCH_STEPS))}

    def observe(self, passed: int, lost: int) -> None:
        is_exact = not passed or lost == passed + 1
        self.repeats = self.repeats + 1 if is_exact and passed == self.passed else 0
        self.passed, self.lost = passed, lost
        if self.repeats >= limits.path_probe_repeats:
            self.verdict = passed


def _in_order(sizes: set[int]) -> list[int]:
    """A busy link drops the end of a burst. If the larger probes came last, that would look like a small MTU."""
    full, *between, small = sorted(sizes, reverse=True)
    return [full, small, *between]


class PathMonitor:
    """Call `begin_round`, send its probes, and pass those that were answered to `end_round`."""

    def __init__(self, rng: Random, new_path_rounds: int = NEW_PATH_ROUNDS) -> None:
        self._rng, self._new_path_rounds = rng, new_path_rounds
        self.passed = set[PathKey]()  # the paths on which a full-size probe was answered
        self._round = 0
        self._paths: Mapping[PathKey, Target] = {}
        self._due_round: dict[PathKey, int] = {}  # the first round in which each path may be tried
        self._queue = deque[PathKey]()
        self._suspects: dict[PathKey, _Suspect] = {}
        self._sent: dict[PathKey, set[int]] = {}

    def begin_round(self, paths: Mapping[PathKey, Target]) -> list[PathProbe]:
        """Return the probes to send now. `paths` is the same object for as long as it has not changed."""
        self._round += 1
        if paths is not self._paths:
            self._follow(paths)
        turn = min(limits.path_probe_paths_per_round, len(self._queue))
        keys = [self._queue[at] for at in range(turn)]
        self._queue.rotate(-turn)
        self._sent = {
            key: {SMALL_BYTES, paths[key].mtu}
            for key in (*keys, *self._suspects)
            if self._due_round[key] <= self._round
        }
        for key, suspect in self._suspects.items():
            self._sent[key] |= {size for size in suspect.sizes() if size < paths[key].mtu}
        return [(key, size) for key, sizes in self._sent.items() for size in _in_order(sizes)]

    def end_round(self, answered: Collection[PathProbe]) -> None:
        """Take the answers to the probes of this round."""
        for key, sizes in self._sent.items():
            passed = max((size for size in sizes if (key, size) in answered), default=0)
            lost = min((size for size in sizes if size > passed), default=0)
            if not lost:
                self._suspects.pop(key, None)
                self.passed.add(key)
            elif key in self._suspects:
                self._suspects[key].observe(passed, lost)
            elif len(self._suspects) < limits.node_broken_paths_max:
                self._suspects[key] = _Suspect(passed, lost)
        self._sent = {}

    def broken(self) -> list[tuple[PathKey, Target, int]]:
        """List the broken paths, each with the largest size that passes; 0 if none does."""
        return [
            (key, self._paths[key], suspect.verdict)
            for key, suspect in sorted(self._suspects.items())
            if suspect.verdict is not None and suspect.verdict < self._paths[key].mtu
        ]

    def _follow(self, paths: Mapping[PathKey, Target]) -> None:
        """Keep the order of the known paths, so that changes of the tables starve none of them."""
        new = [key for key in paths if key not in self._due_round]
        self._rng.shuffle(new)  # else all nodes would try the same peer at the same time
        self._queue = deque([*(key for key in self._queue if key in paths), *new])
        self._due_round = {
            key: self._due_round.get(key, self._round + self._new_path_rounds) for key in paths
        }
        self.passed.intersection_update(paths)
        self._suspects = {
            key: suspect
            for key, suspect in self._suspects.items()
            if key in paths and paths[key].vtep == self._paths[key].vtep
        }
        self._paths = paths
