"""Raft cores on an in-memory network, each with an in-memory disk, for tests of the core alone.

    network = RaftNetwork(3)               # a group of members 1, 2 and 3
    network.elect(1)
    network.propose(1, b"x")               # also delivers all resulting messages
    network.members[2].applied             # the data it applied, in order
    network.isolate(1); network.crash(2); network.restart(2); network.tick(40)

Messages wait in `network.queue` until they are delivered; `settle` delivers all. A member's invariants are checked
after each of its steps, and Raft's safety properties across members by `check_all`.
"""

from collections.abc import Callable, Iterable, Sequence
from random import Random

from covey import limits
from manager.raft.core import Raft
from manager.raft.entry import (
    EntryKind,
    HardState,
    Member,
    PersistentState,
    RaftEntry,
    RaftMembership,
    SnapshotMark,
)
from manager.raft.messages import AnyMessage, AppendEntries, InstallSnapshot, decode, encode
from manager.raft.ready import RaftRole, ReadAnswer, Ready, SoftState
from tests.sim.raft_invariants import check, check_log

EMPTY = SnapshotMark()


def members(*ids: int, learners: Iterable[int] = ()) -> RaftMembership:
    """A membership of voters and learners."""
    learning = set(learners)
    everyone = sorted({*ids, *learning})
    return RaftMembership(
        tuple(Member(id, f"node-{id}", f"10.0.0.{id}:2377", id not in learning) for id in everyone)
    )


class MemoryDisk:
    """A member's durable state. `write` is synchronous; a crash loses whatever was not passed to it."""

    def __init__(self, id: int, membership: RaftMembership | None = None) -> None:
        self.id = id
        self.hard_state = HardState()
        self.snapshot = self.kept_after = EMPTY
        self.entries: list[RaftEntry] = []
        if membership is not None:  # as if all members started from the same empty snapshot
            self.snapshot = SnapshotMark(0, 0, membership)

    @property
    def stored(self) -> PersistentState:
        return PersistentState(self.id, self.hard_state, self.snapshot, self.kept_after, tuple(self.entries))

    def write(self, ready: Ready) -> None:
        if ready.snapshot is not None:
            self.snapshot = ready.snapshot
            self.kept_after = SnapshotMark(ready.snapshot.index, ready.snapshot.term)
            self.entries = []
        if ready.hard_state is not None:
            self.hard_state = ready.hard_state
        if ready.entries:
            keep = ready.entries[0].index - self.kept_after.index - 1
            assert 0 <= keep <= len(self.entries), "a gap in the log on disk"
            self.entries[keep:] = ready.entries

    def compact(self, mark: SnapshotMark, keep_entries: int) -> None:
        self.snapshot = mark
        drop = mark.index - keep_entries - self.kept_after.index
        if drop > 0:
            last = self.entries[drop - 1]
            self.kept_after = SnapshotMark(last.index, last.term)
            del self.entries[:drop]


class MemberOfNetwork:
    """One member: a core, its disk, and the loop that processes each `Ready`."""

    def __init__(
        self, network: "RaftNetwork", disk: MemoryDisk, bootstrap: RaftMembership | None = None
    ) -> None:
        self.network = network
        self.disk = disk
        self.incarnation = 0
        self.bootstrap = bootstrap
        self.start()

    def start(self) -> None:
        self.incarnation += 1
        rng = Random(f"{self.network.seed} {self.disk.id} {self.incarnation}")
        self.core = Raft(self.disk.stored, rng, self.bootstrap)
        self.alive = True
        self.slow_disk = False
        self.pending: Ready | None = None
        self.soft_state = SoftState()
        self.state = list(self.network.states.get(self.disk.snapshot.index, ()))
        self.applied_index = self.disk.snapshot.index
        self.reads: list[ReadAnswer] = []
        self.readies: list[Ready] = []

    @property
    def id(self) -> int:
        return self.disk.id

    @property
    def applied(self) -> list[bytes]:
        return [data for data in self.state if data]

    @property
    def leads(self) -> bool:
        return self.alive and self.core.status().soft_state.role is RaftRole.LEADER

    def work(self) -> bool:
        """Process the next `Ready`; with a slow disk, only send messages. Return whether anything happened."""
        if not self.alive:
            return False
        if self.pending is not None or self.slow_disk:
            if self.pending is None and self.core.has_ready():
                self.pending = self.core.ready()
                self.network.post(self.pending.messages)
            messages = self.core.take_messages()
            self.network.post(messages)
            return bool(messages)
        if not self.core.has_ready():
            return False
        ready = self.core.ready()
        self.network.post(ready.messages)
        self.finish(ready)
        return True

    def finish(self, ready: Ready) -> None:
        self.readies.append(ready)
        self.network.on_ready(self, ready)
        self.disk.write(ready)
        self.network.post(ready.replies)
        if ready.snapshot is not None:
            self.state = list(self.network.states[ready.snapshot.index])
            self.applied_index = ready.snapshot.index
        for entry in ready.committed:
            assert entry.index == self.applied_index + 1, "applied out of order"
            self.applied_index = entry.index
            self.state.append(entry.data if entry.kind is EntryKind.DATA else b"")
            self.network.applied(self.id, entry)
            self.network.states[entry.index] = tuple(self.state)
        self.reads += ready.reads
        self.soft_state = ready.soft_state or self.soft_state
        self.core.advance()
        self.check()

    def disk_done(self) -> None:
        """Finish the pending write of a slow disk, and make the disk fast again."""
        self.slow_disk = False
        if self.pending is not None:
            ready, self.pending = self.pending, None
            self.finish(ready)

    def step(self, message: AnyMessage) -> None:
        if self.alive:
            self.core.step(message)
            self.check()

    def snapshot(self, keep_entries: int = 0) -> SnapshotMark:
        """Take a snapshot of what was applied, and compact."""
        mark = self.core.mark_at(self.applied_index)
        assert mark is not None, "a newer snapshot came from the leader"
        self.disk.compact(mark, keep_entries)
        self.core.compact(mark, keep_entries)
        self.check()
        return mark

    def check(self) -> None:
        check(self.core)
        check_log(self.core)
        self.network.note_leader(self)


class RaftNetwork:
    """All members, the messages in flight, and the checks of Raft's safety properties."""

    def __init__(self, count: int = 3, seed: int = 1, learners: Iterable[int] = ()) -> None:
        self.seed = seed
        self.queue: list[AnyMessage] = []
        self.sent: list[AnyMessage] = []  # every message ever sent
        self.states: dict[int, tuple[bytes, ...]] = {0: ()}  # the state after each index
        self.history: dict[int, RaftEntry] = {}  # the entry applied at each index
        self.leaders: dict[int, int] = {}  # by term
        self.cut: set[tuple[int, int]] = set()
        self.drop: Callable[[AnyMessage], bool] = lambda message: False
        self.members: dict[int, MemberOfNetwork] = {}
        membership = members(*range(1, count + 1), learners=learners)
        for member in membership.members:
            self.members[member.id] = MemberOfNetwork(self, MemoryDisk(member.id, membership))

    def __getitem__(self, id: int) -> MemberOfNetwork:
        return self.members[id]

    def add_founder(self, id: int) -> MemberOfNetwork:
        """Add a member that bootstraps a group of its own."""
        self.members[id] = MemberOfNetwork(self, MemoryDisk(id), members(id))
        return self.members[id]

    def add_empty(self, id: int) -> MemberOfNetwork:
        """Add a node with an empty log, which waits to become a member."""
        self.members[id] = MemberOfNetwork(self, MemoryDisk(id))
        return self.members[id]

    # --- messages ---

    def post(self, messages: Sequence[AnyMessage]) -> None:
        self.sent += messages
        self.queue += decode(encode(list(messages)))

    def deliver(self, message: AnyMessage) -> None:
        """Deliver one message, or lose it if it cannot arrive."""
        if not self.arrives(message):
            self.lose(message)
            return
        sender = self.members.get(message.sender)
        self.members[message.to].step(message)
        if isinstance(message, InstallSnapshot) and sender is not None and sender.alive:
            sender.core.snapshot_sent(message.to, ok=True)

    def arrives(self, message: AnyMessage) -> bool:
        """Whether the link is up, the message is not dropped, and the receiver is running."""
        receiver = self.members.get(message.to)
        free = (message.sender, message.to) not in self.cut and not self.drop(message)
        return free and receiver is not None and receiver.alive

    def on_ready(self, member: MemberOfNetwork, ready: Ready) -> None:
        """Hook for subclasses: called for each `Ready` that a member processes."""

    def lose(self, message: AnyMessage) -> None:
        """Drop a message. As with a real transport, the sender learns that a snapshot failed."""
        sender = self.members.get(message.sender)
        if isinstance(message, InstallSnapshot) and sender is not None and sender.alive:
            sender.core.snapshot_sent(message.to, ok=False)

    def settle(self, rounds: int = 1000) -> None:
        """Process and deliver until all members are idle and no message is in flight."""
        for _ in range(rounds):
            busy = sum(member.work() for member in self.members.values()) > 0
            while self.queue:
                self.deliver(self.queue.pop(0))
                busy = True
            if not busy:
                self.check_all()
                return
        raise AssertionError("the members never become idle")

    # --- time and faults ---

    def tick(self, ticks: int = 1, *ids: int) -> None:
        """Tick the given members, or all, and settle after each tick."""
        for _ in range(ticks):
            for id in ids or tuple(self.members):
                if self.members[id].alive:
                    self.members[id].core.tick()
                    self.members[id].check()
            self.settle()

    def isolate(self, *ids: int) -> None:
        """Partition these members from the rest, in both directions."""
        rest = self.members.keys() - set(ids)
        self.cut |= {(a, b) for a in ids for b in rest} | {(b, a) for a in ids for b in rest}

    def heal(self) -> None:
        self.cut.clear()

    def crash(self, *ids: int) -> None:
        """Crash members; they lose what is not on disk."""
        for id in ids:
            self.members[id].alive = False
            self.members[id].pending = None

    def restart(self, *ids: int) -> None:
        for id in ids:
            self.members[id].start()

    # --- requests ---

    @property
    def leader(self) -> MemberOfNetwork:
        """The leader of the latest term."""
        leading = [member for member in self.members.values() if member.leads]
        assert leading, "there is no leader"
        return max(leading, key=lambda member: member.core.status().soft_state.term)

    def elect(self, id: int) -> None:
        """Tick one member until it is the leader."""
        for _ in range(200):
            if self.members[id].leads:
                return
            self.tick(1, id)
        raise AssertionError(f"{id} is not elected")

    def wait_for_leader(self, ticks: int = 400) -> MemberOfNetwork:
        for _ in range(ticks):
            if any(member.leads for member in self.members.values()):
                return self.leader
            self.tick()
        raise AssertionError("no leader is elected")

    def propose(self, id: int, *datas: bytes) -> range:
        _, indexes = self.members[id].core.propose(datas)
        self.settle()
        return indexes

    def change(self, id: int, membership: RaftMembership) -> int:
        index = self.members[id].core.change(membership)
        self.settle()
        return index

    # --- safety properties ---

    def note_leader(self, member: MemberOfNetwork) -> None:
        """Election safety: at most one leader in a term (figure 3)."""
        soft_state = member.core.status().soft_state
        if soft_state.role is RaftRole.LEADER:
            first = self.leaders.setdefault(soft_state.term, member.id)
            assert first == member.id, f"{first} and {member.id} both lead in term {soft_state.term}"

    def applied(self, id: int, entry: RaftEntry) -> None:
        """State machine safety: no two members apply different entries at an index (figure 3)."""
        first = self.history.setdefault(entry.index, entry)
        assert first == entry, f"{id} applies {entry} where {first} was applied"

    def check_all(self) -> None:
        """Log matching and leader completeness (figure 3)."""
        logs = {id: member_log(member) for id, member in self.members.items() if member.alive}
        ids = sorted(logs)
        for one in ids:
            for other in ids:
                if one < other:
                    check_matching(logs[one], logs[other])
        for id in ids:
            soft_state = self.members[id].core.status().soft_state
            if soft_state.role is RaftRole.LEADER and soft_state.term == max(self.leaders):
                check_complete(id, self.members[id].core.log.base_index, logs[id], self.history)

    def appends(self, to: int) -> list[AppendEntries]:
        return [message for message in self.sent if isinstance(message, AppendEntries) and message.to == to]


def member_log(member: MemberOfNetwork) -> dict[int, RaftEntry]:
    """The entries in a member's memory, by index."""
    log = member.core.log
    return {entry.index: entry for entry in log.between(log.base_index, log.last_index)}


def check_matching(one: dict[int, RaftEntry], other: dict[int, RaftEntry]) -> None:
    """If two logs have an entry with the same index and term, they are the same up to there."""
    common = one.keys() & other.keys()
    agreed = max((index for index in common if one[index].term == other[index].term), default=-1)
    for index in common:
        if index <= agreed:
            assert one[index] == other[index], f"logs differ at {index} and agree at {agreed}"


def check_complete(id: int, base: int, log: dict[int, RaftEntry], history: dict[int, RaftEntry]) -> None:
    """Leader completeness: a leader has every applied entry; those up to `base` are in its snapshot."""
    for index, entry in history.items():
        if index > base:
            assert log.get(index) == entry, f"leader {id} lacks {entry}"


# --- a single core ---


def member(
    id: int,
    count: int = 3,
    term: int = 0,
    entries: Sequence[RaftEntry] = (),
    hard_state: HardState | None = None,
    seed: int = 1,
) -> Raft:
    """Create the core of one member of a group, without the others."""
    stored = PersistentState(
        id,
        hard_state or HardState(term),
        SnapshotMark(0, 0, members(*range(1, count + 1))),
        entries=tuple(entries),
    )
    return Raft(stored, Random(seed))


def drain(raft: Raft) -> list[AnyMessage]:
    """Process every `Ready` as if the disk were instant, and return the messages sent."""
    sent: list[AnyMessage] = []
    while raft.has_ready():
        ready = raft.ready()
        sent += ready.messages + ready.replies
        raft.advance()
        check(raft)
    return sent


def whole_timeout(raft: Raft) -> None:
    """Tick until the election timeout expires."""
    before = raft.soft_state
    for _ in range(2 * limits.raft_election_ticks):
        raft.tick()
        if raft.soft_state != before:
            return
    raise AssertionError("the election timeout never expires")
