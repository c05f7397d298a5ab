"""Gives a process's metrics to the gateway, on a unix socket that only root can open.

Whoever connects gets the text of the present metrics, and then the end of the stream.
"""

# shell: serves the socket

import asyncio
import logging
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING

from covey import limits
from covey.io import call_errors
from covey.io.waiting import cancel_and_wait

from .family import ReadFamilies
from .runtime import RuntimeMeter

if TYPE_CHECKING:
    from .page import MetricsPage

log = logging.getLogger(__name__)

END = b"# EOF\n"
"""The last line, so that a process that dies while it writes does not look like one with few metrics."""


@asynccontextmanager
async def serving_metrics(path: Path, read: ReadFamilies = lambda: tuple) -> AsyncIterator[None]:
    """Serve this process's metrics, and those that `read` returns, during the block.

    A process that cannot do that works all the same, and logs why. During the block, errors that the event loop
    catches are counted, too (see `call_errors`).
    """
    server = _PageServer(read)
    try:
        await server.start(path)
    except OSError as error:
        log.warning("%s: metrics of this process are not available: %s", path, error)
    try:
        with call_errors.counting_loop_errors():
            yield
    finally:
        await server.stop()


class _PageServer:
    def __init__(self, read: ReadFamilies) -> None:
        self._read = read
        self._page: MetricsPage | None = None  # from the first scrape on
        self._meter = RuntimeMeter()
        self._metering: asyncio.Task[None] | None = None
        self._one_at_a_time = asyncio.Lock()
        self._scrapes: set[asyncio.Task[None]] = set()
        self._server: asyncio.Server | None = None

    async def start(self, path: Path) -> None:
        listening, inode = _bind(path)
        self._bound = path, inode
        self._server = await asyncio.start_unix_server(self._serve, sock=listening)

    async def stop(self) -> None:
        if self._server is not None:
            self._server.close()
            _remove(*self._bound)
        await cancel_and_wait(*self._scrapes, self._metering)

    async def _serve(self, _: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._scrapes.add(task)
        try:
            async with asyncio.timeout(limits.metrics_send_s):
                async with self._one_at_a_time:
                    page = await self._render()
                writer.write(page + END)
                await writer.drain()
                writer.close()
                await writer.wait_closed()
        except (OSError, TimeoutError) as error:
            log.debug("a scrape ended early: %r", error)
        except asyncio.CancelledError:
            pass  # only `stop` cancels this; asyncio's own callback would report it as an error
        except Exception as error:  # noqa: BLE001
            call_errors.report("a scrape", error)
        finally:
            self._scrapes.discard(task)
            writer.transport.abort()

    async def _render(self) -> bytes:
        if self._page is None:
            self._page = await asyncio.to_thread(_new_page)
            self._metering = asyncio.create_task(self._meter.run(), name="event loop lag")
        compute, errors, tasks = self._read(), [call_errors.family()], len(asyncio.all_tasks())
        return await asyncio.to_thread(
            self._page.render, lambda: chain(compute(), self._meter.families(tasks), errors)
        )


def _bind(path: Path) -> tuple[socket.socket, int]:
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    made = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        made.bind(str(path))
        path.chmod(0o600)  # in time: nobody can connect before it listens
    except OSError:
        made.close()
        raise
    return made, path.stat().st_ino


def _remove(path: Path, inode: int) -> None:
    with suppress(FileNotFoundError):
        if path.stat().st_ino == inode:  # else it belongs to the next process
            path.unlink()


def _new_page() -> "MetricsPage":
    from .page import MetricsPage  # here, because prometheus_client would slow down the start of each process

    return MetricsPage()
