"""Serves the page with the node's metrics, for Prometheus."""

# shell: asks the processes, and serves HTTP

import asyncio
import logging
import ssl
from contextlib import suppress
from http import HTTPStatus

from covey import limits
from covey.errors import Corrupt
from covey.io.http_reply import http_reply
from covey.metrics.page_server import END
from covey.model import node_config
from covey.model.address import parse_listen_address
from covey.model.node_config import NodeConfig

from ..socket_file import listen
from .page import join_pages

METRICS_READ_BYTES = 256 * 1024
METRICS_LISTEN_RETRY_S = 5.0  # while another program uses the port, or the certificate cannot be read
METRICS_CERTIFICATE_CHECK_S = 60.0  # how soon a renewed certificate is used

log = logging.getLogger(__name__)

_TEXT = "text/plain; version=0.0.4; charset=utf-8"


class MetricsServer:
    """Serves `/metrics` on `metrics_address`, and on a socket for containers, while `run` runs."""

    def __init__(self, config: NodeConfig) -> None:
        self._config = config
        self._address = parse_listen_address(config.metrics_address, limits.metrics_port)
        self._scraping: asyncio.Task[bytes] | None = None
        self._open = 0

    async def run(self) -> None:
        """Listen until cancelled. Raises `FailedPrecondition` if another program listens on the socket."""
        path = self._config.metrics_dir / "metrics.sock"
        listening = listen(path)
        path.chmod(0o666)  # containers need not run as root, and only root gets into the directory above
        async with await asyncio.start_unix_server(
            self._answer, sock=listening, limit=limits.metrics_request_bytes_max
        ):
            await self._serve_address()

    async def _serve_address(self) -> None:
        """Serve the address. While that is impossible, try again."""
        problem = ""
        while True:
            try:
                await self._serve()
            except OSError as error:  # those of TLS are, too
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
        server = await asyncio.start_server(
            self._answer, *self._address, limit=limits.metrics_request_bytes_max, reuse_address=True, ssl=tls
        )
        async with server:
            log.info("serving metrics on %s", self._config.metrics_address)
            while True:
                await asyncio.sleep(METRICS_CERTIFICATE_CHECK_S)
                if tls is not None:
                    _renew(tls, certificate)

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._open += 1
        try:
            if self._open <= limits.metrics_scrapes_max:
                # Suppressed: a client that sends no request or reads no answer in time, or has hung up.
                with suppress(TimeoutError, OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError):
                    async with asyncio.timeout(limits.metrics_send_s):
                        request = await reader.readuntil(b"\r\n\r\n")
                        writer.write(await self._reply(request))
                        await writer.drain()
                        writer.close()
                        await writer.wait_closed()
        finally:
            self._open -= 1
            writer.transport.abort()

    async def _reply(self, request: bytes) -> bytes:
        target = request.split(b" ", 2)[1:2]
        if not target or target[0].partition(b"?")[0] != b"/metrics":
            return http_reply(request, HTTPStatus.NOT_FOUND, "text/plain", b"The metrics are at /metrics.\n")
        return http_reply(request, HTTPStatus.OK, _TEXT, await self._scrape())

    async def _scrape(self) -> bytes:
        """Ask all processes. Scrapers that come meanwhile get the same page."""
        if self._scraping is None:
            self._scraping = asyncio.create_task(self._ask_all())
            self._scraping.add_done_callback(self._scraped)
        return await asyncio.shield(self._scraping)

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
            "%s cannot be read, so metrics are served with the certificate before: %s", certificate, error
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
