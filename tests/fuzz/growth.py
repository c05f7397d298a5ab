"""Searches for inputs whose cost grows faster than their size, which fuzzing by coverage hardly finds.

Parts of an input are repeated n times, then 4n times, and so on. Linear work takes four times as long each time, and
quadratic work sixteen times. Long inputs also find what recurses too deeply.
"""

import gc
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise
from random import Random

_SIZES = (4_000, 16_000, 64_000, 256_000, 1_024_000)
_SUSPECT_RATIO, _FAULT_RATIO = 5, 9
_MEASURABLE_S, _ENOUGH_S = 0.05, 1.0
_TOKEN = re.compile(rb"\w+|\0+|.", re.DOTALL)
_WORD_END = re.compile(rb"(?<=\w)\b")


@dataclass(frozen=True)
class Repetition:
    """An input in pieces, of which every second one is repeated. Two of them make nests, or definitions and their uses.

    If `numbered`, the first word of each copy gets a number, so that names differ.
    """

    pieces: tuple[bytes, ...]
    numbered: bool = False

    def of_size(self, size: int) -> bytes:
        count = max(1, size // sum(len(each) + 5 * self.numbered for each in self.pieces[1::2]))
        return b"".join(self._copies(each, count) if at % 2 else each for at, each in enumerate(self.pieces))

    def _copies(self, piece: bytes, count: int) -> bytes:
        if not self.numbered or not (word := _WORD_END.search(piece)):
            return piece * count
        head, tail = piece[: word.end()], piece[word.end() :]
        return piece + b"".join(b"%b%05d%b" % (head, number, tail) for number in range(1, count))


def choose(data: bytes, rng: Random) -> Repetition:
    """Choose one or two parts of an input that is not empty, mostly short ones."""
    bounds = [0, *(token.end() for token in _TOKEN.finditer(data))]
    cuts = [0]
    for _ in range(rng.choice((1, 1, 2))):
        if cuts[-1] < len(bounds) - 1:
            start = rng.randrange(cuts[-1], len(bounds) - 1)
            cuts += [start, min(start + rng.randint(1, rng.choice((1, 4, 16, 64))), len(bounds) - 1)]
    pieces = (data[bounds[start] : bounds[end]] for start, end in pairwise((*cuts, len(bounds) - 1)))
    return Repetition(tuple(pieces), numbered=rng.random() < 0.3)


def grows_too_fast(cost_s: Callable[[bytes], float], repetition: Repetition) -> bool:
    """Whether the cost is multiplied by much more than four in the last step, and not only there."""
    costs = list[float]()
    for size in _SIZES:
        costs.append(cost_s(repetition.of_size(size)))
        is_telling = len(costs) > 2 or (len(costs) == 2 and costs[-1] > _MEASURABLE_S)
        if is_telling and costs[-1] < _SUSPECT_RATIO * costs[-2]:
            return False
        if len(costs) > 2 and costs[-1] > _ENOUGH_S:
            break
    if costs[-1] < _MEASURABLE_S:
        return False
    again = min(costs[-1], cost_s(repetition.of_size(_SIZES[len(costs) - 1])))  # noise only adds time
    return again > _FAULT_RATIO * costs[-2] and again > _FAULT_RATIO * _SUSPECT_RATIO * costs[-3]


def processor_s(run: Callable[[bytes], object], data: bytes) -> float:
    gc.disable()
    try:
        start = time.process_time()
        run(data)
        return time.process_time() - start
    finally:
        gc.enable()
