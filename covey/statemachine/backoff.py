"""Exponential backoff. It reads no clock, and whoever wants jitter applies it to the pause."""

from dataclasses import dataclass
from typing import Generic, TypeVar

_Pause = TypeVar("_Pause", int, float)  # in the caller's unit

_DOUBLINGS_MAX = 64  # after a thousand failures, the factor would be too large for a float


def doubled(first: _Pause, most: _Pause, times: int) -> _Pause:
    """Return `first`, doubled so many times, but no more than `most`. For callers that count failures anyway."""
    return min(first * (1 << min(times, _DOUBLINGS_MAX)), most)


@dataclass(slots=True)
class Backoff(Generic[_Pause]):
    """Pauses that begin with `first` and double up to `most`."""

    first: _Pause
    most: _Pause
    _taken: int = 0

    def take(self) -> _Pause:
        """Return the pause that is due, and double the next one."""
        self._taken += 1
        return doubled(self.first, self.most, self._taken - 1)

    def reset(self) -> None:
        """Begin with the first pause again, as after a success."""
        self._taken = 0
