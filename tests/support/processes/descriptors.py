"""The files that a process has open, for tests that look for leaks."""

import os
import re
from collections import Counter
from contextlib import suppress
from pathlib import Path


def open_files(pid: int | None = None) -> Counter[str]:
    """Count the descriptors of a process by what they lead to. Sockets and pipes are counted by kind."""
    folder = Path(f"/proc/{pid or os.getpid()}/fd")
    found = Counter[str]()
    for each in list(folder.iterdir()):
        with suppress(FileNotFoundError):  # it has just been closed
            found[re.sub(r":\[\d+\]$", "", os.readlink(each))] += 1
    return found
