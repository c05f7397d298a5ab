"""Serves the page with the node's metrics, for Prometheus."""

# shell: asks the processes, and serves HTTP

import asyncio
import logging
import ssl
from contextlib import closing, suppress
from functools import partial
from typing import Any, cast

from aiohttp import web

from covey import limits
from covey.errors import Corrupt
from covey.io import call_errors
from covey.io.waiting import result_of
from covey.metrics.page_server import END
from covey.model.address import parse_listen_address
from covey.model.nodes import node_config
from covey.model.nodes.node_config import NodeConfig

from ..http_server import HttpConnection, HttpServer
from ..socket_file import listen
from .page import join_pages

METRICS_READ_BYTES = 256 * 1024
METRICS_LISTEN_RETRY_S = 5.0  # while another program uses the port, or the certificate cannot be read
METRICS_CERTIFICATE_CHECK_S = 60.0  # how soon a renewed certificate is used

log = logging.getLogger(__name__)

_TEXT = "text/plain; version=0.0.4; charset=utf-8"


class _Scraper(HttpConnection):
    """A connection that is aborted when it exceeds a limit. `scrapers` holds the open ones of all listeners."""

    def __init__(self, scrapers: set["_Scraper"], server: HttpServer, **options: Any) -> None:
        super().__init__(server, **options)
        self._scrapers = scrapers
        self._received_bytes = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.abort = cast(asyncio.Transport, transport).abort
        self._deadline = asyncio.get_running_loop().call_later(limits.metrics_send_s, self.abort)
        if len(self._scrapers) < limits.metrics_scrapes_max:
            self._scrapers.add(self)
        else:
            self.abort()

    def data_received(self, data: bytes) -> None:
        self._received_bytes += len(data)
        if self._received_bytes > limits.metrics_request_bytes_max:
            self.abort()
        else:
            super().data_received(data)

    def connection_lost(self, exc: BaseException | None) -> None:
        self._deadline.cancel()
        self._scrapers.discard(self)
        super().connection_lost(exc)


class MetricsServer:
    """Serves `/metrics` on `metrics_address`, and on a socket for containers, while `run` runs."""

    def __init__(self, config: NodeConfig) -> None:
        self._config = config
        self._address = parse_listen_address(config.metrics_address, limits.metrics_port)
        self._scraping: asyncio.Task[bytes] | None = None
        self._scrapers = set[_Scraper]()

    async def run(self) -> None:
        """Listen until cancelled. Raises `FailedPrecondition` if another program listens on the socket."""
        path = self._config.metrics_dir / "metrics.sock"
        listening = listen(path)
        path.chmod(0o666)  # containers need not run as root, and only root gets into the directory above
        server = await asyncio.get_running_loop().create_unix_server(self._http_server(), sock=listening)
        with closing(server):
            try:
                await self._serve_address()
            finally:
                for scraper in tuple(self._scrapers):
                    scraper.abort()

    def _http_server(self, tls: ssl.SSLContext | None = None) -> HttpServer:
        longest = limits.metrics_request_bytes_max
        connection = partial(_Scraper, self._scrapers)
        return HttpServer(self._handle, connection, tls=tls, max_line_size=longest, max_field_size=longest)

    async def _serve_address(self) -> None:
        """Serve the address. Retry while that fails."""
        problem = ""
        while True:
            try:
                await self._serve()
            except OSError as error:  # which includes `ssl.SSLError`
                if str(error) != problem:
                    problem = str(error)
                    log.error(
                        "cannot serve metrics on %s: %s; see metrics-address and metrics-certificate in coveyd.toml",
                        self._config.metrics_address,
                        error,
                    )
                await asyncio.sleep(METRICS_LISTEN_RETRY_S)

    async def _serve(self) -> None:
        """Listen until cancelled. A renewed certificate is used for new connections."""
        certificate, tls = self._config.metrics_certificate, None
        if certificate:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(certificate, password="")
        loop = asyncio.get_running_loop()
        with closing(await loop.create_server(self._http_server(tls), *self._address, reuse_address=True)):
            log.info("serving metrics on %s", self._config.metrics_address)
            while True:
                await asyncio.sleep(METRICS_CERTIFICATE_CHECK_S)
                if tls is not None:
                    _renew(tls, certificate)

    async def _handle(self, request: web.BaseRequest) -> web.Response:
        if request.method not in ("GET", "HEAD"):
            response = web.Response(status=405, headers={"Allow": "GET, HEAD"}, text="Use GET.\n")
        elif request.path != "/metrics":
            response = web.Response(status=404, text="The metrics are at /metrics.\n")
        else:
            try:
                response = web.Response(body=await self._scrape(), headers={"Content-Type": _TEXT})
            except Exception as error:  # noqa: BLE001
                call_errors.report("a scrape of the node", error)
                response = web.Response(
                    status=500, text=f"{call_errors.INTERNAL_ERROR}; see the log of coveyd\n"
                )
        response.headers.update({"Cache-Control": "no-store", "Server": "Covey"})
        response.force_close()  # the limits are for each connection, so it serves one request
        return response

    async def _scrape(self) -> bytes:
        """Ask all processes. Scrapers that come meanwhile get the same page."""
        if self._scraping is None:
            self._scraping = asyncio.create_task(self._ask_all())
            self._scraping.add_done_callback(self._scraped)
        return await result_of(self._scraping)

    def _scraped(self, _: asyncio.Task[bytes]) -> None:
        self._scraping = None

    async def _ask_all(self) -> bytes:
        names = ["coveyd", "gateway", *self._node_processes()]
        pages = await asyncio.gather(*(self._ask(name) for name in names))
        return await asyncio.to_thread(join_pages, dict(zip(names, pages, strict=True)))

    def _node_processes(self) -> tuple[str, ...]:
        """Return which processes should run here: coveyd writes the file when this host becomes a node."""
        with suppress(OSError, Corrupt):
            return node_config.load(self._config.run / "node.json").processes
        return ()

    async def _ask(self, process: str) -> bytes | None:
        """Return the metrics of a process, None if it does not answer in time."""
        try:
            async with asyncio.timeout(limits.metrics_process_timeout_s):
                reader, writer = await asyncio.open_unix_connection(self._config.metrics_socket(process))
                try:
                    return await _read_all(reader)
                finally:
                    writer.transport.abort()
        except (OSError, TimeoutError) as error:
            log.debug("no metrics from %s: %r", process, error)
            return None


def _renew(tls: ssl.SSLContext, certificate: str) -> None:
    try:
        tls.load_cert_chain(certificate, password="")
    except OSError as error:
        log.warning(
            "%s cannot be read, so metrics are served with the previous certificate: %s", certificate, error
        )


async def _read_all(reader: asyncio.StreamReader) -> bytes:
    received = bytearray()
    while piece := await reader.read(METRICS_READ_BYTES):
        received += piece
        if len(received) > limits.metrics_process_bytes_max:
            raise OSError(f"more than {limits.metrics_process_bytes_max} bytes")
    if not received.endswith(END):
        raise OSError("the process ended")
    return bytes(received.removesuffix(END))
