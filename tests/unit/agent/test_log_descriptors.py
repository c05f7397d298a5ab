"""Readers of logs leave no file open: a deleted log would keep its disk space."""

import errno
import os
from contextlib import closing
from pathlib import Path

import pytest

from agent.logs.forwarding.backlog import Backlog
from agent.logs.log_files import LogFiles
from agent.session.messages import LogSelection
from tests.support.agents.container_log import ContainerLog
from tests.support.processes.descriptors import open_files


@pytest.fixture
def log(tmp_path: Path) -> ContainerLog:
    """A log of two files. The current one has its second name already, as the agent gives it."""
    made = ContainerLog(tmp_path)
    made.write("old")
    made.rotate()
    made.write("new")
    made.path.with_suffix(".1").rename(made.path.with_suffix(".2"))
    os.link(made.path, made.path.with_suffix(".1"))
    return made


def open_parts(log: ContainerLog) -> list[str]:
    return sorted(Path(each).name for each in open_files().elements() if each.startswith(str(log.path)))


def test_a_file_with_two_names_is_read_once_and_closed(log: ContainerLog) -> None:
    with closing(LogFiles(log.path, LogSelection())) as files:
        assert [line.data for line in files.history()] == [b"old", b"new"]
    assert open_parts(log) == []


def test_a_follower_keeps_only_the_current_file(log: ContainerLog) -> None:
    with closing(LogFiles(log.path, LogSelection(follow=True))) as files:
        assert len(list(files.history())) == 2
        log.write("newer")
        assert [line.data for line in files.appended(flush=False)] == [b"newer"]
        assert open_parts(log) == ["log"]


def test_a_log_that_cannot_be_read_is_closed(log: ContainerLog, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: int) -> bytes:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    monkeypatch.setattr(os, "pread", fail)
    with pytest.raises(OSError, match="Input/output error"):
        LogFiles(log.path, LogSelection())
    with pytest.raises(OSError, match="Input/output error"):
        Backlog(log.path).refresh()
    assert open_parts(log) == []
