"""Fault injection for any implementation of `Log`."""

from collections.abc import AsyncIterator, Iterable, Sequence

from covey import errors
from covey.errors import LogFailed, NotLeader
from manager.store.log.log import CommittedRecord, LeaderStatus, Log, Snapshot


class FaultyLog:
    """Delegates every call to the wrapped one, until a test sets a fault."""

    def __init__(self, log: Log) -> None:
        self._log = log
        self.full = False  # the disk has no room: appends and snapshots are refused
        self.broken = False  # fsync failed: it is unknown what was written
        self.lose_acknowledgement = False  # the next append is written and applied, but reported as failed
        self.deposed = False  # another manager leads, and the wrapped log does not know yet
        self.silent = False  # no majority answers: nothing can be confirmed

    @property
    def leader_status(self) -> LeaderStatus:
        """Delegate."""
        return self._log.leader_status

    async def leader_status_after(self, known: LeaderStatus) -> LeaderStatus:
        """Delegate."""
        return await self._log.leader_status_after(known)

    async def confirm(self) -> int:
        """Delegate, or raise an injected error."""
        if self.silent:
            raise errors.Unavailable("no majority of managers answers (injected)")
        return await self._log.confirm()

    @property
    def last_index(self) -> int:
        """The index of the last durable entry."""
        return self._log.last_index

    async def append(self, batch: Sequence[bytes]) -> None:
        """Delegate, or raise an injected error."""
        if self.broken:
            raise LogFailed("the log failed: Input/output error (injected); restart the manager")
        if self.deposed:
            raise NotLeader("this manager is not the leader (injected)")
        self._refuse_if_full()
        await self._log.append(batch)
        if self.lose_acknowledgement:
            self.broken = True
            raise LogFailed("the log failed after writing (injected)")

    def records(self, after: int) -> AsyncIterator[Sequence[CommittedRecord] | Snapshot]:
        """Delegate."""
        return self._log.records(after)

    async def save_snapshot(self, index: int, chunks: Iterable[bytes]) -> None:
        """Delegate, or raise an injected error."""
        self._refuse_if_full()
        await self._log.save_snapshot(index, chunks)

    async def newest_snapshot(self) -> Snapshot | None:
        """Delegate."""
        return await self._log.newest_snapshot()

    async def compact(self, kept: int) -> None:
        """Delegate."""
        await self._log.compact(kept)

    async def close(self) -> None:
        """Delegate."""
        await self._log.close()

    def _refuse_if_full(self) -> None:
        if self.full:
            raise errors.ResourceExhausted("no space left on the disk of the log (injected); free some")
