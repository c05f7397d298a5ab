"""The agent's database: assignments, task states and network tables, in one sqlite file.

With it, a restarted agent can continue while no manager answers. Rows are replaced as a whole. They are collected for a
few milliseconds, and a thread writes them in one transaction. If that fails (a full disk), it is retried, together
with newer rows. `wait_durable` waits until earlier rows are on disk. Registry credentials are never written
(`agent.tasks.assignment_cache.redact_credentials`). A damaged file is refused when it is opened (see `checksum`).
"""

import asyncio
import logging
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import msgspec

from agent.tasks.assignment_cache import KINDS
from agent.tasks.events import SavedTaskState
from agent.tasks.kept_volumes import VolumesToKeep
from covey import limits
from covey.errors import Corrupt, FailedPrecondition, Unavailable
from covey.io.reserved_room import ReservedRoom
from covey.io.sqlite_wal import lost_frame
from covey.io.waiting import result_of
from covey.model.assignments import AssignmentSet
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import ClusterVersion

from . import checksum
from .table_journal import CHANGE, TABLE, TableJournal, replay

AGENT_WRITE_BATCH_MS = 5

log = logging.getLogger(__name__)

FORMAT = "1"
_NO_INDEX_FILE = (sqlite3.SQLITE_IOERR_SHMOPEN, sqlite3.SQLITE_IOERR_SHMSIZE, sqlite3.SQLITE_CANTOPEN)
_NO_ROOM = (sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR_WRITE)  # the latter for a quota
_Row = tuple[str, str]
KEPT_VOLUMES = ("meta", "kept volumes")
"""The row of `VolumesToKeep`. Earlier releases refuse rows of kinds that they do not know, but pass over this one."""


class SavedSession(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the session with the managers needs after a restart."""

    last_seen: ClusterVersion = ClusterVersion()
    managers: tuple[str, ...] = ()


class SavedAgentState(msgspec.Struct, frozen=True):
    """Everything that is in the database when the agent starts."""

    assigned: AssignmentSet
    task_states: dict[str, SavedTaskState]
    tables: dict[str, NetworkTable]
    session: SavedSession
    kept_volumes: VolumesToKeep = VolumesToKeep()


_TYPES: dict[str, type[msgspec.Struct]] = {
    **KINDS,
    "local": SavedTaskState,
    TABLE: NetworkTable,
    CHANGE: NetworkTableDelta,
    "session": SavedSession,
}


class Database:
    """Rows by kind and id, in the file `path`. `load` them once, then `run` the writer while the database is used."""

    def __init__(self, path: Path, cluster_id: str, reserved_bytes: int = 0) -> None:
        """Open the file, or create it. It and its write-ahead file each keep `reserved_bytes` for when the disk is full.

        Raises:
            Corrupt: the file is damaged, or no database.
            FailedPrecondition: it belongs to another cluster, or has a format that this version does not know.
            Unavailable: it cannot be read or written.
        """
        self.error = ""
        """Why the last write has failed; empty if it has not."""
        self._path = path
        self._dirty: dict[_Row, msgspec.Struct | None] = {}
        self.tables = TableJournal(self)
        self._last_ticket = 0
        self._durable_ticket = 0
        self._has_changes = asyncio.Event()
        self._waiting: list[tuple[int, asyncio.Future[None]]] = []
        self._thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix="agent-db")
        try:
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._sqlite = self._open_on_any_disk(cluster_id)
        except sqlite3.OperationalError as error:
            if getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_ERROR:  # its tables are damaged
                raise self._corrupt(str(error)) from error
            raise self._write_error(error) from error
        except (
            sqlite3.DatabaseError,
            UnicodeDecodeError,
        ) as error:  # the latter: sqlite quotes damaged bytes
            raise self._corrupt(str(error)) from error
        self._room = ReservedRoom(path, reserved_bytes) if reserved_bytes else None

    def _open_on_any_disk(self, cluster_id: str) -> sqlite3.Connection:
        """Open the file. If sqlite has no room for its index of the write-ahead file, it keeps that in memory."""
        try:
            return self._open(cluster_id, "NORMAL")
        except sqlite3.OperationalError as error:
            if getattr(error, "sqlite_errorcode", 0) not in _NO_INDEX_FILE:
                raise
        return self._open(cluster_id, "EXCLUSIVE")

    def _open(self, cluster_id: str, locking_mode: str) -> sqlite3.Connection:
        # First, because sqlite drops everything after a damaged frame.
        if lost_frame(self._path.with_name(f"{self._path.name}-wal")) is not None:
            raise self._corrupt("its write-ahead file is damaged")
        sqlite = sqlite3.connect(self._path, check_same_thread=False, isolation_level=None)
        sqlite.text_factory = lambda text: text.decode(errors="replace")  # the checksum finds damaged text
        try:
            sqlite.execute(f"PRAGMA locking_mode={locking_mode}")
            if damage := checksum.find_damage(sqlite):
                raise self._corrupt(damage)
            sqlite.execute("PRAGMA journal_mode=WAL")
            sqlite.execute("PRAGMA synchronous=FULL")
            sqlite.execute("BEGIN")
            sqlite.execute(
                "CREATE TABLE IF NOT EXISTS rows (kind TEXT, id TEXT, body BLOB, PRIMARY KEY (kind, id)) WITHOUT ROWID"
            )
            sqlite.execute("INSERT OR IGNORE INTO rows VALUES ('meta', 'format', ?)", (FORMAT,))
            sqlite.execute("INSERT OR IGNORE INTO rows VALUES ('meta', 'cluster', ?)", (cluster_id,))
            found = dict(sqlite.execute("SELECT id, body FROM rows WHERE kind = 'meta'"))
            if found["format"] != FORMAT:
                raise FailedPrecondition(
                    f"{self._path} has format {found['format']}, but this version of Covey reads format {FORMAT}: "
                    "install the version that wrote it"
                )
            if found["cluster"] != cluster_id:
                raise FailedPrecondition(
                    f"{self._path} belongs to cluster {found['cluster']}, but this node to {cluster_id}: "
                    "run `covey leave`, or remove the file if that cluster is gone"
                )
            checksum.begin(sqlite)
            sqlite.execute("COMMIT")
        except BaseException:
            sqlite.close()
            raise
        return sqlite

    def load(self) -> SavedAgentState:
        """Read everything. Raises `Corrupt` if a row cannot be read."""
        rows: dict[str, dict[str, Any]] = {kind: {} for kind in _TYPES}
        kept = VolumesToKeep()
        try:
            for (body,) in self._sqlite.execute(
                "SELECT body FROM rows WHERE kind = ? AND id = ?", KEPT_VOLUMES
            ):
                kept = msgspec.msgpack.decode(body, type=VolumesToKeep)
            for kind, id, body in self._sqlite.execute(
                "SELECT kind, id, body FROM rows WHERE kind != 'meta'"
            ):
                rows[kind][id] = msgspec.msgpack.decode(body, type=_TYPES[kind])
        except (msgspec.DecodeError, KeyError, sqlite3.DatabaseError) as error:
            raise self._corrupt(str(error)) from error
        assigned = AssignmentSet(
            tasks=tuple(rows["task"].values()),
            revisions=tuple(rows["revision"].values()),
            networks=tuple(rows["network"].values()),
            endpoints=tuple(rows["endpoint"].values()),
            nodes=tuple(rows["node"].values()),
            volumes=tuple(rows["volume"].values()),
        )
        self.tables = TableJournal(self, rows[CHANGE])
        tables = replay(rows[TABLE], rows[CHANGE])
        return SavedAgentState(assigned, rows["local"], tables, rows["session"].get("", SavedSession()), kept)

    def put(self, kind: str, id: str, value: msgspec.Struct | None) -> None:
        """Replace a row by `value`, or remove it if that is None. It is written soon; see `wait_durable`."""
        self._dirty[kind, id] = value
        self._last_ticket += 1
        self._has_changes.set()

    @property
    def ticket(self) -> int:
        """The number of the last `put`, for `wait_durable`."""
        return self._last_ticket

    async def wait_durable(self, ticket: int) -> None:
        """Wait until every `put` up to `ticket` is on disk. Raises `Unavailable` if it cannot be written."""
        if ticket <= self._durable_ticket:
            return
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.append((ticket, future))
        await future

    async def run(self) -> None:
        """Write rows until cancelled. Call `close` then."""
        while True:
            await self._has_changes.wait()
            await asyncio.sleep(AGENT_WRITE_BATCH_MS / 1000)
            self._has_changes.clear()
            if not await self._flush():
                await asyncio.sleep(limits.task_retry_delay_ms / 1000)
                self._has_changes.set()

    async def close(self) -> None:
        """Write what is left, and close the file."""
        if self._dirty:
            await self._flush()
        self._thread.shutdown(wait=True)
        room, self._room = self._room, None
        with nullcontext() if room is None else room.closing():
            self._sqlite.close()
        for _, future in self._waiting:
            future.cancel()

    async def _flush(self) -> bool:
        batch, ticket, self._dirty = self._dirty, self._last_ticket, {}
        try:
            loop = asyncio.get_running_loop()
            await result_of(loop.run_in_executor(self._thread, self._write, batch))
        except sqlite3.Error as error:
            self._dirty = {**batch, **self._dirty}
            refusal = self._write_error(error)
            self.error = f"the agent cannot write {self._path}: {error}"
            log.error("%s", refusal)
            self._resolve_waiting(self._last_ticket, refusal)
            return False
        self._durable_ticket, self.error = ticket, ""
        self._resolve_waiting(ticket, None)
        return True

    def _resolve_waiting(self, ticket: int, error: Unavailable | None) -> None:
        still = []
        for wanted, future in self._waiting:
            if wanted > ticket:
                still.append((wanted, future))
            elif future.done():
                continue
            elif error is None:
                future.set_result(None)
            else:
                future.set_exception(Unavailable(str(error)))
        self._waiting = still

    def _write(self, batch: dict[_Row, msgspec.Struct | None]) -> None:
        encode = msgspec.msgpack.encode
        rows = [(row, None if value is None else encode(value)) for row, value in batch.items()]
        try:
            self._commit(rows)
        except sqlite3.OperationalError as error:
            if getattr(error, "sqlite_errorcode", 0) not in _NO_ROOM:
                raise
            # The write-ahead file then begins again, in the blocks that it has.
            self._sqlite.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall()
            self._commit(rows)
        if self._room is not None:
            self._room.keep()

    def _commit(self, rows: list[tuple[_Row, bytes | None]]) -> None:
        self._sqlite.execute("BEGIN IMMEDIATE")
        try:
            checksum.write_rows(self._sqlite, rows)
            self._sqlite.execute("COMMIT")
        except sqlite3.Error:
            if self._sqlite.in_transaction:
                self._sqlite.execute("ROLLBACK")
            raise

    def _write_error(self, error: sqlite3.Error) -> Unavailable:
        return Unavailable(
            f"the agent cannot write {self._path} ({error}), and starts no container until it can: free space "
            "on that disk, or make it writable"
        )

    def _corrupt(self, what: str) -> Corrupt:
        return Corrupt(
            f"{self._path} cannot be read ({what}); move it away and restart coveyd: the containers on this node "
            "are removed then, and the managers start new ones"
        )
