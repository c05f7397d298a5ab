"""A node mounts, saves and sends only the volumes that it was told. With real containers and directories."""

import os
import shutil
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from agent.volumes.node_volumes import VolumeRecord
from agent.volumes.told_volumes import ToldVolumes
from agent.volumes.volume_errors import VolumeAwaited, VolumeLost
from agent.volumes.volume_records import VolumeRecords
from agent.volumes.volumes import Volumes
from covey.errors import FailedPrecondition, Unavailable
from covey.io.host_mounts import HostMounts
from covey.model.assignments import ReportedTrash, ReportedVolume, VolumeVerdict
from covey.model.objects import Advice, Fork, Retirement, Volume, VolumeMark, VolumeOperation
from covey.model.states import OperationKind, VolumeFault, VolumeState
from covey.model.volume_marks import AS_RESTORED, SNAPSHOT_STEP, mark_of
from covey.v1 import objects_pb2
from covey.v1 import standbys_pb2 as pb
from covey.v1.volumes_pb2 import BackUpVolume, CreateVolume, RemoveVolumes
from covey.wire.codec import to_message
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.node_calls import call_bed
from tests.support.data.node_volumes import ARCHIVE, bound
from tests.support.data.standby_bed import (
    data_of,
    files_in,
    make_pass,
    pieces,
    start,
    task,
    trashed,
    volumes_of,
    with_agents,
)
from tests.support.faults.small_disk import immutable, run

pytestmark = pytest.mark.root
NEW = Volume("one", name="db")
SUCCESSOR = Volume("two", name="db")


class Killed(BaseException):
    """Ends a step as the end of the process would."""


def tell(bed: ContainerBed, *volumes: Volume, is_current: bool = True) -> None:
    told = ToldVolumes(volumes, is_current=is_current)
    bed.runtime.volumes.told = lambda: told


async def directory(bed: ContainerBed) -> ReportedVolume:
    (found,) = (await bed.runtime.volumes.report()).volumes
    return found


async def mark(bed: ContainerBed) -> VolumeMark | None:
    return (await directory(bed)).mark


async def entries(bed: ContainerBed) -> tuple[ReportedTrash, ...]:
    trash = (await bed.runtime.volumes.report()).trash
    assert trash is not None
    return trash.entries


async def faults(bed: ContainerBed) -> list[VolumeFault]:
    return [each.fault for each in (await bed.runtime.volumes.report()).faults]


async def written(bed: ContainerBed, text: str, volume: Volume = NEW) -> Volume:
    """Have a task write, and tell the volume as the managers store it after the next report."""
    tell(bed, volume)
    await task(bed, f"echo {text} > /db/f", volume_ids=(volume.id,))
    bed.runtime.volumes.note_writers(["db"])
    found = await directory(bed)
    assert found.mark is not None
    stored = replace(volume, state=VolumeState.READY, is_marked=True, stamp=found.mark.stamp)
    tell(bed, stored)
    return stored


def retired(volume: Volume, **how: Any) -> Volume:
    return replace(volume, state=VolumeState.OLD, retirement=Retirement(**how), left_ns=7)


def message(volume: Volume) -> objects_pb2.VolumeMark:
    return to_message(mark_of(volume), objects_pb2.VolumeMark)


async def boot_on(bed: ContainerBed, copy: Path) -> None:
    await bed.stop_agent()
    run("rm", "-r", data_of(bed).parent)
    run("cp", "-a", copy, data_of(bed).parent)
    await bed.start_agent()


@with_agents
async def test_an_old_disk_is_not_mounted_saved_sent_or_stamped(a: ContainerBed, tmp_path: Path) -> None:
    first = await written(a, "1")
    run("cp", "-a", data_of(a).parent, tmp_path / "old")
    volume = await written(a, "2", first)
    assert (first.stamp, volume.stamp) == (1, 2)
    run("cp", "-a", data_of(a).parent, tmp_path / "right")
    await boot_on(a, tmp_path / "old")
    tell(a, first, is_current=False)  # the agent's database is as old
    with pytest.raises(VolumeAwaited, match="no manager has confirmed volume db"):
        await task(a, "true", volume_ids=("one",))
    assert not (await a.runtime.volumes.report()).is_compared
    tell(a, volume)
    for ids in (("one",), ()):
        with pytest.raises(VolumeLost, match="older files"):
            await task(a, "true", volume_ids=ids)
    with pytest.raises(VolumeLost, match="older files"):
        await call_bed(a, back_up_volume=BackUpVolume(name="db", expected=message(volume)))
    with pytest.raises(VolumeLost, match="older files"):
        await a.runtime.standbys.take(pb.TakeSnapshot(names=["db"], expected={"db": message(volume)}))
    a.runtime.volumes.note_writers(["db"])
    report = await a.runtime.volumes.report()
    assert report.faults == (VolumeVerdict(mark_of(volume), VolumeFault.GONE_BACK),)
    assert (await mark(a), files_in(data_of(a))) == (mark_of(first), {"f": "1"})
    await boot_on(a, tmp_path / "right")
    tell(a, volume)
    assert await faults(a) == []
    await task(a, "grep 2 /db/f", volume_ids=("one",))


@with_agents
async def test_a_current_copy_on_a_new_disk_raises_no_alarm(a: ContainerBed, tmp_path: Path) -> None:
    volume = await written(a, "1")
    run("cp", "-a", data_of(a).parent, tmp_path / "copy")
    await boot_on(a, tmp_path / "copy")
    tell(a, volume)
    assert await faults(a) == []
    await task(a, "grep 1 /db/f", volume_ids=("one",))
    await boot_on(a, tmp_path / "copy")  # the disk that it has left, even before the next stamp
    tell(a, volume)
    assert await faults(a) == [VolumeFault.VANISHED]


@with_agents
async def test_only_a_new_volume_gets_a_directory(a: ContainerBed) -> None:
    tell(a, replace(NEW, state=VolumeState.READY))
    with pytest.raises(VolumeLost, match="vanished"):
        await task(a, "true", volume_ids=("one",))
    with pytest.raises(Unavailable, match="with the id other is no longer on this node"):
        await task(a, "true", volume_ids=("other",))
    assert (await faults(a), data_of(a).parent.exists()) == ([VolumeFault.VANISHED], False)
    await task(a, "true", ["plain"])
    assert await mark(a) == VolumeMark("", 0, (await directory(a)).created_ns)


@pytest.mark.parametrize("state", [VolumeState.BUSY, VolumeState.IN_DOUBT, VolumeState.OLD])
@with_agents
async def test_a_task_waits_while_its_volume_is_not_usable(a: ContainerBed, state: VolumeState) -> None:
    tell(a, replace(await written(a, "1"), state=state))
    with pytest.raises(VolumeLost):
        await task(a, "true", volume_ids=("one",))


@pytest.mark.parametrize("step", ["record", "rename", "files"])
@with_agents
async def test_a_kill_while_a_volume_is_made_leaves_none_without_its_mark(
    a: ContainerBed, step: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def die(*_: object, **__: object) -> None:
        raise Killed

    tell(a, NEW)
    owner, name = {"record": (VolumeRecords, "_write"), "rename": (os, "rename"), "files": (Volumes, "fill")}[
        step
    ]
    with monkeypatch.context() as patch:
        patch.setattr(owner, name, die)
        with pytest.raises(Killed):
            await task(a, "true", volume_ids=("one",))
    await a.restart()
    left = (await a.runtime.volumes.report()).volumes
    assert [each.mark for each in left] == [mark_of(NEW)] * (step == "files")
    assert (await written(a, "1")).stamp == 1


@with_agents
async def test_a_directory_of_the_first_release_is_marked_if_it_is_the_one(a: ContainerBed) -> None:
    data_of(a).mkdir(parents=True)
    (data_of(a) / "f").touch()
    data_of(a).with_name("stamp").write_text(f"{2**62}\n")
    found = await directory(a)
    volume = replace(NEW, state=VolumeState.READY, created_ns=found.created_ns, generation=3, stamp=2**62)
    for wrong, fault in (
        (replace(volume, created_ns=1), VolumeFault.REPLACED),
        (replace(volume, origin="other"), VolumeFault.REPLACED),
        (replace(volume, is_marked=True), VolumeFault.REPLACED),
        (replace(volume, stamp=2**62 + 1), VolumeFault.GONE_BACK),
    ):
        tell(a, wrong)
        assert (await faults(a), await directory(a)) == ([fault], found)
    tell(a, volume)
    assert found.is_written
    assert await directory(a) == replace(found, mark=mark_of(volume))


@with_agents
async def test_a_disk_that_takes_no_write_skips_the_stamp_but_not_the_backup(a: ContainerBed) -> None:
    volume = await written(a, "1")
    with immutable(data_of(a).parent):
        a.runtime.volumes.note_writers(["db"])
        assert await mark(a) == mark_of(volume)
        assert await a.runtime.volumes.require_marks({"db": mark_of(volume)}, stamp=9) == [mark_of(volume)]
    for stamp in (9, 10):
        raised = await a.runtime.volumes.require_marks({"db": mark_of(volume)}, stamp=9)
        assert raised == [VolumeMark("one", 0, stamp)]


@with_agents
async def test_restored_files_are_above_the_disk_the_record_and_the_series(a: ContainerBed) -> None:
    volume, volumes = replace(await written(a, "1"), generation=2, stamp=50), a.runtime.volumes
    tell(a, volume)
    assert await faults(a) == [VolumeFault.GONE_BACK]
    await volumes.restore("db", pieces(ARCHIVE), None)
    assert (await mark(a), await faults(a)) == (VolumeMark("one", 3, 51), [])
    with pytest.raises(FailedPrecondition, match="just been restored"):
        await volumes.require_marks({"db": mark_of(volume)})
    (replaced,) = await entries(a)
    await volumes.revert("db", (await volumes.set_aside(["db"]))[0].id, None)
    assert await mark(a) == VolumeMark("one", 4, 52)
    assert (await volumes.report()).volumes[0].source == replaced.mark is not None
    await volumes.restore("db", pieces(ARCHIVE), None, mark=VolumeMark("other", 1, 99))
    assert await mark(a) == VolumeMark("other", 5, 100)
    assert (await volumes.report()).volumes[0].source is None
    assert {each.volume_id for each in await entries(a)} == {"one"}


@with_agents
async def test_accepted_files_lose_their_id(a: ContainerBed) -> None:
    await written(a, "1")
    shutil.rmtree(data_of(a))
    assert await faults(a) == [VolumeFault.VANISHED]
    data_of(a).mkdir()
    (data_of(a) / "f").touch()
    with pytest.raises(FailedPrecondition, match="older than the cluster"):
        await call_bed(a, create_volume=CreateVolume(name="db", accept_files=True))
    answer = await call_bed(a, create_volume=CreateVolume(name="db", accept_files=True, will_choose=True))
    assert (answer.volumes.volumes[0].mark.id, await faults(a)) == ("", [VolumeFault.REPLACED])


@with_agents
async def test_a_removal_is_repeated_until_the_managers_have_stored_it(a: ContainerBed) -> None:
    volume = await written(a, "1")
    await call_bed(a, remove_volumes=RemoveVolumes(names=["db"]))
    await a.restart()
    tell(a, volume)
    for _ in range(2):
        report = await a.runtime.volumes.report()
        assert (report.removed_ids, report.faults) == (("one",), ())
    tell(a)
    await a.runtime.volumes.report()
    tell(a, volume)  # as by a restored cluster
    assert await faults(a) == [VolumeFault.VANISHED]
    await call_bed(a, remove_volumes=RemoveVolumes(names=["db"]))
    assert (await a.runtime.volumes.report()).removed_ids == ("one",)


@with_agents
async def test_an_old_volume_goes_to_the_trash_after_its_container_and_before_its_successor(
    a: ContainerBed,
) -> None:
    old = retired(volume := await written(a, "1"), is_permanent=True)
    id = await start(a, "sleep 600", volume_ids=("one",))
    tell(a, old, SUCCESSOR)
    with pytest.raises(VolumeAwaited, match="a container still has them"):
        await task(a, "true", volume_ids=("two",))
    report = await a.runtime.volumes.report()
    assert (report.retired_ids, report.faults, await trashed(a)) == ((), (), [])
    await a.runtime.remove(id)
    a.runtime.volumes.changed.clear()
    a.runtime.volumes.note_writers(["db"])
    assert a.runtime.volumes.changed.is_set()
    await task(a, "test ! -e /db/f", volume_ids=("two",))
    report = await a.runtime.volumes.report()
    assert (report.retired_ids, await mark(a)) == (("one",), VolumeMark("two", 0, 1))
    (entry,) = await entries(a)
    assert (entry.volume_id, entry.files_ns, entry.is_permanent) == ("one", 7, True)
    assert await trashed(a) == [("remove-old-copy", {"f": "1"})]
    await call_bed(a, remove_volumes=RemoveVolumes(names=["db"]))
    tell(a, old)  # the assignments that end the retirement are late
    await a.runtime.volumes.restore_trashed(
        "db", (await a.runtime.trash.list())[0].number, a.runtime.volumes.uses("db")
    )
    assert (await mark(a), files_in(data_of(a))) == (mark_of(volume), {"f": "1"})


@with_agents
async def test_a_new_volume_never_takes_the_unmarked_directory_of_an_old_one(a: ContainerBed) -> None:
    await task(a, "echo 1 > /db/f")
    tell(a, replace(NEW, state=VolumeState.OLD), SUCCESSOR)
    with pytest.raises(VolumeLost, match="replaced"):
        await task(a, "true", volume_ids=("two",))
    tell(a, retired(replace(NEW, created_ns=1), unsent_since_ns=5), SUCCESSOR)
    await task(a, "test ! -e /db/f", volume_ids=("two",))
    (entry,) = await a.runtime.trash.list()
    assert (entry.note.pinned, files_in(entry.files)) == (True, {"f": "1"})


@with_agents
async def test_a_vanished_volume_makes_way_for_an_empty_one(a: ContainerBed) -> None:
    volume = await written(a, "1")
    run("rm", "-r", data_of(a).parent)
    assert (await mark(a), await faults(a)) == (VolumeMark("one"), [VolumeFault.VANISHED])
    tell(a, retired(volume, is_permanent=True), SUCCESSOR)
    await task(a, "true", volume_ids=("two",))
    assert (await mark(a), await faults(a), await trashed(a)) == (mark_of(SUCCESSOR), [], [])


@with_agents
async def test_removing_a_retired_volume_lets_its_entry_expire(a: ContainerBed) -> None:
    tell(a, retired(await written(a, "1"), unsent_since_ns=5))
    assert (await a.runtime.volumes.report()).retired_ids == ("one",)
    (entry,) = await a.runtime.trash.list()
    assert (entry.note.cause, entry.note.stays) == ("unsent-writes", True)
    removed = (await call_bed(a, remove_volumes=RemoveVolumes(names=["db"]))).removed
    assert (removed.names, [each.id for each in removed.trashed]) == (["db"], [entry.id])
    assert [each.note.stays for each in await a.runtime.trash.list()] == [False]


@with_agents
async def test_a_volume_with_options_is_retired_in_place(a: ContainerBed, tmp_path: Path) -> None:
    await a.runtime.volumes.create(
        VolumeRecord("db", {"com.docker.stack.namespace": "shop"}, bound(tmp_path))
    )
    tell(a, retired(NEW))
    report = await a.runtime.volumes.report()
    assert report.retired_ids == ("one",)
    assert [(each.mark and each.mark.id, each.stack) for each in report.volumes] == [("one", "shop")]


@with_agents
async def test_a_retired_directory_says_whether_it_has_more_than_its_snapshot(
    a: ContainerBed, b: ContainerBed
) -> None:
    volume = await written(a, "1")
    await make_pass(a, b)
    assert a.runtime.volumes.is_as_sent("db")
    await a.runtime.volumes.raise_stamp("db")
    (data_of(a) / "unsent").touch()
    assert not a.runtime.volumes.is_as_sent("db")
    tell(a, replace(retired(volume), was_in_use=True, retirement=Retirement(1, is_permanent=True)))
    await a.runtime.volumes.report()
    assert [each.mark for each in await entries(a)] == [VolumeMark("one", 0, SNAPSHOT_STEP + 2)]


@with_agents
async def test_a_directory_that_is_unchanged_since_a_backup_goes_no_further_than_that(
    a: ContainerBed,
) -> None:
    volume = await written(a, "1")
    for stamp in (10, 20):
        await a.runtime.volumes.require_marks({"db": mark_of(volume)}, stamp=stamp)
    tell(a, replace(retired(volume, is_permanent=True), was_in_use=True))
    await a.runtime.volumes.report()
    assert [each.mark for each in await entries(a)] == [VolumeMark("one", 0, 10)]


@with_agents
async def test_a_directory_with_a_write_since_its_backup_goes_beyond_that(a: ContainerBed) -> None:
    volume = await written(a, "1")
    await a.runtime.volumes.require_marks({"db": mark_of(volume)}, stamp=10)
    (data_of(a) / "unsaved").touch()
    tell(a, replace(retired(volume, is_permanent=True), was_in_use=True))
    await a.runtime.volumes.report()
    assert [each.mark for each in await entries(a)] == [VolumeMark("one", 0, 11)]


@with_agents
async def test_a_directory_says_that_it_is_unchanged_since_its_restore(a: ContainerBed) -> None:
    volume = await written(a, "1")
    await a.runtime.volumes.restore("db", pieces(ARCHIVE), None, keep=False)
    tell(a, replace(retired(volume, is_permanent=True), generation=1, was_in_use=True))
    await a.runtime.volumes.report()
    assert [each.mark for each in await entries(a)] == [VolumeMark("one", 1, AS_RESTORED)]


@with_agents
async def test_the_files_that_a_restore_has_replaced_are_needed_until_it_ends(a: ContainerBed) -> None:
    volume = await written(a, "1")
    await a.runtime.volumes.restore("db", pieces(ARCHIVE), None)
    (entry,) = await a.runtime.trash.list()
    volume = replace(volume, generation=1, forks=(Fork(to=VolumeMark("one", 1), left=VolumeMark("one")),))
    undoable = VolumeOperation(kind=OperationKind.RESTORE, undo=Advice())
    for state, is_needed in (({"operation": undoable}, True), ({"awaits_dump": True}, True), ({}, False)):
        tell(a, replace(volume, **state))
        assert a.runtime.trash.is_needed(entry.note) is is_needed


@with_agents
async def test_moved_and_promoted_files_get_the_mark_of_the_call(a: ContainerBed, b: ContainerBed) -> None:
    volume = await written(a, "1")
    await make_pass(a, b)
    assert (await b.runtime.standbys.read(["db"]))[0].stamp_ns == SNAPSHOT_STEP
    request = pb.PromoteStandbys(names=["db"], marks={"db": message(replace(volume, generation=1))})
    await call_bed(b, promote_standbys=request)
    assert await mark(b) == VolumeMark("one", 1, SNAPSHOT_STEP)
    tell(b, retired(replace(SUCCESSOR, origin="one")))  # the switch was cancelled
    assert (await b.runtime.volumes.report()).retired_ids == ("two",)
    assert (await trashed(b), (volumes_of(b) / "db").exists()) == ([], False)
    await b.runtime.volumes.create(VolumeRecord("db"))
    await b.runtime.volumes.receive("db", pieces(ARCHIVE), 0, {}, mark=VolumeMark("one", 0, 77))
    assert await mark(b) == VolumeMark("one", 0, 77)


@pytest.mark.parametrize("script", ["echo x >> f", "touch new; rm new", "chmod 700 f"])
@with_agents
async def test_the_files_of_the_image_are_not_written_until_a_task_changes_them(
    a: ContainerBed, script: str
) -> None:
    (Path(a.layers[0]) / "db/deep").mkdir(parents=True)
    (Path(a.layers[0]) / "db/deep/f").write_text("image")
    await task(a, "true")
    await a.restart()
    await task(a, "grep image /db/deep/f")
    assert (
        await a.runtime.volumes.find_unwritten(["db"], HostMounts()),
        (await directory(a)).is_written,
    ) == (
        ["db"],
        False,
    )
    await task(a, f"cd /db/deep; {script}")
    assert (
        await a.runtime.volumes.find_unwritten(["db"], HostMounts()),
        (await directory(a)).is_written,
    ) == ([], True)


@with_agents
async def test_files_from_before_the_first_task_are_written(a: ContainerBed) -> None:
    await a.runtime.volumes.create(VolumeRecord("db"))
    assert not (await directory(a)).is_written
    (data_of(a) / "f").touch()
    await task(a, "true")
    assert (
        await a.runtime.volumes.find_unwritten(["db"], HostMounts()),
        (await directory(a)).is_written,
    ) == ([], True)
