"""Whether this machine runs Linux. Nodes always do, but the `covey` command also runs on other Unix systems."""

import os
from functools import cache

from covey.errors import FailedPrecondition


@cache
def is_linux() -> bool:
    """Return whether this machine has /proc and the system calls of Linux."""
    return os.uname().sysname == "Linux"


def require_linux(what: str, remedy: str) -> None:
    """Raise `FailedPrecondition` on any other system."""
    if not is_linux():
        system = os.uname().sysname.replace("Darwin", "macOS")
        raise FailedPrecondition(f"{what} needs Linux, and this machine runs {system}; {remedy}")
