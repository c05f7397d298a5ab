"""A log that is read in many pieces, each after the cursor of the last, is the log."""

from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from agent.logs.lines import OutputLine
from agent.logs.log_files import LogFiles
from agent.session.messages import LogSelection
from tests.support.agents.container_log import ContainerLog

FOLLOW = LogSelection(follow=True)


def read(log: ContainerLog, cursor: bytes = b"", options: LogSelection = FOLLOW) -> list[OutputLine]:
    with closing(LogFiles(log.path, options, cursor)) as files:
        return list(files.history())


@pytest.mark.parametrize("seed", range(20))
def test_each_byte_comes_once_wherever_reading_is_interrupted(tmp_path: Path, seed: int) -> None:
    """With parts of lines on both streams, equal times, a clock that goes back, and rotations."""
    rng, log, cursor = Random(seed), ContainerLog(tmp_path), b""
    written, got = [b"", b""], [b"", b""]

    def write() -> None:
        for _ in range(rng.randrange(5)):
            stderr, full, text = rng.random() < 0.5, rng.random() < 0.6, rng.choice(("a", "b", "cc"))
            log.write(text, second=rng.randrange(3), stderr=stderr, full=full)
            written[stderr] += text.encode() + b"\n" * full

    for last in [False] * 15 + [True]:
        write()
        if rng.random() < 0.3:
            log.rotate()
        with closing(LogFiles(log.path, FOLLOW, cursor)) as files:
            lines = list(files.history())
            if not last:
                write()
                if rng.random() < 0.3:
                    log.rotate()
                    write()
                lines += [line for _ in range(3) for line in files.appended(flush=True)]
                lines = lines[: rng.randrange(len(lines) + 1)]
            assert not files.has_gap
        for line in lines:
            got[line.stderr] += line.data + b"\n" * (not line.partial)
            cursor = line.cursor
    assert got == written


@pytest.mark.parametrize("before", [3, 5_000])
def test_what_tail_has_left_out_stays_out(tmp_path: Path, before: int) -> None:
    log, options = ContainerLog(tmp_path), LogSelection(follow=True, tail=2)
    log.write(*["old"] * before, stderr=True)
    log.write("a", "b")
    first, _ = read(log, options=options)
    log.write("c", "d", "e")
    assert [line.data for line in read(log, first.cursor, options)] == [b"b", b"c", b"d", b"e"]


def test_a_file_that_rotation_has_deleted_is_a_gap(tmp_path: Path) -> None:
    log = ContainerLog(tmp_path)
    log.write("a")
    (line,) = read(log)
    log.path.write_bytes(b"")  # the next file has its inode
    log.write("y", "z", second=2)
    with closing(LogFiles(log.path, FOLLOW, line.cursor)) as files:
        assert (files.has_gap, [each.data for each in files.history()]) == (True, [b"y", b"z"])
