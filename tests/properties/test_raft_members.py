"""Running Raft members under random crashes, partitions, and full or slow disks, while clients write and read.

Unlike the tests of the core, these run the real event loop, disk interface and snapshot transfer. So a seed repeats the
faults, but not the exact run.
"""

import asyncio
import os
from collections.abc import Awaitable
from random import Random

import msgspec
import pytest

from covey import errors, limits
from manager.raft.entry import EntryKind
from manager.raft.interfaces import RaftDisk, SavedSnapshot
from manager.raft.replica import Replica
from tests.fakes.faulty_disk import FaultyDisk
from tests.support.runs.campaign import in_campaign
from tests.support.store.raft_group import Group
from tests.support.waiting import wait_until_async

SEED = int(os.environ.get("COVEY_TEST_SEED", "1"))
STEPS = 60


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "raft_tick_ms", 5)
    monkeypatch.setattr("manager.raft.loop.raft_loop.RAFT_FULL_DISK_PAUSE_MS", 10)
    monkeypatch.setattr("manager.raft.loop.raft_loop.RAFT_PROPOSAL_OUTCOME_MS", 300)
    monkeypatch.setattr("manager.raft.loop.raft_loop.RAFT_READ_RETRY_MS", 50)
    monkeypatch.setattr(limits, "raft_read_timeout_s", 0.5)
    monkeypatch.setattr("manager.raft.replica.RAFT_TRANSFER_MS", 200)


def run(test: Awaitable[None]) -> None:
    async def bounded() -> None:
        async with asyncio.timeout(120):
            await test

    asyncio.run(bounded())


class StateMachine:
    """A member's replicated state machine: the list of the numbers written. It also saves snapshots."""

    def __init__(self, replica: Replica) -> None:
        self.replica = replica
        self.numbers: list[int] = []
        self.index = 0
        self.following = asyncio.create_task(self._follow())

    def __str__(self) -> str:
        return f"at {self.index} ({self.following.exception() if self.following.done() else 'runs'})"

    def is_current(self) -> bool:
        return self.index >= self.replica.last_data or bool(self.replica.ended)

    async def _follow(self) -> None:
        found = await self.replica.newest_snapshot()
        if found is not None:
            self._restore(found)
        since = 0
        try:
            async for batch in self.replica.committed_entries(self.index):
                if isinstance(batch, SavedSnapshot):
                    self._restore(batch)
                    continue
                data = [entry for entry in batch if entry.kind is EntryKind.DATA]
                self.numbers += [int(entry.data) for entry in data]
                self.index = data[-1].index if data else self.index
                since += len(data)
                if since > 30:
                    since = 0
                    await self._save()
        except errors.LogFailed:
            pass

    def _restore(self, found: SavedSnapshot) -> None:
        self.numbers = msgspec.msgpack.decode(b"".join(found.chunks), type=list[int])
        self.index = found.mark.index

    async def _save(self) -> None:
        try:
            await self.replica.save_snapshot(self.index, [msgspec.msgpack.encode(self.numbers)])
            await self.replica.compact(kept=5)
        except errors.ResourceExhausted:
            pass  # the disk is full; a later snapshot replaces this one


class World(Group):
    """Three members with their state machines, and the acknowledged writes."""

    def __init__(self, rng: Random) -> None:
        super().__init__(self._wrap_disk)
        self.rng = rng
        self.disks: list[FaultyDisk] = []
        self.machines: dict[int, StateMachine] = {}
        self.acknowledged: list[int] = []
        self.written = 0
        self.stopped = False

    def _wrap_disk(self, disk: RaftDisk) -> RaftDisk:
        self.disks.append(FaultyDisk(disk))
        return self.disks[-1]

    async def boot(self, id: int) -> None:
        """Start a member and its state machine."""
        self.machines[id] = StateMachine(await self.start(id))

    async def write(self) -> None:
        """Propose unique numbers, each to the first member that accepts it."""
        while not self.stopped:
            number = self.written
            self.written += 1
            for replica in list(self.members.values()):
                try:
                    await replica.propose([b"%d" % number])
                    self.acknowledged.append(number)
                    break
                except (errors.NotLeader, errors.ResourceExhausted):
                    continue  # surely not written
                except errors.Unavailable:
                    break  # perhaps written
            await asyncio.sleep(self.rng.uniform(0, 0.004))

    async def read(self) -> None:
        """Read from random members, and check that every earlier acknowledged write is visible."""
        while not self.stopped:
            known = list(self.acknowledged)
            id = self.rng.choice(list(self.members) or [0])
            replica, machine = self.members.get(id), self.machines.get(id)
            if replica is not None and machine is not None:
                try:
                    await replica.read()
                    await wait_until_async("the entries before a read", machine.is_current, 5)
                except errors.CoveyError:
                    continue
                if not replica.ended:
                    missing = set(known) - set(machine.numbers)
                    assert not missing, f"member {id} has read at {replica.applied} without {missing}"
            await asyncio.sleep(0.01)

    async def inject_fault(self) -> None:
        """Inject or heal one random fault."""
        match self.rng.randrange(8):
            case 0 if len(self.members) > 1:
                await self.kill(self.rng.choice(list(self.members)))
            case 1 | 2:
                for id in {1, 2, 3} - self.members.keys():
                    await self.boot(id)
            case 3:
                alone = self.rng.randrange(1, 4)
                self.network.partition([alone], [id for id in (1, 2, 3) if id != alone])
            case 4 | 5:
                self.network.heal()
            case 6:
                self.disks[-self.rng.randrange(1, 4)].full = True
            case _:
                for disk in self.disks:
                    disk.full, disk.slow_s = False, self.rng.choice([0.0, 0.0, 0.01])
        await asyncio.sleep(self.rng.uniform(0, 0.15))

    async def converge(self) -> None:
        """Heal all faults, and wait until the members converge."""
        self.network.heal()
        for disk in self.disks:
            disk.full, disk.slow_s = False, 0.0
        for id in {1, 2, 3} - self.members.keys():
            await self.boot(id)
        leader = await wait_until_async("a write after the faults", self._write_once, details=self.describe)
        await wait_until_async(
            "the members to converge",
            lambda: (
                all(m.applied == leader.applied for m in self.members.values())
                and len({tuple(m.numbers) for m in self.machines.values()}) == 1
            ),
            20,
            self.describe,
        )

    async def _write_once(self) -> Replica | None:
        """Return the leader that has committed a new number. One from before the healing may still be deposed."""
        leader = await self.leader()
        self.written += 1
        try:
            await leader.propose([b"%d" % (self.written - 1)])
        except (errors.NotLeader, errors.Unavailable):
            return None
        return leader

    def describe(self) -> str:
        """Describe the state of each member, for failure messages."""
        return "; ".join(
            f"{id}: {m.status()} applied {m.applied} failure {m.failure} machine {self.machines[id]}"
            for id, m in self.members.items()
        )


@pytest.mark.parametrize("seed", [SEED, in_campaign(SEED + 1), in_campaign(SEED + 2)])
def test_no_acknowledged_write_is_lost_and_no_read_is_stale(seed: int) -> None:
    async def test() -> None:
        world = World(Random(seed))
        await world.form(3)
        world.machines = {id: StateMachine(replica) for id, replica in world.members.items()}
        clients = [asyncio.create_task(work) for work in (*(world.write() for _ in range(4)), world.read())]
        for _ in range(STEPS):
            await world.inject_fault()
            for client in clients:
                if client.done():
                    await client
        world.stopped = True
        await world.converge()
        await asyncio.gather(*clients)
        numbers = world.machines[1].numbers
        assert len(numbers) == len(set(numbers)), "a number was written twice"
        assert set(world.acknowledged) <= set(numbers)
        assert len(world.acknowledged) > 20
        await world.stop()
        await asyncio.gather(*(machine.following for machine in world.machines.values()))

    run(test())
