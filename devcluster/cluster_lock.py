"""The lock that a command holds while it changes a dev cluster."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager

from .paths import ClusterPaths


@contextmanager
def locked(paths: ClusterPaths) -> Iterator[None]:
    """Lock the cluster for a change.

    `down` also deletes the lock file. So a process that has waited checks whether its lock is still the current one.
    """
    while True:
        paths.root.mkdir(parents=True, exist_ok=True)
        handle = os.open(paths.lock, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(handle, fcntl.LOCK_EX)
            if not _is_current(handle, paths):
                continue
            yield
            return
        finally:
            os.close(handle)


def _is_current(handle: int, paths: ClusterPaths) -> bool:
    try:
        return os.path.samestat(os.fstat(handle), os.stat(paths.lock))
    except FileNotFoundError:
        return False
