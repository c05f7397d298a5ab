"""Removes files that are no longer needed, where a failure must not stop other work. All of it blocks."""

import logging
import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from .trees import remove_tree, walk_tree

log = logging.getLogger(__name__)


@contextmanager
def logged_cleanup(what: Path | str) -> Iterator[None]:
    """Turn an OSError of the block, which removes `what`, into a warning."""
    try:
        yield
    except OSError as error:
        log.warning("cannot remove %s: %s", what, error)


def clean_up(path: Path) -> None:
    """Remove as much of a tree as possible, and log a warning if something is left."""
    with logged_cleanup(path):
        remove_tree(path)


def remove_or_move(path: Path, leftovers: Path) -> None:
    """Remove a tree whose name must become free. Immutable files are moved into `leftovers`. Raises OSError."""
    try:
        remove_tree(path)
    except PermissionError as error:
        leftovers.mkdir(mode=0o700, exist_ok=True)
        moved = path.rename(leftovers / f"{path.name}-{time.time_ns()}")
        log.warning("cannot remove %s: %s; moved it to %s, check it with `lsattr -R`", path, error, moved)


@contextmanager
def temporary_directory(prefix: str = "tmp", parent: Path | str | None = None) -> Iterator[Path]:
    """Yield a new private directory, and remove it afterwards, also if it has read-only directories."""
    path = Path(tempfile.mkdtemp(prefix=prefix, dir=parent))
    try:
        yield path
    finally:
        try:
            remove_tree(path)
        except OSError:
            with suppress(OSError):  # `clean_up` reports what is left
                for folder in walk_tree(path) if os.geteuid() else ():
                    for name in folder.folders:
                        os.chmod(name, 0o700, dir_fd=folder.fd)
            clean_up(path)
