"""Finds the programs that run containers. They may be installed, moved or replaced while the agent runs."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path

from agent.runtime.oci.cgroups import CgroupLayout
from agent.runtime.oci.oci_program import OciProgram, choose_program
from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.io.host_description import is_ubuntu
from covey.io.process import ProcessResult, find_program, require_program, run


class OciPrograms:
    """The OCI runtime of this host, and conmon.

    `runtime_root` is where the OCI runtime keeps the states of containers. `by_systemd`: systemd makes their cgroups.
    """

    def __init__(self, layout: CgroupLayout, runtime_root: Path, *, by_systemd: bool) -> None:
        self._layout = layout
        self._runtime_root = runtime_root
        self._by_systemd = by_systemd
        self._options = ("--root", str(runtime_root), *(("--systemd-cgroup",) if by_systemd else ()))
        self._chosen: OciProgram | None = None
        self._file: tuple[int, int] | None = None

    async def runtime(self) -> Sequence[str]:
        """The OCI runtime with its options. Raises `Unavailable` if there is none."""
        return ((await self._choose()).path, *self._options)

    async def run(self, *arguments: str) -> ProcessResult:
        """Run a command of the OCI runtime."""
        return await run([*await self.runtime(), *arguments], timeout_s=limits.container_create_timeout_s)

    async def start_fifo(self, container_id: str) -> Path | None:
        """The fifo at which a container that runc has created waits for its start; None with other runtimes."""
        fifo = self._runtime_root / container_id / "exec.fifo"
        return fifo if not (await self._choose()).is_crun and fifo.is_fifo() else None

    async def needs_id_mappings(self) -> bool:
        """See `OciProgram.needs_id_mappings`."""
        return (await self._choose()).needs_id_mappings

    async def must_delete(self) -> bool:
        """Whether the OCI runtime itself has to delete a container. runc would only remove its cgroups, unless systemd
        made them, and its folder below `runtime_root`.
        """
        return self._by_systemd or (await self._choose()).is_crun

    async def runtime_for_exec(self) -> Sequence[str]:
        """Like `runtime`. Raises `FailedPrecondition` if it cannot put a command into a cgroup of its own."""
        program = await self._choose()
        if not program.can_exec(self._layout):
            raise FailedPrecondition(
                f"{program.path} is too old to run health checks (it has no `exec --cgroup`): install runc 1.1 or newer"
                + (", or crun 1.4 or newer" if self._layout is CgroupLayout.V2 else "")
            )
        return (program.path, *self._options)

    async def _choose(self) -> OciProgram:
        """The OCI runtime. It is chosen again if its file has moved or was replaced."""
        if self._chosen is None or _file_at(self._chosen.path) != self._file:
            paths = [path for path in map(find_program, ("runc", "crun")) if path]
            installed = await asyncio.gather(*map(_examine, paths))
            self._chosen = choose_program(self._layout, installed, self._crun_in_use(), on_ubuntu=is_ubuntu())
            self._file = _file_at(self._chosen.path)
        return self._chosen

    def conmon(self) -> str:
        """The path of conmon. Raises `Unavailable` if it is not installed."""
        return require_program("conmon", "conmon")

    def _crun_in_use(self) -> bool | None:
        """Whether crun created the containers that exist, or runc did; None if there are none."""
        if any(self._runtime_root.glob("*/state.json")):
            return False
        return True if any(self._runtime_root.glob("*/status")) else None


def _file_at(path: str) -> tuple[int, int] | None:
    """What tells a file from another one at the same path; None if there is none."""
    try:
        found = os.stat(path)
    except FileNotFoundError:
        return None
    return found.st_ino, found.st_mtime_ns


def find_init() -> str:
    """The path of a program that can be a container's first process; empty if none is installed.

    It runs among the image's libraries, so it must be linked statically, which `tini` is not.
    """
    return next((path for path in map(find_program, ("catatonit", "docker-init", "tini-static")) if path), "")


async def _examine(path: str) -> OciProgram:
    outputs: list[str] = []
    for arguments in (("--version",), ("exec", "--help")):
        try:
            done = await run([path, *arguments], timeout_s=limits.container_create_timeout_s)
        except Unavailable as error:
            return OciProgram(path, error=str(error))
        if done.code != 0 and not outputs:
            return OciProgram(path, error=done.stderr_tail or f"exit code {done.code}")
        outputs.append((done.stdout + done.stderr).decode(errors="replace"))
    return OciProgram(path, *outputs)
