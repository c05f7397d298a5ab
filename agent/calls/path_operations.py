"""Tells which sources of bind mounts this node has, so that a deploy can be refused before its tasks are."""

# shell: looks at files in threads

import asyncio
import os
from collections.abc import AsyncGenerator

from agent.runtime.oci.io.bind_sources import BindSources
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.volumes_pb2 import HostPaths

from .received_call import Operations, ReceivedCall


class PathOperations:
    """What calls can learn of the node's own files."""

    def __init__(self) -> None:
        self._sources = BindSources()

    def operations(self) -> Operations:
        """List the operations."""
        return {"find_host_paths": self.find}

    async def find(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send those of the paths that exist."""
        paths = list(call.request.find_host_paths.paths)
        await self._sources.wait_answering(Mount(MountKind.BIND, path, "a mount") for path in paths)
        found = await asyncio.to_thread(lambda: [path for path in paths if os.path.exists(path)])
        yield NodeCallResponse(host_paths=HostPaths(paths=found))
