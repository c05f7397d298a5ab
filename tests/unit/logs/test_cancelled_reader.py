"""A reader of logs that is cancelled keeps its files open until its thread has ended.

A closed descriptor soon leads to another file, such as the log of another task.
"""

import asyncio
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.logs.log_files import LogFiles
from agent.logs.log_reader import read_logs
from agent.session.messages import LogSelection


@pytest.mark.parametrize("cancellations", [1, 3])
def test_files_are_closed_only_after_the_read(
    cancellations: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    reads, may_end, steps = threading.Event(), threading.Event(), list[str]()

    def history(_files: LogFiles) -> Iterator[object]:
        reads.set()
        assert may_end.wait(30)
        steps.append("read")
        yield from ()

    monkeypatch.setattr(LogFiles, "history_in_turns", history)
    monkeypatch.setattr(LogFiles, "close", lambda _files: steps.append("closed"))

    async def read() -> None:
        async for _ in read_logs({"task": tmp_path / "log"}, LogSelection(), lambda _: True):
            pass

    async def cancel() -> None:
        reading = asyncio.create_task(read())
        assert await asyncio.to_thread(reads.wait, 30)
        for _ in range(cancellations):
            reading.cancel()
            await asyncio.wait([reading], timeout=0.02)
        may_end.set()
        with pytest.raises(asyncio.CancelledError):
            await reading

    asyncio.run(cancel())
    assert steps == ["read", "closed"]
