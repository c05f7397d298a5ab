"""Tells a pull that is slow from one that has stalled or is rate limited.

A pull has no overall time limit, but fails once the registry has sent nothing for 5 minutes. A mirror is given up after
one silent minute, and the next one or the registry itself is asked.
"""

# shell: looks at the files and locks of a running skopeo

import time
from pathlib import Path

from covey import limits
from covey.io.trees import tree_size

_WAITS_FOR_LIMIT = b"Too many requests to "  # a debug message; skopeo then sleeps, and tries again


class PullProgress:
    """Follows a skopeo that downloads into `directory`."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._bytes = self._refusals = 0
        self.is_rate_limited = False
        self._changed_s = time.monotonic()

    def advances(self, pid: int, stderr: bytes = b"") -> bool:
        """Whether it has downloaded something since the last call, or is busy with the store. It blocks.

        skopeo holds the store's lock while it unpacks a layer, and waits for it while another pull does. Either may take
        minutes, through no fault of the registry.
        """
        size = tree_size(self._directory)
        refusals = stderr.count(_WAITS_FOR_LIMIT)
        self.is_rate_limited = refusals > self._refusals or (self.is_rate_limited and size == self._bytes)
        self._refusals = refusals
        if size != self._bytes:
            self._bytes, self._changed_s = size, time.monotonic()
            return True
        return is_busy_with_store(self._changed_s, pid)


def is_busy_with_store(since_s: float, pid: int, _stderr: bytes = b"") -> bool:
    """Whether a process holds or awaits the store's lock, for no longer than unpacking a layer may take. It blocks."""
    return time.monotonic() - since_s < limits.image_unpack_timeout_s and _is_at_a_lock(pid)


def _is_at_a_lock(pid: int) -> bool:
    """Whether a process holds a file lock, or waits for one. Its pid is followed by the file and the range (proc(5))."""
    return any(line.split()[-4] == str(pid) for line in Path("/proc/locks").read_text().splitlines())
