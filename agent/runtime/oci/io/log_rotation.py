"""Keeps the logs of containers within their size limit without losing a line.

conmon begins a new log file when it is told to, and at a limit of its own, also while no agent is running. It replaces
the old file, whose content would be lost. So the current file always has a second name, `log.1`: after a replacement
the old content lives on under it. When `log` and `log.1` are found to be different files, the older files move up one
number, and the new file gets the second name.

conmon's own count goes on across the files that it is told to begin, so it may replace the log twice within a moment.
Before it is told, the next file therefore gets a second name too, `log.0`.

If conmon cannot open the new file, it exits, and the container loses its monitor and its output. So the file is made
beforehand. On a full disk, an old log file is reused.
"""

import asyncio
import logging
import os
from collections.abc import Callable, Iterable
from contextlib import suppress

from agent.runtime.oci.bundle import Bundle, ContainerRecord
from covey.io.waiting import aligned_s

CONTAINER_LOG_CHECK_MS = 2_000

_log = logging.getLogger(__name__)
_REOPEN_TRIES = 50
_REOPEN_PAUSE_S = 0.002


async def rotate_logs(
    running: Callable[[], Iterable[tuple[Bundle, ContainerRecord]]], reopen_log: Callable[[str], object]
) -> None:
    """Check the logs of the running containers periodically, until cancelled. `reopen_log` tells their conmon."""
    while True:
        await asyncio.sleep(aligned_s(CONTAINER_LOG_CHECK_MS / 1000))
        for bundle, record in list(running()):
            try:
                if keep_current(bundle, record) and keep_next(bundle):
                    reopen_log(str(bundle.control))
                    await _keep_new_log(bundle, record)
            except OSError as error:  # a full disk, say: the logs of other containers must still be rotated
                _log.warning("could not rotate the log of container %s: %s", record.id, error)


async def _keep_new_log(bundle: Bundle, record: ContainerRecord) -> None:
    """Wait until conmon has begun the new file, and give it its second name."""
    for _ in range(_REOPEN_TRIES):
        if is_replaced(bundle):
            keep_current(bundle, record)
            return
        await asyncio.sleep(_REOPEN_PAUSE_S)


def keep_current(bundle: Bundle, record: ContainerRecord) -> bool:
    """Give the current log its second name, and keep the file ready that conmon opens next.

    Returns whether the log has reached its size limit. Raises OSError if conmon could not begin a new one.
    """
    log = str(bundle.log)  # this is done for each container every two seconds
    second = f"{log}.1"
    try:
        current = os.stat(log)
        new = not _is_same(current, second)
        if new and os.path.exists(begun := f"{log}.0") and not _is_same(os.stat(begun), str(bundle.next_log)):
            _move_up(bundle, record)
            os.rename(begun, second)
            new = not _is_same(current := os.stat(log), second)
        if new and os.path.exists(second):
            _move_up(bundle, record)
        _prepare_next(bundle, record)
        if new:
            os.link(log, second)
    except FileNotFoundError:  # not written yet, or removed with its container
        return False
    return 0 < record.log_bytes_max <= current.st_size


def keep_next(bundle: Bundle) -> bool:
    """Give the next log its second name. Returns False if conmon has just begun a new file by itself."""
    with suppress(OSError):  # it has one, conmon has taken it, or the disk is full and needs the rotation
        os.link(bundle.next_log, f"{bundle.log}.0")
    return not is_replaced(bundle)


def _prepare_next(bundle: Bundle, record: ContainerRecord) -> None:
    """Make the file that conmon opens next. If there is no space for one, the oldest log is emptied and used."""
    try:
        bundle.next_log.touch(mode=0o600)
    except OSError:
        older = (bundle.directory / f"log.{number}" for number in range(record.log_files, 1, -1))
        oldest = next(filter(os.path.isfile, older), None)  # log.1 is the current one
        if oldest is None:
            raise
        os.truncate(oldest, 0)
        os.rename(oldest, bundle.next_log)


def is_replaced(bundle: Bundle) -> bool:
    """Whether conmon has begun a new file that has no second name yet."""
    try:
        return not _is_same(os.stat(bundle.log), f"{bundle.log}.1")
    except FileNotFoundError:
        return False


def _move_up(bundle: Bundle, record: ContainerRecord) -> None:
    """Rename `log.1` to `log.2` and so on. Files beyond `log_files` are removed."""
    with suppress(FileNotFoundError):
        if record.log_files <= 1:
            os.unlink(f"{bundle.log}.1")
    for number in range(record.log_files, 1, -1):
        with suppress(FileNotFoundError):
            os.rename(f"{bundle.log}.{number - 1}", f"{bundle.log}.{number}")


def _is_same(current: os.stat_result, path: str) -> bool:
    try:
        other = os.stat(path)
    except FileNotFoundError:
        return False
    return (current.st_dev, current.st_ino) == (other.st_dev, other.st_ino)
