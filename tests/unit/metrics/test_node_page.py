"""The page with a node's metrics: several processes on one page, which Prometheus' own parser reads."""

import asyncio
import socket
import ssl
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from covey import limits
from covey.identity import create_request, new_key
from covey.identity.certificates import create_root
from covey.identity.remote_certificates import sign_server
from covey.io import call_errors
from covey.metrics.family import counter, gauge, histogram
from covey.metrics.page import MetricsPage
from covey.metrics.page_server import serving_metrics
from covey.metrics.timings import Timings
from covey.model.nodes.node_config import NodeConfig
from gateway.metrics import metrics_server
from gateway.metrics.metrics_server import MetricsServer
from gateway.metrics.page import join_pages
from tests.support.faults.injected_bug import bug
from tests.support.waiting import TIMEOUT_S, wait_until_async

Samples = dict[tuple[str, ...], float]
NASTY = 'one"\n# HELP two \\ {x="y"} 3\nprocess 4\r\n'


def samples(page: bytes) -> Samples:
    """Every value by its name and its labels' values; each metric stands in one place."""
    families = list(text_string_to_metric_families(page.decode()))
    assert len({family.name for family in families}) == len(families)
    return {
        (sample.name, *(f"{name}={value}" for name, value in sorted(sample.labels.items()))): sample.value
        for family in families
        for sample in family.samples
    }


def timings(*seconds: float) -> Timings:
    found = Timings((0.1, 1.0))
    for each in seconds:
        found.add(each)
    return found


def test_metrics_of_several_processes_stand_together() -> None:
    one = MetricsPage().render(
        lambda: [
            gauge("swarm_things_total", "Swarm calls gauges so.", {NASTY: 1}, ("name",)),
            counter("covey_ends_total", "Two labels.", {("a", "b"): 2}, ("x", "y")),
            histogram("covey_wait_seconds", "Waits.", timings(0.1, 0.5, 7)),
        ]
    )
    two = MetricsPage().render(lambda: [counter("covey_ends_total", "Two labels.", {}, ("x", "y"))])
    found = samples(join_pages({"one": one, "two": two, "three": None}))
    assert found["covey_process_up", "process=one"] == 1
    assert found["covey_process_up", "process=three"] == 0
    assert found["swarm_things_total", f"name={NASTY}", "process=one"] == 1
    assert found["covey_ends_total", "process=one", "x=a", "y=b"] == 2
    assert found["covey_wait_seconds_bucket", "le=0.1", "process=one"] == 1
    assert found["covey_wait_seconds_bucket", "le=+Inf", "process=one"] == 3
    assert found["covey_wait_seconds_sum", "process=one"] == pytest.approx(7.6)
    for process in ("one", "two"):
        assert found["process_open_fds", f"process={process}"] > 0


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as found:
        return int(found.getsockname()[1])


async def ask(
    where: int | Path, request: str = "GET /metrics HTTP/1.1", tls: ssl.SSLContext | None = None
) -> tuple[str, bytes]:
    """The first line and the body of a response, from a port or a socket."""
    reader, writer = await (
        asyncio.open_unix_connection(where)
        if isinstance(where, Path)
        else asyncio.open_connection("127.0.0.1", where, ssl=tls)
    )
    writer.write(f"{request}\r\nHost: x\r\n\r\n".encode())
    head, _, body = (await reader.read()).partition(b"\r\n\r\n")
    writer.close()
    return head.partition(b"\r\n")[0].decode(), body


def test_the_tasks_of_the_event_loop_are_counted(tmp_path: Path) -> None:
    async def counted() -> float:
        reader, writer = await asyncio.open_unix_connection(tmp_path / "socket")
        with closing(writer):
            return samples(await reader.read())["covey_event_loop_tasks",]

    async def test() -> None:
        async with serving_metrics(tmp_path / "socket"):
            before, end = await counted(), asyncio.Event()
            waiting = [asyncio.create_task(end.wait()) for _ in range(50)]
            assert 49 <= await counted() - before <= 51  # the scrape before may not have ended yet
            end.set()
            await asyncio.wait(waiting)
            assert await counted() <= before + 1

    asyncio.run(test())


@pytest.mark.campaign
def test_neither_silent_processes_nor_lazy_scrapers_hold_others_up(tmp_path: Path) -> None:
    config = NodeConfig(str(tmp_path), str(tmp_path), metrics_address=f"127.0.0.1:{(port := free_port())}")
    many = {f"{number:10000}": 1 for number in range(1_000)}  # more than sockets can buffer

    async def page_with(*lines: str, at: int | Path = port) -> None:
        """On a busy machine, so large a page can miss the time that a process has for it."""

        async def has_lines() -> bool:
            status, body = await ask(at)
            assert status == "HTTP/1.1 200 OK"
            return all(line.encode() in body for line in lines)

        await wait_until_async(f"a page with {lines}", has_lines)

    async def test() -> None:
        silent = socket.socket(socket.AF_UNIX)
        serving = asyncio.create_task(MetricsServer(config).run())
        async with serving_metrics(
            config.metrics_socket("coveyd"), lambda: lambda: [gauge("many", "Many.", many, ("number",))]
        ):
            silent.bind(str(config.metrics_socket("gateway")))
            silent.listen()
            up, silent_one = (
                'covey_process_up{process="coveyd"} 1\n',
                'covey_process_up{process="gateway"} 0\n',
            )
            await page_with(up)
            lazy = [await asyncio.open_connection("127.0.0.1", port, limit=1) for _ in range(4)]
            for _, writer in lazy:
                writer.write(b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n")
            await page_with(up, silent_one, f'number="{999:10000}"')
            for_containers = config.metrics_dir / "metrics.sock"
            await page_with(up, at=for_containers)
            assert for_containers.stat().st_mode & 0o777 == 0o666, "for programs that do not run as root, too"
            assert (await ask(port, "GET / HTTP/1.1"))[0] == "HTTP/1.1 404 Not Found"
            assert (await ask(port, "POST /metrics HTTP/1.1"))[0] == "HTTP/1.1 405 Method Not Allowed"
            for _, writer in lazy:
                writer.transport.abort()
        assert not config.metrics_socket("coveyd").exists()
        serving.cancel()
        await asyncio.gather(serving, return_exceptions=True)
        silent.close()

    asyncio.run(test())


@asynccontextmanager
async def serving(folder: Path, certificate: str = "") -> AsyncIterator[tuple[int, Path]]:
    """The port and the socket of a server that listens."""
    address = f"127.0.0.1:{(port := free_port())}"
    config = NodeConfig(str(folder), str(folder), metrics_address=address, metrics_certificate=certificate)
    task = asyncio.create_task(MetricsServer(config).run())
    try:
        (await wait_until_async("the port", lambda: asyncio.open_connection("127.0.0.1", port)))[1].close()
        async with asyncio.timeout(TIMEOUT_S):
            yield port, config.metrics_dir / "metrics.sock"
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


async def exchange(path: Path, sent: bytes, *, half_close: bool = False) -> bytes:
    """All that the server sends until it ends the connection."""
    reader, writer = await asyncio.open_unix_connection(path)
    with closing(writer):
        writer.write(sent)
        if half_close:
            writer.write_eof()
        try:
            return await reader.read()
        except ConnectionError:
            return b""


def test_metrics_by_tls_with_a_renewed_certificate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(metrics_server, "METRICS_CERTIFICATE_CHECK_S", 0.01)
    file = tmp_path / "pair.pem"

    def renew() -> ssl.SSLContext:
        root, key, now_ns = create_root("c", time.time_ns()), new_key(), time.time_ns()
        file.write_bytes(
            key + sign_server(root, create_request(key), ("127.0.0.1",), "c", now_ns, 3600 * 10**9)
        )
        return ssl.create_default_context(cadata=root.certificate_pem.decode())

    async def test() -> None:
        first = renew()
        async with serving(tmp_path, str(file)) as (port, _):
            assert (await ask(port, tls=first))[0] == "HTTP/1.1 200 OK"
            second = renew()
            status, _ = await wait_until_async("the new certificate", lambda: ask(port, tls=second))
            assert status == "HTTP/1.1 200 OK"

    asyncio.run(test())


def test_odd_and_bad_requests_for_metrics(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    async def test() -> None:
        async with serving(tmp_path) as (_, path):
            page = await exchange(path, b"GET /metrics?x=1 HTTP/1.0\r\n\r\n", half_close=True)
            assert b"\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n" in page
            assert b"covey_process_up" in page
            assert await ask(path, "HEAD /metrics HTTP/1.1") == ("HTTP/1.1 200 OK", b"")
            assert b"not valid HTTP" in await exchange(path, b"\0\r\n\r\n")
            header = b"X: " + b"x" * (limits.metrics_request_bytes_max * 3 // 4) + b"\r\n"
            assert b" 200 " in await exchange(path, b"GET /metrics HTTP/1.0\r\n" + header + b"\r\n")
            assert not await exchange(path, b"GET /metrics HTTP/1.0\r\n" + header * 2 + b"\r\n")

    asyncio.run(test())
    assert not caplog.records, "clients cannot fill the log"


def test_scrapers_beyond_the_limit_are_closed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "metrics_send_s", 3600)
    request = b"GET /metrics HTTP/1.0\r\n\r\n"

    async def test() -> None:
        async with serving(tmp_path) as (port, path):
            await ask(port)  # after which earlier connections to the port have ended
            idle = [await asyncio.open_unix_connection(path) for _ in range(limits.metrics_scrapes_max)]
            assert not await exchange(path, request)
            for _, writer in idle:
                writer.close()
            assert b" 200 " in await wait_until_async("room", lambda: exchange(path, request))

    asyncio.run(test())


def test_a_slow_scraper_is_closed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "metrics_send_s", 0.05)

    async def test() -> None:
        async with serving(tmp_path) as (_, path):
            assert not await exchange(path, b"GET /metr")

    asyncio.run(test())


def test_a_bug_fails_only_that_scrape(tmp_path: Path) -> None:
    async def test() -> None:
        async with serving(tmp_path) as (port, _):
            before = call_errors.count()
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(metrics_server, "join_pages", bug)
                assert (await ask(port))[0] == "HTTP/1.1 500 Internal Server Error"
            assert (await ask(port))[0] == "HTTP/1.1 200 OK"
            assert call_errors.count() == before + 1

    asyncio.run(test())
