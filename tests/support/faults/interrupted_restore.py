"""A program that restores, reverts or removes the volume `data`, and meets a fault at one of its renames.

`python -m tests.support.faults.interrupted_restore DIRECTORY restore|revert|remove|ENTRY kill|error STEP`.
The renames of the agent's
code and of `volume_files` are counted together, in `DIRECTORY/steps`. `kill` sends SIGKILL to both processes.
"""

import errno
import os
import runpy
import signal
import sys
from collections.abc import AsyncIterator, Callable
from pathlib import Path

_PLAN = "interrupted_restore.plan"


def sabotage(directory: Path, fault: str, step: int, agent_pid: int) -> None:
    def counted(rename: Callable[[str, str], None]) -> Callable[[str, str], None]:
        def call(source: str, target: str) -> None:
            with (directory / "steps").open("ab", buffering=0) as steps:
                steps.write(b".")
                is_due = steps.tell() == step
            if is_due and fault == "error":
                raise OSError(errno.EIO, os.strerror(errno.EIO))
            for pid in (agent_pid, os.getpid()) if is_due else ():
                os.kill(pid, signal.SIGKILL)
            rename(source, target)

        return call

    # On purpose: the process is to stop at each rename.
    os.rename, os.replace = counted(os.rename), counted(os.replace)  # type: ignore[assignment]


def be_agent(directory: Path, work: str, fault: str, step: int) -> None:
    # Not at the top: this file also runs in place of `volume_files`, with only the standard library.
    import asyncio
    from contextlib import suppress

    from agent.volumes.io import volume_files
    from agent.volumes.io.trash import Trash
    from agent.volumes.io.volume_mounts import VolumeMounts
    from agent.volumes.node_trash import TrashPolicy
    from agent.volumes.stored_volumes import StoredVolumes
    from agent.volumes.volume_records import VolumeRecords
    from agent.volumes.volumes import Volumes
    from covey.errors import CoveyError

    async def archive() -> AsyncIterator[bytes]:
        yield (directory / "archive").read_bytes()

    async def main() -> None:
        trash = Trash(directory, TrashPolicy(high_percent=100))
        files = Volumes(directory / "volumes")
        volumes = StoredVolumes(
            files, VolumeRecords(files, directory / "volumes"), VolumeMounts(directory / "run"), trash
        )
        with suppress(CoveyError):
            if work == "restore":
                await volumes.restore("data", archive(), 0)
            elif work == "remove":
                await volumes.remove("data", 0)
            elif work.isdigit():
                await volumes.restore_trashed("data", int(work), 0)
            else:
                await volumes.revert("data", (await volumes.set_aside(["data"]))[0].id, None)
        await trash.close()

    (directory / _PLAN).write_text(f"{fault}\n{step}\n{os.getpid()}\n{volume_files.__file__}")
    volume_files.__file__ = __file__
    sabotage(directory, fault, step, os.getpid())
    asyncio.run(main())


def be_volume_files() -> None:
    directory = next(each for each in Path(sys.argv[2]).parents if (each / _PLAN).exists())
    fault, step, agent_pid, program = (directory / _PLAN).read_text().splitlines()
    sabotage(directory, fault, int(step), int(agent_pid))
    runpy.run_path(program, run_name="__main__")


if __name__ == "__main__":
    if sys.flags.isolated:
        be_volume_files()
    else:
        be_agent(Path(sys.argv[1]), sys.argv[2], sys.argv[3], int(sys.argv[4]))
