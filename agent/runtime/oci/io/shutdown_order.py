"""Makes systemd stop coveyd, and so the tasks, before it unmounts disks.

Units stop in the reverse of their start order. But `After=` in coveyd's own unit would also make its start wait for each
disk, even one that never comes. So a disk gets its order only once it is mounted: by an instance of a target that stands
between its mount unit and coveyd. The target is in /run, and is gone after a reboot.
"""

import asyncio
import logging
from pathlib import Path

from agent.runtime.oci.cgroups import own_cgroups
from covey import limits
from covey.errors import Unavailable
from covey.io.host_mounts import HostMounts
from covey.io.logs import RepeatFilter
from covey.io.process import require_program, run
from covey.model.volumes import is_in_memory, is_shared

_COVEYD = "coveyd.service"
_TEMPLATE = Path("/run/systemd/system/covey-disk@.target")
_UNIT = f"""[Unit]
Description=Covey's tasks stop before %f is unmounted
After=%i.mount
Before={_COVEYD}
"""
_log = logging.getLogger(__name__)


class ShutdownOrder:
    """Does nothing unless systemd runs this node. Covey unmounts what is in `run_dir` itself."""

    def __init__(self, run_dir: Path) -> None:
        self._run_dir = run_dir
        self._has_unit = any(Path(each).name == _COVEYD for each in own_cgroups())
        self._ordered = set[str]()
        self._turn = asyncio.Lock()
        self._failures = RepeatFilter()

    async def update(self) -> None:
        """Order the disks that have been mounted since the last call. A failure is logged, and stops no task."""
        if not self._has_unit:
            return
        try:
            async with self._turn:
                if points := await asyncio.to_thread(self._disks) - self._ordered:
                    await _order(sorted(points))
                    self._ordered |= points
        except (Unavailable, OSError) as error:
            if self._failures.is_new(str(error)):
                _log.warning("at a shutdown, disks may be unmounted before the tasks have stopped: %s", error)

    def _disks(self) -> set[str]:
        """The mounts of fstab and of file servers. `After=local-fs.target` covers the others."""
        mounts = HostMounts()
        remote = {point for point, kind in mounts.types.items() if is_shared(kind) and not is_in_memory(kind)}
        listed = {str(point) for point, _ in mounts.entries if mounts.is_mounted(point)}
        return listed | {each for each in remote if not Path(each).is_relative_to(self._run_dir)}


def _write_template() -> None:
    if not _TEMPLATE.exists():  # systemd loads a new file by itself, and asks for a reload after a change
        _TEMPLATE.write_text(_UNIT)


async def _order(points: list[str]) -> None:
    await asyncio.to_thread(_write_template)
    names = (await _run("systemd-escape", "--path", "--", *points)).split()
    # A mount that a task serves may be ordered after coveyd. The opposite order would make a cycle.
    later = await _run("systemctl", "show", "--value", "--property=Before", _COVEYD)
    skipped = later.replace('"', "").replace("\\\\", "\\").split()
    if units := [f"covey-disk@{name}.target" for name in names if f"{name}.mount" not in skipped]:
        await _run("systemctl", "start", "--no-block", "--", *units)


async def _run(program: str, *arguments: str) -> str:
    done = await run([require_program(program, "systemd"), *arguments], timeout_s=limits.status_timeout_s)
    if done.code:
        raise Unavailable(f"{program} has failed: {done.reason}")
    return done.stdout.decode()
