"""Standby copies and the trash where disk space is short, on real Btrfs."""

import asyncio
import errno
import os
import time
from collections.abc import Iterator
from contextlib import aclosing
from pathlib import Path
from unittest.mock import Mock

import pytest

from agent.volumes.io import subvolumes
from agent.volumes.node_trash import TrashPolicy
from covey import limits
from covey.errors import (
    ResourceExhausted,
)
from covey.io.waiting import cancel_and_wait
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.standby_bed import (
    MB,
    btrfs_bed,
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
from tests.support.faults.small_disk import run
from tests.support.runs.leftovers import prefix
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


def write_at(path: Path, megabytes: int, each_second: int) -> None:
    """Write at a steady rate. Time that was lost is not made up for."""
    block = os.urandom(MB)
    with path.open("wb", buffering=0) as file:
        for _ in range(megabytes):
            due_s = time.monotonic() + 1 / each_second
            assert file.write(block) == MB
            time.sleep(max(due_s - time.monotonic(), 0))


@pytest.fixture
def large(tmp_path: Path) -> Iterator[ContainerBed]:
    with btrfs_bed(tmp_path / "large", f"{prefix()}sl", tmp_path / "large.img", "1G") as bed:
        yield bed


@with_agents
async def test_a_file_of_half_the_disk_can_be_written_again(large: ContainerBed, b: ContainerBed) -> None:
    await task(b, "echo kept > /other/f", ["other"])
    await make_pass(b, large, ["other"])
    await task(large, "true")
    write_at(data_of(large) / "file", 500, 10_000)
    await take(large, b)
    watching = asyncio.create_task(large.runtime.standbys.run())
    try:
        (data_of(large) / "file").unlink()
        await asyncio.to_thread(write_at, data_of(large) / "file", 500, 50)
    finally:
        await cancel_and_wait(watching)
    assert (len(snapshots_of(large)), await standby_files(large, "other")) == (1, {"f": "kept"})


@with_agents
async def test_the_space_of_a_snapshot_shows_as_free_without_a_commit_by_the_clock(
    a: ContainerBed, b: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    def free() -> int:
        return subvolumes.total_and_free(volumes_of(a))[1]

    run("mount", "-o", "remount,commit=300", volumes_of(a))
    await task(a, "true")
    write_at(data_of(a) / "file", 60, 10_000)
    await take(a, b)
    (data_of(a) / "file").unlink()
    subvolumes.flush(volumes_of(a))
    monkeypatch.setattr(limits, "standby_free_percent", 100)
    before, watching = free(), asyncio.create_task(a.runtime.standbys.run())
    try:
        await wait_until_async("the space to be free", lambda: free() > before + 50 * MB)
    finally:
        await cancel_and_wait(watching)


@with_agents
async def test_a_volume_that_would_not_fit_twice_is_named(
    a: ContainerBed, b: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def unfit() -> str:
        subvolumes.flush(volumes_of(a))
        await a.runtime.standbys.second_copy.check()
        return a.runtime.standbys.second_copy.unfit

    await task(a, "true", ["db", "small", "plain"])
    write_at(data_of(a, "plain") / "file", 150, 10_000)
    await take(a, b, ["db", "small"])
    assert await unfit() == ""
    write_at(data_of(a) / "file", 110, 10_000)
    assert await unfit() == "", "its size is not measured again so soon"
    monkeypatch.setattr(limits, "standby_sizes_period_s", 0)
    assert await unfit() == "db"
    with monkeypatch.context() as patch:
        patch.setenv("PATH", "")
        assert await unfit() == "db", "a disk at rest needs no du"
    await a.runtime.standbys.release(["db"], "")
    assert await unfit() == ""
