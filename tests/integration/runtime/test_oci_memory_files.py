"""Secrets and configs of real containers: as asked inside, in memory outside, and nowhere else."""

import asyncio
from pathlib import Path

import pytest

from agent.runtime.oci import memory_files
from agent.runtime.runtime import ContainerFile
from covey.errors import InvalidArgument
from devcluster.images.oci_layout import directory
from tests.support.agents.container_bed import ContainerBed

pytestmark = pytest.mark.root

SECRET = ContainerFile("/run/secrets/db", b"sesame", 1000, 1001, 0o440)
SCRIPT = ContainerFile("/bin/hello", b"#!/bin/sh\necho hello\n", mode=0o555)


def kind_of(path: Path) -> tuple[str, str]:
    """The type and options of the file system that is mounted at `path`."""
    (line,) = (line for line in Path("/proc/self/mountinfo").read_text().splitlines() if f" {path} " in line)
    fields = line.split(" ")
    return fields[fields.index("-") + 1], fields[-1]


@pytest.mark.parametrize("without_noswap", [False, True])
def test_a_container_has_its_files_as_asked(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch, without_noswap: bool
) -> None:
    if without_noswap:  # kernels before 6.4 refuse the option with this error
        mount = memory_files.mount

        def old_mount(source: str, target: Path, kind: str, options: str = "", flags: int = 0) -> None:
            mount(source, target, kind, options.replace("noswap", "unknown"), flags)

        monkeypatch.setattr(memory_files, "mount", old_mount)

    async def main() -> None:
        await bed.start_agent()
        files = (SECRET, SCRIPT)
        await bed.runtime.create(bed.container("a", "sleep", "600", files=files, read_only=True))
        await bed.runtime.start("a")
        await bed.settled("a")
        asked = "exec 2>&1; cd /run/secrets; stat -c '%u %g %a %s' db; cat db; echo; hello; echo x >db"
        result = await bed.runtime.exec("a", ("sh", "-c", asked), 30)
        lines = result.output.splitlines()
        assert lines[:3] == ["1000 1001 440 6", "sesame", "hello"]
        assert "Read-only file system" in lines[3]
        place = bed.directory / "run" / "files" / "a"
        assert place.stat().st_mode & 0o777 == 0o700
        kind, options = kind_of(place)
        assert kind == "ramfs" or (kind == "tmpfs" and "noswap" in options)
        on_disk = [each for each in (bed.directory / "state").rglob("*") if each.is_file()]
        assert on_disk
        assert not [each for each in on_disk if b"sesame" in each.read_bytes()]
        await bed.runtime.remove("a")
        assert not place.exists()
        await bed.stop_agent()

    asyncio.run(main())


def test_a_directory_of_the_image_is_no_place_for_a_file(bed: ContainerBed) -> None:
    bed.add_layer(directory("etc/app"))

    async def main() -> None:
        await bed.start_agent()
        with pytest.raises(InvalidArgument, match="/etc/app is a directory in the image"):
            await bed.runtime.create(bed.container("a", "true", files=(ContainerFile("/etc/app", b"x"),)))
        assert bed.with_files() == set()
        await bed.stop_agent()

    asyncio.run(main())


def test_what_a_crash_has_left_is_removed(bed: ContainerBed) -> None:
    memory_files.MemoryFiles(bed.directory / "run" / "files").write("gone", [SECRET])

    async def main() -> None:
        assert bed.with_files() == {"gone"}
        await bed.start_agent()
        assert bed.with_files() == set()
        memory_files.MemoryFiles(bed.directory / "run" / "files").write("gone", [SECRET])
        (found,) = (await bed.runtime.audit(lambda id: False)).findings
        assert "secrets and configs" in found.words
        await bed.runtime.remove_garbage(lambda id: False)
        assert bed.with_files() == set()
        await bed.stop_agent()

    asyncio.run(main())
