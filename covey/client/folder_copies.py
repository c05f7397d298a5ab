"""Copies a folder of a node into a named volume there, so that backups, moves and the trash can protect its files."""

import posixpath
import shlex
from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import NamedTuple

from covey.derived.copied_folder import folder_text, parse_folder
from covey.derived.known_copies import current_volumes
from covey.errors import FailedPrecondition, NotFound
from covey.model.data_reports import awaited_data
from covey.model.names import listed, node_name
from covey.model.objects import MissingData, Node, Storage, Task
from covey.model.specs import Mount
from covey.model.states import VolumeState
from covey.model.storage import storage_of
from covey.model.volume_moves import move_operation
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import CopyFolder

from .cluster import ClusterClient
from .stored_volumes import read_volumes, volumes_named
from .volume_changes import change_on_node, wait_for_report


class FolderCopy(NamedTuple):
    """The outcome of a copy. `notes` say how to switch to the volume."""

    notes: Sequence[str]
    warnings: Sequence[str]


class _Writer(NamedTuple):
    """A service that has the folder writable at `target`, with the newest task of each slot.

    `mounted` is the volume that it has at exactly that path, and `awaited` the data that its tasks wait for.
    """

    service: str
    target: str
    tasks: Sequence[Task]
    mounted: str = ""
    awaited: Sequence[MissingData] = ()


async def copy_folder(cluster: ClusterClient, path: str, name: str, node: Node | None = None) -> FolderCopy:
    """Copy a folder into the volume `name`. Without a `node`, it is the one on which services last had the folder.

    `path` is absolute, or `VOLUME:/PATH` for a folder in a volume.
    """
    source, nodes = parse_folder(path), await cluster.nodes()
    folder = folder_text(source)
    writers = await _find_writers(cluster, source)
    if node is None and source.volume:
        node = await _node_of_volume(cluster, nodes, source.volume)
    node = node or _only_node(nodes, writers, folder)
    awaited = {
        one.node_id for each in writers if each.mounted == name for one in each.awaited
    }  # a note names them
    others = await _check_other_copies(
        cluster, [each for each in nodes if each.id not in awaited], node, folder, name
    )
    elsewhere = (
        each.service
        for each in writers
        if any(task.node_id != node.id and not task.status.state.terminal for task in each.tasks)
    )
    wanted = CopyFolder(name=name, path=folder, writers_elsewhere=sorted(set(elsewhere)))
    request = NodeCallRequest(node_id=node.id, copy_folder=wanted)
    response = await change_on_node(
        cluster.channel, request, f"the copy of {folder}", "see `covey volume ls`"
    )
    warnings = [*response.volumes.warnings, *others]
    if not response.volumes.warnings and (
        why := await wait_for_report(cluster, name, node.id, lambda each: each.copied_from == folder)
    ):
        warnings.append(
            f"the managers do not know the copy as current yet ({why}), so the switch may count as a risk"
        )
    notes = [f"volume {name} on node {node_name(node)} has the files of {folder}, which is unchanged"]
    notes += (_next_step(each, name) for each in writers)
    return FolderCopy(notes, warnings)


def _next_step(writer: _Writer, name: str) -> str:
    service, target = writer.service, writer.target
    if writer.mounted != name:
        return (
            f"before {service} starts again, mount the volume at {target} instead: in its stack file, or by "
            f"covey service update --mount-add {shlex.quote(f'source={name},target={target}')} {service}; "
            f"then: covey service start {service}"
        )
    if not writer.awaited:
        return f"{service} mounts the volume at {target} already; if it is stopped: covey service start {service}"
    nodes = listed(sorted({each.node_name for each in writer.awaited}))
    return (
        f"{service} still waits for its data on node {nodes}; once its other volumes are restored, go on with this "
        f"copy: covey service start --empty {service}"
    )


async def _node_of_volume(cluster: ClusterClient, nodes: Sequence[Node], name: str) -> Node:
    ids = {each.home for each in current_volumes(await read_volumes(cluster, name), name)}
    holders = [each for each in nodes if each.id in ids]
    if not holders:
        raise NotFound(f"no node has files in a local volume {name}; see `covey volume ls`")
    if len(holders) > 1:
        raise FailedPrecondition(
            f"volume {name} is on {listed(sorted(map(node_name, holders)))}; choose the node with --node"
        )
    return holders[0]


def _target(mount: Mount, folder: Storage) -> str:
    """Return the path at which a mount lets tasks write to a folder; empty if it does not."""
    storage = storage_of(mount, mount.source)
    if storage is None or mount.read_only or storage.server or storage.volume != folder.volume:
        return ""
    if not PurePosixPath(folder.path).is_relative_to(storage.path):
        return ""
    return posixpath.normpath(f"{mount.target}/{posixpath.relpath(folder.path, storage.path)}")


async def _find_writers(cluster: ClusterClient, folder: Storage) -> list[_Writer]:
    found = list[_Writer]()
    for detail in await cluster.services():
        mounts = detail.revision.spec.task.container.mounts
        sources = {posixpath.normpath(each.target): each.source for each in mounts}
        for mount in mounts:
            target = _target(mount, folder)
            if target and (folder.volume or target == posixpath.normpath(mount.target)):
                tasks = await cluster.tasks(service_id=detail.service.id)
                in_order = sorted(
                    (each for each in tasks if each.node_id), key=lambda each: each.meta.created_at_ns
                )
                newest = {each.slot or each.node_id: each for each in in_order}
                awaited = list(filter(None, map(awaited_data, tasks)))
                found.append(
                    _Writer(
                        detail.service.name, target, list(newest.values()), sources.get(target, ""), awaited
                    )
                )
    return found


def _only_node(nodes: Sequence[Node], writers: Sequence[_Writer], folder: str) -> Node:
    ids = {task.node_id for each in writers for task in each.tasks}
    used = [each for each in nodes if each.id in ids]
    if len(used or nodes) == 1:
        return (used or nodes)[0]
    where = (
        f"tasks had {folder} on {listed(sorted(map(node_name, used)))}"
        if used
        else f"no task has had {folder}"
    )
    raise FailedPrecondition(f"{where}; choose the node with --node")


async def _check_other_copies(
    cluster: ClusterClient, nodes: Sequence[Node], node: Node, folder: str, name: str
) -> list[str]:
    """Refuse a volume that is being moved, and warn if a task could get other files under its name."""
    known = [each for each in await volumes_named(cluster, name) if each.state is not VolumeState.OLD]
    if any(map(move_operation, known)):
        raise FailedPrecondition(f"volume {name} is being moved; choose another name")
    ids = {each.home for each in known if each.is_written and each.copied_from != folder} - {node.id}
    if not (names := sorted(node_name(each) for each in nodes if each.id in ids)):
        return []
    return [
        f"volume {name} has other files on {listed(names)}, which tasks may get instead; see `covey volume ls`"
    ]
