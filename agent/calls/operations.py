"""All operations that calls can ask for. Each part lists its own; those for routes and the host's paths are here."""

# shell: looks at files in threads

import asyncio
import os
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress

from agent.proxy.io.health_probe import probe_health
from agent.proxy.proxy import Proxy
from agent.volumes.io.bind_sources import BindSources
from covey import limits
from covey.archives.listing import listing_of
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.route_traffic_pb2 import RouteTrafficList
from covey.v1.volumes_pb2 import HostPaths

from .archive_operations import ArchiveOperations
from .blob_operations import BlobOperations
from .containers import ContainerOperations
from .exec_operations import ExecOperations
from .image_operations import ImageOperations
from .layer_operations import LayerOperations
from .node_parts import NodeParts
from .port_operations import PortOperations
from .received_call import Operations, ReceivedCall
from .standby_operations import StandbyOperations
from .start_operations import StartOperations
from .trash_operations import TrashOperations
from .usage_operations import UsageOperations
from .volume_operations import VolumeOperations


class RouteOperations:
    """What calls can learn of routes."""

    def __init__(self, proxy: Proxy) -> None:
        self._proxy = proxy

    def operations(self) -> Operations:
        """List the operations."""
        return {"read_route_traffic": self.read, "read_route_log": self.read_log}

    async def read(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send the figures of all routes."""
        if call.request.read_route_traffic.confirm_logins:
            await self._proxy.wait_logins()
        routes = await asyncio.to_thread(self._proxy.read_traffic)
        yield NodeCallResponse(route_traffic=RouteTrafficList(at_ns=time.time_ns(), routes=routes))

    async def read_log(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send the requests that the proxy has served."""
        async with aclosing(self._proxy.read_log(call.request.read_route_log)) as logs:
            async for each in logs:
                yield NodeCallResponse(route_log=each)


async def _probe_route_health(call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
    """Fail unless the proxy at an address is ready. A node that serves no routes can ask that too."""
    probe = call.request.probe_route_health
    await probe_health(probe.address, probe.port)
    yield NodeCallResponse(data=b"")


class PathOperations:
    """What calls can learn of the node's own files."""

    def __init__(self) -> None:
        self._sources = BindSources()

    def operations(self) -> Operations:
        """List the operations."""
        return {"find_host_paths": self.find}

    async def find(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send those of the paths that exist, and the listings that are asked for."""
        paths = list(call.request.find_host_paths.paths)
        await self._sources.wait_answering(Mount(MountKind.BIND, path, "a mount") for path in paths)
        found = await asyncio.to_thread(lambda: [path for path in paths if os.path.exists(path)])
        listings, ends_at_s = dict[str, str](), time.monotonic() + limits.folder_listing_timeout_s
        for path in (each for each in found if each in call.request.find_host_paths.listed):
            with suppress(OSError):  # the caller sees that it is missing, and says so
                listings[path] = await asyncio.to_thread(listing_of, path, ends_at_s)
        yield NodeCallResponse(host_paths=HostPaths(paths=found, listings=listings))


def all_operations(node: NodeParts) -> Operations:
    """Return the operations by the name of their field in `NodeCallRequest`."""

    def service_of(task_id: str) -> str:
        record = node.tasks.records.get(task_id)
        revision = node.tasks.revision_of(record) if record else None
        return revision.spec.name if revision else ""

    return {
        **ArchiveOperations(node).operations(),
        **(BlobOperations(node.blobs, node.registries).operations() if node.blobs else {}),
        **ContainerOperations(node).operations(),
        **ImageOperations(node).operations(),
        **LayerOperations(node).operations(),
        **ExecOperations(node).operations(),
        **PathOperations().operations(),
        **PortOperations(node).operations(),
        "probe_route_health": _probe_route_health,
        **(RouteOperations(node.proxy).operations() if node.proxy else {}),
        **(StandbyOperations(node, node.standbys).operations() if node.standbys else {}),
        **StartOperations(node.start_holds, service_of).operations(),
        **TrashOperations(node).operations(),
        **UsageOperations(node).operations(),
        **VolumeOperations(node).operations(),
    }
