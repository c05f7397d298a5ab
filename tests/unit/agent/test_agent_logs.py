import os
from pathlib import Path
from unittest.mock import patch

import pytest

from agent.logs.lines import FileLine, LineJoiner, OutputLine, parse
from agent.logs.log_files import LogFiles
from agent.logs.log_reader import _parts
from agent.session.messages import LogSelection
from covey import limits

ALL = LogSelection()


def line(second: int, text: str, stream: str = "stdout", tag: str = "F") -> bytes:
    return f"2024-05-01T12:00:{second:02d}.000000000+02:00 {stream} {tag} {text}\n".encode()


def texts(records: list[OutputLine]) -> list[str]:
    return [record.data.decode() for record in records]


def read(path: Path, options: LogSelection = ALL) -> list[str]:
    files = LogFiles(path, options)
    try:
        return texts(list(files.history()))
    finally:
        files.close()


def test_a_line_is_time_stream_tag_and_text() -> None:
    assert parse(b"1970-01-01T01:00:01.000000005+01:00 stderr F a  b ") == FileLine(
        1_000_000_005, True, True, b"a  b "
    )
    assert parse(b"1970-01-01T00:00:01Z stdout P x") == FileLine(10**9, False, False, b"x")
    empty = parse(b"1970-01-01T00:00:01.5+00:00 stdout F ")
    assert empty == FileLine(1_500_000_000, False, True, b"")


@pytest.mark.parametrize(
    "bad",
    [
        b"",
        b"\xff\xfe",
        b"x y z",
        b"2024-13-01T00:00:00Z stdout F x",
        b"2024-01-01T00:00:00 stdout F x",
        b"1 2",
    ],
)
def test_invalid_lines_are_skipped(bad: bytes) -> None:
    assert parse(bad) is None


def test_parts_of_long_lines_are_joined_per_stream() -> None:
    joiner = LineJoiner()
    assert joiner.feed(FileLine(1, False, False, b"ab")) is None
    assert joiner.feed(FileLine(2, True, True, b"error")) == OutputLine(2, True, b"error")
    assert joiner.feed(FileLine(3, False, True, b"cd")) == OutputLine(1, False, b"abcd")


def test_a_line_over_the_size_limit_is_split() -> None:
    joiner = LineJoiner()
    part = b"x" * 8192
    parts = 2 * limits.container_log_record_bytes_max // len(part)
    got = [r for n in range(parts) if (r := joiner.feed(FileLine(n, False, False, part))) is not None]
    assert [len(r.data) for r in got] == [limits.container_log_record_bytes_max] * 2
    assert all(r.partial and r.at_ns == 0 for r in got), "they stay together when lines are sorted by time"
    assert joiner.feed(FileLine(9, False, True, b"end")) == OutputLine(0, False, b"end")


def test_history_runs_through_rotated_files(tmp_path: Path) -> None:
    path = tmp_path / "log"
    (tmp_path / "log.2").write_bytes(line(1, "a"))
    (tmp_path / "log.1").write_bytes(line(2, "b") + line(3, "long", tag="P"))
    path.write_bytes(line(4, "er") + line(5, "c", "stderr"))
    assert read(path) == ["a", "b", "longer", "c"]
    assert read(path, LogSelection(no_stdout=True)) == ["c"]
    assert read(path, LogSelection(no_stderr=True)) == ["a", "b", "longer"]
    since = parse(line(3, "").rstrip(b"\n"))
    assert since is not None
    assert read(path, LogSelection(since_ns=since.at_ns)) == ["longer", "c"]


@pytest.mark.parametrize("tail", [0, 1, 2, 3, 99, 2**63 - 1])
def test_tail_counts_from_the_end(tmp_path: Path, tail: int) -> None:
    path = tmp_path / "log"
    (tmp_path / "log.1").write_bytes(line(1, "a"))
    path.write_bytes(line(2, "b") + line(3, "c"))
    assert read(path, LogSelection(tail=tail)) == ["a", "b", "c"][max(0, 3 - tail) :]


def test_tail_of_a_big_file_does_not_depend_on_where_a_window_begins(tmp_path: Path) -> None:
    path = tmp_path / "log"
    path.write_bytes(b"".join(line(n % 60, f"{n} " + "x" * (n % 997)) for n in range(2000)))
    for tail in (1, 100, 500, 1999):
        assert [t.split()[0] for t in read(path, LogSelection(tail=tail))] == [
            str(n) for n in range(2000 - tail, 2000)
        ]


def test_last_words_without_a_newline_are_read(tmp_path: Path) -> None:
    path = tmp_path / "log"
    path.write_bytes(line(1, "a") + line(2, "result=42", tag="P") + line(3, "panic: x", "stderr", tag="P"))
    assert read(path) == ["a", "result=42", "panic: x"]
    assert read(path, LogSelection(tail=1)) == ["panic: x"]
    assert read(path, LogSelection(no_stderr=True)) == ["a", "result=42"]


def test_a_short_tail_parses_few_lines(tmp_path: Path) -> None:
    (path := tmp_path / "log").write_bytes(b"".join(line(1, str(number)) for number in range(2000)))
    with patch("agent.logs.log_files.parse", wraps=parse) as parsed:
        assert read(path, LogSelection(tail=2)) == ["1998", "1999"]
    assert parsed.call_count < 10


def test_a_short_tail_has_the_beginning_of_a_line_that_others_have_interrupted(tmp_path: Path) -> None:
    (path := tmp_path / "log").write_bytes(
        line(1, "be", tag="P") + line(2, "x", "stderr") * 20 + line(3, "gun")
    )
    assert read(path, LogSelection(tail=1)) == ["begun"]


def test_tail_counts_a_line_in_parts_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "container_log_record_bytes_max", 4)
    path = tmp_path / "log"
    parts = line(2, "long", tag="P") + line(2, "err", "stderr") + line(3, "er one", tag="P") + line(4, "!")
    path.write_bytes(line(1, "a") + parts + line(5, "z"))
    assert read(path, LogSelection(tail=3)) == ["long", "er one", "!", "err", "z"]


def test_a_line_without_its_end_is_read_when_it_is_waited_for(tmp_path: Path) -> None:
    path = tmp_path / "log"
    path.touch()
    files = LogFiles(path, ALL)
    with path.open("ab", buffering=0) as writer:
        writer.write(line(1, "Password: ", tag="P"))
        assert files.appended(flush=True) == [], "the rest may be coming"
        (prompt,) = files.appended(flush=True)
        assert (prompt.data, prompt.partial) == (b"Password: ", True)
        assert files.appended(flush=True) == []
        writer.write(line(9, "ok"))
        assert files.appended(flush=True) == [OutputLine(prompt.at_ns, False, b"ok")]
    files.close()


def test_the_last_lines_are_read_when_the_log_was_rotated_before(tmp_path: Path) -> None:
    path = tmp_path / "log"
    path.write_bytes(line(1, "a"))
    files = LogFiles(path, ALL)
    os.rename(path, tmp_path / "log.1")
    path.write_bytes(line(2, "last"))
    assert texts(files.appended(flush=False)) == ["last"]
    files.close()


def test_appended_lines_are_read_once_across_a_rotation(tmp_path: Path) -> None:
    path = tmp_path / "log"
    path.write_bytes(line(1, "a") + line(2, "half", tag="P"))
    files = LogFiles(path, ALL)
    with path.open("ab") as writer:
        got = texts(list(files.history()))
        writer.write(line(3, "done") + b"2024-05-01T12:00:04.0")
        writer.flush()
        got += texts(files.appended(flush=False))
        os.rename(path, tmp_path / "log.1")
        writer.write(b"+02:00 stdout F b\n")
        writer.flush()
        got += texts(files.appended(flush=False))
        writer.write(line(5, "c"))
    path.write_bytes(line(6, "d"))
    for _ in range(4):
        got += texts(files.appended(flush=False))
    files.close()
    assert got == ["a", "half", "done", "b", "c", "d"]


def test_a_log_that_does_not_exist_yet_is_read_from_its_beginning(tmp_path: Path) -> None:
    files = LogFiles(tmp_path / "log", ALL)
    assert list(files.history()) == []
    assert files.appended(flush=False) == []
    (tmp_path / "log").write_bytes(line(1, "a"))
    assert texts(files.appended(flush=False)) == ["a"]
    files.close()


def test_a_batch_of_long_lines_is_sent_in_parts() -> None:
    long = limits.container_log_batch_bytes // 2
    batch = [
        (OutputLine(n, False, bytes(size)), "t") for n, size in enumerate([1, long, long, 5, 3 * long, 1, 1])
    ]
    assert [[r.at_ns for r, _ in part] for part in _parts(batch)] == [[0, 1], [2, 3], [4], [5, 6]]
    assert limits.container_log_batch_bytes + limits.container_log_record_bytes_max < limits.request_bytes_max
