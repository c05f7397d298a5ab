"""The `Log` in etcd, made of its parts."""

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence

import msgspec

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, Interrupted, LogFailed, NotLeader, Unavailable
from covey.io.waiting import Broadcast, cancel_and_wait, within
from covey.model.cluster.store_access import StoreAccess

from ...log import CommittedRecord, LeaderStatus, Snapshot
from .. import layout
from ..history import LogPosition
from ..layout import FORMAT, EtcdFormat, EtcdKeys, LogHead, ManagerAddress
from ..value_cipher import ValueCipher
from .etcd_client import ETCD_RETRY_MS_MAX, EtcdClient
from .etcd_snapshots import EtcdSnapshots
from .leader_elector import LeaderElector, WonTerm
from .log_guard import LogGuard
from .log_reader import EtcdLogReader
from .term_writer import TermWriter

ETCD_CLOSE_TIMEOUT_S = 5.0  # for requests in progress to end

log = logging.getLogger(__name__)


async def open_etcd(
    access: StoreAccess,
    cluster_id: str,
    *,
    node_id: str,
    address: str,
    bootstrap: bool = False,
    eligible: bool = True,
    waiting: Callable[[CoveyError], Awaitable[None]] | None = None,
) -> "EtcdLog":
    """Open the log of a cluster; create it if `bootstrap`. Unless `eligible`, this manager does not campaign yet.

    It may take a moment until there is a leader: see `leader_status_after`. While etcd does not answer, `waiting` is
    told why. Raises `Unavailable` if that lasts, and `FailedPrecondition` if the log is missing, belongs to another
    cluster, or has another format or key.
    """
    keys = EtcdKeys(access.prefix, cluster_id)
    cipher = ValueCipher(access.data_key, keys)
    etcd = EtcdClient(access)
    try:
        head = await _read_head(etcd, keys, cipher, bootstrap, waiting)
        opened = EtcdLog(etcd, keys, cipher, ManagerAddress(node_id, address), head)
        opened.elector.set_eligible(eligible)
        return opened
    except BaseException:
        await etcd.close()
        raise


async def ping(access: StoreAccess) -> None:
    """Check that an etcd cluster can be read and written; raises the reason if not. Leaves nothing behind."""
    etcd = EtcdClient(access)
    try:
        where = f"{access.prefix}/ping".encode()
        said = ""
        for _ in access.endpoints * 2:
            try:
                await etcd.txn([], [etcd.put(where, b"")])
                await etcd.txn([], [etcd.delete(where)])
                return
            except Interrupted as error:
                said = str(error)
        raise Unavailable(said)
    finally:
        await etcd.close()


async def _read_head(
    etcd: EtcdClient,
    keys: EtcdKeys,
    cipher: ValueCipher,
    bootstrap: bool,
    waiting: Callable[[CoveyError], Awaitable[None]] | None,
) -> LogHead:
    """Check the log's format, and read where it ends. If etcd does not answer, wait for it, but not for long."""
    said = "etcd does not answer"
    try:
        async with asyncio.timeout(limits.etcd_open_timeout_s):
            while True:
                try:
                    if bootstrap:
                        await etcd.txn(
                            [etcd.created_at(keys.format, 0)], [etcd.put(keys.format, cipher.format)]
                        )
                    _check_format(await etcd.value(keys.format), cipher, keys)
                    return layout.head(await etcd.value(keys.head), keys.head)
                except Interrupted as error:
                    said = str(error)
                    if waiting is not None:
                        await waiting(error)
                    await asyncio.sleep(ETCD_RETRY_MS_MAX / 1000)
    except TimeoutError:
        raise Unavailable(said) from None


def _check_format(found: bytes | None, cipher: ValueCipher, keys: EtcdKeys) -> None:
    where = keys.format.decode()
    if found is None:
        raise FailedPrecondition(
            f"the key {where} is missing in etcd, so the cluster's state is not there; it was deleted, or this is "
            "another etcd. On a manager that still runs, `covey cluster backup --stale FILE` saves it from memory. "
            "Restore that or a backup of etcd, or run `covey leave --force`"
        )
    if found == cipher.format:
        return
    try:
        stored = msgspec.msgpack.decode(found, type=EtcdFormat)
    except msgspec.DecodeError as error:
        raise layout.damaged(keys.format, error) from error
    if stored.format != FORMAT:
        raise FailedPrecondition(
            f"{where} in etcd has format {stored.format}, and this version reads {FORMAT}; run the version that wrote it"
        )
    raise FailedPrecondition(
        f"the data at {where} in etcd was encrypted with another key, or belongs to cluster {stored.cluster_id}; copy "
        "STATE/manager/store.msgpack from another manager of this cluster"
    )


class EtcdLog:
    """A `Log` in an etcd cluster."""

    def __init__(
        self, etcd: EtcdClient, keys: EtcdKeys, cipher: ValueCipher, own: ManagerAddress, head: LogHead
    ) -> None:
        self._etcd, self._keys, self._cipher = etcd, keys, cipher
        self._own = own
        self._guard = LogGuard(etcd, keys, cipher.format, head.record, self._on_diverged)
        self._acknowledged = 0
        self._changed = Broadcast()
        self._closing = asyncio.Event()
        self._reading: set[asyncio.Event] = set()
        self._writer: TermWriter | None = None
        self._writer_tasks: set[asyncio.Task[None]] = set()
        self._snapshots = EtcdSnapshots(etcd, keys, cipher)
        self.elector = LeaderElector(etcd, keys, own, self._guard, self)
        self.elector.start()

    @property
    def etcd(self) -> EtcdClient:
        """The client that all parts of this log use."""
        return self._etcd

    # --- who leads ---

    @property
    def leader_status(self) -> LeaderStatus:
        """Who leads now."""
        elector, own = self.elector, self._own
        if (won := elector.leading) is not None:
            return LeaderStatus(won.term, own.node_id, own.address, leads=True, ready_index=won.head.record)
        leader = elector.leader
        was_own = leader is not None and leader.node_id == own.node_id  # of this node before its restart
        if leader is None or was_own:
            return LeaderStatus(elector.term, problem=elector.problem)
        return LeaderStatus(elector.term, leader.node_id, leader.address)

    async def leader_status_after(self, known: LeaderStatus) -> LeaderStatus:
        """Wait until the leader is no longer as `known`."""
        while True:
            self._refuse_if_closed()
            if (status := self.leader_status) != known:
                return status
            left_s = self.elector.lease_left_s()
            await within(left_s + 0.001 if left_s > 0 else None, self._changed.wait())

    def on_started_leading(self, won: WonTerm) -> None:
        """Start to write: this manager leads."""
        writer = TermWriter(
            self._etcd,
            self._keys,
            self._cipher,
            won,
            lambda: self.elector.leading == won,
            self._note_written,
        )
        self._writer = writer
        writing = asyncio.create_task(self._write(writer), name="covey-etcd-writer")
        self._writer_tasks.add(writing)
        writing.add_done_callback(self._writer_tasks.discard)

    async def _write(self, writer: TermWriter) -> None:
        ending = await writer.run()
        if self._writer is writer:
            log.info("stopped writing in term %s: %s", writer.won.term, ending)
            self.elector.resign()

    def on_stopped_leading(self) -> None:
        """Stop writing: this manager does not lead."""
        writer, self._writer = self._writer, None
        if writer is not None:
            writer.end(NotLeader("this manager is no longer the leader, as far as it knows"))

    def on_change(self) -> None:
        """Wake all who wait for a change."""
        self._changed.notify()

    def _on_diverged(self) -> None:
        self.elector.set_eligible(False)
        self.on_change()

    # --- entries ---

    @property
    def position(self) -> LogPosition:
        """How far this manager has read."""
        return self._guard.position

    @property
    def last_index(self) -> int:
        """The index of the last record this manager knows of."""
        return self._guard.last

    async def confirm(self) -> int:
        """Read the last index from etcd, which asks a majority of its members."""
        self._refuse_if_closed()
        return (await self._guard.check()).head.record

    async def append(self, batch: Sequence[bytes]) -> None:
        """Write entries."""
        self._refuse_if_closed()
        writer = self._writer
        if writer is None or self.elector.leading is None:
            leader = self.leader_status.leader
            raise NotLeader(f"this manager is not the leader; {f'node {leader}' if leader else 'nobody'} is")
        await writer.append(batch)

    async def records(self, after: int) -> AsyncIterator[Sequence[CommittedRecord] | Snapshot]:
        """Give every record after an index, and wait for more."""
        reader = EtcdLogReader(
            self._etcd,
            self._keys,
            self._cipher,
            self._closing,
            lambda: self._acknowledged,
            self._snapshots.newest,
            self._guard,
            self.elector.set_behind,
        )
        finished = asyncio.Event()
        self._reading.add(finished)
        giving = reader.records(after)
        try:
            async for records in giving:
                self._guard.note(records.index if isinstance(records, Snapshot) else records[-1].index)
                yield records
        finally:
            await giving.aclose()
            if not self._closing.is_set():
                self.elector.set_behind("")
            finished.set()
            self._reading.discard(finished)

    def _note_written(self, head: LogHead) -> None:
        self._guard.note(head.record)
        self._acknowledged = max(self._acknowledged, head.record)

    # --- snapshots ---

    async def save_snapshot(self, index: int, chunks: Iterable[bytes]) -> None:
        """Write a snapshot, if this manager leads: all managers share it."""
        self._refuse_if_closed()
        if (won := self.elector.leading) is not None:
            await self._snapshots.save(index, chunks, won.term)

    async def newest_snapshot(self) -> Snapshot | None:
        """Find the newest intact snapshot."""
        return await self._snapshots.newest()

    async def compact(self, kept: int) -> None:
        """If this manager leads, delete what no kept snapshot needs, except the last entries."""
        self._refuse_if_closed()
        if (won := self.elector.leading) is not None:
            oldest = await self._snapshots.forget_old(won.term)
            if oldest is not None:
                await self._snapshots.forget_entries(min(oldest, self.last_index - kept), won.term)

    # --- closing ---

    async def close(self) -> None:
        """Finish pending writes, let the reader get them, and revoke the lease."""
        if self._closing.is_set():
            return
        if self._writer is not None:
            with contextlib.suppress(CoveyError):
                await within(ETCD_CLOSE_TIMEOUT_S, self._writer.drained())
        self._closing.set()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(ETCD_CLOSE_TIMEOUT_S):
                for finished in list(self._reading):
                    await finished.wait()
        await cancel_and_wait(*self._writer_tasks)
        await self.elector.close()
        await self._etcd.close()
        self.on_change()

    def _refuse_if_closed(self) -> None:
        if self._guard.failure is not None:
            raise self._guard.failure
        if self._closing.is_set():
            raise LogFailed("the log is closed: the manager is stopping")
