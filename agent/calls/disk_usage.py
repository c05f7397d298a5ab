"""Measures what containers, images and volumes take on the disk of this node."""

# shell: runs `du`

import asyncio
from collections.abc import Iterable, Mapping
from pathlib import Path

from agent.images.collection import all_layers, count_unused
from agent.images.image_collector import disk_space
from agent.runtime.runtime import ContainerState
from covey import limits
from covey.io.process import require_program, run
from covey.v1.images_pb2 import DiskUsage

from .node_parts import NodeParts
from .volume_users import kept_volumes, volume_users


async def measure(node: NodeParts) -> DiskUsage:
    """Measure all of it. A program of its own reads the files, so that this takes no time from the agent."""
    contents = await node.collector.look()
    used = await node.collector.used(contents)
    unused = count_unused(contents, used)
    containers = await node.runtime.list()
    volumes = [each.name for each in await node.runtime.volumes.list()]
    volume_sizes = await node.runtime.volumes.sizes(volumes)
    in_use = {*await volume_users(node), *kept_volumes(node, volumes)}
    folders = [node.runtime.log_path(each.id).parent for each in containers]
    logs = await asyncio.to_thread(lambda: [log for folder in folders for log in folder.glob("log*")])
    sizes = await _sizes([*(folder / "upper" for folder in folders), *logs])
    disk = await asyncio.to_thread(disk_space, node.collector.directory)
    blobs = await asyncio.to_thread(node.blobs.list) if node.blobs else ()
    return DiskUsage(
        images=len(contents.images),
        images_in_use=len(used),
        image_bytes=sum(layer.bytes for layer in all_layers(contents)) + sum(blob.size for blob in blobs),
        image_reclaimable_bytes=unused.bytes,
        containers=len(containers),
        containers_running=sum(each.state is ContainerState.RUNNING for each in containers),
        container_bytes=sum(sizes.get(folder / "upper", 0) for folder in folders),
        volumes=len(volumes),
        volumes_in_use=sum(each in in_use for each in volumes),
        volume_bytes=sum(volume_sizes.values()),
        volume_reclaimable_bytes=sum(size for each, size in volume_sizes.items() if each not in in_use),
        log_bytes=sum(sizes.get(each, 0) for each in logs),
        free_bytes=disk.free,
        disk_bytes=disk.total,
    )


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
