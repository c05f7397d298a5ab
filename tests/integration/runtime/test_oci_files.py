"""The files of containers, from outside: as they see them, and nothing else of the host."""

import asyncio
import os
import threading
from pathlib import Path

import pytest

from agent.runtime.runtime import ContainerFile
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


def read(bed: ContainerBed, name: str, *paths: str) -> list[str]:
    """The files at these paths, read in a thread of its own as the agent does it; `-` for those that are not there."""
    found = list[str]()

    def work() -> None:
        with bed.runtime.open_files(name) as root:
            for path in paths:
                try:
                    with open(open_below(root, path, os.O_RDONLY)) as file:
                        found.append(file.read().strip())
                except OSError:
                    found.append("-")
            place = open_below(root, "/etc", os.O_PATH)
            assert b"of the layer\n" in b"".join(Packing(place, b"etc").pieces())
            os.close(place)

    thread = threading.Thread(target=work)
    thread.start()
    thread.join()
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
def test_a_running_container_and_an_ended_one(bed: ContainerBed, command: str) -> None:
    bed.add_layer(text("gone", "of the image"), *(text(f"deep{n}", "") for n in range(2)))
    for number in range(60 if "chroot" in command else 0):  # so many that the kernel needs links to them
        bed.add_layer(text(f"{'n' * 40}{number}", ""))

    async def main() -> None:
        await bed.runtime.open()
        secret = ContainerFile("/run/secret", b"secret")
        container = bed.container(
            "a", "sh", "-c", f"{WRITES}\ntouch /ready; {command}", mounts=MOUNTS, files=(secret,)
        )
        await bed.runtime.create(container)
        await bed.runtime.start("a")

        async def is_ready() -> bool:
            return (await bed.runtime.exec("a", ("test", "-e", "/ready"), 30)).code == 0

        await wait_until_async("the container to write its files", is_ready)
        whole = ["of the layer", "of the layer", "of the volume", "-", "of the tmpfs", "secret", "-"]
        assert read(bed, "a", *PATHS) == whole
        bed.kill("a")
        await bed.runtime.wait("a")
        await bed.restart()
        assert read(bed, "a", *PATHS) == ["of the layer", "of the layer", "of the volume", "-", "-", "", "-"]
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())
    assert not [
        line for line in Path("/proc/self/mountinfo").read_text().splitlines() if str(bed.directory) in line
    ]
