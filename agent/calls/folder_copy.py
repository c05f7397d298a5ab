"""Copies a folder of this node, or of one of its volumes, into a named volume, unless a task can write to the folder."""

# shell: looks at the folder in a thread, and asks the runtime for its volumes

import asyncio
import os
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from agent.volumes.io.bind_sources import BindSources, require_mounted
from agent.volumes.node_volumes import VolumeRecord, is_named, overlaps, written_folders
from covey.derived.copied_folder import folder_text, parse_folder
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound
from covey.io.host_mounts import file_system_of, mounted_types
from covey.model.names import listed
from covey.model.objects import Storage
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import is_in_memory, is_shared, is_volume_name
from covey.v1.volumes_pb2 import CopyFolder

from .node_parts import NodeParts


async def copy_folder(node: NodeParts, request: CopyFolder, uses: int) -> Sequence[str]:
    """Carry out a request, and return warnings. `uses` is that of the volume, which no task has."""
    name, volumes = request.name, node.runtime.volumes
    if not is_volume_name(name):
        raise InvalidArgument(f"{name!r} is not a volume name; use letters, digits, _, . and -")
    source = parse_folder(request.path)
    folder = folder_text(source)
    if source.volume == name:
        raise InvalidArgument(f"{folder} is in volume {name} itself; name another volume for the copy")
    if source.volume:
        require_idle = partial(_require_idle, node, source, ())
        await require_idle()
        return await volumes.copy_folder(name, folder, uses, require_idle, stays_current=True)
    mount = Mount(MountKind.BIND, folder, "the copy")
    await asyncio.to_thread(require_mounted, [mount])
    await BindSources().wait_answering([mount])
    on_server = await asyncio.to_thread(_check_folder, folder, str(volumes.mountpoint(VolumeRecord(name))))
    require_idle = partial(_require_idle, node, source, request.writers_elsewhere if on_server else ())
    await require_idle()
    warnings = await volumes.copy_folder(name, folder, uses, require_idle, stays_current=not on_server)
    if not on_server:
        return warnings
    return [
        *warnings,
        f"{folder} is on a file server, where other hosts can change it; so the switch to the volume counts as a risk",
    ]


def _check_folder(folder: str, volume_directory: str) -> bool:
    """Refuse what cannot be meant, and tell whether the folder is on a file server."""
    if not os.path.isdir(folder):
        if os.path.exists(folder):
            raise InvalidArgument(
                f"{folder} is not a folder; a volume can only replace the mount of a folder"
            )
        raise NotFound(f"there is no folder {folder} on this node; check the path and --node")
    if overlaps(os.path.realpath(folder), os.path.realpath(volume_directory)):
        raise InvalidArgument(
            f"{folder} and the volume's own directory lie in each other; copy another folder"
        )
    with os.scandir(folder) as entries:
        if not any(entries):
            raise FailedPrecondition(f"{folder} is empty on this node; check the path and --node")
    kind = file_system_of(folder, mounted_types())
    return is_shared(kind) and not is_in_memory(kind)


async def _require_idle(node: NodeParts, folder: Storage, elsewhere: Sequence[str]) -> None:
    options = {each.name: each.options for each in await node.runtime.volumes.list()}
    mounts = list(_mounts_of_tasks(node, options))
    top = node.runtime.volumes.mountpoint(VolumeRecord(folder.volume)) if folder.volume else ""

    def writes(mount: Mount) -> bool:
        real = os.path.realpath(f"{top}{folder.path}")
        has_volume = is_named(mount) and mount.source == folder.volume and not mount.read_only
        return has_volume or any(overlaps(real, os.path.realpath(e)) for e in written_folders([mount]))

    def writers() -> set[str]:
        return {service for service, mount in mounts if writes(mount)}

    if names := sorted({*await asyncio.to_thread(writers), *elsewhere}):
        raise FailedPrecondition(
            f"{listed(names)} can write to {folder_text(folder)}, so a copy would be incomplete; stop that first: "
            f"covey service stop {' '.join(names)} (for a single container: covey stop)"
        )


def _mounts_of_tasks(node: NodeParts, options: Mapping[str, dict[str, str]]) -> Iterator[tuple[str, Mount]]:
    """Yield the service and the mount for each one that a task has, or is about to get."""
    for record in node.tasks.records.values():
        if record.status.state.terminal:
            continue
        try:
            spec = node.tasks.assignments.expanded_revision(record.task).spec
        except CoveyError:  # then it has no container, and gets none
            continue
        mounts = (
            replace(each, volume_options=each.volume_options or options.get(each.source, {}))
            if is_named(each)
            else each
            for each in spec.task.container.mounts
        )
        yield from ((spec.name, each) for each in mounts)
