"""The one way in which tests wait for a state: ask again until it holds, and fail at a timeout.

A program that is starting refuses connections, or answers with an error or with half a page. That means "not yet", so
those errors do not end the wait; the last one is shown if the state never comes. A failed assertion or a `Bug` ends it
at once.
"""

import asyncio
import http.client
import inspect
import json
import subprocess
import time
from collections.abc import Awaitable, Callable
from typing import NoReturn, TypeVar

import pytest

from covey.errors import Bug, CoveyError
from tests.support.runs.campaign import LONG

T = TypeVar("T")

TIMEOUT_S = 180.0 if LONG else 60.0  # the long tests share the processors with up to four other things
NOT_READY = (OSError, CoveyError, json.JSONDecodeError, http.client.HTTPException, subprocess.SubprocessError)


def wait_until(
    what: str, check: Callable[[], T], timeout_s: float = TIMEOUT_S, details: Callable[[], str] = str
) -> T:
    """Return the first true value of `check`. `details` is added to the failure, for example the end of a log."""
    wait = _Wait(what, timeout_s, details)
    while True:
        with wait:
            if found := check():
                return found
        time.sleep(wait.next_pause_s())


def wait_until_none(
    what: str, find: Callable[[], object], timeout_s: float, details: Callable[[], str]
) -> None:
    """Wait until `find` returns nothing. A failure shows what it found last."""
    found: object = None

    def none() -> bool:
        nonlocal found
        found = find()
        return not found

    wait_until(f"no {what}", none, timeout_s, lambda: f"found: {found}\n{details()}")


async def wait_until_async(
    what: str,
    check: Callable[[], T | Awaitable[T]],
    timeout_s: float = TIMEOUT_S,
    details: Callable[[], str] = str,
) -> T:
    """The same in an event loop; `check` may be a coroutine function."""
    wait = _Wait(what, timeout_s, details)
    while True:
        with wait:
            found = check()
            if inspect.isawaitable(found):
                async with asyncio.timeout(timeout_s):
                    found = await found
            if found:
                return found
        await asyncio.sleep(wait.next_pause_s())


async def until(condition: Callable[[], T | Awaitable[T]], timeout_s: float = TIMEOUT_S) -> T:
    """Short for `wait_until_async`, where the condition needs no words: the traceback of a failure shows it."""
    return await wait_until_async("the condition", condition, timeout_s)


class _Wait:
    """The deadline of one wait. As a context manager, it keeps the error of an attempt that came too early."""

    def __init__(self, what: str, timeout_s: float, details: Callable[[], str]) -> None:
        self._what, self._timeout_s, self._details = what, timeout_s, details
        self._started_s = self._attempt_began_s = time.monotonic()
        self._error: BaseException | None = None

    def __enter__(self) -> None:
        self._attempt_began_s = time.monotonic()

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> bool:
        self._error = error
        return isinstance(error, NOT_READY) and not isinstance(error, Bug)

    def next_pause_s(self) -> float:
        """Short at first, for states that come at once; then longer, to leave the processor to what is waited for.

        After an attempt that was slow, such as a command on a busy machine, the pause is as long, up to half a second.
        """
        now_s = time.monotonic()
        waited_s, attempt_s = now_s - self._started_s, now_s - self._attempt_began_s
        if waited_s > self._timeout_s:
            self._fail()
        return min(max(waited_s / 4, 0.002), max(attempt_s, 0.1), 0.5)

    def _fail(self) -> NoReturn:
        lines = [f"timed out after {self._timeout_s:g} s waiting for {self._what}"]
        if self._error is not None:
            lines.append(f"the last attempt raised {self._error!r}")
        pytest.fail("\n".join([*lines, self._details()]).rstrip())
