"""Gives the memory that a process has freed back to the host.

By itself, glibc keeps what is free between blocks in use, and up to 64 MiB at the end of a heap. After some pulls, builds
and logs, that is more than what is in use. `malloc_trim` returns both, but the end only of the main heap, and not of the
heaps that threads get, up to eight for each core. So all threads share the main heap; those of Python take turns anyway.
"""

import ctypes
import threading
import time

TRIM_PERIOD_S = 10.0
_M_ARENA_MAX = -8  # mallopt(3)


def keep_trimming() -> None:
    """Return free pages now and then, until the process ends. Call it before threads start. Only glibc can do that."""
    libc = ctypes.CDLL(None)

    def run() -> None:
        while True:
            time.sleep(TRIM_PERIOD_S)
            libc.malloc_trim(ctypes.c_size_t(0))

    if hasattr(libc, "malloc_trim"):
        libc.mallopt(_M_ARENA_MAX, 1)
        threading.Thread(target=run, name="trim", daemon=True).start()
