"""A log in memory, for tests. Like a disk, its content survives `close` and can be opened again.

Several logs may share one `FakeLogDisk`, as managers share the Raft log; the test then chooses the leader.
"""

import asyncio
from bisect import bisect
from collections.abc import AsyncIterator, Iterable, Sequence
from weakref import WeakSet

from msgspec.structs import replace

from covey import errors, limits
from covey.errors import LogFailed, NotLeader
from manager.store.log.log import CommittedRecord, LeaderStatus, Snapshot


class FakeLogDisk:
    """The content of a fake log. `corrupt` names the snapshots with a wrong checksum."""

    def __init__(self) -> None:
        self.records: list[CommittedRecord] = []
        self.last_index = 0
        self.snapshots: dict[int, list[bytes]] = {}
        self.corrupt: set[int] = set()
        self.logs: WeakSet[FakeLog] = WeakSet()


class FakeLog:
    """A `Log` that keeps its entries on a `FakeLogDisk`, and acknowledges at once.

    It is the leader by default; `lead`, `follow` and `lose_majority` change that.
    """

    def __init__(
        self,
        disk: FakeLogDisk | None = None,
        *,
        leads: bool = True,
        node_id: str = "fake-manager",
        address: str = "127.0.0.1:2377",
    ) -> None:
        self.disk = disk or FakeLogDisk()
        self.disk.logs.add(self)
        self._node_id, self._address = node_id, address
        self._changed = asyncio.Event()
        self._closed = False
        self._installed: Snapshot | None = None
        self._status = LeaderStatus()
        if leads:
            self.lead()

    @property
    def leader_status(self) -> LeaderStatus:
        """Return the current leader."""
        return self._status

    @property
    def last_index(self) -> int:
        """The index of the last durable entry, 0 before the first."""
        return self.disk.last_index

    def lead(self) -> None:
        """Become the leader, of a new term."""
        term = self._status.term + 1
        self._become(
            LeaderStatus(term, self._node_id, self._address, leads=True, ready_index=self.disk.last_index)
        )

    def follow(self, leader: str, address: str = "") -> None:
        """Become a follower of another manager."""
        self._become(LeaderStatus(self._status.term + 1, leader, address))

    def lose_majority(self, problem: str = "") -> None:
        """Lose contact with the majority: this manager knows no leader."""
        self._become(
            replace(self._status, leader="", address="", leads=False, ready_index=0, problem=problem)
        )

    def install(self, index: int, chunks: Iterable[bytes]) -> None:
        """Deliver a whole snapshot to the reader, as to a manager that has fallen far behind."""
        self._installed = Snapshot(index, list(chunks))
        self.disk.last_index = max(index, self.disk.last_index)
        self.notify()

    def _become(self, status: LeaderStatus) -> None:
        self._status = status
        self.notify()

    async def leader_status_after(self, known: LeaderStatus) -> LeaderStatus:
        """Wait until the leader's status differs from `known`."""
        while self._status == known:
            self._refuse_if_closed()
            await self._changed.wait()
        return self._status

    async def confirm(self) -> int:
        """Return the last index; fail if there is no leader."""
        self._refuse_if_closed()
        await asyncio.sleep(0)
        if not self._status.leader:
            raise errors.Unavailable("the cluster has no leader at the moment (fake)")
        return self.disk.last_index

    async def append(self, batch: Sequence[bytes]) -> None:
        """Store entries."""
        self._refuse_if_closed()
        if not self._status.leads:
            raise NotLeader(f"this manager is not the leader; {self._status.leader or 'nobody'} is (fake)")
        for data in batch:
            self.disk.last_index += 1
            self.disk.records.append(CommittedRecord(self.disk.last_index, data))
        for log in self.disk.logs:
            log.notify()
        await asyncio.sleep(0)

    async def records(self, after: int) -> AsyncIterator[Sequence[CommittedRecord] | Snapshot]:
        """Yield every entry after `after`, and wait for more."""
        first = self.disk.last_index + 1 - len(self.disk.records)
        if not first - 1 <= after <= self.disk.last_index:
            raise errors.Corrupt(
                f"the log has entries {first} to {self.disk.last_index}, and not those after {after}"
            )
        while not self._closed:
            fresh = self.disk.records[bisect(self.disk.records, after, key=lambda record: record.index) :]
            if (installed := self._installed) is not None:
                self._installed = None
                after = installed.index
                yield installed
            elif fresh:
                after = fresh[-1].index
                yield fresh
            else:
                await self._changed.wait()

    async def save_snapshot(self, index: int, chunks: Iterable[bytes]) -> None:
        """Keep a snapshot."""
        self.disk.snapshots[index] = list(chunks)
        await asyncio.sleep(0)

    async def newest_snapshot(self) -> Snapshot | None:
        """Find the newest snapshot that is not corrupt."""
        readable = self.disk.snapshots.keys() - self.disk.corrupt
        return Snapshot(max(readable), self.disk.snapshots[max(readable)]) if readable else None

    async def compact(self, kept: int) -> None:
        """Delete old snapshots, and entries that none of the others needs."""
        for index in sorted(self.disk.snapshots)[: -limits.snapshots_kept]:
            del self.disk.snapshots[index]
        if len(self.disk.snapshots) == limits.snapshots_kept:
            through = min(min(self.disk.snapshots), self.disk.last_index - kept)
            self.disk.records = [record for record in self.disk.records if record.index > through]

    async def close(self) -> None:
        """Stop; the disk stays."""
        self._closed = True
        self.notify()

    def notify(self) -> None:
        """Wake all tasks that wait for a change."""
        self._changed.set()
        self._changed = asyncio.Event()

    def _refuse_if_closed(self) -> None:
        if self._closed:
            raise LogFailed("the log is closed")
