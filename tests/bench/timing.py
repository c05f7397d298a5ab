"""Waits whose end is the figure. All other waits go through `tests.support.waiting`, which polls too rarely for that."""

import time
from collections.abc import Callable

import pytest

TIMEOUT_S = 120.0


def pause_s(waited_s: float) -> float:
    """Return the pause before the next poll: it adds at most 5 ms or 4 % to a figure."""
    return max(0.005, waited_s / 25)


def poll_until(what: str, check: Callable[[], object]) -> None:
    """Return as soon as `check` is true."""
    began_s = time.monotonic()
    while not check():
        waited_s = time.monotonic() - began_s
        if waited_s > TIMEOUT_S:
            pytest.fail(f"timed out after {TIMEOUT_S:g} s waiting for {what}")
        time.sleep(pause_s(waited_s))
