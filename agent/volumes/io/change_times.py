"""Tells from the change times of files whether anything was written below a directory. All of it blocks.

A scan is bounded, and enters no file server. What it cannot see whole counts as written.
"""

import hashlib
import os
import stat
import time
from collections.abc import Mapping
from itertools import islice

from covey import limits
from covey.io.host_mounts import file_system_of
from covey.model.volumes import is_shared


def fingerprint(top: str, types: Mapping[str, str]) -> str:
    """Return a text that any write below a local directory changes, whatever the clock says; empty if there is none."""
    found = _scan(top, types)
    return hashlib.sha256(repr(sorted(found)).encode()).hexdigest()[:32] if found else ""


def is_unchanged(folder: str, since_ns: int, types: Mapping[str, str]) -> bool:
    """Tell whether a folder is on a local disk, and is empty or has not changed since a time."""
    if _is_elsewhere(file_system_of(folder, types)) or not (found := _scan(folder, types)):
        return False
    return (len(found) == 1 and os.path.isdir(folder)) or all(at_ns < since_ns for _, at_ns, _ in found)


def _is_elsewhere(file_system: str) -> bool:
    return is_shared(file_system) or file_system == "autofs"


def _scan(top: str, types: Mapping[str, str]) -> list[tuple[str, int, int]]:
    """List the path, change time and size of everything, unless that is too much or fails. `types` is by mount point."""
    top, found = os.path.realpath(top), list[tuple[str, int, int]]()
    waiting, deadline_s = [top], time.monotonic() + limits.write_scan_s
    try:
        while waiting:
            if _is_elsewhere(types.get(path := waiting.pop(), "")) and path != top:
                continue
            status = os.lstat(path)
            found.append((path.removeprefix(top), status.st_ctime_ns, status.st_size))
            if stat.S_ISDIR(status.st_mode):
                with os.scandir(path) as entries:
                    waiting += (each.path for each in islice(entries, limits.write_scan_entries_max))
            if len(found) + len(waiting) > limits.write_scan_entries_max or time.monotonic() > deadline_s:
                return []
    except OSError:  # a task has just deleted something, or the disk fails
        return []
    return found
