"""The logs of a one-off task's ended runs: a directory `TIME-CONTAINER` for each. All of it blocks."""

import errno
import os
import shutil
from pathlib import Path

from agent.runtime.oci.bundle import Bundle, ContainerRecord
from covey import limits
from covey.io.cleanup import clean_up


def kept_logs(directory: Path) -> dict[str, Path]:
    """Return the logs by container id, the oldest first."""
    return {each.name.partition("-")[2]: each / "log" for each in sorted(directory.glob("[0-9]*"))}


def keep_log(directory: Path, bundle: Bundle, record: ContainerRecord) -> None:
    """Add the log of an ended container unless it is empty or there, and delete the oldest beyond its size limit."""
    # The current file has a second name: see `log_rotation`.
    named = (*bundle.directory.glob("log.[0-9]*"), *bundle.directory.glob("log"))
    files = {status.st_ino: each for each in named if (status := each.stat()).st_size}
    if not files or bundle.id in kept_logs(directory):
        return
    fresh = directory / f".{bundle.id}"
    clean_up(fresh)
    fresh.mkdir(parents=True)
    for each in files.values():
        _link(each, fresh / each.name)
    fresh.rename(directory / f"{max(each.stat().st_mtime_ns for each in files.values()):020}-{bundle.id}")
    _trim(directory, record.log_bytes_max * record.log_files)


def _link(source: Path, target: Path) -> None:
    try:
        os.link(source, target)
    except OSError as error:
        if error.errno != errno.EXDEV:
            raise
        shutil.copyfile(source, target)


def _trim(directory: Path, bytes_max: int) -> None:
    """Delete the runs that are not needed for the last `bytes_max`; 0 is no limit."""
    newer_bytes = 0
    for number, log in enumerate(reversed(kept_logs(directory).values())):
        if number >= limits.one_off_logs_max or 0 < bytes_max <= newer_bytes:
            clean_up(log.parent)
        else:
            newer_bytes += sum(each.stat().st_size for each in log.parent.iterdir())
