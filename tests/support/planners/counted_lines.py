"""Counts the lines of Covey's code that run: a measure of work that does not depend on how busy the machine is."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from types import FrameType
from typing import Any

_PACKAGES = ("cli.", "covey.", "manager.")


@dataclass
class Count:
    lines: int = 0


@contextmanager
def counted_lines() -> Iterator[Count]:
    """Count in this thread. Each turn of a loop or a comprehension counts; what a built-in function does, does not."""
    count = Count()

    def on_line(frame: FrameType, event: str, _: object) -> Any:
        count.lines += event == "line"
        return on_line

    def on_call(frame: FrameType, event: str, _: object) -> Any:
        return on_line if frame.f_globals.get("__name__", "").startswith(_PACKAGES) else None

    before = sys.gettrace()
    sys.settrace(on_call)
    try:
        yield count
    finally:
        sys.settrace(before)
