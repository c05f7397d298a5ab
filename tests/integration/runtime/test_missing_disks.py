"""Containers and volumes whose disk is not mounted, or whose files have vanished. The fstab is the test's own."""

import asyncio
import errno
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from agent.disk_watcher import DiskWatcher
from agent.mount_watcher import MountWatcher
from agent.mounts import BIND_RECURSIVE, mount, unmount
from agent.volumes.node_volumes import VolumeRecord
from agent.volumes.used_volumes import UsedVolumes
from agent.volumes.volume_errors import VolumeLost
from agent.volumes.volume_records import VolumeRecords
from covey.errors import FailedPrecondition, InvalidArgument
from covey.io import host_mounts
from covey.io.host_mounts import HostMounts, NotMounted
from covey.io.state_disks import OF_AGENT, missing_disk
from covey.model.assignments import ReportedVolume
from covey.model.specs import Mount
from covey.model.states import MountKind
from devcluster.mounts import unmount_under
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.node_volumes import ARCHIVE, DATA, backed_up, bound, pieces, reported

pytestmark = pytest.mark.root


@pytest.fixture(autouse=True)
def fstab(bed: ContainerBed, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.setattr(host_mounts, "FSTAB", bed.directory / "fstab")
    yield bed.directory / "fstab"
    unmount_under(bed.directory / "mnt")
    unmount_under(files(bed).parents[1])


def list_in(fstab: Path, point: Path) -> None:
    fstab.write_text(f"/dev/x {point} ext4 nofail")


def files(bed: ContainerBed) -> Path:
    return bed.runtime.volumes.mountpoint(VolumeRecord("data"))


async def give(bed: ContainerBed, *mounts: Mount, **settings: Any) -> None:
    await bed.runtime.create(bed.container("c", "true", mounts=mounts, **settings))
    await bed.runtime.remove("c")


def test_binds_wait_for_their_disk_and_write_nothing_to_its_mount_point(
    bed: ContainerBed, fstab: Path
) -> None:
    (point := bed.directory / "mnt/disk").mkdir(parents=True)
    list_in(fstab, point)
    parent, made = Mount(MountKind.BIND, str(point.parent), "/a"), (f"{point}/new",)
    waiting = (
        parent,
        Mount(MountKind.BIND, made[0], "/b"),
        Mount(MountKind.VOLUME, "", "/c", volume_options=bound(point)),
        *DATA,
    )

    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        await volumes.create(VolumeRecord("data", options=bound(point)))
        for each in waiting:
            with pytest.raises(NotMounted, match="line 1"):
                await give(bed, each, made_sources=made)
        for operation in (backed_up(volumes, "data"), volumes.restore("data", pieces(ARCHIVE), None)):
            with pytest.raises(NotMounted):
                await operation
        assert ((await volumes.report()).unreadable, list(point.iterdir())) == (("data",), [])
        await give(bed, replace(parent, not_recursive=True))
        mount("tmpfs", point, "tmpfs")
        await give(bed, *waiting, made_sources=made)
        await bed.runtime.close()

    asyncio.run(main())


def test_a_bind_of_fstab_needs_the_disk_of_its_source(bed: ContainerBed, fstab: Path) -> None:
    disk, point = bed.directory / "mnt/disk", bed.directory / "mnt/bound"
    (disk / "sub").mkdir(parents=True)
    point.mkdir()
    fstab.write_text(f"/dev/x {disk} ext4 nofail\n{disk}/sub {point} none bind")
    mount(f"{disk}/sub", point, "", flags=BIND_RECURSIVE)
    with pytest.raises(NotMounted, match="line 1"):
        HostMounts().require(point)
    mount("tmpfs", disk, "tmpfs")
    (disk / "sub").mkdir()
    with pytest.raises(NotMounted, match=r"line 2\) was mounted before"):
        HostMounts().require(point)
    unmount(point)
    mount(f"{disk}/sub", point, "", flags=BIND_RECURSIVE)
    HostMounts().require(point)


@pytest.mark.parametrize("part", ["", "data/data"])
def test_volumes_on_a_late_disk_are_neither_lost_nor_made_anew(
    bed: ContainerBed, fstab: Path, part: str
) -> None:
    point, disk = files(bed).parents[1] / part, bed.directory / "disk"

    async def main() -> None:
        await bed.runtime.open()
        await give(bed, *DATA)
        point.rename(disk)
        point.mkdir()
        list_in(fstab, point)
        await bed.restart()
        volumes = bed.runtime.volumes
        for operation in (
            give(bed, *DATA, starts_empty=True),
            volumes.create(VolumeRecord("data")),
            volumes.restore("data", pieces(ARCHIVE), None),
            volumes.remove("data", 0),
            backed_up(volumes, "data"),
            *([] if part else [volumes.report()]),
        ):
            with pytest.raises(NotMounted):
                await operation
        (watcher := DiskWatcher(files(bed).parents[2], bed.directory, str)).check(sync=False)
        assert [each.kind for each in watcher.conditions()] == ["disk-unmounted"] * (not part)
        await give(bed, Mount(MountKind.VOLUME, "other" * bool(part), "/other"))
        assert not any(point.iterdir())
        assert await volumes.faults(["data"]) == {"data": "unmounted"}
        mount(str(disk), point, "", flags=BIND_RECURSIVE)
        await give(bed, *DATA)
        assert await reported(volumes) == ReportedVolume("data", used=True)
        unmount(point)
        list_in(fstab, Path("/elsewhere"))
        assert (await reported(volumes)).lost, "without its line, it has vanished"
        mount(str(disk), point, "", flags=BIND_RECURSIVE)
        assert not (await reported(volumes)).lost, "the original is back"
        unmount(point)
        await give(bed, *DATA, starts_empty=True)
        assert not (await reported(volumes)).lost
        await bed.runtime.close()

    asyncio.run(main())


def test_an_obsolete_line_does_not_stop_a_node_with_containers(bed: ContainerBed, fstab: Path) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.create(bed.container("c", "true"))
        list_in(fstab, state := files(bed).parents[2])
        assert not missing_disk(state, OF_AGENT)
        await bed.runtime.remove("c")
        assert missing_disk(state, OF_AGENT)
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.parametrize("part", ["", "data/data"])
@pytest.mark.parametrize("end", ["return", "restore", "empty", "remove"])
def test_no_container_gets_a_volume_that_has_vanished(bed: ContainerBed, part: str, end: str) -> None:
    gone = files(bed).parents[1] / part

    async def check_lost() -> None:
        for operation in (give(bed, *DATA), backed_up(bed.runtime.volumes, "data")):
            with pytest.raises(VolumeLost):
                await operation
        assert await reported(bed.runtime.volumes) == ReportedVolume("data", used=True, lost=True)

    async def main() -> None:
        await bed.runtime.open()
        await give(bed, *DATA)
        away = gone.rename(bed.directory / "away")
        await bed.runtime.volumes.create(VolumeRecord("data"))
        await check_lost()
        if end == "restore":
            with pytest.raises(InvalidArgument):
                await bed.runtime.volumes.restore("data", pieces(b"no archive" * 200), None)
        await bed.restart()
        await check_lost()
        volumes = bed.runtime.volumes
        if end == "return":
            away.rename(gone)
        elif end == "restore":
            await volumes.restore("data", pieces(ARCHIVE), 0)
        elif end == "remove":
            await volumes.remove("data", 0)
        await give(bed, *DATA, starts_empty=end == "empty")
        found = await reported(volumes)
        assert (found.used, found.lost, bool(found.emptied_ns)) == (True, False, end == "empty")
        shutil.rmtree(gone)
        assert (await reported(volumes)).lost, "the new data is protected as well"
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.parametrize("part", ["", "data/data"])
def test_files_that_are_copied_back_wait_until_they_are_accepted(bed: ContainerBed, part: str) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.volumes.create(VolumeRecord("data", {"a": "b"}))
        await give(bed, *DATA)
        shutil.rmtree(files(bed).parents[1] / part)
        assert await bed.runtime.volumes.faults(["data"]) == {"data": "vanished"}
        files(bed).mkdir(parents=True)  # ext4 may give it the same inode
        with pytest.raises(VolumeLost):
            await give(bed, *DATA)
        with pytest.raises(FailedPrecondition, match="has no files"):
            await bed.runtime.volumes.accept_files("data")
        (files(bed) / "rows").touch()
        await bed.restart()
        volumes = bed.runtime.volumes
        assert await volumes.faults(["data"]) == {"data": "replaced"}
        for operation in (give(bed, *DATA), give(bed, *DATA, starts_empty=True), backed_up(volumes, "data")):
            with pytest.raises(VolumeLost, match=r"may be incomplete.*covey volume use data"):
                await operation
        await volumes.accept_files("data")
        await bed.restart()
        await give(bed, *DATA)
        assert await reported(bed.runtime.volumes) == ReportedVolume("data", used=True)
        assert [each.labels for each in await bed.runtime.volumes.list()] == [{"a": "b"}]
        assert (files(bed) / "rows").exists()
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.parametrize("reboot", [False, True])
@pytest.mark.parametrize("kept", ["old", "new"])
def test_a_disk_that_returns_after_an_empty_start_needs_a_choice(
    bed: ContainerBed, reboot: bool, kept: str
) -> None:
    top = files(bed).parents[1]

    async def main() -> None:
        await bed.runtime.open()
        await give(bed, *DATA)
        (files(bed) / "old").touch()
        disk = top.rename(bed.directory / "disk")
        await give(bed, *DATA, starts_empty=True)
        (files(bed) / "new").touch()
        mount(str(disk), top, "", flags=BIND_RECURSIVE)
        if reboot:
            await bed.restart()
        assert (await reported(bed.runtime.volumes)).lost
        for operation in (give(bed, *DATA), backed_up(bed.runtime.volumes, "data")):
            with pytest.raises(VolumeLost, match="unmount what hides"):
                await operation
        if kept == "old":
            await bed.runtime.volumes.accept_files("data")
        else:
            unmount(top)
        await give(bed, *DATA)
        assert (files(bed) / kept).exists()
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.parametrize("stopped", [False, True])
def test_a_copy_is_only_trusted_if_the_agent_was_stopped(bed: ContainerBed, stopped: bool) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await give(bed, *DATA)
        shutil.copytree(files(bed).rename(bed.directory / "away"), files(bed))
        if stopped:
            await bed.restart()
        assert (await reported(bed.runtime.volumes)).lost != stopped
        await bed.runtime.close()

    asyncio.run(main())


async def is_lost_after_restart(bed: ContainerBed) -> bool:
    await bed.restart()
    return (await reported(bed.runtime.volumes)).lost


def move_to_disk(bed: ContainerBed, point: Path) -> Path:
    shutil.copytree(point, disk := bed.directory / "disk")
    mount(str(disk), point, "", flags=BIND_RECURSIVE)
    return disk


def test_a_copy_is_not_trusted_if_a_container_kept_running(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.create(bed.container("c", "true", mounts=DATA))
        assert not await is_lost_after_restart(bed)
        move_to_disk(bed, top := files(bed).parents[1])
        assert await is_lost_after_restart(bed)
        await bed.runtime.remove("c")
        assert await is_lost_after_restart(bed)
        unmount(top)
        assert not await is_lost_after_restart(bed)
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.parametrize("part", ["", "data/data"])
@pytest.mark.parametrize("copied_back", [False, True])
def test_the_directory_from_before_a_move_is_outdated(
    bed: ContainerBed, part: str, copied_back: bool
) -> None:
    point = files(bed).parents[1] / part

    async def main() -> None:
        await bed.runtime.open()
        await give(bed, *DATA)
        (files(bed) / "old").touch()
        disk = move_to_disk(bed, point)
        assert not await is_lost_after_restart(bed)
        await give(bed, *DATA)
        unmount(point)
        if copied_back:
            shutil.copytree(disk, point, dirs_exist_ok=True)
        assert await is_lost_after_restart(bed) != copied_back
        mount(str(disk), point, "", flags=BIND_RECURSIVE)
        assert await is_lost_after_restart(bed) == copied_back
        await bed.runtime.close()

    asyncio.run(main())


def test_the_disk_from_before_a_restore_is_outdated(bed: ContainerBed) -> None:
    top = files(bed).parents[1]

    async def main() -> None:
        await bed.runtime.open()
        await give(bed, *DATA)
        (files(bed) / "old").touch()
        disk = top.rename(bed.directory / "disk")
        assert await is_lost_after_restart(bed)
        await bed.runtime.volumes.restore("data", pieces(ARCHIVE), None)
        assert not await is_lost_after_restart(bed)
        mount(str(disk), top, "", flags=BIND_RECURSIVE)
        assert await is_lost_after_restart(bed)
        await bed.runtime.volumes.accept_files("data")
        assert not await is_lost_after_restart(bed)
        unmount(top)
        assert await is_lost_after_restart(bed), "now the restored files are outdated"
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.parametrize("write", [(VolumeRecords, "_write"), (UsedVolumes, "remember")])
def test_a_move_that_is_half_recorded_causes_no_wait(bed: ContainerBed, write: tuple[type, str]) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await give(bed, *DATA)
        move_to_disk(bed, files(bed).parents[1])
        error = OSError(errno.ENOSPC, "full") if write[0] is VolumeRecords else None
        with patch.object(*write, side_effect=error):
            assert not await is_lost_after_restart(bed)
        assert not await is_lost_after_restart(bed)
        await bed.runtime.close()

    asyncio.run(main())


def test_a_copy_beside_a_volume_has_the_name_of_its_directory(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.volumes.create(VolumeRecord("data"))
        shutil.copytree(files(bed).parent, files(bed).parent.with_name("saved"))
        assert [each.name for each in await bed.runtime.volumes.list()] == ["data", "saved"]
        await bed.runtime.close()

    asyncio.run(main())


def test_a_task_that_could_not_start_again_is_reported(bed: ContainerBed, fstab: Path) -> None:
    (point := bed.directory / "mnt/disk").mkdir(parents=True)

    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.create(
            bed.container("c", "true", mounts=(Mount(MountKind.BIND, str(point), "/a"),))
        )
        watcher = MountWatcher(bed.runtime)
        for listed in (point, point.with_name("other")):
            list_in(fstab, listed)
            await watcher.check()
            assert ["line 1" in each.remedy for each in watcher.conditions()] == [True] * (listed == point)
            assert all(each.cause.startswith("task c would wait") for each in watcher.conditions())
        await bed.runtime.remove("c")
        await bed.runtime.close()

    asyncio.run(main())


def test_both_watchers_share_a_reading_of_fstab_until_the_mounts_change(
    bed: ContainerBed, fstab: Path
) -> None:
    (point := files(bed).parents[1]).mkdir(parents=True, exist_ok=True)
    list_in(fstab, point)
    watcher = MountWatcher(bed.runtime)
    disks = DiskWatcher(point.parent, bed.directory, str, watcher.mounts)

    def is_missing() -> bool:
        disks.check(sync=False)
        return "disk-unmounted" in [each.kind for each in disks.conditions()]

    async def main() -> None:
        with patch.object(host_mounts, "parse_fstab", wraps=host_mounts.parse_fstab) as parse:
            await watcher.check()
            assert (is_missing(), is_missing(), parse.call_count) == (True, True, 1)
        running = asyncio.create_task(watcher.run(bool))
        await asyncio.sleep(0)
        assert is_missing()
        mount("tmpfs", point, "tmpfs")
        assert not is_missing()
        running.cancel()

    asyncio.run(main())


def test_what_is_no_loss(bed: ContainerBed) -> None:
    top = files(bed).parents[1]

    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        mount("tmpfs", top, "tmpfs")
        await give(bed, *DATA)
        unmount(top)
        assert not (await volumes.report()).volumes, "it was in memory"
        await volumes.create(VolumeRecord("data"))
        shutil.rmtree(files(bed))
        assert not (await reported(volumes)).lost, "it never had data"
        await volumes.restore("data", pieces(ARCHIVE), None)
        (files(bed) / "restored").unlink()
        await give(bed, *DATA)  # its application has emptied it
        await bed.runtime.close()

    asyncio.run(main())
