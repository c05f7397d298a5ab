"""What the whole host uses, read from /proc (proc(5))."""

import os
from collections.abc import Sequence
from pathlib import Path

TICK_NS = 1_000_000_000 // os.sysconf("SC_CLK_TCK")
_IDLE_STATES = slice(3, 5)  # idle, and waiting for I/O
_STATES = 8  # columns of /proc/stat before those of guests, which are part of others


def cpu_ticks() -> list[int]:
    """Return the time that all processors have spent in each state."""
    return [int(each) for each in Path("/proc/stat").read_text().split(maxsplit=_STATES + 1)[1 : _STATES + 1]]


def busy_cpu_ns(ticks: Sequence[int]) -> int:
    """Return the time in which processors were not idle."""
    return (sum(ticks) - sum(ticks[_IDLE_STATES])) * TICK_NS


def memory_used_bytes() -> int:
    """Return the memory that the kernel cannot free for programs."""
    text = Path("/proc/meminfo").read_text()
    total, available = (
        int(text.split(key)[1].split(maxsplit=1)[0]) for key in ("MemTotal:", "MemAvailable:")
    )
    return (total - available) * 1024
