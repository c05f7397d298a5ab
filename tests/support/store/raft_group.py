"""A Raft group in one event loop, with in-memory disks and a network that can be partitioned."""

from collections.abc import Callable
from random import Random

from manager.raft.entry import Member, RaftMembership
from manager.raft.interfaces import RaftDisk
from manager.raft.ready import RaftRole
from manager.raft.replica import Replica
from manager.store.log.replicated_log import ReplicatedLog
from tests.fakes.fake_disk import FakeDisk, MemoryDisk
from tests.fakes.loopback import LoopbackNetwork, LoopbackTransport
from tests.support.waiting import wait_until_async

NOBODY_KNOWN = RaftMembership()


class Group:
    """The members by id. Ids start at 1, and member 1 bootstraps the group."""

    def __init__(self, wrap: Callable[[RaftDisk], RaftDisk] = lambda disk: disk) -> None:
        self.network = LoopbackNetwork()
        self.memories: dict[int, MemoryDisk] = {}
        self.members: dict[int, Replica] = {}
        self._wrap = wrap

    async def start(
        self, id: int, *, bootstrap: bool = False, known_members: RaftMembership = NOBODY_KNOWN
    ) -> Replica:
        """Start a member, on the disk it had before if there was one."""
        memory = self.memories.setdefault(id, MemoryDisk(id))
        replica = await Replica.start(
            self._wrap(FakeDisk(memory)),
            LoopbackTransport(self.network),
            node_id=f"n{id}",
            address=f"a{id}:1",
            bootstrap=bootstrap,
            known_members=known_members,
            rng=Random(id),
        )
        self.members[id] = replica
        return replica

    async def form(self, size: int) -> Replica:
        """Bootstrap a group, add the other members one by one, and return the leader."""
        leader = await self.start(1, bootstrap=True)
        for id in range(2, size + 1):
            await self.add(leader, id)
        return leader

    async def add(self, leader: Replica, id: int, *, voter: bool = True) -> Replica:
        """Add a member, as a learner first."""
        learner = Member(id, f"n{id}", f"a{id}:1", voter=False)
        members = tuple(sorted((*leader.membership.members, learner), key=lambda member: member.id))
        wanted = RaftMembership(members, leader.membership.removed)
        replica = await self.start(id, known_members=wanted)
        await leader.change(wanted)
        if voter:
            await wait_until_async("a learner to catch up", lambda: replica.applied >= leader.applied)
            await leader.change(
                RaftMembership(
                    tuple(Member(m.id, m.node_id, m.address) if m.id == id else m for m in members),
                    leader.membership.removed,
                )
            )
        return replica

    async def leader(self, *, but: int = 0) -> Replica:
        """Wait until a member other than `but` is the leader and has applied its first entry."""

        def leaders() -> list[Replica]:
            return [
                member
                for member in self.members.values()
                if member.soft_state.role is RaftRole.LEADER
                and member.applied >= member.soft_state.first_index
                and member.own.id != but
            ]

        found = await wait_until_async("a leader", leaders)
        return max(found, key=lambda member: member.soft_state.term)

    async def kill(self, id: int) -> None:
        """Crash a member: it does not transfer leadership, and loses unsynced writes."""
        replica = self.members.pop(id)
        await replica._loop.stop()
        await replica._transport.close()
        self.memories[id].crash(Random(id))

    async def stop(self) -> None:
        """Stop all members."""
        for replica in list(self.members.values()):
            await replica._loop.stop()
            await replica.stop()


async def applied(replica: Replica, after: int = 0) -> list[bytes]:
    """Read the store's entries that a member has committed."""
    log = ReplicatedLog(replica)
    taken: list[bytes] = []
    position = after
    while position < replica.last_data:
        async for batch in log.records(position):
            assert isinstance(batch, list), f"{batch} came instead of entries"
            taken.extend(record.data for record in batch)
            position = batch[-1].index
            if position >= replica.last_data:
                break
    return taken
