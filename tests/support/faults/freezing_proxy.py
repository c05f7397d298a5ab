"""A TCP proxy that can be frozen, to simulate a partition: neither end sees the connection close."""

import asyncio
import contextlib


class FreezingProxy:
    """Forwards connections to `target` (host:port)."""

    def __init__(self, target: str) -> None:
        self._target = target
        self._thawed = asyncio.Event()
        self._thawed.set()
        self._server: asyncio.Server | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self.address = ""
        self.connections = 0

    async def start(self) -> None:
        """Start listening."""
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", 0)
        self.address = f"127.0.0.1:{self._server.sockets[0].getsockname()[1]}"

    def freeze(self) -> None:
        """Stop forwarding in both directions, on existing and new connections."""
        self._thawed.clear()

    def thaw(self) -> None:
        """Resume forwarding, starting with the data held back, as TCP retransmission would."""
        self._thawed.set()

    async def close(self) -> None:
        """Stop listening, and close all connections."""
        if self._server is not None:
            self._server.close()
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        host, _, port = self._target.rpartition(":")
        far_reader, far_writer = await asyncio.open_connection(host, int(port))
        for source, sink in ((reader, far_writer), (far_reader, writer)):
            task = asyncio.create_task(self._forward(source, sink))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _forward(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        try:
            with contextlib.suppress(OSError):
                while data := await source.read(65536):
                    await self._thawed.wait()
                    sink.write(data)
                    await sink.drain()
            await self._thawed.wait()
        finally:
            sink.close()
            with contextlib.suppress(OSError):
                await sink.wait_closed()
