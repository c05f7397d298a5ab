"""Tests running programs: their output, their timeout, and daemons that they start."""

import asyncio
import os
import signal
import socket
import subprocess
import threading
from pathlib import Path

import pytest

from covey.errors import Unavailable
from covey.io import process
from covey.io.process import find_program, open_pidfd, process_with_socket, require_program, run, sockets_of
from covey.io.syscalls import pidfd_send_signal
from tests.support.waiting import wait_until_async


def test_code_and_both_outputs() -> None:
    done = asyncio.run(run(["/bin/sh", "-c", "echo out; echo err >&2; exit 3"], timeout_s=10))
    assert (done.code, done.stdout, done.stderr, done.stderr_tail) == (3, b"out\n", b"err\n", "err")


def test_a_lot_of_output_does_not_block() -> None:
    done = asyncio.run(run(["/bin/sh", "-c", "head -c 3000000 /dev/zero"], timeout_s=30))
    assert len(done.stdout) == 3_000_000


def test_a_daemon_left_behind_is_not_waited_for() -> None:
    done = asyncio.run(run(["/bin/sh", "-c", "sleep 30 & echo $!"], timeout_s=10))
    os.kill(int(done.stdout), 9)
    assert done.code == 0


def test_a_program_is_killed_after_its_timeout(tmp_path: Path) -> None:
    note = tmp_path / "pid"
    with pytest.raises(Unavailable, match=r"did not finish within 0\.2 s"):
        asyncio.run(run(["/bin/sh", "-c", f"echo $$ > {note}; exec sleep 30"], timeout_s=0.2))
    with pytest.raises(ProcessLookupError):
        os.kill(int(note.read_text()), 0)


def test_a_program_is_killed_when_the_caller_is_cancelled(tmp_path: Path) -> None:
    note = tmp_path / "pid"

    async def steps() -> None:
        task = asyncio.create_task(run(["/bin/sh", "-c", f"echo $$ > {note}; exec sleep 30"], timeout_s=30))
        await wait_until_async("the program to start", note.read_text)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task

    asyncio.run(steps())
    with pytest.raises(ProcessLookupError):
        os.kill(int(note.read_text()), 0)


def test_a_thread_with_the_id_of_an_ended_process_is_not_taken_for_it() -> None:
    """Ids are reused: that of a container's first process may later belong to a thread of any program."""
    enough = threading.Event()
    thread = threading.Thread(target=enough.wait)
    thread.start()
    try:
        assert thread.native_id is not None
        with pytest.raises(ProcessLookupError, match=f"{thread.native_id} is a thread of another"):
            open_pidfd(thread.native_id)
    finally:
        enough.set()
        thread.join()
    os.close(open_pidfd(os.getpid()))


def test_a_signal_reaches_a_process_by_its_descriptor_until_it_has_ended() -> None:
    with subprocess.Popen(["/bin/sleep", "30"]) as child:
        pidfd = open_pidfd(child.pid)
        try:
            pidfd_send_signal(pidfd, signal.SIGTERM)
            assert child.wait(30) == -signal.SIGTERM
            with pytest.raises(ProcessLookupError):
                pidfd_send_signal(pidfd, signal.SIGTERM)
        finally:
            os.close(pidfd)


def test_the_process_with_an_open_socket_is_found() -> None:
    with socket.socket() as opened:
        name = os.readlink(f"/proc/self/fd/{opened.fileno()}")
        assert dict(sockets_of(os.getpid()))[name] == opened.fileno()
        assert process_with_socket({name}) == os.getpid()
    assert process_with_socket({name}) == 0


def test_the_error_for_a_missing_program_names_it() -> None:
    with pytest.raises(Unavailable, match="/no/such"):
        asyncio.run(run(["/no/such"], timeout_s=1))
    with pytest.raises(Unavailable, match="install the package some-package"):
        require_program("no-such-program", "some-package")


def test_a_program_that_was_missing_is_found_once_it_is_installed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(process, "_PLACES", str(tmp_path))
    assert find_program("late") is None
    (tmp_path / "late").touch(mode=0o755)
    assert find_program("late") == str(tmp_path / "late")
    (tmp_path / "late").unlink()
    assert find_program("late") is None


def test_a_program_is_given_its_time_anew_while_it_advances() -> None:
    answers = [True] * 60

    def advances(pid: int, _stderr: bytes) -> bool:
        return bool(answers) and answers.pop()

    with pytest.raises(Unavailable, match="was killed"):
        asyncio.run(run(["/bin/sleep", "3600"], timeout_s=0.03, advances=advances))
    assert answers == []
