"""Random schedules of events and faults for Raft cores on an in-memory network."""

from collections.abc import Iterator
from contextlib import contextmanager
from random import Random

import pytest

from covey import errors, limits
from manager.raft.entry import NOBODY, Member, RaftMembership
from tests.support.store.raft_network import MemberOfNetwork, RaftNetwork


@contextmanager
def quick(narrow: bool) -> Iterator[None]:
    """Use short timeouts, one entry per message and few messages in flight, so that logs diverge gradually."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(limits, "raft_election_ticks", 6)
        patch.setattr("manager.raft.election.RAFT_RETRY_TICKS_MAX", 3)
        if narrow:
            patch.setattr("manager.raft.replication.RAFT_APPEND_BYTES_MAX", 40)
            patch.setattr("manager.raft.progress.RAFT_INFLIGHT_MESSAGES_MAX", 3)
        yield


class Schedule:
    """A random sequence of events and faults. It is drawn from one seed, which hypothesis can shrink quickly."""

    def __init__(self, seed: int, count: int) -> None:
        self.rng = Random(seed)
        self.network = RaftNetwork(count, seed)
        self.next_id = count + 1
        self.proposed = 0
        # By key: member, incarnation, minimum index.
        self.reads: dict[int, tuple[MemberOfNetwork, int, int]] = {}
        self.actions = (
            [self.work] * 300
            + [self.deliver] * 450
            + [self.tick] * 120
            + [self.propose] * 40
            + [self.read] * 20
            + [self.restart, self.speed_up] * 4
            + [self.duplicate, self.lose] * 6
            + [self.crash_and_restart] * 2
            + [self.crash, self.slow_down, self.isolate, self.snapshot, self.break_connections, self.heal]
            + [self.cut, self.change, self.transfer]
            + [self.heal] * 2
        )

    def run(self, steps: int) -> None:
        with quick(narrow=self.rng.random() < 0.5):
            for step in range(steps):
                self.rng.choice(self.actions)()
                if step % 50 == 0:
                    self.network.check_all()
            self.converge()

    def random_member(self) -> MemberOfNetwork:
        return self.rng.choice(list(self.network.members.values()))

    def victim(self) -> MemberOfNetwork:
        """Choose the target of a fault, often a leader."""
        leading = [member for member in self.network.members.values() if member.leads]
        return self.rng.choice(leading) if leading and self.rng.random() < 0.5 else self.random_member()

    # --- events and faults ---

    def work(self) -> None:
        self.random_member().work()
        self.note_reads()

    def deliver(self) -> None:
        queue = self.network.queue
        if queue:  # mostly in order, as streams are, and sometimes not
            place = self.rng.randrange(len(queue)) if self.rng.random() < 0.3 else 0
            self.network.deliver(queue.pop(place))

    def tick(self) -> None:
        member = self.random_member()
        if member.alive:
            for _ in range(self.rng.choice((1, 1, 1, 3))):
                member.core.tick()
            member.check()

    def propose(self) -> None:
        for member in list(self.network.members.values()):
            if member.leads and self.rng.random() < 0.9:
                count = self.rng.choice((1, 1, 2, 5))
                datas = [b"%d" % (self.proposed + i) for i in range(count)]
                self.proposed += count
                try:
                    member.core.propose(datas)
                except errors.NotLeader:
                    continue

    def read(self) -> None:
        leading = [member for member in self.network.members.values() if member.leads]
        for member in [*leading, self.random_member()]:
            if member.alive:
                key = len(self.reads) + 1
                self.reads[key] = (member, member.incarnation, max(self.network.history, default=0))
                member.core.read(key)

    def note_reads(self) -> None:
        for member in list(self.network.members.values()):
            for answer in member.reads:
                asker, incarnation, least = self.reads[answer.key]
                assert (asker, incarnation) == (member, member.incarnation), (
                    "an answer to a read from before a restart"
                )
                assert answer.index is None or answer.index >= least, "a stale read"
            member.reads.clear()

    def duplicate(self) -> None:
        if self.network.queue:
            self.network.queue.append(self.rng.choice(self.network.queue))

    def lose(self) -> None:
        if self.network.queue:
            self.network.lose(self.network.queue.pop(self.rng.randrange(len(self.network.queue))))

    def slow_down(self) -> None:
        self.victim().slow_disk = True

    def speed_up(self) -> None:
        slow = [member for member in self.network.members.values() if member.alive and member.slow_disk]
        if slow:
            self.rng.choice(slow).disk_done()

    def crash(self) -> None:
        self.network.crash(self.victim().id)

    def crash_and_restart(self) -> None:
        """Crash a member and restart it immediately."""
        id = self.victim().id
        self.network.crash(id)
        self.network.restart(id)

    def restart(self) -> None:
        dead = [member.id for member in self.network.members.values() if not member.alive]
        if dead:
            self.network.restart(self.rng.choice(dead))

    def isolate(self) -> None:
        gone = self.victim()
        self.network.isolate(gone.id)
        if self.rng.random() < 0.5:
            self.break_connections(gone.id)

    def cut(self) -> None:
        self.network.cut.add((self.random_member().id, self.random_member().id))

    def heal(self) -> None:
        self.network.heal()

    def snapshot(self) -> None:
        member = self.random_member()
        if (
            member.alive
            and member.pending is None
            and member.applied_index > member.core.state.snapshot.index
        ):
            member.snapshot(keep_entries=self.rng.choice((0, 0, 3)))

    def break_connections(self, gone: int = NOBODY) -> None:
        """Report all connections of a member as broken, whether they are or not."""
        gone = gone or self.victim().id
        for member in self.network.members.values():
            if member.alive and member.id != gone:
                member.core.connection_lost(gone)

    def transfer(self) -> None:
        for member in list(self.network.members.values()):
            if member.leads:
                try:
                    member.core.transfer(self.random_member().id)
                except errors.FailedPrecondition:
                    continue

    def change(self) -> None:
        for member in list(self.network.members.values()):
            if member.leads:
                try:
                    member.core.change(self.next_step(member.core.membership))
                except errors.FailedPrecondition:
                    continue

    def next_step(self, now: RaftMembership) -> RaftMembership:
        learners = [member for member in now.members if not member.voter]
        if learners:
            promoted = Member(learners[0].id, "", "", voter=True)
            kept = tuple(member for member in now.members if member is not learners[0])
            return RaftMembership((*kept, promoted), now.removed)
        if len(now.members) >= 5 or (len(now.members) > 2 and self.rng.random() < 0.5):
            gone = self.rng.choice(now.members)
            return RaftMembership(tuple(member for member in now.members if member is not gone), now.removed)
        id, self.next_id = self.next_id, self.next_id + 1
        self.network.add_empty(id)
        return RaftMembership((*now.members, Member(id, "", "", voter=self.rng.random() < 0.5)), now.removed)

    # --- convergence ---

    def converge(self) -> None:
        """Heal all faults, and check that a leader is elected and that all members apply its log."""
        network = self.network
        network.heal()
        for member in network.members.values():
            member.disk_done()
            if not member.alive:
                network.restart(member.id)
        network.tick(150)
        self.note_reads()
        leader = network.wait_for_leader()
        network.tick(60)
        leader = network.wait_for_leader()
        network.propose(leader.id, b"last")
        network.tick(10)
        last = leader.core.status().last_index
        for member in leader.core.membership.members:
            assert network[member.id].applied_index == last, f"{member.id} stays behind"
            assert network[member.id].state == leader.state
        network.check_all()
