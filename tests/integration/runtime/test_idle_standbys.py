"""What a standby at rest reads and writes, when it is confirmed, and which time its node answers, on real Btrfs."""

import asyncio
import itertools
import mmap
import os
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import pytest

from agent import disk_watcher
from agent.disk_watcher import DiskWatcher
from agent.volumes.io import subvolumes
from agent.volumes.io.snapshot_folders import SnapshotFolders
from agent.volumes.told_volumes import ToldVolumes
from covey import limits
from covey.io import host_mounts
from covey.io.waiting import cancel_and_wait
from covey.model.objects import Volume
from covey.v1 import objects_pb2
from covey.v1 import standbys_pb2 as pb
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.node_calls import call_bed
from tests.support.data.standby_bed import data_of, make_pass, promote, task, volumes_of, with_agents
from tests.support.faults.small_disk import mounted
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


def bytes_written(bed: ContainerBed) -> int:
    subvolumes.flush(volumes_of(bed))
    device = subprocess.check_output(["findmnt", "-no", "SOURCE", volumes_of(bed)], text=True).strip()
    return int(Path("/sys/block", Path(device).name, "stat").read_text().split()[6]) * 512


def changes(bed: ContainerBed) -> dict[Path, int]:
    """When each file of a node was last changed, also outside the disk of its volumes."""
    return {each: each.lstat().st_ctime_ns for each in (bed.directory / "state").rglob("*")}


@with_agents
async def test_idle_passes_write_to_neither_disk(a: ContainerBed, b: ContainerBed) -> None:
    async def after_passes(number: int) -> object:
        for _ in range(number):
            await a.runtime.standbys.take(pb.TakeSnapshot(names=["db"], sent_ns={"db": 1}, only_check=True))
            await make_pass(a, b)
        return [(changes(each), bytes_written(each)) for each in (a, b)]

    await task(a, "echo 1 > /db/f")
    await after_passes(1)  # the first reads, also those of this test, set times of access
    assert await after_passes(2) == await after_passes(10)


def test_the_check_of_disks_lets_an_idle_btrfs_rest(a: ContainerBed, monkeypatch: pytest.MonkeyPatch) -> None:
    volumes = volumes_of(a)
    watcher = DiskWatcher(volumes.parent, a.directory, lambda: "")

    def is_tried() -> bool:
        before = bytes_written(a)
        for sync in (False, True):
            watcher.check(sync=sync)
        return bytes_written(a) > before

    def kinds() -> list[str]:
        watcher.check(sync=False)
        return [each.kind for each in watcher.conditions()]

    assert [is_tried() for _ in range(3)] == [True, False, False]
    (volumes / ".used").write_bytes(os.urandom(disk_watcher.REST_BYTES))
    assert [is_tried() for _ in range(2)] == [True, False]
    with monkeypatch.context() as patch:
        patch.setattr(disk_watcher, "REST_MS", 0)
        assert is_tried()

    subprocess.run(["mount", "-o", "remount,bind,ro", volumes], check=True)
    assert kinds() == ["disk-unwritable"]
    subprocess.run(["mount", "-o", "remount,bind,rw", volumes], check=True)
    assert (kinds(), is_tried()) == ([], False)
    with (volumes / ".filler").open("wb") as filler, suppress(OSError):
        for offset in itertools.count(0, 2**20):
            os.posix_fallocate(filler.fileno(), offset, 2**20)
    assert kinds() == ["disk-full"]


async def answered_ns(bed: ContainerBed) -> int:
    return (await bed.runtime.standbys.read(["db"]))[0].equal_at_ns


def written_ns(bed: ContainerBed) -> int:
    """The time that an agent finds after a crash."""
    return SnapshotFolders(volumes_of(bed)).standbys()["db"].equal_at_ns


@with_agents
async def test_the_time_is_written_whenever_something_relies_on_it(
    a: ContainerBed, b: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def idle_pass() -> int:
        assert await make_pass(a, b) == 0
        at_ns = await answered_ns(b)
        assert written_ns(b) < at_ns
        return at_ns

    for row in "12":
        await task(a, f"echo {row} > /db/f")
        await make_pass(a, b)
        assert written_ns(b) == await answered_ns(b)
        await idle_pass()

    at_ns = await idle_pass()
    await call_bed(b, read_standbys=pb.ReadStandbys(names=["db"], durable=True))
    assert written_ns(b) == at_ns

    at_ns = await idle_pass()
    await b.restart()
    assert await answered_ns(b) == at_ns

    at_ns = await idle_pass()
    with monkeypatch.context() as patch:
        patch.setattr(limits, "standby_time_written_s", 0.5)
        watching = asyncio.create_task(b.runtime.standbys.run())
        await wait_until_async("the time to be written", lambda: written_ns(b) == at_ns)
        await cancel_and_wait(watching)

    at_ns = await idle_pass()
    await promote(b, not_before_ns=at_ns)
    assert written_ns(b) == at_ns

    at_ns = await idle_pass()
    await b.runtime.standbys.remove(["db"], keep=True)
    assert [each.note.files_ns for each in await b.runtime.trash.list()] == [at_ns]


@with_agents
async def test_a_time_that_goes_back_is_written_at_once(a: ContainerBed, b: ContainerBed) -> None:
    await task(a, "echo 1 > /db/f")
    for _ in range(2):
        await make_pass(a, b)
    id = (await b.runtime.standbys.read(["db"]))[0].snapshot_id
    await b.runtime.standbys.commit(pb.CommitStandbys(snapshot_id=id, expected={"db": id}, equal_at_ns=7))
    assert (written_ns(b), await answered_ns(b)) == (7, 7)


async def sent(a: ContainerBed, b: ContainerBed, names: Sequence[str]) -> pb.CompareSnapshots:
    """Make volumes whose ids are their names, and send each by itself. Returns the leader's next request."""
    told = ToldVolumes([Volume(each, name=each) for each in names], is_current=True)
    a.runtime.volumes.told = lambda: told
    await task(
        a, f"mkdir /{names[0]}/folder; echo 1 | tee /{'/f /'.join(names)}/f", names, volume_ids=tuple(names)
    )
    await a.runtime.volumes.report()  # its first reads set times of access
    for name in names:
        await make_pass(a, b, [name])
    return pb.CompareSnapshots(
        snapshot_ids={each.name: each.snapshot_id for each in await b.runtime.standbys.read(names)},
        expected={each: objects_pb2.VolumeMark(id=each) for each in names},
    )


async def unchanged(bed: ContainerBed, **request: object) -> list[str]:
    return list((await call_bed(bed, **request)).unchanged_volumes.names)


def confirmation(ids: dict[str, str], *sets: Sequence[str]) -> pb.ConfirmStandbys:
    request = pb.ConfirmStandbys()
    for names in sets:
        id = ids[names[0]]
        request.commits.add(snapshot_id=id, expected=dict.fromkeys(names, id), equal_at_ns=time.time_ns())
    return request


@with_agents
async def test_a_comparison_leaves_out_whatever_may_differ(a: ContainerBed, b: ContainerBed) -> None:
    names = ["covered", "idle", "unsynced", "mapped", "older", "other", "resent", "gone", "accepted"]
    request = await sent(a, b, names)
    assert await unchanged(a, compare_snapshots=request) == sorted(names)
    with (data_of(a, "mapped") / "f").open("r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
        memory[0] = ord("2")
        assert "mapped" not in await unchanged(a, compare_snapshots=request)
    request.expected["older"].stamp = 10**9
    request.expected["other"].id = "another"
    await a.runtime.standbys.take(pb.TakeSnapshot(names=["resent"]))
    subvolumes.destroy(data_of(a, "gone"))
    await a.runtime.volumes.accept_files("accepted")
    (data_of(a, "unsynced") / "f").write_text("2")
    with mounted(data_of(a, "covered") / "folder", "1m"):
        assert await unchanged(a, compare_snapshots=request) == ["idle"]
    await a.restart()
    assert await unchanged(a, compare_snapshots=request) == []


@with_agents
async def test_only_whole_sets_with_their_snapshot_are_confirmed(a: ContainerBed, b: ContainerBed) -> None:
    names = ["deleted", "idle", "newer", "one", "two"]
    ids = dict((await sent(a, b, names)).snapshot_ids)
    (data_of(a, "newer") / "f").write_text("2")
    await make_pass(a, b, ["newer"])
    subvolumes.destroy(volumes_of(b) / ".standby/deleted" / ids["deleted"] / "data")
    before, written = await b.runtime.standbys.read(names), changes(b)
    request = confirmation(ids, ["deleted"], ["idle"], ["newer"], ["one", "two"])
    assert await unchanged(b, confirm_standbys=request) == ["idle"]
    before[1].equal_at_ns = request.commits[1].equal_at_ns
    assert (await b.runtime.standbys.read(names), changes(b)) == (before, written)


@with_agents
async def test_more_idle_volumes_need_no_more_reads_of_the_mount_table(
    a: ContainerBed, b: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    reads, read_bytes = list[Path](), Path.read_bytes

    async def count(names: list[str]) -> int:
        ids = {each: whole.snapshot_ids[each] for each in names}
        reads.clear()
        compare = pb.CompareSnapshots(snapshot_ids=ids, expected=whole.expected)
        assert await unchanged(a, compare_snapshots=compare) == names
        assert await unchanged(b, confirm_standbys=confirmation(ids, *([each] for each in names))) == names
        a.runtime.volumes.note_writers(names)
        await a.runtime.volumes.report()
        return reads.count(Path("/proc/self/mountinfo"))

    whole = await sent(a, b, names := ["v1", "v2", "v3", "v4"])
    (fstab := a.directory / "fstab").write_text(f"/dev/sdb {volumes_of(a)} btrfs nofail\n")
    monkeypatch.setattr(host_mounts, "FSTAB", fstab)
    monkeypatch.setattr(Path, "read_bytes", lambda path: reads.append(path) or read_bytes(path))
    assert await count(names[:1]) == await count(names) > 0
