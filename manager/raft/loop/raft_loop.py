"""Runs a member: passes events to the core, and carries out its `Ready`s; see the package."""

# shell: writes, sends and applies what the core asks for, one Ready after the other

import asyncio
import logging
from collections.abc import AsyncIterable, Awaitable, Callable, Coroutine, Iterable, Sequence
from typing import Any

from covey import errors, limits
from covey.errors import LogFailed, NotLeader
from covey.io.waiting import Broadcast, aligned_s, cancel_and_wait
from covey.metrics.timings import Timings

from ..core import Raft
from ..entry import NOBODY, EntryKind, Member, RaftEntry, RaftMembership, SnapshotMark
from ..interfaces import RaftDisk, Removed, Transport
from ..messages import AnyMessage, InstallSnapshot
from ..pace import RaftPace
from ..ready import RaftRole, ReadAnswer, Ready, SoftState
from .pending_reads import PendingReads, ReadFuture
from .proposals import ProposalOutcome, Proposals

RAFT_ALONE_TICK_MS = 500  # of a leader without other members, which has nobody to hear or to tell
RAFT_READ_RETRY_MS = 500  # the request to the leader may be lost, or the leader itself
RAFT_PROPOSAL_OUTCOME_MS = 3_000  # how long a change waits for its outcome after the leader has changed
RAFT_STOP_S = 5.0  # for a write in progress to end
RAFT_FULL_DISK_PAUSE_MS = 200
RAFT_STALL_LOG_MS = 250  # a longer stall of the event loop is logged
RAFT_STALL_SETTLE_MS = 10  # after a stall, received messages are handled before time continues

ProposalFuture = asyncio.Future[None]
_log = logging.getLogger(__name__)
_UNKNOWN_OUTCOME = "it is not known whether the change was made; check before trying again"


class RaftLoop:
    """Runs the core of one member between its disk and its transport. It is the transport's `Inbox`."""

    def __init__(self, disk: RaftDisk, transport: Transport, raft: Raft, own: Member) -> None:
        self.own, self.raft = own, raft
        self.soft_state = SoftState()
        self.former_leader = NOBODY  # the last one whose lead this member has seen end
        self.applied = self.last_data = raft.log.applying
        self.installed = 0  # the index of the last snapshot that came from a leader
        self.disk_full: errors.ResourceExhausted | None = None  # why nothing can be written at the moment
        self.disk_writes = Timings()  # of entries and hard states, with fsync
        self.ended = False
        self.failure: errors.CoveyError | None = None
        self.changed = Broadcast()
        self._disk, self._transport = disk, transport
        self._known_members = RaftMembership()
        # What the transport was last told: the latest, the committed, and the known members.
        self._peers: tuple[RaftMembership, RaftMembership, RaftMembership] | None = None
        self._proposals: Proposals[ProposalFuture] = Proposals()
        self._reads = PendingReads()
        self._arriving: SnapshotMark | None = None  # a snapshot that is arriving, or staged
        self._install_due = False
        self._sending_snapshots: set[int] = set()  # members that a snapshot is being sent to
        self._to_apply: tuple[RaftEntry, ...] = ()
        self._started = asyncio.Event()  # set once the first work is done, or the disk is full
        self._work = asyncio.Event()
        self._writing = self._flush_due = False
        self._clock: asyncio.TimerHandle | None = None  # until the next tick
        self._ticks_slowly = False
        self._tasks: set[asyncio.Task[None]] = set()
        self._stopping = False

    async def start(self, known_members: RaftMembership) -> None:
        """Start; what was known to be committed is applied when this returns, unless the disk is full."""
        self._transport.start(self.own, self)
        self.set_known_members(known_members)
        self._running = self._spawn(self._run())
        self._set_clock(asyncio.get_running_loop().time() + limits.raft_tick_ms / 1000)
        await self._started.wait()
        if self.failure is not None:
            raise self.failure

    async def stop(self) -> None:
        """Stop; whoever waits gets an error."""
        self._stopping = True
        self.wake()
        if self._tasks:
            # Wait for a write in progress: it ends or fails by itself.
            await asyncio.wait([self._running], timeout=RAFT_STOP_S)
        self.end(None)
        await cancel_and_wait(*self._tasks)

    # --- requests ---

    @property
    def membership(self) -> RaftMembership:
        """The latest membership in the log; before there is one, the known members."""
        known = self.raft.membership
        return known if known.members else self._known_members

    def set_known_members(self, membership: RaftMembership) -> None:
        """Set who the others are, for a member whose log does not have them yet: one of them may lead."""
        self._known_members = membership
        self._update_peers()

    async def wait_committed(self, term: int, indexes: range) -> None:
        """Wait until entries that were just appended are committed; raises the reason if they are not."""
        waiter: ProposalFuture = asyncio.get_running_loop().create_future()
        self._proposals.add(term, indexes, waiter)
        self.wake()
        await waiter

    async def read_index(self) -> int:
        """Ask for a read index until one comes; the caller bounds the time.

        The answer to an earlier request counts, too: that of a busy or distant leader may come late every time.
        """
        asked = set[ReadFuture]()
        while True:
            self.refuse_if_ended()
            answer, key = self._reads.join()
            if key is not None:
                self.raft.read(key)
                self.wake()
            answered, asked = await asyncio.wait(
                {*asked, answer}, timeout=RAFT_READ_RETRY_MS / 1000, return_when=asyncio.FIRST_COMPLETED
            )
            for each in answered:
                if (index := each.result()) is not None:
                    return index
            if answered:  # there is no leader
                await asyncio.sleep(limits.raft_tick_ms / 1000)

    def extra_wait_s(self) -> float:
        """What slow links and disks add to a wait. A failover takes three writes: two votes, and the first entry."""
        ticks = self.raft.pace.majority_ticks(self.raft.state.memberships.voters, writes=3)
        return ticks * limits.raft_tick_ms / 1000

    def refuse_if_ended(self) -> None:
        """Raise why the member stopped, if it has."""
        if self.ended or self._stopping:
            raise self.failure or LogFailed("the log is closed: the manager is stopping")

    # --- from the transport ---

    @property
    def pace(self) -> RaftPace:
        """The core's timers."""
        return self.raft.pace

    def receive(self, message: AnyMessage) -> None:
        """Handle a message from a peer."""
        if self.ended:
            return
        try:
            self.raft.step(message)
        except errors.PeerFault as error:
            _log.warning("a message from member %s was refused: %s", message.sender, error)
        except Exception as error:  # noqa: BLE001 -- the transport can do nothing about it
            self._fail(error)
        self._wake_if_due()

    def connection_lost(self, peer: int) -> None:
        """Note that the connection to a peer broke."""
        if not self.ended:
            try:
                self.raft.connection_lost(peer)
            except Exception as error:  # noqa: BLE001 -- the transport can do nothing about it
                self._fail(error)
            self.wake()

    def removed(self, reason: str) -> None:
        """Stop: a peer says that this member was removed."""
        self.end(Removed(reason))

    async def stage(self, install: InstallSnapshot, chunks: AsyncIterable[bytes]) -> None:
        """Store a snapshot that a leader sends."""
        self.refuse_if_ended()
        if self._arriving is not None:
            raise errors.Unavailable(f"another snapshot, at index {self._arriving.index}, is arriving")
        self._arriving = install.mark
        try:
            await self._disk.stage_snapshot(install.mark, chunks)
        except BaseException:
            self._arriving = None
            raise
        _log.info("a snapshot at index %s came from member %s", install.mark.index, install.sender)
        self._install_due = True
        self.receive(install)

    # --- the loop ---

    def wake(self) -> None:
        """Have the loop check what the core asks for now."""
        self._work.set()
        if self._writing and not self._flush_due:
            self._flush_due = True
            asyncio.get_running_loop().call_soon(self._flush)

    def _wake_if_due(self) -> None:
        """Wake the loop if the core asks for anything: most ticks and heartbeats only count, many times a second."""
        if self._writing or self._install_due or self.raft.has_ready():
            self.wake()

    def _flush(self) -> None:
        """While the disk is busy, send what need not wait for it: a slow disk delays no heartbeat."""
        self._flush_due = False
        if not self.ended:
            try:
                self._report_changes()
                self._reads.close_batch()
                self._send(self.raft.take_messages())
                self._answer(self.raft.take_reads())
            except Exception as error:  # noqa: BLE001 -- the event loop can do nothing about it
                self._fail(error)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work, name="covey-raft")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _run(self) -> None:
        failure: errors.CoveyError | None = None
        try:
            while not (self._stopping or self.ended):
                self._work.clear()
                await self._carry_out_all()
                self._started.set()
                await self._work.wait()
        except errors.CoveyError as error:
            failure = error
        except Exception as error:  # noqa: BLE001 -- whatever it is, callers must not wait forever
            self._fail(error)
        self.end(failure)

    def _fail(self, error: Exception) -> None:
        _log.exception("the member failed unexpectedly")
        self.end(errors.Bug(f"replication failed: {error!r}"))

    async def _carry_out_all(self) -> None:
        """Carry out what the core asks for, until there is nothing left."""
        self._report_changes()
        while self.raft.has_ready() and not (self._stopping or self.ended):
            self._reads.close_batch()
            await self._carry_out_ready(self.raft.ready())
            self.raft.advance()
            self._report_changes()
        if self._install_due:  # installed, or not needed
            self._install_due, self._arriving = False, None

    async def _carry_out_ready(self, ready: Ready) -> None:
        """Carry out one `Ready`, in the order that its docstring gives."""
        self._send(ready.messages)
        self._to_apply = ready.committed if ready.snapshot is None else ()
        if ready.applies_early:
            self._apply()
        self._answer(ready.reads)
        self._writing = True
        try:
            state = ready.hard_state
            if (mark := ready.snapshot) is not None:
                await self._write_until_done(lambda: self._disk.install_snapshot(mark, state))
                state = None
            if state is not None or ready.entries:
                begun_s = asyncio.get_running_loop().time()
                await self._write_until_done(lambda: self._disk.write(state, ready.entries))
                self.disk_writes.add(asyncio.get_running_loop().time() - begun_s)
        finally:
            self._writing = False
        if ready.replies:
            self._transport.send(ready.replies)
        if ready.snapshot is not None:
            self._note_installed(ready.snapshot)
            self._to_apply = ready.committed
        self._apply()

    def _answer(self, reads: Iterable[ReadAnswer]) -> None:
        for answer in reads:
            self._reads.answer(answer.key, answer.index)

    def _send(self, messages: Sequence[AnyMessage]) -> None:
        plain: list[AnyMessage] = []
        for message in messages:
            if not isinstance(message, InstallSnapshot):
                plain.append(message)
            elif message.to not in self._sending_snapshots:
                self._sending_snapshots.add(message.to)
                self._spawn(self._send_snapshot(message.to, message.term))
        if plain:
            self._transport.send(plain)

    async def _write_until_done(self, write: Callable[[], Awaitable[None]]) -> None:
        """Write; while the disk is full, try again and again."""
        while True:
            try:
                await write()
                break
            except errors.ResourceExhausted as error:
                if self.disk_full is None:
                    _log.error("no changes are accepted until the disk can be written again: %s", error)
                    self.disk_full = error
                    self._apply()  # a majority has it on disk, even if this member does not
                    self._started.set()
                    self._proposals.set_deadline(self._now_ms() + RAFT_PROPOSAL_OUTCOME_MS)
                self._step_down()
            if self._stopping:
                raise LogFailed("the log is closed: the manager is stopping, with a full disk")
            await asyncio.sleep(RAFT_FULL_DISK_PAUSE_MS / 1000)
            self.pace.write_began()  # a full disk is not a slow one
        if self.disk_full is not None:
            _log.info("the disk can be written again; changes are accepted")
            self.disk_full = None
            self._proposals.clear_deadline()

    def _apply(self) -> None:
        entries, self._to_apply = self._to_apply, ()
        if not entries:
            return
        self.applied = entries[-1].index
        for entry in reversed(entries):
            if entry.kind is EntryKind.DATA:
                self.last_data = entry.index
                break
        self._resolve(self._proposals.committed(entries))
        self.changed.notify()
        if self.own.id in self.raft.committed_membership.removed:
            self.end(Removed(f"this manager (member {self.own.id}) was removed from the cluster's managers"))

    def _note_installed(self, mark: SnapshotMark) -> None:
        self.installed = self.applied = self.last_data = mark.index
        self._resolve(self._proposals.take_all())
        self.changed.notify()

    def _resolve(self, decided: Iterable[tuple[ProposalFuture, ProposalOutcome]]) -> None:
        for waiter, outcome in decided:
            if waiter.done():
                continue
            match outcome:
                case ProposalOutcome.COMMITTED:
                    waiter.set_result(None)
                case ProposalOutcome.REPLACED:
                    waiter.set_exception(NotLeader("another manager became the leader; nothing was written"))
                case ProposalOutcome.PARTIAL | ProposalOutcome.UNKNOWN:
                    waiter.set_exception(
                        errors.Unavailable(f"this manager lost leadership: {_UNKNOWN_OUTCOME}")
                    )

    def _report_changes(self) -> None:
        """Take note of a new role, term, leader or membership, also while a `Ready` is being carried out."""
        self._update_peers()
        soft_state = self.raft.soft_state
        if soft_state == self.soft_state:
            return
        led, leads = self.soft_state.role is RaftRole.LEADER, soft_state.role is RaftRole.LEADER
        leader_before, self.soft_state = self.soft_state.leader, soft_state
        if leader_before not in (NOBODY, soft_state.leader):
            self.former_leader = leader_before
        if led and not leads:
            wait_s = RAFT_PROPOSAL_OUTCOME_MS / 1000 + self.extra_wait_s()
            self._proposals.set_deadline(self._now_ms() + round(wait_s * 1000))
        elif leads and self.disk_full is None:
            self._proposals.clear_deadline()
        if leads or led:
            _log.info(
                "member %s %s in term %s",
                self.own.id,
                "leads" if leads else "no longer leads",
                soft_state.term,
            )
        elif soft_state.leader not in (NOBODY, leader_before):
            _log.info("member %s leads in term %s, and this one follows", soft_state.leader, soft_state.term)
        else:
            _log.debug(
                "member %s is a %s in term %s", self.own.id, soft_state.role.name.lower(), soft_state.term
            )
        self.changed.notify()

    def _update_peers(self) -> None:
        """Tell the transport who the others are. A member that is being removed counts until that is committed."""
        latest, committed = self.membership, self.raft.committed_membership
        told = latest, committed, self._known_members
        if self._peers is not None and all(a is b for a, b in zip(told, self._peers, strict=True)):
            return
        self._peers = told
        if self._ticks_slowly and self._clock is not None and not self.ended:
            self._ticks_slowly = False
            self._clock.cancel()
            self._set_clock(asyncio.get_running_loop().time() + limits.raft_tick_ms / 1000)
        removed = {*committed.removed, *latest.removed}
        members = {member.id: member for member in self._known_members.members if member.id not in removed}
        members.update({member.id: member for member in (*committed.members, *latest.members)})
        members.pop(self.own.id, None)
        self._transport.set_peers(list(members.values()), committed.removed)
        self.changed.notify()

    async def _send_snapshot(self, to: int, term: int) -> None:
        """Send our newest snapshot to a member that is too far behind."""
        arrived = False
        try:
            found = await self._disk.newest_snapshot()
            if found is None:
                raise errors.Corrupt("there is no intact snapshot to send")
            await self._transport.send_snapshot(to, term, found)
            arrived = True
        except (errors.CoveyError, OSError) as error:
            _log.warning("sending a snapshot to member %s failed: %s", to, error)
        finally:
            self._sending_snapshots.discard(to)  # first: the core may want another one sent at once
            if not self.ended:
                self.raft.snapshot_sent(to, arrived)
                self.wake()

    # --- time ---

    def _set_clock(self, due_s: float) -> None:
        """Have the next tick passed on when it is due. Calls, and no task: a tick that only counts then costs a third."""
        self._clock = asyncio.get_running_loop().call_at(due_s, self._time_has_come, due_s)

    def _time_has_come(self, due_s: float) -> None:
        loop = asyncio.get_running_loop()
        late_ms = int((loop.time() - due_s) * 1000)
        if late_ms >= RAFT_STALL_LOG_MS:
            _log.warning("this manager was blocked for %s ms; its host may be overloaded", late_ms)
        if late_ms >= limits.raft_tick_ms:
            # However late, it counts as one tick; and messages that came meanwhile are handled first.
            self._clock = loop.call_later(RAFT_STALL_SETTLE_MS / 1000, self._tick, due_s)
        else:
            self._tick(due_s)

    def _tick(self, due_s: float) -> None:
        now_s, period_s = asyncio.get_running_loop().time(), limits.raft_tick_ms / 1000
        leadership = self.raft.leadership
        self._ticks_slowly = leadership is not None and not leadership.peers and self.disk_full is None
        if self._ticks_slowly:
            self._set_clock(now_s + aligned_s(RAFT_ALONE_TICK_MS / 1000))
        else:
            self._set_clock(max(due_s + period_s, now_s + period_s / 2))
        try:
            self.raft.tick()
        except Exception as error:  # noqa: BLE001 -- the event loop can do nothing about it
            self._fail(error)
        self._resolve(self._proposals.expired(self._now_ms()))
        self._wake_if_due()

    def _now_ms(self) -> int:
        return int(asyncio.get_running_loop().time() * 1000)

    # --- stopping ---

    def _step_down(self) -> None:
        """Have another member lead, if one can."""
        if self.raft.soft_state.role is RaftRole.LEADER and (to := self.raft.transfer_target()) != NOBODY:
            self.raft.transfer(to)
            self.wake()

    def end(self, failure: errors.CoveyError | None) -> None:
        """Stop taking part; whoever waits gets the reason. Only the first call counts."""
        if self.ended:
            return
        self.ended, self.failure = True, failure
        if self._clock is not None:
            self._clock.cancel()
        self.soft_state = SoftState()
        if failure is not None:
            _log.error("member %s stopped: %s", self.own.id, failure)
        ending = failure or LogFailed(f"the log is closed: the manager is stopping; {_UNKNOWN_OUTCOME}")
        for waiter, _ in self._proposals.take_all():
            if not waiter.done():
                waiter.set_exception(ending)
                waiter.exception()  # asked for here: whoever waited may have given up
        self._reads.end(ending)
        self._started.set()
        self.wake()
        self.changed.notify()
