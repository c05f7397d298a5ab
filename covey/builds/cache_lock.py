"""Gives a build sole use of the caches that its steps mount with `sharing=locked`.

buildah's own locks make a build wait for itself: 1.28 frees only one of a step's locks. So steps get no such option, and
the builds of one store that have it take turns.
"""

import fcntl
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from covey import limits
from covey.errors import FailedPrecondition
from covey.io.waiting import Poll

from .builder_process import tell

_LOCKED = re.compile(r"(?i),sharing=(locked|private)\b|\bsharing=(locked|private),")
_CHECK_S = 0.2


def without_lock(flag: str) -> str:
    """Return a flag of RUN without the option that locks a cache."""
    return _LOCKED.sub("", flag)


@contextmanager
def cache_lock(path: Path) -> Iterator[None]:
    """Hold the lock during the block. Raises `FailedPrecondition` if other builds keep it for too long."""
    poll, has_told = Poll(_CHECK_S, limits.build_wait_s), False
    with path.open("a") as file:
        while True:
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            if not has_told:
                has_told = True
                tell("Waiting for another build that has caches with sharing=locked")
            if not poll.again_blocking():
                raise FailedPrecondition(
                    f"other builds have kept the caches with sharing=locked for {limits.build_wait_s:g} s; try again"
                )
        yield
