"""Volumes on a real disk: what is kept of them, and their archives."""

import asyncio
import os
import shutil
import subprocess
import sys
import tarfile
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from agent import mounts
from agent.runtime.oci.bundle import Bundle
from agent.volumes.io import volume_files, volume_program
from agent.volumes.node_volumes import VolumeRecord
from covey import limits
from covey.errors import AlreadyExists, Conflict, CoveyError, FailedPrecondition, InvalidArgument, Unavailable
from covey.model.specs import Mount
from covey.model.states import MountKind
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import said
from tests.support.data import odd_tree
from tests.support.data.node_volumes import DATA, END, TMPFS, backed_up, member, pieces
from tests.support.releases.released import LATEST, V0_2, V0_3, V0_4, V0_5, V0_6, V0_7, Release
from tests.support.runs.campaign import in_campaign

pytestmark = pytest.mark.root


def fill(place: Path) -> None:
    """Make files of every kind, with all that an archive can keep."""
    (place / "sub/deep").mkdir(parents=True)
    (place / "sub").chmod(0o1777)
    (place / "file").write_text("text\n")
    os.link(place / "file", place / "sub/hard")
    (place / "out").symlink_to("/etc/passwd")
    os.chown(place / "out", 5, 6, follow_symlinks=False)
    os.mkfifo(place / "fifo")
    os.mknod(place / "null", 0o20666, os.makedev(1, 3))
    (place / "ümlaut \n").write_text("")
    Path(os.fsdecode(os.fsencode(place) + b"/\xff")).write_text("odd")
    (place / ("n" * 250)).write_text("long")
    with (place / "sparse").open("wb") as file:
        file.seek(1 << 24)
        file.write(b"x")
        file.truncate(1 << 26)
    os.setxattr(place / "file", "user.bytes", bytes(range(256)))
    os.chown(place / "file", 1000, 1001)
    (place / "file").chmod(0o4751)
    os.utime(place / "file", ns=(1, -1_500_000_000))
    os.utime(place / "sub", ns=(1, 1_234_567_890_123_456_789))
    place.chmod(0o750)
    os.chown(place, 33, 34)


def test_an_archive_there_and_back_is_the_same_to_the_byte(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        record = await volumes.create(VolumeRecord("data"))
        fill(volumes.mountpoint(record))
        archive = await backed_up(volumes, "data")
        assert len(archive) < 100_000, "holes take no space"
        await volumes.restore("copy", pieces(archive), volumes.uses("copy"))
        assert await backed_up(volumes, "copy") == archive
        copied = volumes.mountpoint(VolumeRecord("copy"))
        assert (copied / "sparse").stat().st_blocks < 100
        assert (copied / "file").stat().st_ino == (copied / "sub/hard").stat().st_ino
        # Again, in place of what is there, and into a volume that is mounted from elsewhere.
        await volumes.restore("copy", pieces(archive), volumes.uses("copy"))
        bound = bed.directory / "srv"
        bound.mkdir()
        (bound / "old").touch()
        await volumes.create(
            VolumeRecord("bound", options={"type": "none", "device": str(bound), "o": "bind"})
        )
        await volumes.restore("bound", pieces(archive), None)
        for name in ("copy", "bound"):
            assert await backed_up(volumes, name) == archive
        assert not (bound / "old").exists()
        assert bed.traces() == [], "nothing stays mounted"
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.parametrize(
    "commit", [*map(in_campaign, (V0_2, V0_3, V0_4, V0_5, V0_6, V0_7)), LATEST], ids=lambda commit: commit[:7]
)
def test_a_release_restores_our_backups_and_we_its(tmp_path: Path, commit: str) -> None:
    (released,) = Release(tmp_path / "released", commit).folder.glob("agent/**/volume_files.py")
    tree = tmp_path / "tree"
    fill(tree)
    odd_tree.make_volume(tree / "odd")
    for each in (tree / "odd", tree / "odd/deep"):  # the restore of 0.2.0 passes them on to the files
        os.removexattr(each, "system.posix_acl_default")
    os.setxattr(tree / "out", "trusted.of_link", b"\xff", follow_symlinks=False)
    os.setxattr(tree / "file", "security.capability", bytes([1, 0, 0, 2, 0, 4]).ljust(20, b"\0"))
    python = [sys.executable, "-I", "-S", "-X", "utf8"]
    ours = Path(volume_files.__file__)
    for packer, unpacker, stage in ((released, ours, tmp_path / "up"), (ours, released, tmp_path / "down")):
        archive = subprocess.check_output([*python, packer, "pack", tree])
        subprocess.run([*python, unpacker, "unpack", stage], input=archive, check=True)
        assert odd_tree.describe_volume(stage / "new") == odd_tree.describe_volume(tree)


def test_attributes_that_the_file_system_lacks_are_left_out_with_a_warning(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        fill(volumes.mountpoint(await volumes.create(VolumeRecord("data"))))
        archive = await backed_up(volumes, "data")
        assert not await volumes.restore("data", pieces(archive), None)
        plain = bed.directory / "plain"
        plain.mkdir()
        mounts.mount("ramfs", plain, "ramfs")
        await volumes.create(
            VolumeRecord("plain", options={"type": "none", "device": str(plain), "o": "bind"})
        )
        [warning] = await volumes.restore("plain", pieces(archive), None)
        assert warning.endswith("were skipped: user.bytes of 1 file")
        assert (plain / "file").read_text() == "text\n"
        await bed.runtime.close()

    asyncio.run(main())


FAULTS = {
    b"": "ends in the middle",
    b"no archive" * 100: "not a tar archive, or is damaged",
    member("a", b"text"): "ends in the middle",
    member("../a") + END: "points outside the volume",
    member("/etc/a") + END: "points outside the volume",
    member("a", type=tarfile.LNKTYPE, linkname="../../x") + END: "points outside the volume",
    member("a", type=tarfile.SYMTYPE, linkname="/tmp") + member("a/b", b"x") + END: "through a symbolic link",
    member("big", bytes(2 << 20)) + END: "No space left on device; free some space",
}


def test_an_archive_that_cannot_be_restored_changes_nothing(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        small = bed.directory / "small"
        small.mkdir()
        mounts.mount("tmpfs", small, "tmpfs", "size=1m")
        (small / "kept").write_text("kept")
        await volumes.create(
            VolumeRecord("data", options={"type": "none", "device": str(small), "o": "bind"})
        )
        before = await backed_up(volumes, "data")
        for archive, says in FAULTS.items():
            with pytest.raises(InvalidArgument, match=f"volume data was not changed: .*{says}"):
                await volumes.restore("data", pieces(archive), None)
            assert os.listdir(small) == ["kept"]
        assert await backed_up(volumes, "data") == before
        with pytest.raises(InvalidArgument, match="ends in the middle"):
            await volumes.restore("new", pieces(b""), None)
        assert [each.name for each in await volumes.list()] == ["data"]
        await bed.runtime.close()

    asyncio.run(main())


def test_an_exchange_fails_or_is_interrupted_as_a_whole(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """At each of its steps: an error undoes it, and a power loss is followed by all new files, or all old ones."""
    moved, rename = 0, os.rename

    class PowerLoss(BaseException):
        """Ends the program on the spot."""

    def run(fault: type[BaseException], at: int) -> tuple[set[str], bool]:
        nonlocal moved
        shutil.rmtree(tmp_path / "volume", ignore_errors=True)
        data, stage = tmp_path / "volume/data", tmp_path / "volume/restore"
        for name in ("volume/data/a", "volume/data/b", "volume/restore/new/b", "volume/restore/new/c"):
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).touch()
        moved = 0

        def failing(*arguments: str) -> None:
            nonlocal moved
            moved += 1
            if moved == at:
                raise fault(28, "No space left on device")
            rename(*arguments)

        monkeypatch.setattr(os, "rename", failing)
        failed = False
        try:
            volume_files.exchange(str(data), str(stage))
        except (OSError, PowerLoss):
            failed = True
        monkeypatch.setattr(os, "rename", rename)
        volume_files.tidy(str(data), str(stage))
        assert not stage.exists()
        return set(os.listdir(data)), failed

    steps = 0
    while True:
        steps += 1
        files, failed = run(OSError, steps)
        if not failed:
            break
        # The last step comes after the exchange.
        assert files in ({"a", "b"}, {"b", "c"})
        assert run(PowerLoss, steps)[0] in ({"a", "b"}, {"b", "c"})
    assert steps > 7
    assert files == {"b", "c"}


def test_what_is_known_of_volumes_outlives_the_agent(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        made = await bed.runtime.volumes.create(VolumeRecord("cache", {"a": "b"}, TMPFS))
        state = bed.directory / "state/volumes"
        (state / "old/data").mkdir(parents=True)  # as releases without records made it
        (state / ".removed-1/data").mkdir(parents=True)  # its removal was interrupted
        (state / ".new-1").mkdir()
        stage = state / "old/restore"
        (stage / "ready").mkdir(parents=True)
        (stage / "ready/file").touch()  # the exchange for it was interrupted
        await bed.restart()
        old, cache = sorted(await bed.runtime.volumes.list(), key=lambda each: each.name, reverse=True)
        assert cache == made
        assert (old.name, old.labels, old.options, old.created_ns > 0) == ("old", {}, {}, True)
        assert os.listdir(state / "old/data") == ["file"]
        await asyncio.gather(*bed.runtime.trash._deleting.values())
        assert sorted(os.listdir(state)) == ["cache", "old"]
        with pytest.raises(AlreadyExists, match="type=tmpfs and device=tmpfs"):
            await bed.runtime.volumes.create(VolumeRecord("cache", options={**TMPFS, "o": ""}))
        await bed.runtime.close()

    asyncio.run(main())


def test_a_container_gets_the_options_of_the_volume_that_it_names(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.volumes.create(VolumeRecord("data", options=TMPFS))
        await bed.runtime.close()

    asyncio.run(main())
    assert said(bed, "df -m /data | tail -1 | cut -c 1-5", mounts=DATA) == ["tmpfs"]
    labelled = (Mount(MountKind.VOLUME, "other", "/data", labels={"a": "b"}),)
    said(bed, "true", mounts=labelled)

    async def look() -> None:
        other = (await bed.runtime.volumes.list())[1]
        assert (other.name, other.labels) == ("other", {"a": "b"})

    asyncio.run(look())


def test_containers_are_known_by_their_volumes(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        uses = volumes.uses("data")
        await bed.runtime.create(bed.container("a", "true", mounts=DATA))
        assert [each.volumes for each in await bed.runtime.list()] == [("data",)]
        with pytest.raises(Conflict):
            await volumes.remove("data", uses)
        # A release without the names in its records.
        bundle = Bundle(bed.directory / "state/containers/a")
        text = bundle.record.read_text()
        bundle.record.write_text(text.replace('"volumes":["data"]', '"other":1'))
        assert text != bundle.record.read_text()
        await bed.restart()
        assert [each.volumes for each in await bed.runtime.list()] == [("data",)]
        await bed.runtime.remove("a")
        volumes = bed.runtime.volumes
        await volumes.remove("data", volumes.uses("data"))
        assert await volumes.list() == []
        await bed.runtime.close()

    asyncio.run(main())


def test_nothing_that_is_mounted_or_hidden_is_deleted_with_a_volume(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        place = volumes.mountpoint(await volumes.create(VolumeRecord("data")))
        (place / "sub").mkdir()
        mounts.mount("tmpfs", place / "sub", "tmpfs")
        with pytest.raises(FailedPrecondition, match=r"something is mounted at .*/sub; unmount it first"):
            await volumes.remove("data", 0)
        mounts.unmount(place / "sub")
        record = place.with_name("volume.json")
        record.write_text(
            record.read_text().replace('"options":{}', '"options":{"type":"tmpfs","device":"x"}')
        )
        with pytest.raises(FailedPrecondition, match=r"files in .*, from before it had options"):
            await volumes.remove("data", 0)
        assert (place / "sub").exists()
        with pytest.raises(FailedPrecondition, match="is in memory, and exists only while tasks"):
            await backed_up(volumes, "data")
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.parametrize("work", ["backup", "restore"])
def test_a_file_server_that_does_not_answer_holds_nothing_up(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, work: str
) -> None:
    """System calls may block for ever. Here a program that sleeps takes their place."""
    slow = tmp_path / "slow.py"
    slow.write_text("import sys, time; sys.argv[1] == 'tidy' or time.sleep(3600)")

    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        await volumes.create(VolumeRecord("data"))
        monkeypatch.setattr(volume_program.volume_files, "__file__", str(slow))
        monkeypatch.setattr(limits, "volume_stall_s", 0.2)
        doing: Callable[[], object] = {
            "backup": lambda: backed_up(volumes, "data"),
            "restore": lambda: volumes.restore("data", pieces(bytes(1 << 20)), None),
        }[work]
        with pytest.raises(CoveyError, match=r"did not respond within 0.2 s; check the disk or file server"):
            await doing()  # type: ignore[misc]
        monkeypatch.undo()
        assert len(await backed_up(volumes, "data")) == tarfile.RECORDSIZE, "of an empty directory"
        await bed.runtime.close()

    asyncio.run(main())


def test_only_one_thing_at_a_time_is_done_with_a_volume(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        await volumes.create(VolumeRecord("data"))
        held = asyncio.Event()

        async def endless() -> AsyncIterator[bytes]:
            yield member("a")
            held.set()
            await asyncio.Event().wait()

        restoring = asyncio.create_task(volumes.restore("data", endless(), None))
        await held.wait()
        for doing in (backed_up(volumes, "data"), volumes.remove("data", 0)):
            with pytest.raises(
                FailedPrecondition, match="data is being restored; try again when that is done"
            ):
                await doing
        restoring.cancel()
        with pytest.raises(asyncio.CancelledError):
            await restoring
        place = volumes.mountpoint(VolumeRecord("data"))
        assert (os.listdir(place), sorted(os.listdir(place.parent))) == ([], ["data", "volume.json"])
        await bed.runtime.close()

    asyncio.run(main())


def test_a_restore_makes_its_volume_once_the_archive_has_begun(bed: ContainerBed) -> None:
    """Who copies a volume by a pipe runs both commands at once, and the backup looks for the one node that has it."""

    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes
        asked, begun = asyncio.Event(), asyncio.Event()

        async def late() -> AsyncIterator[bytes]:
            asked.set()
            await begun.wait()
            yield member("a", b"text") + END

        restoring = asyncio.create_task(volumes.restore("copy", late(), None))
        await asked.wait()
        assert await volumes.list() == []
        begun.set()
        await restoring
        assert [each.name for each in await volumes.list()] == ["copy"]
        await bed.runtime.close()

    asyncio.run(main())


def test_a_damaged_record_is_named(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        place = bed.runtime.volumes.mountpoint(await bed.runtime.volumes.create(VolumeRecord("data")))
        place.with_name("volume.json").write_text("{")
        with pytest.raises(Unavailable, match=r"volume\.json is damaged .*; correct or delete it"):
            await bed.runtime.volumes.list()
        await bed.runtime.close()

    asyncio.run(main())


def test_a_moved_volume_has_the_same_digest_and_is_no_restored_backup(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        volumes = bed.runtime.volumes

        async def digest(name: str) -> str:
            return [each async for _, each in volumes.digest(name)][-1]

        fill(volumes.mountpoint(await volumes.create(VolumeRecord("data"))))
        copied = volumes.mountpoint(await volumes.create(VolumeRecord("copy")))
        archive = await backed_up(volumes, "data")
        await volumes.receive("copy", pieces(archive), volumes.uses("copy"), {"tier": "db"})
        assert await digest("copy") == await digest("data") != ""
        assert [(each.used, each.restored_ns) for each in (await volumes.report()).volumes] == 2 * [(True, 0)]
        assert (await volumes.list())[0].labels == {"tier": "db"}
        (copied / "file").chmod(0o644)
        assert await digest("copy") != await digest("data")
        await volumes.restore("copy", pieces(archive), None)
        with pytest.raises(AlreadyExists, match="has a volume copy already"):
            await volumes.receive("copy", pieces(END), volumes.uses("copy"), {})
        await bed.runtime.close()

    asyncio.run(main())


def test_volumes_that_take_too_long_to_measure_have_no_size(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.volumes.create(VolumeRecord("data"))
        (bed.directory / "du").write_text("#!/bin/sh\nexec sleep 60\n")
        (bed.directory / "du").chmod(0o755)
        monkeypatch.setattr(volume_program, "require_program", lambda *_: str(bed.directory / "du"))
        monkeypatch.setattr(limits, "volume_size_timeout_s", 0.01)
        assert await bed.runtime.volumes.sizes(["data"]) == {}
        await bed.runtime.close()

    asyncio.run(main())
