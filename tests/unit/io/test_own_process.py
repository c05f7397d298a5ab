"""A function runs in a copy of its process. Each case has a process of its own, because pytest's may have threads."""

import select
import subprocess
import sys
from contextlib import ExitStack
from os import close

from covey.io.process import open_pidfd

_START = "import os, sys, time\nfrom covey.io.own_process import in_own_process\n"


def _run(script: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run([sys.executable, "-c", _START + script], capture_output=True, text=True, timeout=60)


def test_the_result_comes_back_and_the_imports_do_not() -> None:
    done = _run(
        "def work():\n import colorsys\n return 'x' * 1_000_000, 'colorsys' in sys.modules\n"
        "text, imported = in_own_process('work', work, tuple[str, bool])\n"
        "print(len(text), imported, 'colorsys' in sys.modules)"
    )
    assert (done.stdout, done.stderr) == ("1000000 True False\n", "")


def test_an_error_is_logged_and_only_the_caller_goes_on() -> None:
    done = _run(
        "try: in_own_process('divide', lambda: 1 // 0, int)\nfinally: print('cleaned up', flush=True)"
    )
    assert done.stdout == "cleaned up\n"
    assert "ZeroDivisionError" in done.stderr
    assert done.stderr.endswith("Unavailable: cannot divide: the log says why\n")


def test_the_caller_works_meanwhile() -> None:
    done = _run(
        "read, write = os.pipe()\n"
        "print(in_own_process('read', lambda: os.read(read, 4), bytes, lambda: os.write(write, b'both')))"
    )
    assert (done.stdout, done.stderr) == ("b'both'\n", "")


def test_the_copy_is_waited_for_if_the_callers_work_fails() -> None:
    done = _run(
        "try: in_own_process('work', lambda: time.sleep(0.2) or print('copy', flush=True), None, lambda: 1 // 0)\n"
        "except ZeroDivisionError: print('caller', flush=True)"
    )
    assert (done.stdout, done.stderr) == ("copy\ncaller\n", "")


def test_a_killed_copy_is_an_error() -> None:
    done = _run("in_own_process('work', lambda: os.kill(os.getpid(), 9), None)")
    assert done.stderr.endswith("Unavailable: cannot work: it was killed by signal 9\n")


def test_the_copy_ends_when_its_caller_is_killed() -> None:
    script = "in_own_process('wait', lambda: print(os.getpid(), flush=True) or time.sleep(120), None)"
    with ExitStack() as stack:
        caller = stack.enter_context(
            subprocess.Popen([sys.executable, "-c", _START + script], stdout=subprocess.PIPE)
        )
        stack.callback(caller.kill)
        assert caller.stdout is not None
        copy = open_pidfd(int(caller.stdout.readline()))
        stack.callback(close, copy)
        caller.kill()
        assert select.select([copy], [], [], 30)[0]
