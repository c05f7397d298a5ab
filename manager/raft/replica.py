"""A running member of the Raft group, as the rest of a manager uses it."""

# shell: the async face of a member: waits for commits, reads and the disk

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from random import Random, SystemRandom

from msgspec.structs import replace

from covey import errors, limits
from covey.errors import NotLeader
from covey.metrics.timings import Timings

from .core import Raft
from .entry import NOBODY, HardState, Member, RaftEntry, RaftMembership, SnapshotMark
from .interfaces import RaftDisk, SavedSnapshot, Transport
from .loop.raft_loop import RaftLoop
from .ready import RaftRole, SoftState, Status

LOG_READ_BYTES = 1024 * 1024
RAFT_TRANSFER_MS = 1_500  # how long a leader that stops waits for another one to take over
RAFT_CHANGE_TIMEOUT_S = 10.0  # for a membership change, from proposal to commit


class Replica:
    """A running member. Make it with `start`; it must be stopped."""

    def __init__(self, disk: RaftDisk, transport: Transport, loop: RaftLoop) -> None:
        self._disk, self._transport, self._loop = disk, transport, loop
        self._saved: SnapshotMark | None = None  # the newest snapshot of our own

    @classmethod
    async def start(
        cls,
        disk: RaftDisk,
        transport: Transport,
        *,
        node_id: str,
        address: str,
        bootstrap: bool = False,
        known_members: RaftMembership = RaftMembership(),  # noqa: B008  frozen
        rng: Random | None = None,
    ) -> "Replica":
        """Read the disk and take part. From here on the replica closes disk and transport.

        With an empty disk a member either starts a group of its own (`bootstrap`), or waits to be added to one, whose
        members are `known_members`. A member alone in its group leads when this returns. Raises `Corrupt`, and what
        else the disk raises.
        """
        replica: Replica | None = None
        try:
            stored = await disk.load()
            own = Member(stored.id, node_id, address)
            empty = stored.hard_state == HardState() and not stored.entries and not stored.snapshot.index
            new_group = RaftMembership((own,)) if bootstrap and empty else None
            raft = Raft(stored, rng or SystemRandom(), new_group)
            replica = cls(disk, transport, RaftLoop(disk, transport, raft, own))
            await replica._loop.start(known_members)
        except BaseException:
            if replica is not None:
                await replica._loop.stop()
            await transport.close()
            await disk.close()
            raise
        return replica

    async def stop(self) -> None:
        """Transfer leadership if another member can lead, then stop: whoever waits gets an error, files are closed."""
        try:
            if self.soft_state.role is RaftRole.LEADER and self._loop.raft.transfer_target() != NOBODY:
                await self.transfer()
        except errors.CoveyError:
            pass  # the others notice soon enough
        finally:
            await self._loop.stop()
            await self._transport.close()
            await self._disk.close()

    # --- state ---

    @property
    def own(self) -> Member:
        """This member."""
        return self._loop.own

    @property
    def membership(self) -> RaftMembership:
        """The members in force; before the log has any, those passed to `start` or `set_known_members`."""
        return self._loop.membership

    @property
    def committed_membership(self) -> RaftMembership:
        """The newest committed membership."""
        return self._loop.raft.committed_membership

    @property
    def soft_state(self) -> SoftState:
        """Term, role and leader."""
        return self._loop.soft_state

    @property
    def former_leader(self) -> Member | None:
        """The last leader whose lead this member has seen end, if that is still a member. It may be this one."""
        return self.membership.get(self._loop.former_leader)

    @property
    def applied(self) -> int:
        """Everything up to this index is committed and can be read."""
        return self._loop.applied

    @property
    def last_data(self) -> int:
        """The index of the last of the store's entries up to `applied`, or of the snapshot before it."""
        return self._loop.last_data

    @property
    def disk_writes(self) -> Timings:
        """How long writing to this member's log took, with fsync."""
        return self._loop.disk_writes

    @property
    def ended(self) -> bool:
        """Whether this member has stopped; `failure` says why, unless it was told to."""
        return self._loop.ended

    @property
    def failure(self) -> errors.CoveyError | None:
        """Why this member stopped: `LogFailed`, `Removed`, a `Bug`."""
        return self._loop.failure

    def status(self) -> Status:
        """What this member knows of itself and, if it leads, of the others."""
        status, error = self._loop.raft.status(), self._loop.disk_full
        return status if error is None else replace(status, write_error=str(error))

    async def changed(self) -> None:
        """Wait until something of the above may have changed. Check, wait, check again."""
        await self._loop.changed.wait()

    def extra_wait_s(self) -> float:
        """What slow links and disks add to a wait for a leader or a majority; 0 on a LAN with quick disks."""
        return self._loop.extra_wait_s()

    @asynccontextmanager
    async def _timeout(self, timeout_s: float) -> AsyncGenerator[None, None]:
        """A timeout that gets `extra_wait_s` at its end: idle members learn only by writing that they are slow."""
        loop = asyncio.get_running_loop()
        async with asyncio.timeout(None) as timeout:
            extend = loop.call_later(timeout_s, lambda: timeout.reschedule(loop.time() + self.extra_wait_s()))
            try:
                yield
            finally:
                extend.cancel()

    # --- the log ---

    async def propose(self, datas: Sequence[bytes]) -> None:
        """Add entries to the log; returns once they are committed. See `Log.append` for what it raises."""
        self._loop.refuse_if_ended()
        self._refuse_if_full()
        term, indexes = self._loop.raft.propose(datas)
        await self._loop.wait_committed(term, indexes)

    def _refuse_if_full(self) -> None:
        if self._loop.disk_full is not None:
            raise errors.ResourceExhausted(str(self._loop.disk_full))

    async def read(self) -> int:
        """Give an index up to which the log must be applied for a linearizable read (thesis 6.4).

        `applied` has reached it when this returns. Raises `Unavailable`.
        """
        if self._loop.disk_full is not None and self._leads_alone:
            return self.applied  # this member alone acknowledges entries, and only once they are applied
        index = None
        try:
            async with self._timeout(limits.raft_read_timeout_s):
                index = await self._loop.read_index()
                while self.applied < index:
                    self._loop.refuse_if_ended()
                    await self.changed()
                return index
        except TimeoutError as error:
            if self._loop.disk_full is not None:
                raise errors.Unavailable(
                    f"this manager cannot write and so cannot lead ({self._loop.disk_full}); `--stale` reads its "
                    "own state"
                ) from error
            timeout_s = limits.raft_read_timeout_s + self.extra_wait_s()
            if index is not None:
                raise errors.Unavailable(
                    f"this manager is behind: it has not received the latest changes within {timeout_s:.0f} "
                    "s; try again, ask another manager, or read its own state with `--stale`"
                ) from error
            raise errors.Unavailable(
                f"no majority of the managers answered within {timeout_s:.0f} s, or this one cannot reach "
                "the leader; `covey cluster status` shows which, and `--stale` reads this manager's own state"
            ) from error

    @property
    def _leads_alone(self) -> bool:
        raft = self._loop.raft
        return raft.soft_state.role is RaftRole.LEADER and raft.committed_membership.voters == {self.own.id}

    async def committed_entries(self, after: int) -> AsyncIterator[tuple[RaftEntry, ...] | SavedSnapshot]:
        """Give all committed entries after an index, in order, and wait for more; or a snapshot that replaces them.

        Ends when the member is stopped; raises why it stopped otherwise, and `Corrupt` if the log does not have these
        entries.
        """
        loop, log = self._loop, self._loop.raft.log
        in_log = log.base_index <= after <= self.applied
        replaced = after < loop.installed  # by a leader's snapshot, which is given first
        if not in_log and not replaced:
            raise errors.Corrupt(
                f"the log has entries {log.base_index + 1} to {self.applied}, and not those after {after}"
            )
        while True:
            if after < loop.installed:
                found = await self._disk.newest_snapshot()
                if found is None or found.mark.index < loop.installed:
                    raise errors.Corrupt(f"the snapshot at index {loop.installed} cannot be read any more")
                after = found.mark.index
                yield found
            elif log.base_index <= after < self.applied:
                through = min(log.batch_end(after, LOG_READ_BYTES), self.applied)
                entries = log.between(after, through)
                after = through
                yield entries
                if after < self.applied:
                    await asyncio.sleep(0)  # let heartbeats through while there is much to read
            elif self.ended:
                if self.failure is not None:
                    raise self.failure
                return
            else:  # nothing new, or a leader's snapshot has replaced the log and is being installed on disk
                await self.changed()

    # --- the group ---

    def set_known_members(self, membership: RaftMembership) -> None:
        """Tell a new member who the others are, so that it accepts their connections."""
        self._loop.set_known_members(membership)

    async def change(self, membership: RaftMembership) -> None:
        """Change one member; returns once the new membership is committed.

        Raises `NotLeader`, `FailedPrecondition` with the reason, `Unavailable` if it is not known whether it will be.
        """
        self._loop.refuse_if_ended()
        index = self._loop.raft.change(membership)
        try:
            async with self._timeout(RAFT_CHANGE_TIMEOUT_S):
                await self._loop.wait_committed(self._loop.raft.soft_state.term, range(index, index + 1))
        except TimeoutError as error:
            raise errors.Unavailable(
                f"the change of managers was not committed within {RAFT_CHANGE_TIMEOUT_S:g} s, but may still "
                "be; `covey cluster status` shows which managers are missing"
            ) from error

    async def transfer(self, to: int = NOBODY) -> None:
        """Transfer leadership to a member, by default the one that has most of the log (thesis 3.10).

        Raises `NotLeader`, `FailedPrecondition` if nobody can lead, `Unavailable` if nobody took the lead in time.
        """
        self._loop.refuse_if_ended()
        to = to or self._loop.raft.transfer_target()
        if to == NOBODY:
            raise errors.FailedPrecondition(
                "no other manager can become the leader: none that has a vote answers"
            )
        if self.soft_state.role is not RaftRole.LEADER:
            raise NotLeader("this manager is not the leader, so it cannot transfer leadership")
        self._loop.raft.transfer(to)
        self._loop.wake()
        timeout_ms = RAFT_TRANSFER_MS + self._loop.pace.answer_ticks(to, writes=3) * limits.raft_tick_ms
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                while self.soft_state.role is RaftRole.LEADER:
                    await self.changed()
        except TimeoutError as error:
            raise errors.Unavailable(f"no other manager became the leader within {timeout_ms} ms") from error

    # --- snapshots ---

    async def save_snapshot(self, index: int, chunks: Iterable[bytes]) -> None:
        """Store a snapshot of the state after `index`. Raises `ResourceExhausted`."""
        self._refuse_if_full()  # what was applied last may not be on our own disk yet
        mark = self._loop.raft.mark_at(index)
        if mark is not None:  # else a leader's newer one came meanwhile
            await self._disk.save_snapshot(mark, chunks)
            self._saved = mark

    async def compact(self, kept: int) -> None:
        """Delete entries before the newest snapshot, except the last `kept`, for followers that are behind."""
        if self._saved is not None and self._saved.index > self._loop.installed:
            self._loop.raft.compact(self._saved, kept)
        await self._disk.compact(self.applied - kept)

    async def newest_snapshot(self) -> SavedSnapshot | None:
        """Find the newest intact snapshot on the disk."""
        return await self._disk.newest_snapshot()
