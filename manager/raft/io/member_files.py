"""Opens a member's files, reads them, and checks that they fit together."""

from pathlib import Path

from msgspec import Struct

from covey import errors

from ..entry import PersistentState, SnapshotMark
from .database import note_created, probe
from .files import DirectoryLock, make_directory, refusal, rejoin
from .keys import DataKey, KeyFile
from .snapshots import SnapshotFiles
from .sqlite_log import SqliteLog


class MemberFiles(Struct, frozen=True):
    """The open files of a member."""

    lock: DirectoryLock
    log: SqliteLog
    snapshots: SnapshotFiles

    def close(self) -> None:
        """Close everything; the lock last."""
        self.log.close()
        self.lock.release()


def open_files(
    directory: Path, cluster_id: str, key: DataKey | None = None, reserved_bytes: int = 0
) -> MemberFiles:
    """Open the files, or create them; see `SqliteDisk.open`."""
    try:
        make_directory(directory)
        lock = DirectoryLock(directory)
    except OSError as error:
        raise refusal(directory, error) from error
    try:
        return _open(lock, directory, cluster_id, key, reserved_bytes)
    except OSError as error:
        lock.release()
        raise refusal(directory, error) from error
    except BaseException:
        lock.release()
        raise


def _open(
    lock: DirectoryLock, directory: Path, cluster_id: str, key: DataKey | None, reserved_bytes: int
) -> MemberFiles:
    path, folder = directory / "log.db", directory / "snapshots"
    found = probe(path, cluster_id)
    if found is None and (orphans := list(folder.glob("*.snapshot"))):
        raise errors.Corrupt(
            f"the log {path} is missing, but there is a snapshot ({orphans[0]}): the log was "
            f"lost, and with it this manager's vote; {rejoin(directory)}"
        )
    if key is None:
        file = KeyFile(directory / "key")
        key = file.create() if found is None and not file.exists else file.key()
    log = SqliteLog(path, cluster_id, key)
    try:
        note_created(path)
        if reserved_bytes:
            log.reserve(reserved_bytes)
        snapshots = SnapshotFiles(folder, cluster_id, key)
        snapshots.recover(log.state.installed)
        return MemberFiles(lock, log, snapshots)
    except BaseException:
        log.close()
        raise


def read_state(log: SqliteLog, snapshots: SnapshotFiles) -> PersistentState:
    """Read everything; raises `Corrupt` if the parts do not fit together."""
    state = log.state
    newest = snapshots.newest(state.kept_index)
    mark = SnapshotMark() if newest is None else newest.mark
    if mark.index < state.kept_index:
        raise errors.Corrupt(
            f"the log {log.path} begins after entry {state.kept_index}, and there is no intact snapshot of what came "
            f"before; {rejoin(log.path.parent)}"
        )
    if mark.index > state.last_index:
        raise errors.Corrupt(
            f"the newest snapshot is at index {mark.index}, but the log {log.path} ends at {state.last_index}: the "
            f"log was lost or replaced; {rejoin(log.path.parent)}"
        )
    entries = tuple(log.entries())
    if state.kept_index < mark.index and entries[mark.index - state.kept_index - 1].term != mark.term:
        raise errors.Corrupt(
            f"entry {mark.index} of the log {log.path} is not the one that the newest snapshot ends with; "
            f"{rejoin(log.path.parent)}"
        )
    kept_after = SnapshotMark(state.kept_index, state.kept_term)
    return PersistentState(log.id, state.hard_state, mark, kept_after, entries)
