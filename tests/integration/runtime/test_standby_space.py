"""Standby copies and the trash where disk space is short, on real Btrfs."""

import asyncio
import errno
import os
from contextlib import aclosing
from unittest.mock import Mock

import pytest

from agent.volumes.io import subvolumes
from agent.volumes.node_trash import TrashPolicy
from covey import limits
from covey.errors import (
    ResourceExhausted,
)
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.standby_bed import (
    MB,
    data_of,
    files_in,
    make_pass,
    snapshots_of,
    standby_files,
    take,
    task,
    trashed,
    volumes_of,
    with_agents,
    write,
)
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


@with_agents
async def test_snapshots_fill_neither_disk(
    a: ContainerBed, b: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    def leave(bed: ContainerBed, megabytes: int) -> None:
        subvolumes.flush(volumes_of(bed))
        free = subvolumes.total_and_free(volumes_of(bed))[1]
        monkeypatch.setattr(limits, "standby_free_bytes_max", free - megabytes * MB)

    monkeypatch.setattr(limits, "standby_free_percent", 100)
    leave(a, 100)
    await task(a, "echo 1 > /db/f")
    await make_pass(a, b)
    write(data_of(a) / "large", 30)
    (volume,) = (await take(a, b)).volumes
    leave(b, 10)
    with pytest.raises(ResourceExhausted, match="leave to tasks"):
        await b.runtime.standbys.receive(volume, a.runtime.standbys.send(volume))
    assert (len(snapshots_of(b)), await standby_files(b)) == (1, {"f": "1"})
    leave(b, 10)
    with pytest.raises(ResourceExhausted, match="cannot spare"):
        await b.runtime.standbys.receive(volume, a.runtime.standbys.send(volume))
    leave(b, 50)
    await b.runtime.standbys.receive(volume, a.runtime.standbys.send(volume))

    leave(a, 15)
    watching = asyncio.create_task(a.runtime.standbys.run())
    async with aclosing(a.runtime.standbys.send(volume)) as stalled:
        await anext(stalled)
        write(data_of(a) / "large", 30)  # the snapshot keeps the old blocks
        await wait_until_async("the snapshots to go", lambda: not snapshots_of(a))
        with pytest.raises(ResourceExhausted):
            _ = [each async for each in stalled]
    watching.cancel()
    monkeypatch.undo()
    await make_pass(a, b)
    assert await standby_files(b) == files_in(data_of(a))


@with_agents
async def test_space_is_taken_before_btrfs_has_committed_it(a: ContainerBed) -> None:
    subvolumes.flush(volumes_of(a))
    before = subvolumes.total_and_free(volumes_of(a))[1]
    with (volumes_of(a) / ".much").open("wb") as much:
        for number in range(40):
            os.posix_fallocate(much.fileno(), number * MB, MB)
        assert subvolumes.total_and_free(volumes_of(a))[1] <= before - 39 * MB


@with_agents
async def test_the_trash_deletes_no_more_than_a_btrfs_lacks(a: ContainerBed) -> None:
    names = ["v1", "v2", "v3"]
    await task(a, "true", names)
    for name in names:
        write(data_of(a, name) / "large", 30)
        await a.runtime.volumes.remove(name, a.runtime.volumes.uses(name))
    subvolumes.flush(volumes_of(a))
    total, free = subvolumes.total_and_free(volumes_of(a))
    a.runtime.trash.policy = TrashPolicy(high_percent=100 - (free + 15 * MB) * 100 // total)
    await a.runtime.trash.collect()
    assert [each.note.name for each in await a.runtime.trash.list()] == names[1:]


@pytest.mark.parametrize("cause", ["remove-standby", "replace-standby"])
@pytest.mark.parametrize("trash", ["above its threshold", "off"])
@with_agents
async def test_only_a_trash_that_is_off_refuses_a_standby(
    a: ContainerBed, b: ContainerBed, cause: str, trash: str
) -> None:
    await task(a, "echo last > /db/f")
    await make_pass(a, b)
    b.runtime.trash.policy = TrashPolicy(retention_ns=0) if trash == "off" else TrashPolicy(high_percent=1)
    if cause == "remove-standby":
        await b.runtime.standbys.remove(["db"], keep=True)
    else:
        await a.runtime.volumes.remove("db", a.runtime.volumes.uses("db"))
        await task(a, "true")
        await make_pass(a, b)
    assert await trashed(b) == ([] if trash == "off" else [(cause, {"f": "last"})])
    await b.runtime.trash.collect()
    assert await trashed(b) == []


@with_agents
async def test_a_standby_stays_if_the_disk_is_too_full_for_an_entry(
    a: ContainerBed, b: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    await task(a, "echo last > /db/f")
    await make_pass(a, b)
    monkeypatch.setattr(b.runtime.trash.folders, "put", Mock(side_effect=OSError(errno.ENOSPC, "full")))
    with pytest.raises(ResourceExhausted):
        await b.runtime.standbys.remove(["db"], keep=True)
    assert await standby_files(b) == {"f": "last"}
