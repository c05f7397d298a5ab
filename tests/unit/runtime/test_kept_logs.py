"""The log of a one-off task is that of all its runs, within its limit."""

import asyncio
import os
from pathlib import Path

import pytest

from agent.logs.log_reader import read_runs
from agent.runtime.oci.bundle import Bundle, ContainerRecord, RecordedPhase
from agent.runtime.oci.io.kept_logs import keep_log, kept_logs
from agent.session.messages import LogSelection


def end_runs(folder: Path, *runs: str, bytes_max: int = 0) -> dict[str, Path]:
    """Keep the logs of runs that have written a line for each letter."""
    for number, letters in enumerate(runs):
        bundle = Bundle(folder / f"run{number}")
        bundle.directory.mkdir()
        bundle.log.write_text("".join(f"2026-01-01T00:00:00.000000000+00:00 stdout F {c}\n" for c in letters))
        os.utime(bundle.log, (number, number))
        os.link(bundle.log, f"{bundle.log}.1")
        for _ in range(2):  # each restart of the agent does it again
            keep_log(
                folder / "logs",
                bundle,
                ContainerRecord(bundle.id, RecordedPhase.RUNNING, "", "", log_bytes_max=bytes_max),
            )
    return kept_logs(folder / "logs")


@pytest.mark.parametrize(("tail", "letters"), [(None, "abcde"), (0, ""), (2, "de"), (3, "cde"), (9, "abcde")])
def test_the_tail_is_that_of_all_runs_together(tmp_path: Path, tail: int | None, letters: str) -> None:
    async def read() -> list[bytes]:
        batches = read_runs(end_runs(tmp_path, "abc", "", "de"), LogSelection(tail=tail), lambda _: True)
        return [line.data.strip() async for batch in batches for line, _ in batch]

    assert b"".join(asyncio.run(read())).decode() == letters


def test_the_oldest_runs_go_beyond_the_limit(tmp_path: Path) -> None:
    assert list(end_runs(tmp_path, "a", "b", "c", "d", bytes_max=60)) == ["run2", "run3"]
