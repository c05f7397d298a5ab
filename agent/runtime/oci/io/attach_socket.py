"""The streams of a container's own command, by conmon's attach socket.

The protocol (conmon 2.1): a SOCK_SEQPACKET socket in the container's directory. Each packet from conmon is a byte for the
stream, 2 or 3, and output. Packets to conmon are input. conmon waits while a client does not read, and closes the
container's stdin when one sends no more, unless it has `--leave-stdin-open`.
"""

import asyncio
import os
import socket
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager, suppress

from agent.runtime.oci.bundle import RecordedPhase
from agent.runtime.oci.container_handle import ContainerHandle
from agent.runtime.runtime import CommandSession, ExecResult
from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.io.process import wait_readable
from covey.io.syscalls import pidfd_send_signal

from .conmon import resize_terminal

_STDERR = 3
_INPUT_BYTES = 8192  # conmon cuts off what does not fit its buffer
_PACKET_BYTES_MAX = 64 * 1024
_WAITING_BYTES = 256 * 1024  # of output that the caller has not read; then the container waits


@asynccontextmanager
async def attached(handle: ContainerHandle) -> AsyncIterator[CommandSession]:
    """Connect to the streams of a container that is created or runs, for the time of the block."""
    if handle.has_ended:
        raise FailedPrecondition(f"container {handle.record.id} has exited")
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK) as client:
        directory = os.open(handle.bundle.directory, os.O_PATH)  # its path may be too long for a socket
        try:
            client.connect(f"/proc/self/fd/{directory}/attach")
        except OSError as error:
            raise Unavailable(f"container {handle.record.id}: its conmon does not answer: {error}") from None
        finally:
            os.close(directory)
        handle.unstarted = None  # another container in its place would run unseen
        pidfd = os.dup(handle.pidfd)
        streams = _Streams(handle, client, pidfd)
        try:
            yield streams
        finally:
            try:
                await streams.close()
            finally:
                os.close(pidfd)


class _Streams:
    """Implements `CommandSession`.

    Once the command has ended, its remaining output is read whether the caller keeps up or not: conmon writes the exit
    code only afterwards. That is no more than its pipes hold.
    """

    def __init__(self, handle: ContainerHandle, client: socket.socket, pidfd: int) -> None:
        self._handle = handle
        self._client = client
        self._pidfd = pidfd
        self._loop = asyncio.get_running_loop()
        self._packets = deque[bytes]()
        self._waiting_bytes = 0
        self._has_output, self._has_room = asyncio.Event(), asyncio.Event()
        self._ending = asyncio.create_task(wait_readable(pidfd))
        self._ending.add_done_callback(lambda _: self._has_room.set())
        self._reading = asyncio.create_task(self._read())
        self._reading.add_done_callback(lambda _: self._has_output.set())

    @property
    def pid(self) -> int:
        return self._handle.record.pid

    async def close(self) -> None:
        for task in (self._ending, self._reading):
            task.cancel()
        await asyncio.wait([self._ending, self._reading])

    async def _read(self) -> None:
        while True:
            while self._waiting_bytes >= _WAITING_BYTES and not self._ending.done():
                self._has_room.clear()
                await self._has_room.wait()
            try:
                packet = await self._loop.sock_recv(self._client, _PACKET_BYTES_MAX)
            except ConnectionResetError:  # conmon has ended with input unread; its last packets follow
                continue
            if not packet:
                return
            self._packets.append(packet)
            self._waiting_bytes += len(packet)
            self._has_output.set()

    async def output(self) -> AsyncGenerator[tuple[bytes, bool], None]:
        while self._packets or not self._reading.done():
            if self._packets:
                yield self._take()
            else:
                self._has_output.clear()
                await self._has_output.wait()
        self._reading.result()

    def _take(self) -> tuple[bytes, bool]:
        """Take the next packets of one stream, as many as fit a message."""
        stream, data = self._packets[0][0], bytearray()
        while self._packets and self._packets[0][0] == stream:
            if data and len(data) + len(self._packets[0]) > limits.node_call_data_bytes:
                break
            packet = self._packets.popleft()
            self._waiting_bytes -= len(packet)
            data += packet[1:]
        self._has_room.set()
        return bytes(data), stream == _STDERR

    async def write(self, data: bytes) -> None:
        with suppress(ConnectionError):  # it has ended
            for start in range(0, len(data), _INPUT_BYTES):
                await self._loop.sock_sendall(self._client, data[start : start + _INPUT_BYTES])

    def end_input(self) -> None:
        self._client.shutdown(socket.SHUT_WR)

    def resize(self, rows: int, columns: int) -> None:
        resize_terminal(str(self._handle.bundle.control), rows, columns)

    def signal(self, number: int) -> None:
        with suppress(ProcessLookupError):
            pidfd_send_signal(self._pidfd, number)

    async def wait(self) -> ExecResult:
        handle = self._handle
        assert handle.exit is not None, "every known container is watched"
        await asyncio.wait([handle.exit])
        if handle.exit.cancelled() or handle.record.phase is RecordedPhase.CREATED:
            raise Unavailable(f"container {handle.record.id} was removed before its command had finished")
        ended = handle.exit.result()
        return ExecResult(ended.code, reason=ended.reason)
