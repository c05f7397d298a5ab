"""A simulated manager: the real Raft core and store tables, on an in-memory disk.

It does what `manager/raft/loop/raft_loop.py` and `manager/store/store.py` do, in the same order but without an event
loop: each `Ready` is processed step by step, and disk writes take virtual time.
"""

from collections.abc import Callable, Sequence
from functools import partial
from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey import errors, limits
from manager.raft.core import Raft
from manager.raft.entry import EntryKind, RaftEntry, RaftMembership
from manager.raft.messages import AnyMessage, AppendEntries, InstallSnapshot
from manager.raft.ready import RaftRole, ReadAnswer, Ready
from manager.raft.send_queue import MESSAGE_BYTES
from manager.store import entry as entries
from manager.store import snapshot
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit, Transaction
from tests.fakes.fake_disk import MemoryDisk
from tests.sim.clock import EPOCH_MS
from tests.sim.leader import SimulatedLeader
from tests.sim.raft_invariants import check, check_log

if TYPE_CHECKING:
    from tests.sim.world import World
from manager.raft.loop.raft_loop import RAFT_FULL_DISK_PAUSE_MS

Outcome = Callable[[Commit | Exception], None]
UNKNOWN = errors.Unavailable("the outcome of the write is unknown")
PROPOSAL_TIMEOUT_MS = 3_000
MEASURE_PERIOD_MS = 500


class Manager:
    """The manager on host `name`, which can lose power or its disk. `core` is None while it is off."""

    tables: Tables

    def __init__(self, world: "World", name: str, first: bool = False) -> None:
        self.world, self.name = world, name
        self.incarnation = 0
        self.disk = MemoryDisk(world.new_member_id(), syncs=world.faults.disks_sync)
        self.disk_ms = 1.0
        self.full_until_ms = self.stalled_until_ms = self._measures_at_ms = 0.0
        self.clock_skew_ms = 0.0  # the offset of its wall clock from the true time
        self.core: Raft | None = None
        self.boot(first)

    @property
    def id(self) -> int:
        return self.disk.id

    @property
    def leads(self) -> bool:
        return self.core is not None and self.core.leadership is not None

    @property
    def is_member(self) -> bool:
        """Whether it is running and a member of the Raft group. Only members accept agents."""
        return self.core is not None and self.core.membership.get(self.id) is not None

    # --- power ---

    def boot(self, first: bool = False) -> None:
        """Start from the disk."""
        self.incarnation += 1
        self.up_since_ms = self.world.clock.now_ms - self.world.rng.uniform(0, 1e6)
        self.rng = Random(f"{self.world.seed} {self.name} {self.incarnation}")
        founder = self.world.membership_of(self) if first else None
        stored = self.disk.load()
        self.core = self.world.core(stored, self.rng, founder)
        self.tables = Tables()
        found = self.disk.newest_snapshot()
        if found is not None and found.mark.index:
            self.tables = snapshot.decode(found.mark.index, found.chunks)
        self.applied = stored.snapshot.index
        self.writing: Ready | None = None
        self.has_staged = False  # a snapshot that the core has yet to see; `RaftLoop` refuses another then
        self.applied_early: Ready | None = None  # applied before it was written
        self.waiting: dict[int, Outcome] = {}
        self.reads: dict[int, Callable[[int | None], None]] = {}
        self.last_read_key = 0
        self.snapshot_index = self.applied
        self.leading: SimulatedLeader | None = None
        self._tick(self.incarnation)
        self.work()

    def power_off(self) -> None:
        """Crash, and lose some or all of the writes that were not synced."""
        self.core = None
        self.disk.crash(self.rng, torn=self.world.faults.torn)
        self.stop_leading()
        self.world.on_power_off(self)
        for callback in self._take_waiting():
            callback(UNKNOWN)

    def lose_disk(self) -> None:
        """Replace the disk by an empty one, with a new member id."""
        self.disk = MemoryDisk(self.world.new_member_id(), syncs=self.world.faults.disks_sync)

    # --- time ---

    @property
    def now_ms(self) -> float:
        """Its monotonic clock, which is reset at every boot."""
        return self.world.clock.now_ms - self.up_since_ms

    def wall_ns(self) -> int:
        """Its wall clock, which may be wrong."""
        return int((EPOCH_MS + self.world.clock.now_ms + self.clock_skew_ms) * 1e6)

    def _tick(self, incarnation: int) -> None:
        if self.core is None or incarnation != self.incarnation:
            return
        now = self.world.clock.now_ms
        if now >= self.stalled_until_ms:
            self._measure(self.core)
            self.core.tick()
            self._check_invariants()
            self.work()
        self.world.clock.after(
            limits.raft_tick_ms * self.world.rng.uniform(0.97, 1.03), lambda: self._tick(incarnation)
        )

    def _measure(self, core: Raft) -> None:
        """Tell the core the round trips and the others' write times, as the transport does."""
        network, now_ms = self.world.network, self.world.clock.now_ms
        if now_ms < self._measures_at_ms:
            return
        self._measures_at_ms = now_ms + MEASURE_PERIOD_MS
        for name, other in self.world.managers.items():
            connected = network.is_up(name, self.name) and network.is_up(self.name, name)
            if other is not self and other.core is not None and connected:
                round_trip_ms = 2 * network.way_ms(self.name, name) + sum(network.delay_ms)
                core.pace.measured(other.id, round_trip_ms, other.core.pace.write_ms)

    def receive(self, message: AnyMessage) -> None:
        """Handle a message from a peer."""
        incarnation = self.incarnation
        wait = self.stalled_until_ms - self.world.clock.now_ms
        if wait > 0:  # the process is paused, so the message waits
            self.world.clock.after(
                wait, lambda: self.receive(message) if incarnation == self.incarnation else None
            )
        elif self.core is not None:
            if isinstance(message, InstallSnapshot):
                self.has_staged = False
            self.core.step(message)
            self._check_invariants()
            self.work()

    def on_connection_lost(self, peer: int) -> None:
        """Handle a broken connection to a peer."""
        if self.core is not None:
            self.core.connection_lost(peer)
            self.work()

    def _check_invariants(self) -> None:
        assert self.core is not None
        check(self.core)
        if self.leads:
            self.world.logs.on_leader(self.core, self.world.safety.applied)
            if self.world.safety.on_leader(self.core.soft_state.term, self.id):
                self.world.faults.on_elected(self)

    # --- processing the core's `Ready` ---

    def work(self) -> None:
        """Process the next `Ready`. While one is being written, send only the messages that need no write."""
        core = self.core
        if core is None:
            return
        if self.writing is not None:
            self._send(core.take_messages())
            self._answer(core.take_reads())
            return
        while core.has_ready() and self.writing is None:
            ready = core.ready()
            self._send(ready.messages)
            if ready.snapshot is not None or ready.hard_state is not None or ready.entries:
                self._write(ready)
                if ready.applies_early and self.applied_early is not ready:
                    self._apply_all(ready)
                    self.applied_early = ready
                self._answer(ready.reads)
            else:
                self._finish(ready)
        self._update_leadership()

    def _write(self, ready: Ready) -> None:
        assert self.core is not None
        self.writing = ready
        incarnation = self.incarnation
        if self.world.clock.now_ms < self.full_until_ms:
            self._on_full_disk(self.core, ready)
            pause = RAFT_FULL_DISK_PAUSE_MS
            self.world.clock.after(
                pause, lambda: self._write(ready) if incarnation == self.incarnation and self.core else None
            )
            return
        self.world.logs.on_write(self.core, ready.entries)
        state = ready.hard_state
        if ready.snapshot is not None:
            self.disk.install_snapshot(ready.snapshot, state)
            state = None
        if state is not None or ready.entries:
            self.disk.write(state, ready.entries)
        self.world.clock.after(
            self.disk_ms * self.world.rng.uniform(0.5, 2.0), lambda: self._written(incarnation)
        )

    def _on_full_disk(self, core: Raft, ready: Ready) -> None:
        """Apply the committed entries, though this disk lacks them, and transfer leadership."""
        if ready.snapshot is None and self.applied_early is not ready:
            self._apply_all(ready)
            self.applied_early = ready
        core.pace.write_began()
        if to := core.transfer_target():
            core.transfer(to)
        self._send(core.take_messages())

    def _written(self, incarnation: int) -> None:
        if self.core is None or incarnation != self.incarnation or self.writing is None:
            return
        ready, self.writing = self.writing, None
        self.disk.sync()
        if ready.snapshot is not None:
            self._load_snapshot(ready)
        self._finish(ready)
        self.work()

    def _finish(self, ready: Ready) -> None:
        assert self.core is not None
        self._send(ready.replies)
        self._apply_all(ready)
        self._answer(ready.reads)
        self.core.advance()
        self._check_invariants()
        self._snapshot_if_due()

    def _answer(self, reads: Sequence[ReadAnswer]) -> None:
        for answer in reads:
            if (callback := self.reads.pop(answer.key, None)) is not None:
                callback(answer.index)

    def _send(self, messages: Sequence[AnyMessage]) -> None:
        for message in messages:
            target = self.world.by_id(message.to)
            if isinstance(message, InstallSnapshot):
                self._send_snapshot(message, target)
            elif target is not None and isinstance(message, AppendEntries):
                size = MESSAGE_BYTES + sum(len(entry.data) for entry in message.entries)
                self.world.network.send_data(self.name, target.name, size, partial(target.receive, message))
            elif target is not None:
                self.world.network.send_unreliable(self.name, target.name, partial(target.receive, message))

    # --- snapshots ---

    def _send_snapshot(self, message: InstallSnapshot, target: "Manager | None") -> None:
        found, incarnation = self.disk.newest_snapshot(), self.incarnation
        assert found is not None, "a leader that has compacted its log has a snapshot"
        install = replace(message, mark=found.mark)

        def arrive() -> None:
            ok = (
                target is not None
                and target.core is not None
                and self.world.network.is_up(self.name, target.name)
            )
            if ok and target is not None and target.writing is None and not target.has_staged:
                target.has_staged = True
                target.disk.stage_snapshot(install.mark, found.chunks)
                target.receive(install)
            elif ok:
                ok = False
            if self.core is not None and incarnation == self.incarnation:
                self.core.snapshot_sent(message.to, ok)
                self.work()

        size = sum(map(len, found.chunks))
        transfer_ms = self.world.network.transfer_ms(self.name, target.name, size) if target else 0.0
        self.world.clock.after(self.world.rng.uniform(5, 60) + transfer_ms, arrive)

    def _load_snapshot(self, ready: Ready) -> None:
        assert ready.snapshot is not None
        found = self.disk.newest_snapshot()
        assert found is not None
        assert found.mark == ready.snapshot
        self.tables = snapshot.decode(found.mark.index, found.chunks)
        self.applied = self.snapshot_index = found.mark.index
        self.stop_leading()
        for callback in self._take_waiting():
            callback(UNKNOWN)

    def _snapshot_if_due(self) -> None:
        core = self.core
        if core is None or self.applied - self.snapshot_index < self.world.faults.entries_between_snapshots:
            return
        mark = core.mark_at(self.applied)
        if mark is None or self.writing is not None:
            return
        check_log(core)
        self.snapshot_index = mark.index
        self.disk.save_snapshot(mark, list(snapshot.encode(self.tables.objects())))
        self.disk.sync()
        core.compact(mark, 5)
        self.disk.compact(mark.index - 5)

    # --- the store ---

    def _apply_all(self, ready: Ready) -> None:
        for entry in ready.committed:
            if entry.index > self.applied or ready is not self.applied_early:
                self._apply(entry)

    def _apply(self, entry: RaftEntry) -> None:
        assert entry.index == self.applied + 1, "applied out of order"
        self.world.safety.on_apply(self.id, entry)
        self.applied = entry.index
        if entry.kind is not EntryKind.DATA:
            return
        decoded = entries.decode(entry.data)
        outcome = self.tables.apply(decoded.transaction, entry.index, decoded.at_ns)
        self.world.safety.check_tables(self.id, self.tables)
        if isinstance(outcome, Commit):
            self.world.on_commit(outcome, self.tables)
        if isinstance(outcome, Commit) and self.leading is not None:
            self.leading.committed(outcome)
        if (callback := self.waiting.pop(decoded.proposal, None)) is not None:
            if isinstance(outcome, Commit):
                self.world.safety.acknowledge(entry.index)
            callback(outcome)

    def commit(self, transaction: Transaction, callback: Outcome) -> None:
        """Propose a transaction. `callback` gets the outcome, once."""
        if self.core is None:
            callback(errors.NotLeader("off"))
            return
        proposal = self.world.new_proposal()
        data = entries.encode(entries.StoreEntry(transaction, self.wall_ns(), proposal))
        try:
            self.core.propose([data])
        except errors.CoveyError as error:
            callback(error)
            return
        self.waiting[proposal] = callback
        self.world.clock.after(PROPOSAL_TIMEOUT_MS, lambda: self._on_proposal_timeout(proposal))
        self.work()

    def _on_proposal_timeout(self, proposal: int) -> None:
        """Report a proposal's outcome as unknown. A leader keeps waiting instead, because it will learn the outcome."""
        if self.leads and proposal in self.waiting:
            self.world.clock.after(PROPOSAL_TIMEOUT_MS, lambda: self._on_proposal_timeout(proposal))
        elif (callback := self.waiting.pop(proposal, None)) is not None:
            callback(UNKNOWN)

    def _take_waiting(self) -> list[Outcome]:
        taken, self.waiting = list(self.waiting.values()), {}
        return taken

    def update(self, change: Callable[[Draft], object], callback: Outcome, retries: int = 5) -> None:
        """Read, modify and write; retry after a conflict."""
        draft = Draft(self.tables)
        try:
            change(draft)
        except errors.Refused as error:
            callback(error)
            return
        transaction = draft.transaction()
        if not transaction:
            callback(Commit(self.tables.index, 0, ()))
            return

        def outcome(result: Commit | Exception) -> None:
            if isinstance(result, errors.Conflict) and retries:
                self.update(change, callback, retries - 1)
            else:
                callback(result)

        self.commit(transaction, outcome)

    def read(self, callback: Callable[[Tables | None], None]) -> None:
        """Do a read-index read: `callback` gets the tables once they are up to date, or None on failure."""
        if self.core is None:
            callback(None)
            return
        self.last_read_key += 1
        key, incarnation = self.last_read_key, self.incarnation

        def wait(index: int | None) -> None:
            if index is None or self.core is None or incarnation != self.incarnation:
                callback(None)
            elif self.applied >= index:
                callback(self.tables)
            else:
                self.world.clock.after(max(1.0, self.disk_ms / 20), lambda: wait(index))

        self.reads[key] = wait
        self.core.read(key)
        self.work()

    # --- leadership ---

    def _update_leadership(self) -> None:
        core = self.core
        if core is None:
            return
        soft_state = core.soft_state
        if soft_state.role is not RaftRole.LEADER or (
            self.leading is not None and self.leading.term != soft_state.term
        ):
            self.stop_leading()
        if (
            soft_state.role is RaftRole.LEADER
            and self.leading is None
            and self.applied >= soft_state.first_index
        ):
            self.leading = SimulatedLeader(self, soft_state.term)
            self.leading.begin()

    def stop_leading(self) -> None:
        """Stop the leader's components."""
        if self.leading is not None:
            leading, self.leading = self.leading, None
            leading.end()

    @property
    def membership(self) -> RaftMembership:
        assert self.core is not None
        return self.core.membership
