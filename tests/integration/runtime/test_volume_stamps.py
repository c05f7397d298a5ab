"""Under a manager of 0.8.0, a source that has gone back in time is noticed, and nothing else is. On real Btrfs."""

import shutil
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.volumes.io import subvolumes
from agent.volumes.node_volumes import VolumeRecord
from agent.volumes.volume_errors import VolumeLost
from agent.volumes.volume_stamps import VolumeStamps
from covey import limits
from covey.errors import NotFound
from covey.v1 import standbys_pb2 as pb
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.node_volumes import END, member, undated_report
from tests.support.data.standby_bed import (
    data_of,
    demote,
    files_in,
    make_pass,
    pieces,
    promote,
    snapshots_of,
    standby_files,
    take,
    task,
    trashed,
    volumes_of,
    with_agents,
)
from tests.support.faults.disk_images import place_for_disks, take_image
from tests.support.faults.small_disk import run

pytestmark = pytest.mark.root
ARCHIVE = member("f", b"new") + END
OPTIONS = "loop,noatime,commit=300"  # neither a reader nor the clock commits a transaction


@pytest.fixture
def disk(a: ContainerBed, tmp_path: Path) -> Iterator[Path]:
    """The disk of the volumes of `a`, of which images can be taken."""
    with place_for_disks(tmp_path / "below", "1G") as below:
        run("truncate", "-s", "300M", file := below / "a.img")
        run("mkfs.btrfs", "-q", file)
        run("mount", "-o", OPTIONS, file, volumes_of(a))
        yield file


async def boot_on(bed: ContainerBed, image: Path) -> None:
    await bed.stop_agent()
    run("umount", volumes_of(bed))
    run("mount", "-o", OPTIONS, image, volumes_of(bed))
    await bed.start_agent()


async def send(source: ContainerBed, target: ContainerBed, text: str) -> int:
    """Write, make a pass, and return the stamp that the standby has then."""
    await task(source, f"echo {text} > /db/f")
    await make_pass(source, target)
    (held,) = await target.runtime.standbys.read(["db"])
    assert held.stamp_ns > 0
    return held.stamp_ns


async def compare(bed: ContainerBed, sent_ns: int, **request: Any) -> pb.TakenSnapshot:
    request = {"names": ["db"], "sent_ns": {"db": sent_ns}, "only_check": True, **request}
    return await bed.runtime.standbys.take(pb.TakeSnapshot(**request))


def turn_the_clock_back(monkeypatch: pytest.MonkeyPatch) -> None:
    real = time.time_ns
    monkeypatch.setattr(time, "time_ns", lambda: real() - 86_400 * 10**9)


@with_agents
async def test_an_old_disk_is_noticed_until_its_files_are_accepted(
    a: ContainerBed, b: ContainerBed, disk: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await send(a, b, "1")
    old = take_image(disk, "old.img")
    sent_ns = await send(a, b, "2")
    await boot_on(a, old)
    alarm, before = pb.TakenSnapshot(gone_back=["db"]), files_in(volumes_of(a))
    with monkeypatch.context() as patch:
        patch.setattr(limits, "standby_free_percent", 100)
        assert await compare(a, sent_ns) == alarm
        assert await compare(a, sent_ns, only_check=False) == alarm
        assert await compare(a, sent_ns, names=["absent", "db"]) == alarm
    assert files_in(volumes_of(a)) == before
    await task(a, "echo 3 > /db/f")
    await a.restart()
    assert await compare(a, sent_ns) == alarm
    shutil.rmtree(volumes_of(a).with_name("agent") / "stamps")  # as if the whole host had gone back
    turn_the_clock_back(monkeypatch)
    await a.runtime.volumes.accept_files("db")
    await a.restart()
    assert await compare(a, sent_ns) == pb.TakenSnapshot()
    assert await send(a, b, "4") > sent_ns
    assert (await standby_files(b), await trashed(b)) == ({"f": "4"}, [("replace-standby", {"f": "2"})])


@with_agents
async def test_no_power_cut_raises_the_alarm(
    a: ContainerBed, b: ContainerBed, disk: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def cut_and_advance(*arguments: Any) -> int:
        cuts.append((take_image(disk, "before.img"), sent_ns))
        return advance(*arguments)

    sent_ns, advance, cuts = await send(a, b, "1"), VolumeStamps.advance, list[tuple[Path, int]]()
    (data_of(a) / "f").write_text("2")
    with monkeypatch.context() as patch:
        patch.setattr(VolumeStamps, "advance", cut_and_advance)
        (volume,) = (await take(a, b)).volumes
    cuts.append((take_image(disk, "after.img"), volume.stamp_ns))
    assert len(cuts) == 2
    for image, known_ns in cuts:
        await boot_on(a, image)
        assert files_in(data_of(a)) == {"f": "2"}, "the files are on the disk before their stamp"
        assert await compare(a, known_ns) == pb.TakenSnapshot()


@pytest.mark.parametrize(("copy", "gone_back"), [("old", ["db"]), ("new", [])])
@with_agents
async def test_a_new_disk_has_the_stamp_that_was_copied_to_it(
    a: ContainerBed, b: ContainerBed, disk: Path, tmp_path: Path, copy: str, gone_back: list[str]
) -> None:
    await send(a, b, "1")
    run("cp", "-a", volumes_of(a), tmp_path / "old")
    sent_ns = await send(a, b, "2")
    await a.stop_agent()
    run("cp", "-a", volumes_of(a), tmp_path / "new")
    run("umount", volumes_of(a))
    run("truncate", "-s", "300M", image := disk.with_name("new.img"))
    run("mkfs.btrfs", "-q", image)
    run("mount", "-o", "loop", image, volumes_of(a))
    run("cp", "-a", f"{tmp_path / copy}/.", volumes_of(a))
    await a.start_agent()
    assert await compare(a, sent_ns) == pb.TakenSnapshot(gone_back=gone_back)
    assert not subvolumes.is_subvolume(data_of(a))
    assert list((await compare(a, sent_ns, only_check=False)).gone_back) == gone_back
    assert subvolumes.is_subvolume(data_of(a)) == (copy == "new")


@with_agents
async def test_a_source_without_its_snapshots_raises_no_alarm(a: ContainerBed, b: ContainerBed) -> None:
    sent_ns = await send(a, b, "1")
    await a.runtime.standbys.release(["db"], "")
    assert snapshots_of(a) == []
    assert (await compare(a, sent_ns, only_check=False)).volumes[0].stamp_ns > sent_ns


@pytest.mark.parametrize("change", ["restore", "revert", "trash", "accept", "empty", "create", "move"])
@with_agents
async def test_what_the_user_asks_for_is_the_newest_even_on_an_old_disk_with_a_slow_clock(
    a: ContainerBed, b: ContainerBed, disk: Path, change: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    await a.runtime.volumes.create(VolumeRecord("db"))
    if change != "move":
        await task(a, "echo 0 > /db/f")
        await a.runtime.volumes.restore("db", pieces(ARCHIVE), None)
    await make_pass(a, b)
    old = take_image(disk, "old.img")
    sent_ns = await send(a, b, "2")
    await boot_on(a, old)
    turn_the_clock_back(monkeypatch)
    volumes = a.runtime.volumes
    if change in ("accept", "empty"):
        shutil.rmtree(data_of(a).parent)
        with pytest.raises(VolumeLost):
            await compare(a, 0)
    match change:
        case "restore":
            await volumes.restore("db", pieces(ARCHIVE), None)
        case "revert":
            await volumes.revert("db", (await volumes.set_aside(["db"]))[0].id, None)
        case "trash":
            await volumes.remove("db", 0)
            await volumes.restore_trashed("db", (await a.runtime.trash.list())[-1].number, 0)
        case "accept":
            data_of(a).mkdir(parents=True)
            (data_of(a) / "f").touch()
            await volumes.accept_files("db")
        case "empty":
            await task(a, "true", starts_empty=True)
        case "create":
            await volumes.remove("db", 0)
            with pytest.raises(NotFound):
                await compare(a, 0)
            await task(a, "true")
        case _:
            await volumes.receive("db", pieces(ARCHIVE), 0, {})
    await boot_on(a, take_image(disk=old, name="cut.img"))
    assert await compare(a, sent_ns + 1) == pb.TakenSnapshot()


@with_agents
async def test_a_promoted_volume_is_ahead_of_its_source_and_of_its_nodes_past(
    a: ContainerBed, b: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    sent_ns = await send(a, b, "1")
    turn_the_clock_back(monkeypatch)
    for source, target in ((b, a), (a, b)):
        await promote(source)
        await demote(target)
        assert await compare(source, sent_ns + 1) == pb.TakenSnapshot()
        sent_ns, earlier_ns = await send(source, target, "2"), sent_ns
        assert sent_ns > earlier_ns


@with_agents
async def test_a_stamp_causes_no_report_and_an_unchanged_volume_gets_none(
    a: ContainerBed, b: ContainerBed
) -> None:
    data_of(a).mkdir(parents=True)  # without a record, as the first releases made them
    (data_of(a) / "f").touch()
    await make_pass(a, b)
    before, stamps = await undated_report(a.runtime.volumes), list[int]()
    a.runtime.volumes.changed.clear()
    for text in "12":
        (data_of(a) / "f").write_text(text)
        await make_pass(a, b)
        stamps.append((await b.runtime.standbys.read(["db"]))[0].stamp_ns)
    assert (await take(a, b)).unchanged
    assert stamps[0] < stamps[1] == int(data_of(a).with_name("stamp").read_text())
    assert not a.runtime.volumes.changed.is_set()
    assert await undated_report(a.runtime.volumes) == before
