"""The files of containers, from outside: as they see them, and nothing else of the host."""

import asyncio
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

from agent.runtime.runtime import ContainerFile, Owner
from covey.archives.packing import Packing
from covey.io.rooted_paths import open_below
from covey.model.specs import Mount
from covey.model.states import MountKind
from devcluster.images.oci_layout import text
from tests.support.agents.container_bed import ContainerBed
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root

MOUNTS = (Mount(MountKind.VOLUME, "kept", "/data"), Mount(MountKind.TMPFS, "", "/fleeting"))
WRITES = """
ln -s /etc /outside; echo of the layer > /etc/own; rm /gone
echo of the volume > /data/file; echo of the tmpfs > /fleeting/file
"""


def surroundings() -> list[str]:
    """What this thread passes on to the programs that it starts."""
    return [os.readlink(f"/proc/thread-self/{each}") for each in ("ns/mnt", "root", "cwd")]


def read(files: AbstractContextManager[int], *paths: str) -> list[str]:
    """The files at these paths; `-` for those that are not there. The reading thread must stay where it is."""
    found = list[str]()

    def work() -> None:
        before = surroundings()
        with files as root:
            assert surroundings() == before
            for path in paths:
                try:
                    with open(open_below(root, path, os.O_RDONLY)) as file:
                        found.append(file.read().strip())
                except OSError:
                    found.append("-")
            place = open_below(root, "/etc", os.O_PATH)
            assert b"of the layer\n" in b"".join(Packing(place, b"etc").pieces())
            os.close(place)

    with ThreadPoolExecutor(1) as thread:
        thread.submit(work).result()
    return found


PATHS = (
    "/outside/own",
    "/../../../etc/own",
    "/data/file",
    "/gone",
    "/fleeting/file",
    "/run/secret",
    "/etc/machine-id",
)


@pytest.mark.parametrize(
    "command", ["exec sleep 3600", "mkdir /new; cp -r /bin /new; exec chroot /new sleep 3600"]
)
@pytest.mark.parametrize("owner", [None, Owner("o" * 25)], ids=["task", "single container"])
def test_a_running_container_and_an_ended_one(bed: ContainerBed, command: str, owner: Owner | None) -> None:
    bed.add_layer(text("gone", "of the image"), *(text(f"deep{n}", "") for n in range(2)))
    for number in range(60 if "chroot" in command else 0):  # so many that the kernel needs links to them
        bed.add_layer(text(f"{'n' * 40}{number}", ""))

    def files() -> AbstractContextManager[int]:
        return bed.runtime.kept.open_files(owner.id) if owner else bed.runtime.open_files("a")

    async def main() -> None:
        await bed.runtime.open()
        secret = ContainerFile("/run/secret", b"secret")
        container = bed.container(
            "a", "sh", "-c", f"{WRITES}\ntouch /ready; {command}", mounts=MOUNTS, files=(secret,), owner=owner
        )
        await bed.runtime.create(container)
        await bed.runtime.start("a")

        async def is_ready() -> bool:
            return (await bed.runtime.exec("a", ("test", "-e", "/ready"), 30)).code == 0

        await wait_until_async("the container to write its files", is_ready)
        whole = ["of the layer", "of the layer", "of the volume", "-", "of the tmpfs", "secret", "-"]
        assert read(files(), *PATHS) == whole
        bed.kill("a")
        await bed.runtime.wait("a")
        await bed.restart()
        assert read(files(), *PATHS) == ["of the layer", "of the layer", "of the volume", "-", "-", "", "-"]
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())
    assert not [
        line for line in Path("/proc/self/mountinfo").read_text().splitlines() if str(bed.directory) in line
    ]
