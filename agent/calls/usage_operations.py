"""Tells what the containers of this node use, and the whole host."""

# shell: reads the figures again and again while a call lasts

import asyncio
import os
import time
from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import aclosing, suppress
from functools import partial
from pathlib import Path

from agent.images.collection import DiskSpace
from agent.images.image_collector import disk_space
from agent.metrics.agent_metrics import usage_reader
from agent.metrics.host_usage import TICK_NS, busy_cpu_ns, cpu_ticks, memory_used_bytes
from agent.runtime.runtime import HOST_NETNS
from agent.tasks.lifecycle import ContainerPhase
from covey import limits
from covey.model.names import place_name
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.usage_pb2 import ContainerUsage, HostUsage, UsageSamples

from .node_parts import NodeParts
from .received_call import Operations, ReceivedCall


class UsageOperations:
    """What calls can learn of the resources that containers use."""

    def __init__(self, node: NodeParts) -> None:
        self._node = node

    def operations(self) -> Operations:
        """List the operations."""
        return {"read_usage": self.read} | (
            {"read_usage_history": self.read_history} if self._node.history else {}
        )

    async def read_history(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send what the node has recorded."""
        assert self._node.history is not None
        async with aclosing(self._node.history.read(call.request.read_usage_history)) as series:
            async for each in series:
                yield NodeCallResponse(usage_series=each)

    async def read(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send what running containers use, once or again and again."""
        asked = call.request.read_usage
        wanted = {*asked.task_ids, *([call.task_id] if call.task_id else [])}
        images = self._node.collector.directory if asked.host else None
        while True:
            known = [] if asked.no_containers else list(self._running(wanted, details=asked.details))
            yield NodeCallResponse(usage=await asyncio.to_thread(_read, known, images))
            if not asked.period_ms:
                return
            await asyncio.sleep(max(asked.period_ms, limits.usage_period_ms_min) / 1000)

    def _running(self, wanted: set[str], *, details: bool) -> "Iterator[partial[ContainerUsage]]":
        """Yield how to read the figures of each container. What is copied here may change meanwhile."""
        tasks = self._node.tasks
        for id in wanted or list(tasks.records):
            record = tasks.records.get(id)
            if record is None or record.container is not ContainerPhase.RUNNING:
                continue
            revision = tasks.revision_of(record)
            if revision is None:
                continue
            limited = revision.spec.task.resources.limits
            about = ContainerUsage(
                task_id=id,
                service_name=revision.spec.name,
                slot=record.task.slot,
                name=f"{revision.spec.name}.{place_name(revision.spec.mode.kind, record.task)}",
                memory_limit_bytes=limited.memory_bytes,
                pids_limit=limited.pids,
            )
            yield partial(_usage, about, record.pid, own_network=record.netns != HOST_NETNS, details=details)


def _read(known: "Sequence[partial[ContainerUsage]]", images: Path | None) -> UsageSamples:
    """Read the figures of containers and, with the directory of the `images`, those of the host."""
    ticks = cpu_ticks()
    return UsageSamples(
        at_ns=time.time_ns(),
        containers=[read() for read in known],
        cpus=os.cpu_count() or 1,
        memory_bytes=os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"),
        node_cpu_ns=sum(ticks) * TICK_NS,
        host=_host_usage(ticks, images) if images else None,
    )


def fullest_disk(images: Path) -> DiskSpace:
    """The fullest of the file systems that have the images, the containers and the volumes. It blocks."""
    folders = (images, images.parent / "containers", images.parent / "volumes")
    return max(map(disk_space, folders), key=lambda each: each.used_percent)


def _host_usage(ticks: Sequence[int], images: Path) -> HostUsage:
    usage = HostUsage(busy_cpu_ns=busy_cpu_ns(ticks), memory_used_bytes=memory_used_bytes())
    with suppress(OSError):  # the disk then has no figure; the usage history reports the error
        fullest = fullest_disk(images)
        usage.disk_bytes, usage.disk_free_bytes = fullest.total, fullest.free
    return usage


def _usage(about: ContainerUsage, pid: int, *, own_network: bool, details: bool) -> ContainerUsage:
    """Add the figures of a container. If it has just ended, there are none."""
    reader = usage_reader()
    used = reader.read(pid, about.task_id, own_network)
    about.pids = reader.read_pids(pid, about.task_id)
    if details:
        used |= reader.read_details(pid, about.task_id)
    for name in ("cpu", "cpu_user", "cpu_system", "throttled"):
        setattr(about, f"{name}_ns", int(used.get(f"{name}_s", 0) * 1e9))
    about.memory_cache_bytes = int(used.get("cache_bytes", 0))
    for name in ("memory_bytes", "received_bytes", "sent_bytes", "read_bytes", "written_bytes"):
        setattr(about, name, int(used.get(name, 0)))
    return about
