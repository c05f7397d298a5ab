"""Tells what this node's proxy has served."""

# shell: asks the proxy in a thread

import asyncio
import time
from collections.abc import AsyncGenerator

from agent.proxy.proxy import Proxy
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.route_traffic_pb2 import RouteTrafficList

from .received_call import Operations, ReceivedCall


class RouteOperations:
    """What calls can learn of routes."""

    def __init__(self, proxy: Proxy) -> None:
        self._proxy = proxy

    def operations(self) -> Operations:
        """List the operations."""
        return {"read_route_traffic": self.read}

    async def read(self, _: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send the figures of all routes."""
        routes = await asyncio.to_thread(self._proxy.read_traffic)
        yield NodeCallResponse(route_traffic=RouteTrafficList(at_ns=time.time_ns(), routes=routes))
