"""Reading a log costs what the answer needs, in bounded turns, and on threads that nothing else waits for."""

import asyncio
import threading
from datetime import datetime, timedelta, timezone
from pathlib import Path
from random import Random
from unittest.mock import Mock

import pytest

from agent.calls.call_server import CallServer
from agent.logs import lines, log_files, log_reader, old_prefixes
from agent.session.messages import LogSelection
from covey.io.thread_lanes import LaneExecutor
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse

START_S = 1_700_000_000


def line(at_s: int, text: str, stream: str = "stdout", tag: str = "F", zone: int = 0) -> bytes:
    stamp = datetime.fromtimestamp(START_S + at_s, timezone(timedelta(hours=zone))).isoformat(
        timespec="microseconds"
    )
    return f"{stamp} {stream} {tag} {text}\n".encode()


def read(path: Path, options: LogSelection) -> list[lines.OutputLine]:
    async def whole() -> list[lines.OutputLine]:
        batches = log_reader.read_runs({"t": path}, options, lambda _: True)
        return [each async for batch in batches for each, _ in batch]

    return asyncio.run(whole())


@pytest.fixture(autouse=True)
def new_agent() -> None:
    old_prefixes._of_file.cache_clear()  # these logs all begin at the same time, and inodes are reused


@pytest.fixture
def parse(monkeypatch: pytest.MonkeyPatch) -> Mock:
    counted = Mock(wraps=lines.parse)
    monkeypatch.setattr(lines, "parse", counted)
    monkeypatch.setattr(log_files, "parse", counted)
    return counted


@pytest.mark.parametrize("tail", [None, 100])
def test_since_parses_few_old_lines(tmp_path: Path, parse: Mock, tail: int | None) -> None:
    (tmp_path / "log").write_bytes(line(0, "old") * 100_000)
    assert read(tmp_path / "log", LogSelection(since_ns=(START_S + 5) * 10**9, tail=tail)) == []
    assert parse.call_count < 500


@pytest.mark.parametrize("seed", range(30))
def test_since_is_exact_when_clock_and_zone_jump(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    monkeypatch.setattr(log_files, "CONTAINER_LOG_READ_BYTES", 300)
    rng, at_s, zone, path = Random(seed), 0, 0, tmp_path / "log"
    with path.open("wb") as file:
        for number in range(300):
            at_s = rng.randrange(100) if rng.random() < 0.1 else at_s + 1
            zone = rng.choice((-1, 0, 1)) if rng.random() < 0.05 else zone
            text = f"{number} {rng.choice(('x', 'stdout P', 'stderr F'))} "
            file.write(line(at_s, text, rng.choice(("stdout", "stderr")), rng.choice("FP"), zone))
    for _ in range(8):
        since_ns = (START_S + rng.randrange(20, 130)) * 10**9
        expected = [each for each in read(path, LogSelection()) if each.at_ns >= since_ns]
        assert read(path, LogSelection(since_ns=since_ns)) == expected


def test_polls_read_old_lines_once(tmp_path: Path, parse: Mock) -> None:
    def poll(at_s: int) -> int:
        return len(read(tmp_path / "log", LogSelection(since_ns=(START_S + at_s) * 10**9)))

    (tmp_path / "log").write_bytes(line(0, "old") * 10_000)
    assert poll(5) == 0
    parse.reset_mock()
    assert (poll(6), parse.call_count) == (0, 0)
    (tmp_path / "log").write_bytes(line(7, "new") * 10_000)
    assert poll(6) == 10_000


@pytest.mark.parametrize("tail", [None, 5])
def test_a_turn_ends_although_no_line_is_selected(
    tmp_path: Path, parse: Mock, monkeypatch: pytest.MonkeyPatch, tail: int | None
) -> None:
    per_turn = list[int]()

    async def turn(work):
        parse.reset_mock()
        result = work()
        per_turn.append(parse.call_count)
        return result

    monkeypatch.setattr(log_reader, "run_to_end", turn)
    (tmp_path / "log").write_bytes(line(0, "out") * 8_000 + line(1, "err", "stderr"))
    assert [each.data for each in read(tmp_path / "log", LogSelection(no_stdout=True, tail=tail))] == [b"err"]
    assert max(per_turn) < 2_000


def test_a_follower_gets_the_last_error_behind_much_other_output(tmp_path: Path) -> None:
    path, found = tmp_path / "log", list[bytes]()

    async def follow() -> None:
        async for batch in log_reader.read_logs(
            {"t": path}, LogSelection(follow=True, no_stdout=True), lambda _: True
        ):
            found.extend(each.data for each, _ in batch)
            if not batch:
                path.write_bytes(line(0, "out") * 5_000 + line(1, "err", "stderr"))

    asyncio.run(follow())
    assert found == [b"err"]


def test_calls_cannot_take_the_threads_of_tasks() -> None:
    released, begun = threading.Event(), asyncio.Semaphore(0)

    async def blocks(_call):
        begun.release()
        await asyncio.to_thread(released.wait)
        yield NodeCallResponse()

    async def call(server: CallServer) -> list[NodeCallResponse]:
        async def requests():
            yield NodeCallRequest(list_containers={})

        return [each async for each in server.answer(requests())]

    async def story() -> None:
        asyncio.get_running_loop().set_default_executor(LaneExecutor())
        server = CallServer()
        server.operations = {"list_containers": blocks}
        calls = asyncio.gather(*(call(server) for _ in range(40)))
        try:
            async with asyncio.timeout(60):
                for _ in range(40):
                    await begun.acquire()
                assert await asyncio.to_thread(lambda: "started") == "started"
        finally:
            released.set()
            await calls

    asyncio.run(story())
