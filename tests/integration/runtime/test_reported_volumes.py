"""What a node tells the managers of its volumes: those on a real disk, and the fake where it can do the same."""

import asyncio
import json
import os
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from agent.runtime.runtime import Runtime
from agent.volumes import stages, volume_records
from agent.volumes.io.volume_program import work_on_files
from agent.volumes.node_volumes import VolumeRecord
from covey import limits
from covey.errors import CoveyError, Unavailable
from covey.io.host_mounts import mounted_types
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import ANONYMOUS_LABEL
from devcluster.images.oci_layout import LayerEntry
from tests.fakes.fake_runtime import FakeRuntime
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.node_volumes import ARCHIVE, DATA, TMPFS, bound, pieces, reported, undated_report

pytestmark = pytest.mark.root


@pytest.mark.parametrize("real", [True, False])
def test_each_change_is_told(bed: ContainerBed, real: bool) -> None:
    async def after_change() -> tuple[ReportedVolume, ...]:
        assert volumes.changed.is_set()
        volumes.changed.clear()
        return (await undated_report(volumes)).volumes

    async def give(name: str, *, read_only: bool) -> None:
        mount = Mount(MountKind.VOLUME, name, "/srv", read_only=read_only)  # which the image fills
        await runtime.create(bed.container("c", "true", mounts=(mount,)))
        await runtime.remove("c")

    async def cut() -> AsyncIterator[bytes]:
        yield ARCHIVE[:1024]
        assert [each.name for each in (await volumes.report()).volumes if each.used] == ["data"]
        raise Unavailable("the client has disconnected")

    async def main() -> None:
        await bed.runtime.open()
        await give("data", read_only=True)
        assert await after_change() == (ReportedVolume("data"),)
        await give("data", read_only=False)
        assert await after_change() == (ReportedVolume("data", used=True),)
        await volumes.remove("data", volumes.uses("data"))
        assert await after_change() == ()
        await volumes.create(VolumeRecord("data"))
        await volumes.create(VolumeRecord("memory", options=TMPFS))
        assert await after_change() == (ReportedVolume("data"), ReportedVolume("memory", shared=True))
        await volumes.restore("data", pieces(ARCHIVE), None)
        first, _ = await after_change()
        assert first.used
        await volumes.restore("data", pieces(ARCHIVE), None)
        before = await after_change()
        assert 0 != first.restored_ns != before[0].restored_ns
        with pytest.raises(Unavailable, match="has disconnected"):
            await volumes.restore("new", cut(), None)
        assert (await undated_report(volumes)).volumes == before
        await bed.runtime.close()

    bed.add_layer(LayerEntry("srv/page", data=b"x"))
    runtime: Runtime = bed.runtime if real else FakeRuntime()
    volumes = runtime.volumes
    asyncio.run(main())


def test_files_that_no_image_brought_are_data(bed: ContainerBed) -> None:
    bed.add_layer(LayerEntry("srv/page", data=b"x"))

    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        top = volumes.mountpoint(await volumes.create(VolumeRecord("made"))).parents[1]
        mount = Mount(MountKind.VOLUME, "filled", "/srv", read_only=True)
        await bed.runtime.create(bed.container("c", "true", mounts=(mount,)))
        await bed.runtime.remove("c")
        assert any((top / "filled/data").iterdir())
        for name in ("old/data", "older/data", "lost+found"):
            (top / name).mkdir(parents=True)
        (top / "old/volume.json").write_text(json.dumps({"name": "old"}))
        names = ["filled", "made", "old", "older"]
        assert await undated_report(volumes) == VolumeReport(tuple(map(ReportedVolume, names)))
        for name in names:
            (top / name / "data" / os.fsdecode(b"by hand \xff")).touch()
        assert await undated_report(volumes) == VolumeReport(
            tuple(ReportedVolume(each, True) for each in names)
        )
        await bed.runtime.close()

    asyncio.run(main())


def test_a_bound_directory_is_shared_if_its_file_system_is(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    top = bed.directory.resolve()
    for name in ("disk", "server", "on demand"):
        (top / name).mkdir()
    (top / "disk/file").touch()
    (top / "link").symlink_to("server/x")
    (top / "server/x").symlink_to(top / "disk")  # only the server could tell
    assert mounted_types()["/proc"] == "proc"
    types = {"/": "ext4", f"{top}/server": "nfs4", f"{top}/on demand": "autofs"}
    monkeypatch.setattr(volume_records, "mounted_types", lambda: types)

    async def main() -> None:
        await bed.runtime.open()
        for name, device in {"a": "disk", "b": "server/y", "c": "link", "d": "on demand/x"}.items():
            await bed.runtime.volumes.create(VolumeRecord(name, options=bound(top / device)))
        known = (
            ReportedVolume("a", used=True),
            ReportedVolume("b", shared=True),
            ReportedVolume("c", shared=True),
        )
        assert await undated_report(bed.runtime.volumes) == VolumeReport(known, ("d",))
        await bed.runtime.close()

    asyncio.run(main())


def test_what_cannot_be_told_is_not_reported_as_gone(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.volumes.create(VolumeRecord("anonymous", {ANONYMOUS_LABEL: ""}))
        await bed.runtime.volumes.create(VolumeRecord("named"))
        place = bed.runtime.volumes.mountpoint(await bed.runtime.volumes.create(VolumeRecord("data")))
        place.with_name("volume.json").write_text("{")
        await bed.restart()
        monkeypatch.setattr(limits, "volumes_reported_max", 2)
        assert await undated_report(bed.runtime.volumes) == VolumeReport(
            (ReportedVolume("named"),), ("data",), True
        )
        place.parents[1].rename(bed.directory / "away")
        place.parents[1].touch()
        with pytest.raises(Unavailable, match="cannot be listed"):
            await bed.runtime.volumes.report()
        await bed.runtime.close()

    asyncio.run(main())


def test_a_slow_report_has_the_volumes_that_were_created_meanwhile(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        record = volumes.mountpoint(await volumes.create(VolumeRecord("slow"))).with_name("volume.json")
        text = record.read_text()
        record.unlink()
        os.mkfifo(record)
        report = asyncio.create_task(volumes.report())
        with await asyncio.to_thread(record.open, "w") as pipe:  # once the report reads it
            (record.parents[1] / "new/data").mkdir(parents=True)
            pipe.write(text)
        assert [each.name for each in (await report).volumes] == ["new", "slow"]
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.parametrize(("mounted", "exchanged"), [(False, False), (False, True), (True, True)])
def test_a_restore_counts_after_a_crash_if_its_files_were_exchanged(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch, mounted: bool, exchanged: bool
) -> None:
    class CrashError(CoveyError):
        """From here on, the agent does nothing more."""

    async def work(what: str, *paths: Path) -> None:
        nonlocal crashed
        if not crashed and (what != "exchange" or exchanged):
            await work_on_files(what, *paths)
        if crashed := crashed or what == "exchange":
            raise CrashError("crash")

    async def main() -> None:
        await bed.runtime.open()
        (bed.directory / "srv").mkdir()
        await bed.runtime.volumes.create(
            VolumeRecord("data", options=bound(bed.directory / "srv") if mounted else {})
        )
        with monkeypatch.context() as patch:
            patch.setattr(stages, "work_on_files", work)
            with pytest.raises(CrashError):
                await bed.runtime.volumes.restore("data", pieces(ARCHIVE), None)
        found = await reported(bed.runtime.volumes)
        assert (found.used, found.restored_ns) == (False, 0)
        await bed.restart()
        found = await reported(bed.runtime.volumes)
        assert (found.used, bool(found.restored_ns)) == (exchanged, exchanged)
        await bed.restart()
        assert await reported(bed.runtime.volumes) == found
        await bed.runtime.close()

    crashed = False
    asyncio.run(main())


def test_a_directory_that_is_yet_to_be_made_has_not_vanished(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        with pytest.raises(CoveyError):
            await bed.runtime.create(bed.container("c", "true", mounts=DATA, layers=("/nowhere",)))
        assert not bed.runtime.volumes.mountpoint(VolumeRecord("data")).exists()
        assert await reported(bed.runtime.volumes) == ReportedVolume("data", used=True)
        await bed.restart()
        await bed.runtime.create(bed.container("c", "true", mounts=DATA))
        assert await reported(bed.runtime.volumes) == ReportedVolume("data", used=True)
        await bed.runtime.remove("c")
        await bed.runtime.close()

    asyncio.run(main())
