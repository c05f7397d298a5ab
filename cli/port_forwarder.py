"""Passes connections to ports of this machine on to a task, for `covey port-forward`."""

import asyncio
import socket
import struct
from collections.abc import Sequence
from contextlib import AsyncExitStack
from typing import NamedTuple

import click

from cli.app import print_error
from cli.find_task import find_task
from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.node_calls import NodeCall, call_node
from covey.errors import CoveyError, NotFound, Refused
from covey.io.waiting import cancel_and_wait
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.port_forwarding_pb2 import ForwardPort
from covey.wire.channel import Channel

_LOOPBACK = ("127.0.0.1", "::1")


class ForwardedPort(NamedTuple):
    """A port of this machine, and the one of the task that it leads to. 0: any free one."""

    local: int
    remote: int


class PortForwarder:
    """Takes connections on this machine. Each is a call to the task's node."""

    def __init__(self, channel: Channel, target: str) -> None:
        self._channel = channel
        self._target = target
        self._task_id = ""

    async def find(self) -> None:
        """Find the task."""
        self._task_id = (await find_task(ClusterClient(self._channel), self._target)).id

    async def listen(self, listening: AsyncExitStack, ports: ForwardedPort, addresses: Sequence[str]) -> None:
        """Listen on all addresses. Without any it is loopback, of which IPv6 may be missing."""
        local = ports.local
        for address in addresses or _LOOPBACK:

            async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
                await self._handle(reader, writer, ports.remote)

            try:
                server = await asyncio.start_server(handle, address, local)
            except OSError as error:
                if address == "::1" and not addresses:
                    continue
                raise Refused(
                    f"cannot listen on {address}, port {local}: {error.strerror}; choose another local port, as in "
                    f"{local + 10_000 if local < 50_000 else ''}:{ports.remote}"
                ) from error
            listening.push_async_callback(_close, server)
            name = server.sockets[0].getsockname()
            local = name[1]
            shown = f"[{name[0]}]" if server.sockets[0].family is socket.AF_INET6 else name[0]
            click.echo(f"Forwarding from {shown}:{local} to port {ports.remote} of task {self._task_id}")

    async def _handle(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, port: int) -> None:
        """Serve one connection. Its errors are printed, and end nothing else."""
        try:
            async with AsyncExitStack() as stack:
                call = await self._connect(stack, port)
                await _pass_on(reader, writer, call)
        except CoveyError as error:
            print_error(error)
            # What came is not complete, so the program here gets a reset, not an end (SO_LINGER, socket(7)).
            writer.get_extra_info("socket").setsockopt(
                socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
            )
            writer.transport.abort()
        except ConnectionError:
            pass  # the program here has closed its connection
        finally:
            writer.close()

    async def _connect(self, stack: AsyncExitStack, port: int) -> NodeCall:
        """Connect to the port. If the task has ended, connect to its successor."""
        for may_have_ended in (True, False):
            request = NodeCallRequest(task_id=self._task_id, forward_port=ForwardPort(port=port))
            call = await stack.enter_async_context(call_node(self._channel, request))
            try:
                await anext(call.responses)
            except NotFound:
                if not may_have_ended:
                    raise
                await self.find()
            else:
                break
        return call


async def _pass_on(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, call: NodeCall) -> None:
    """Pass on data both ways. Each direction ends by itself."""

    async def send() -> None:
        while data := await reader.read(limits.node_call_data_bytes):
            await call.send(data)
        await call.end_input()

    async def receive() -> None:
        async for response in call.responses:
            if response.port_status.output_ended:
                writer.write_eof()
            else:
                writer.write(response.data)
                await writer.drain()

    sending, receiving = asyncio.ensure_future(send()), asyncio.ensure_future(receive())
    try:
        await asyncio.wait((sending, receiving), return_when=asyncio.FIRST_COMPLETED)
        if not receiving.done():
            await sending
        await receiving
    finally:
        await cancel_and_wait(sending, receiving)


async def _close(server: asyncio.Server) -> None:
    server.close()
