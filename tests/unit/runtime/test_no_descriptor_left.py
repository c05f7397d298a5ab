"""What fails half way closes what it has opened. Else a node that once had too few descriptors would never recover."""

import asyncio
import errno
import os
import resource
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from agent.runtime.oci.io import conmon
from agent.runtime.oci.io.command_streams import CommandStreams
from agent.volumes.io import volume_program
from covey.io import process
from tests.support.processes.descriptors import open_files


@contextmanager
def descriptors_left(count: int) -> Iterator[None]:
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    with ExitStack() as taken:
        highest = max(map(int, os.listdir("/proc/self/fd")))
        while (fd := os.open(os.devnull, os.O_RDONLY)) <= highest:
            taken.callback(os.close, fd)
        os.close(fd)
        resource.setrlimit(resource.RLIMIT_NOFILE, (fd + count, before[1]))
        taken.callback(resource.setrlimit, resource.RLIMIT_NOFILE, before)
        yield


async def open_streams(folder: Path) -> None:
    CommandStreams(interactive=True, console=folder / "console")


async def unpack(folder: Path) -> None:
    async def archive() -> AsyncIterator[bytes]:
        yield b""

    await volume_program.unpack(folder, archive())


async def start(folder: Path) -> None:
    await conmon.start_by_fifo(folder / "fifo", pidfd=2)  # any descriptor does


async def launch(folder: Path) -> None:
    await conmon.launch(["/bin/true"], folder, print)


async def run(_: Path) -> None:
    await process.run(["/bin/true"], timeout_s=60)


@pytest.mark.parametrize(
    ("work", "left"), [(open_streams, 5), (unpack, 1), (start, 1), (launch, 2), (run, 1)]
)
def test_running_out_of_descriptors_leaks_none(
    work: Callable[[Path], Awaitable[None]], left: int, tmp_path: Path
) -> None:
    async def main() -> None:
        before = open_files()
        with descriptors_left(left), pytest.raises(OSError, match=os.strerror(errno.EMFILE)):
            await work(tmp_path)
        assert not open_files() - before

    asyncio.run(main())
