"""A cap on memory and processor time, for inputs that would exhaust the machine if their limit failed."""

import resource
import signal
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

import pytest


@contextmanager
def capped(more_bytes: int = 512 * 1024 * 1024, cpu_s: float = 30) -> Generator[None]:
    """Fail with `MemoryError` if this process grows by more than `more_bytes`, and after `cpu_s` of its own work."""
    size = int(Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()
    before = resource.getrlimit(resource.RLIMIT_AS)
    handler = signal.signal(signal.SIGPROF, lambda *_: pytest.fail(f"not done after {cpu_s} s of CPU time"))
    resource.setrlimit(resource.RLIMIT_AS, (size + more_bytes, before[1]))
    signal.setitimer(signal.ITIMER_PROF, cpu_s)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        resource.setrlimit(resource.RLIMIT_AS, before)
        signal.signal(signal.SIGPROF, handler)
