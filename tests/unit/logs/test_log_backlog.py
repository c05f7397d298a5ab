"""What a log driver has yet to send: each line once, across rotations and restarts, or else it is counted."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from agent.logs.forwarding.backlog import Backlog
from tests.support.agents.container_log import ContainerLog

Open = Callable[[], Backlog]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Open]:
    made = list[Backlog]()

    def start() -> Backlog:
        made.append(Backlog(tmp_path / "log"))
        return made[-1]

    yield start
    for file in (file for each in made for file in each.take_all()):
        os.close(file.fd)


def send(backlog: Backlog) -> list[str]:
    backlog.refresh()
    texts = [line.data.decode() for lines in iter(backlog.read, None) for line in lines]
    backlog.save(backlog.cursor())
    return texts


def test_the_next_agent_goes_on_after_rotations_and_within_a_line(tmp_path: Path, start: Open) -> None:
    log = ContainerLog(tmp_path)
    log.write("a")
    log.write("begun ", stderr=True, full=False)
    log.write("b")
    assert send(start()) == ["a", "b"]
    for second, text in enumerate("cd", 2):
        log.rotate()
        log.write(text, second=second)
    log.write("and ended", stderr=True)
    second_agent = start()
    assert (send(second_agent), second_agent.gaps) == (["c", "d", "begun and ended"], 0)
    log.write("e")
    assert send(start()) == ["e"]
    assert send(start()) == []


def test_several_rotations_between_two_looks_skip_no_file(tmp_path: Path, start: Open) -> None:
    log, backlog = ContainerLog(tmp_path), start()
    log.write("a")
    assert send(backlog) == ["a"]
    for second, text in enumerate("bcd", 2):
        log.write(text, second=second)
        log.rotate()
    log.write("e", second=9)
    os.replace(tmp_path / "log.3", tmp_path / "log.4")
    os.replace(tmp_path / "log.2", tmp_path / "log.3")
    os.replace(tmp_path / "log.1", tmp_path / "log.2")
    os.link(log.path, tmp_path / "log.1")  # as the agent has it
    assert (send(backlog), backlog.gaps) == (list("bcde"), 0)


def test_lines_of_deleted_files_are_counted_but_the_newest_file_is_still_sent(
    tmp_path: Path, start: Open
) -> None:
    log, backlog = ContainerLog(tmp_path), start()
    for second in (1, 2, 3):
        log.path.unlink()
        log.write(*[str(second)] * 5, second=second)
        backlog.refresh()
    assert [file.count_and_close() for file in backlog.take_deleted()] == [5]
    assert send(backlog) == ["2"] * 5 + ["3"] * 5
    log.write("4")
    assert send(start()) == ["4"]


def test_a_file_that_was_deleted_while_no_agent_ran_is_a_gap(tmp_path: Path, start: Open) -> None:
    log = ContainerLog(tmp_path)
    log.write("a")
    send(start())
    log.path.unlink()
    log.write("z", second=2)
    backlog = start()
    assert (send(backlog), backlog.gaps) == (["z"], 1)


def test_a_file_is_not_sent_again_when_conmon_outruns_rotation(tmp_path: Path, start: Open) -> None:
    log, backlog = ContainerLog(tmp_path), start()
    log.write("a")
    os.link(log.path, tmp_path / "log.1")
    sent = send(backlog)
    for second, text in enumerate("bc", 2):
        log.path.unlink()
        log.write(text, second=second)
        sent += send(backlog)
    assert sent == list("abc")


def test_a_file_that_a_full_disk_makes_rotation_use_again_is_a_gap(tmp_path: Path, start: Open) -> None:
    log, backlog = ContainerLog(tmp_path), start()
    log.write("lost")
    log.rotate()
    log.write("b", second=2)
    backlog.refresh()
    os.truncate(tmp_path / "log.1", 0)
    assert (send(backlog), backlog.gaps) == (["b"], 1)
