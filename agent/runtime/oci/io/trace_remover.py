"""Removes every trace of a container from the host: processes, cgroups, mounts and files."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from agent.mounts import unmount
from agent.runtime.oci import cgroups
from agent.runtime.oci.bundle import Bundle
from agent.runtime.oci.host_info import HostInfo
from agent.runtime.oci.idmapped_mounts import remove_staged
from agent.runtime.oci.memory_files import MemoryFiles
from agent.volumes.io.trash import Trash
from agent.volumes.io.volume_mounts import VolumeMounts
from agent.volumes.node_trash import Disposal
from covey.errors import Unavailable
from covey.io.cleanup import clean_up, remove_or_move
from covey.trash.folders import VOLUME

from .programs import OciPrograms
from .task_volumes import anonymous_volumes

_CLEAN_UP_TRIES = 50
_CLEAN_UP_PAUSE_S = 0.02


@dataclass(frozen=True, slots=True)
class TraceRemover:
    """Knows where containers leave traces. `runtime_root` has the OCI runtime's own state."""

    host: HostInfo
    runtime_root: Path
    programs: OciPrograms
    memory_files: MemoryFiles
    volume_mounts: VolumeMounts
    leftovers: Path
    trash: Trash

    def preview(self, bundles: Sequence[Bundle]) -> Sequence[Disposal]:
        """Say what would become of the anonymous volumes of these containers. It blocks."""
        return [
            Disposal(note, self.trash.refusal(volume, note))
            for bundle in bundles
            for volume, note in anonymous_volumes(bundle)
        ]

    async def remove(self, bundle: Bundle) -> None:
        """Remove every trace of a container, whatever its state.

        If need be, the OCI runtime's `delete` comes first: it knows what it made.
        """
        record = bundle.read_record()
        place = cgroups.location(record.cgroup) if record and record.cgroup else ""
        is_plain = record is not None and place and not record.has_hooks
        state = self.runtime_root / bundle.id
        for left_mounted in state.glob("runc.*"):  # runc 1.1 mounts itself there, and may be killed meanwhile
            await asyncio.to_thread(unmount, left_mounted)
        if state.exists() and (not is_plain or await self.programs.must_delete()):
            await self.programs.run("delete", "--force", bundle.id)
        left: Sequence[str] = ()
        for _ in range(_CLEAN_UP_TRIES):
            left = await asyncio.to_thread(self._remove_files, bundle, place)
            if not left:
                return
            await asyncio.sleep(_CLEAN_UP_PAUSE_S)
        raise Unavailable(
            f"container {bundle.id} cannot be removed: {', '.join(left)} is still in use; try again"
        )

    def _remove_files(self, bundle: Bundle, cgroup: str) -> Sequence[str]:
        """Kill what is left, remove cgroups, mounts and files. It blocks: call it in a thread.

        Returns what is still in use. Call it again a moment later then.
        """
        if cgroup and cgroups.kill(self.host.trees, cgroup):
            return [cgroup]
        left = cgroups.remove(self.host.trees, cgroup) if cgroup else []
        if left:
            return left
        remove_staged(bundle)
        self.memory_files.remove(bundle.id)
        unmount(bundle.rootfs)
        self.volume_mounts.release(bundle.id)
        clean_up(self.runtime_root / bundle.id)
        try:
            for volume, note in anonymous_volumes(bundle):
                self.trash.discard(volume, VOLUME, note)
            remove_or_move(bundle.directory, self.leftovers)
        except OSError as error:
            return [str(error)]
        return []
