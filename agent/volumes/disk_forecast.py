"""How much room snapshots must leave on a disk, given how fast tasks are filling it. Pure."""

from covey import limits

_CHECK_S, _QUICK_CHECK_S = 1.0, 0.25
_NEAR_S = 30.0  # a disk that would be full so soon is checked more often


def fixed_reserve(total: int) -> int:
    """Return the bytes that snapshots leave free on a disk of this size, even if nothing writes to it."""
    return min(total * limits.standby_free_percent // 100, limits.standby_free_bytes_max)


class DiskForecast:
    """Follows the free space of one disk.

    The rate is the lower of the last two, because a single step, such as a new chunk for metadata, does not go on.
    """

    def __init__(self) -> None:
        self._last: tuple[float, int] | None = None  # the time, and the free bytes
        self._rates = 0.0, 0.0  # bytes a second, the newer one last
        self._received = 0

    def note_received(self, size: int) -> None:
        """A stream has written so many bytes. They do not count, since it stops by itself at the reserve."""
        self._received += size

    def note_free(self, free: int, now_s: float) -> None:
        """The disk was measured."""
        if self._last is not None and now_s > self._last[0]:
            then_s, before = self._last
            self._rates = self._rates[1], max(before - free - self._received, 0) / (now_s - then_s)
        self._last, self._received = (now_s, free), 0

    def reserve(self, total: int) -> int:
        """Return the bytes that must stay free: at least what tasks write while the space of snapshots is freed."""
        return max(fixed_reserve(total), int(min(self._rates) * limits.standby_freeing_s))

    def pause_s(self) -> float:
        """Return the time until the disk should be measured again."""
        is_near = self._last is not None and self._last[1] < max(self._rates) * _NEAR_S
        return _QUICK_CHECK_S if is_near else _CHECK_S
