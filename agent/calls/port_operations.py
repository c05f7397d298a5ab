"""Connects callers to ports of containers."""

# shell: passes on what both sides send

import asyncio
import os
import socket
from collections.abc import AsyncGenerator
from contextlib import suppress
from pathlib import Path

from agent.runtime.runtime import HOST_NETNS
from agent.tasks.lifecycle import ContainerPhase
from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.io import netns
from covey.io.call_errors import unless_failed
from covey.io.waiting import cancel_and_wait
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.port_forwarding_pb2 import PortStatus

from .node_parts import NodeParts
from .received_call import Operations, ReceivedCall

_LOOPBACK = ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1"))


class PortOperations:
    """What calls can do with the ports of containers."""

    def __init__(self, node: NodeParts) -> None:
        self._node = node

    def operations(self) -> Operations:
        """List the operations."""
        return {"forward_port": self.forward}

    async def forward(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Connect to a port, and pass on bytes until both directions have ended."""
        port = call.request.forward_port.port
        if not 0 < port < 65536:
            raise InvalidArgument(f"{port} is not a port; use 1 to 65535")
        record = self._node.tasks.records.get(call.task_id)
        if record is None or record.container is not ContainerPhase.RUNNING:
            raise NotFound(f"task {call.task_id} is no longer running on this node; choose another one")
        namespace = None if record.netns == HOST_NETNS else Path(record.netns)
        reader, writer = await _connect(namespace, port, call.task_id)
        sending = asyncio.ensure_future(_send(call, writer))
        try:
            yield NodeCallResponse(port_status=PortStatus())
            while data := await unless_failed([sending], reader.read(limits.node_call_data_bytes)):
                yield NodeCallResponse(data=data)
            yield NodeCallResponse(port_status=PortStatus(output_ended=True))
            with suppress(OSError):  # it may have closed the connection as a whole
                await sending
                writer.close()
                await writer.wait_closed()
        except OSError as error:
            raise Unavailable(
                f"port {port} of task {call.task_id} broke the connection: {error.strerror}"
            ) from error
        finally:
            writer.transport.abort()  # `close` would wait for a program that does not read
            await cancel_and_wait(sending)


async def _connect(
    namespace: Path | None, port: int, task_id: str
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect to what a program in the namespace reaches as `localhost`."""
    problems = list[str]()
    for family, address in _LOOPBACK:
        try:
            connection = await asyncio.to_thread(netns.socket_inside, namespace, family, socket.SOCK_STREAM)
        except OSError as error:
            problems.append(f"{address}: {os.strerror(error.errno or 0)}")
            continue
        connection.setblocking(False)
        try:
            async with asyncio.timeout(limits.port_connect_s):
                await asyncio.get_running_loop().sock_connect(connection, (address, port))
                return await asyncio.open_connection(sock=connection)
        except TimeoutError:
            problems.append(f"{address}: no answer within {limits.port_connect_s:g} s")
        except OSError as error:
            problems.append(f"{address}: {os.strerror(error.errno or 0)}")
        except asyncio.CancelledError:
            connection.close()
            raise
        connection.close()
    raise FailedPrecondition(
        f"nothing accepts connections to port {port} in task {task_id} ({', '.join(problems)}); check that its program "
        "listens there, on loopback or on all addresses"
    )


async def _send(call: ReceivedCall, writer: asyncio.StreamWriter) -> None:
    """Pass on the caller's data, and that no more will come."""
    async for request in call.requests:
        if request.HasField("end_of_input"):
            writer.write_eof()
            return
        writer.write(request.data)
        await writer.drain()
