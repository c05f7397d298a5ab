"""Calls a function in a short-lived copy of this process, so that what it imports does not stay in memory.

Python never unloads a module. A copy by fork(2) has all that is imported so far, so it starts in milliseconds. It has
only the calling thread: locks that others hold would stay locked. So this is for the start of a process, before its
event loop and its threads.
"""

import logging
import os
import signal
import threading
from collections.abc import Callable
from typing import BinaryIO, NoReturn, TypeVar

import msgspec

from covey.errors import Unavailable
from covey.io.syscalls import memfd_create, signal_when_parent_ends

log = logging.getLogger(__name__)

T = TypeVar("T")


def in_own_process(
    what: str, function: Callable[[], T], returns: type[T], meanwhile: Callable[[], object] = lambda: None
) -> T:
    """Return what `function` returns, which must end by itself. The copy ends when this process does.

    This process calls `meanwhile` before it waits. If that fails, the copy still gets to clean up after itself.
    Raises `Unavailable` if the function fails, which is logged, or if the copy is killed.
    """
    assert threading.active_count() == 1, "a process with threads cannot be copied"
    with open(memfd_create("result"), "w+b") as result:
        parent, child = os.getpid(), os.fork()
        if not child:
            _run(what, function, result, parent)
        try:
            meanwhile()
        finally:
            code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        if code:
            how = f"it was killed by signal {-code}" if code < 0 else "the log says why"
            raise Unavailable(f"cannot {what}: {how}")
        result.seek(0)
        return msgspec.msgpack.decode(result.read(), type=returns)


def _run(what: str, function: Callable[[], object], result: BinaryIO, parent: int) -> NoReturn:
    code = 1
    try:
        signal_when_parent_ends(signal.SIGKILL)
        if os.getppid() == parent:  # else it has ended already
            result.write(msgspec.msgpack.encode(function()))
            result.flush()
            code = 0
    except Exception:
        log.exception("cannot %s", what)
    finally:
        os._exit(code)  # the caller's clean-up is the parent's to do
