"""Logs reach Debian's rsyslog, and collectors that are down, slow or hang up lose nothing uncounted."""

import asyncio
import socket
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from agent.logs.forwarding import connection
from agent.logs.forwarding.formats import Messages
from agent.logs.forwarding.forwarder import ForwardingStats, LogForwarder
from agent.runtime.runtime import Container
from agent.tasks.io.database import Database
from agent.tasks.io.stop import stop_everything
from covey import limits
from covey.errors import InvalidArgument
from covey.model.logs.log_drivers import collector_address
from tests.fakes.fake_networks import FakeNetworks
from tests.fakes.fake_runtime import FakeRuntime
from tests.support.agents.container_log import ContainerLog
from tests.support.agents.forwarded_log import TASK, forwarding, origin
from tests.support.hosts.pki import Authority
from tests.support.monitoring.rsyslog import Rsyslog
from tests.support.waiting import until

pytestmark = pytest.mark.programs


@pytest.fixture
def rsyslog() -> Iterator[Rsyslog]:
    with tempfile.TemporaryDirectory(prefix="covey-rsyslog-") as folder:  # short enough for a socket
        server = Rsyslog(Path(folder))
        try:
            yield server
        finally:
            server.stop()


@pytest.fixture(autouse=True)
def short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "log_collector_down_s", 0)


async def until_condition(forwarder: LogForwarder, words: str) -> None:
    await until(lambda: any(words in each.cause for each in forwarder.conditions()))


def test_rsyslog_reads_every_format_over_every_transport(tmp_path: Path, rsyslog: Rsyslog) -> None:
    addresses = {
        "udp": f"udp://127.0.0.1:{rsyslog.port}",
        "tcp": f"tcp://127.0.0.1:{rsyslog.port}",
        "tls": f"tcp+tls://127.0.0.1:{rsyslog.tls_port}",
        "unix": f"unix://{rsyslog.socket}",
    }

    async def case(transport: str, form: str) -> None:
        tag = f"{transport}-{form or 'plain'}"
        (folder := tmp_path / tag).mkdir()
        log = ContainerLog(folder)
        log.write("grüß\r<0>Jan  1 00:00:00 n1 forged: a\0b", "17 <0>1")
        log.write("wrong", stderr=True)
        options = {"syslog-address": addresses[transport], "tag": tag, "syslog-facility": "local3"}
        options |= {"syslog-format": form} if form else {}
        options |= {"syslog-tls-ca-cert": str(rsyslog.ca)} if transport == "tls" else {}
        async with forwarding(folder, "syslog", options):
            await until(lambda: "wrong" in rsyslog.texts(tag))
        assert rsyslog.texts(tag) == ["grüß#015<0>Jan  1 00:00:00 n1 forged: a#000b", "17 <0>1", "wrong"]
        records = [each for each in rsyslog.records() if each["app-name"] == tag]
        assert [each["syslogseverity-text"] for each in records] == ["info", "info", "err"]
        assert {each["syslogfacility-text"] for each in records} == {"local3"}
        assert not form or records[0]["hostname"] == "n1"

    async def cases() -> None:
        forms = ("", "rfc3164", "rfc5424", "rfc5424micro")
        await asyncio.gather(
            case("unix", ""), *(case(each, form) for each in ("udp", "tcp", "tls") for form in forms)
        )

    rsyslog.start()
    asyncio.run(cases())
    assert len(rsyslog.records()) == 13 * 3


@pytest.mark.parametrize("scheme", ["tcp", pytest.param("udp", marks=pytest.mark.campaign)])
def test_lines_wait_for_a_collector_that_is_down(tmp_path: Path, rsyslog: Rsyslog, scheme: str) -> None:
    async def case() -> None:
        log = ContainerLog(tmp_path)
        log.write("before")
        options = {"syslog-address": f"{scheme}://127.0.0.1:{rsyslog.port}", "tag": "t"}
        async with forwarding(tmp_path, "syslog", options) as forwarder:
            await until_condition(forwarder, f"syslog at {options['syslog-address']}: Connection refused")
            await asyncio.to_thread(rsyslog.start)
            await until(lambda: forwarder.stats().sent["syslog"] == 1 and rsyslog.texts("t"))
            await asyncio.to_thread(rsyslog.stop)
            log.write("meanwhile")
            await until_condition(forwarder, "Connection refused")
            forwarder.before_removal(TASK)
            log.path.unlink()
            await asyncio.to_thread(rsyslog.start)
            await until(lambda: len(rsyslog.texts("t")) > 1 and not forwarder.conditions())

    asyncio.run(case())
    assert rsyslog.texts("t") == ["before", "meanwhile"]


def test_a_host_that_stops_sends_what_is_left(
    tmp_path: Path, rsyslog: Rsyslog, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def case() -> None:
        runtime, database = FakeRuntime(logs=tmp_path), Database(tmp_path / "tasks.db", "c1")
        sent = origin("syslog", {"syslog-address": f"unix://{rsyslog.socket}", "tag": "t"})
        await runtime.create(Container(id=TASK, layers=(), args=("sleep",), log_origin=sent))
        (tmp_path / TASK).mkdir()
        ContainerLog(tmp_path / TASK).write("last words", full=False)
        await stop_everything(runtime, FakeNetworks(), database)
        await database.close()
        await until(lambda: rsyslog.texts("t") == ["last words"])

    monkeypatch.setattr(limits, "log_shutdown_wait_s", 60)
    rsyslog.start()
    asyncio.run(case())


def test_a_collector_with_another_certificate_gets_nothing(tmp_path: Path, rsyslog: Rsyslog) -> None:
    async def case() -> None:
        ContainerLog(tmp_path).write("private")
        options = {"syslog-address": f"tcp+tls://127.0.0.1:{rsyslog.tls_port}", "tag": "t"}
        options["syslog-tls-ca-cert"] = str(other := tmp_path / "other.pem")
        async with forwarding(tmp_path, "syslog", options) as forwarder:
            with pytest.raises(InvalidArgument, match=f"this node has no file {other}; copy it there"):
                await forwarder.check(origin("syslog", options))
        other.write_bytes(Authority().root.certificate_pem)
        async with forwarding(tmp_path, "syslog", options) as forwarder:
            await until_condition(forwarder, "certificate verify failed")
        assert not rsyslog.records()
        async with forwarding(tmp_path, "syslog", {**options, "syslog-tls-skip-verify": "true"}):
            await until(lambda: rsyslog.texts("t"))

    rsyslog.start()
    asyncio.run(case())


def test_every_line_is_sent_or_counted_when_a_collector_does_not_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def case() -> None:
        log, writers = ContainerLog(tmp_path), list[asyncio.StreamWriter]()
        async with await asyncio.start_server(
            lambda _, writer: writers.append(writer), "127.0.0.1"
        ) as server:
            server.sockets[0].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)  # so that no file fits
            options = {"gelf-address": f"tcp://127.0.0.1:{server.sockets[0].getsockname()[1]}"}
            async with forwarding(tmp_path, "gelf", options) as forwarder:
                for second in (1, 2, 3):  # as with max-file=1
                    before = forwarder.stats()
                    written = ContainerLog(Path(tempfile.mkdtemp(dir=tmp_path)))
                    written.write(*["x" * 10_000] * 1000, second=second)
                    written.path.replace(log.path)
                    await until(lambda: _has_seen(forwarder, before))  # noqa: B023
                monkeypatch.setattr(limits, "log_removed_keep_s", 0)
                forwarder.before_removal(TASK)
                await until(lambda: forwarder.stats().dropped["gelf", "removed"])
                stats = forwarder.stats()
            for writer in writers:
                writer.transport.abort()
        assert stats.dropped["gelf", "rotated"] > 0
        assert stats.sent["gelf"] + stats.dropped.total() == 3000

    asyncio.run(case())


def _has_seen(forwarder: LogForwarder, before: ForwardingStats) -> bool:
    now = forwarder.stats()
    return now.unsent_bytes["gelf"] > before.unsent_bytes["gelf"] + 5_000_000 or now.dropped != before.dropped


def test_fluentd_gets_again_what_it_has_not_acknowledged(tmp_path: Path) -> None:
    received = list[str]()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        _, events, option = msgspec.msgpack.decode(await reader.read(65536))
        received.extend(record["log"] for _, record in events)
        if len(received) > 1:
            writer.write(msgspec.msgpack.encode({"ack": option["chunk"]}))
            await reader.read()
        else:
            await asyncio.sleep(2 * connection.LOG_FIRST_SEND_WAIT_S)  # else hanging up would be enough
        writer.transport.abort()

    async def case() -> None:
        ContainerLog(tmp_path).write("a")
        async with await asyncio.start_server(serve, "127.0.0.1") as server:
            address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
            options = {"fluentd-address": address, "fluentd-request-ack": "true"}
            async with forwarding(tmp_path, "fluentd", options) as forwarder:
                await until(lambda: forwarder.stats().sent["fluentd"])
            await until(lambda: len(asyncio.all_tasks()) == 1)

    asyncio.run(case())
    assert received == ["a", "a"]


def test_udp_follows_a_name_that_moves_and_outlasts_its_name_server(monkeypatch: pytest.MonkeyPatch) -> None:
    addresses = list[tuple[str, int]]()

    def look_up(*_: object) -> list[tuple[object, ...]]:
        if not addresses:
            raise socket.gaierror(socket.EAI_AGAIN, "no answer")
        return [(socket.AF_INET, socket.SOCK_DGRAM, 0, "", each) for each in addresses]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    monkeypatch.setattr(connection, "LOG_FIRST_SEND_WAIT_S", 0)

    async def scenario(old: socket.socket, new: socket.socket, threads: ThreadPoolExecutor) -> None:
        log = origin("syslog", {"syslog-address": "udp://logs.test"}).log
        addresses.append(old.getsockname())
        with closing(await connection.connect(collector_address(log), log, threads)) as sender:
            addresses[0] = new.getsockname()
            await sender.send([Messages([b"within the minute"])])
            monkeypatch.setattr(connection, "LOG_LOOKUP_PERIOD_S", 0)
            await sender.send([Messages([b"moved"])])
            addresses.clear()
            await sender.send([Messages([b"no name"])])

    with (
        socket.socket(type=socket.SOCK_DGRAM) as old,
        socket.socket(type=socket.SOCK_DGRAM) as new,
        ThreadPoolExecutor(1) as threads,
    ):
        for each in (old, new):
            each.bind(("127.0.0.1", 0))
            each.settimeout(10)
        asyncio.run(scenario(old, new, threads))
        assert [each.recv(99) for each in (old, new, new)] == [b"within the minute", b"moved", b"no name"]
