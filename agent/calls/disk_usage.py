"""Measures what images, containers, volumes and the trash take on the disks of this node."""

# shell: runs du

import asyncio
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path

from agent.disk_space import DiskUser
from agent.images.collection import all_layers, count_unused
from agent.runtime.runtime import ContainerState
from covey import limits
from covey.io.process import require_program, run
from covey.v1.images_pb2 import DiskUsage
from covey.v1.volumes_pb2 import Volume

from .node_parts import NodeParts
from .usage_operations import fullest_disk
from .volume_operations import measure_volumes
from .volume_users import kept_volumes, volume_users

_NAME_CHARS = 64  # of a volume or a service, in a condition


async def measure(node: NodeParts) -> DiskUsage:
    """Measure all of it. A program of its own reads the files, so that this takes no time from the agent."""
    contents = await node.collector.look()
    used = await node.collector.used(contents)
    unused = count_unused(contents, used)
    containers = await node.runtime.list()
    volumes = [each.name for each in await node.runtime.volumes.list()]
    (volume_sizes, aside), trash = await asyncio.gather(
        measure_volumes(node.runtime.volumes, volumes), node.runtime.trash.list(sizes=True)
    )
    users = await volume_users(node)
    in_use = {*users, *kept_volumes(node, volumes)}
    folders = [node.runtime.log_path(each.id).parent for each in containers]
    logs = await asyncio.to_thread(lambda: [log for folder in folders for log in folder.glob("log*")])
    # Many small files take far more than the size of their layer, and a build has images of its own.
    stores = [node.state / name for name in ("images", "blobs", "builds/cache")] if node.state else []
    sizes = await _sizes([*(folder / "upper" for folder in folders), *logs, *stores])
    unpacked, packed, built = [sizes.get(each, 0) for each in stores] or (0, 0, 0)
    disk = await asyncio.to_thread(fullest_disk, node.collector.directory)
    blobs = await asyncio.to_thread(node.blobs.list) if node.blobs else ()
    by_folder = Counter[Path]()
    for path, size in sizes.items():
        by_folder[path.parent] += size
    return DiskUsage(
        images=len(contents.images),
        images_in_use=len(used),
        image_bytes=max(unpacked, sum(layer.bytes for layer in all_layers(contents)))
        + max(packed, sum(blob.size for blob in blobs)),
        build_bytes=built,
        image_reclaimable_bytes=unused.bytes,
        containers=len(containers),
        containers_running=sum(each.state is ContainerState.RUNNING for each in containers),
        container_bytes=sum(sizes.get(folder / "upper", 0) for folder in folders),
        volumes=len(volumes),
        volumes_in_use=sum(each in in_use for each in volumes),
        volume_bytes=sum(volume_sizes.values()),
        volume_reclaimable_bytes=sum(size for each, size in volume_sizes.items() if each not in in_use),
        set_aside=len(aside),
        set_aside_bytes=sum(max(each.bytes, 0) for each in aside),
        trash=len(trash),
        trash_bytes=sum(max(each.bytes, 0) for each in trash),
        log_bytes=sum(sizes.get(each, 0) for each in logs),
        free_bytes=disk.free,
        disk_bytes=disk.total,
        task_bytes={each.id: by_folder[folder] for each, folder in zip(containers, folders, strict=True)},
        measured_volumes=[
            Volume(name=name, bytes=size, users=users.get(name, ())) for name, size in volume_sizes.items()
        ],
    )


async def find_disk_users(node: NodeParts) -> list[DiskUser]:
    """List what takes space on the node's disks. First remove the images that it would soon remove by itself."""
    assert node.state is not None, "only a real node watches its disks"
    await node.collector.try_collect()
    usage = await measure(node)
    prune = f"covey image prune -a --node {node.tasks.node.name}"
    found = [
        DiskUser("images", node.state / "images", usage.image_bytes, prune, usage.image_reclaimable_bytes),
        DiskUser("the build cache", node.state / "builds", usage.build_bytes),
    ]
    kept = kept_volumes(node, [each.name for each in usage.measured_volumes])
    for volume in usage.measured_volumes:
        title = (
            f"{'' if volume.users or volume.name in kept else 'unused '}volume {volume.name[:_NAME_CHARS]}"
        )
        found.append(DiskUser(title, node.state / "volumes" / volume.name, volume.bytes))
    for entry in await node.runtime.trash.list(sizes=True):
        command = (
            ""
            if entry.note.stays or node.runtime.trash.is_needed(entry.note)
            else f"covey trash rm {entry.id}"
        )
        found.append(DiskUser("the trash", entry.place, entry.bytes, command, entry.bytes))
    for task_id, size in usage.task_bytes.items():
        folder, record = node.runtime.log_path(task_id).parent, node.tasks.records.get(task_id)
        revision = node.tasks.revision_of(record) if record else None
        service = revision.spec.name[:_NAME_CHARS] if revision else "removed tasks"
        logs = await asyncio.to_thread(_log_bytes, folder)
        found.append(DiskUser(f"logs of {service}", folder, logs))
        found.append(DiskUser(f"files in containers of {service}", folder, size - logs))
    return found


def _log_bytes(folder: Path) -> int:
    size = 0
    for log in folder.glob("log*"):
        with suppress(FileNotFoundError):  # it was rotated
            size += log.stat().st_blocks * 512
    return size


async def _sizes(paths: Iterable[Path]) -> Mapping[Path, int]:
    """Return the space that each path takes. What is gone meanwhile is left out, and so are other file systems."""
    wanted = [str(path) for path in paths]
    if not wanted:
        return {}
    program = require_program("du", "coreutils")
    command = [program, "-s", "-x", "--block-size=1", "--", *wanted]
    done = await run(command, timeout_s=limits.disk_usage_timeout_s)
    lines = (line.partition("\t") for line in done.stdout.decode(errors="surrogateescape").splitlines())
    return {Path(path): int(size) for size, _, path in lines if size.isdigit()}
