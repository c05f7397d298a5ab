"""Encrypts a member's log and snapshot with a new key; the manager must be stopped.

When autolock is turned on, the old key has been on the disk unprotected, so nothing may stay that it opens. The log is
copied entry by entry into a new file, which has no free pages with deleted entries, and of the snapshots only the
newest. The copy is made in `rekey.tmp`. It counts once that is renamed to `rekey`; its files then replace the old ones.
"""

from itertools import islice
from pathlib import Path

from covey.io import host_key
from covey.io.files import sync_directory
from covey.io.trees import remove_tree

from ..entry import SnapshotMark
from .database import probe
from .files import DirectoryLock, make_directory, remove
from .keys import KeyFile
from .member_files import MemberFiles, open_files
from .snapshots import SnapshotFiles
from .sqlite_log import LogWrite, SqliteLog

REKEY_ENTRIES_PER_WRITE = 1_000

_PARTIAL, _COMPLETE = "rekey.tmp", "rekey"


def replace_key(directory: Path, cluster_id: str) -> None:
    """Replace a key that the host key does not protect, or finish that. After an interruption, call it again."""
    if not directory.exists():
        return
    _remove_tree(directory / _PARTIAL)
    key = KeyFile(directory / "key")
    if not (directory / _COMPLETE).exists() and key.exists and not key.is_wrapped:
        if probe(directory / "log.db", cluster_id) is None:
            remove([directory / "key"])  # nothing was encrypted with it yet
            return
        old = open_files(directory, cluster_id)
        try:
            _copy(old, directory / _PARTIAL, cluster_id)
            (directory / _PARTIAL).rename(directory / _COMPLETE)
            sync_directory(directory)
        finally:
            old.close()
            _remove_tree(directory / _PARTIAL)
    if (directory / _COMPLETE).exists():
        lock = DirectoryLock(directory)
        try:
            _move_in(directory / _COMPLETE, directory)
        finally:
            lock.release()


def is_replaced(directory: Path) -> bool:
    """Return whether `replace_key` has nothing to do."""
    key = KeyFile(directory / "key")
    return not (directory / _COMPLETE).exists() and (not key.exists or key.is_wrapped)


def _copy(old: MemberFiles, target: Path, cluster_id: str) -> None:
    make_directory(target)
    key, state = KeyFile(target / "key").create(), old.log.state
    snapshots = SnapshotFiles(target / "snapshots", cluster_id, key)
    if (newest := old.snapshots.newest(state.kept_index)) is not None:
        snapshots.save(newest.mark, newest.chunks)
    log = SqliteLog(target / "log.db", cluster_id, key, old.log.id)
    try:
        log.reset(SnapshotMark(state.kept_index, state.kept_term), state.hard_state)
        entries = old.log.entries()
        while batch := list(islice(entries, REKEY_ENTRIES_PER_WRITE)):
            log.write([LogWrite(None, batch)])
            log.checkpoint_if_due()
        log.checkpoint()  # so that the database alone has everything
    finally:
        log.close()
    sync_directory(target)


def _move_in(source: Path, directory: Path) -> None:
    """The log comes first and the key last, so that a manager refuses every state in between."""
    if (source / "log.db").exists():
        remove([*directory.glob("log.db?*"), directory / "key.tmp"])
    for name in ("log.db", "snapshots", "key"):
        if not (source / name).exists():
            continue
        if name == "snapshots":
            _remove_tree(directory / name)
        if name == "key":
            with host_key.overwriting(directory / name):
                (source / name).rename(directory / name)
                sync_directory(directory)
        else:
            (source / name).rename(directory / name)
            sync_directory(directory)
    _remove_tree(source)


def _remove_tree(path: Path) -> None:
    if path.exists():
        remove_tree(path)
        sync_directory(path.parent)
