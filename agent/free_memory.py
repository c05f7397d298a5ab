"""Gives the memory that the agent has freed back to the host.

The C library keeps a heap for each thread, and returns only what is free at the end of one. After some pulls, builds
and logs, more is free between the blocks in use than these take themselves, and it keeps growing.
"""

# shell: runs a thread, and calls the C library

import ctypes
import threading
import time

TRIM_PERIOD_S = 10.0


def keep_trimming() -> None:
    """Return the free pages of all heaps now and then, until the process ends. Only glibc has a call for that."""
    libc = ctypes.CDLL(None)

    def run() -> None:
        while True:
            time.sleep(TRIM_PERIOD_S)
            libc.malloc_trim(ctypes.c_size_t(0))

    if hasattr(libc, "malloc_trim"):
        threading.Thread(target=run, name="trim", daemon=True).start()
