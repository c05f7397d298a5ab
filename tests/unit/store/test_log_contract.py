"""The logs that need no other program, held to what every log owes the store."""

from pathlib import Path

import pytest

from covey import limits
from manager.raft.replica import Replica
from manager.store.log.log import Log
from manager.store.log.replicated_log import ReplicatedLog
from tests.fakes.fake_log import FakeLog, FakeLogDisk
from tests.fakes.faulty_log import FaultyLog
from tests.support.store import log_contract
from tests.support.store.log_contract import Open
from tests.support.store.raft_group import Group
from tests.support.store.store_alone import open_log as open_alone

globals().update({name: test for name, test in vars(log_contract).items() if name.startswith("test_")})


class OfThree(ReplicatedLog):
    """The leader's log in a group of three, which ends with it."""

    def __init__(self, group: Group, leader: Replica) -> None:
        super().__init__(leader)
        self._group = group

    async def close(self) -> None:
        """Stop all three."""
        await self._group.stop()


async def of_three(group: Group) -> Log:
    """Create a group, or restart it."""
    if not group.memories:
        return OfThree(group, await group.form(3))
    for id in (1, 2, 3):
        await group.start(id)
    while (leader := await group.leader()).own.id != 1:  # its disk has the snapshots
        await leader.transfer(1)
    return OfThree(group, leader)


@pytest.fixture(params=["fake", "faulty", "sqlite", "memory", "three"])
def open_log(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Open:
    """Give a way to open a log that leads, again and again on the same disk."""
    disk, alone, group = FakeLogDisk(), Group(), Group()
    monkeypatch.setattr(limits, "raft_tick_ms", 10)

    async def make() -> Log:
        match request.param:
            case "sqlite":
                return await open_alone(tmp_path / "manager", "c1")
            case "memory":
                return ReplicatedLog(await alone.start(1, bootstrap=True))
            case "three":
                return await of_three(group)
            case made:
                log = FakeLog(disk)
                return FaultyLog(log) if made == "faulty" else log

    return make
