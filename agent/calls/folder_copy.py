"""Copies a folder of this node into a named volume, unless a task can write to the folder."""

# shell: looks at the folder in a thread, and asks the runtime for its volumes

import asyncio
import os
import posixpath
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from agent.volumes.io.bind_sources import BindSources, require_mounted
from agent.volumes.node_volumes import VolumeRecord, is_named, overlaps, written_folders
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound
from covey.io.host_mounts import file_system_of, mounted_types
from covey.model.names import listed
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
    if not request.path.startswith("/") or "\0" in request.path:
        raise InvalidArgument(f"{request.path!r} is not an absolute path; name the folder as its mount does")
    folder = posixpath.normpath("/" + request.path.lstrip("/"))
    mount = Mount(MountKind.BIND, folder, "the copy")
    await asyncio.to_thread(require_mounted, [mount])
    await BindSources().wait_answering([mount])
    on_server = await asyncio.to_thread(_check_folder, folder, str(volumes.mountpoint(VolumeRecord(name))))
    require_idle = partial(_require_idle, node, folder, request.writers_elsewhere if on_server else ())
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


async def _require_idle(node: NodeParts, folder: str, elsewhere: Sequence[str]) -> None:
    options = {each.name: each.options for each in await node.runtime.volumes.list()}
    written = list(_written_by_tasks(node, options))

    def writers() -> set[str]:
        real = os.path.realpath(folder)
        return {service for service, path in written if overlaps(real, os.path.realpath(path))}

    if names := sorted({*await asyncio.to_thread(writers), *elsewhere}):
        raise FailedPrecondition(
            f"{listed(names)} can write to {folder}, so a copy would be incomplete; stop that first: "
            f"covey service stop {' '.join(names)} (for a single container: covey stop)"
        )


def _written_by_tasks(node: NodeParts, options: Mapping[str, dict[str, str]]) -> Iterator[tuple[str, str]]:
    """Yield the service and the folder for each one that a task has writable, or is about to get."""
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
        yield from ((spec.name, path) for path in written_folders(mounts))
