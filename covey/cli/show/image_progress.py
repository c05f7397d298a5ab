"""Shows on stderr how far an image has come on its way into the cluster, or out of it."""

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager

from click import echo

from covey.client.image_loads import BlobProgress, OnProgress
from covey.model.quantity import data_size

_LINE_EVERY_S = 5.0  # in a log
_REDRAW_EVERY_S = 0.1
_CLEAR_LINE = "\r\x1b[K"


@contextmanager
def printing_progress(*, quiet: bool = False) -> Iterator[OnProgress]:
    """Yield what shows progress: a line that a terminal redraws, or else a line now and then. `quiet`: only warnings."""
    redraws = sys.stderr.isatty() and not quiet
    every_s = _REDRAW_EVERY_S if redraws else _LINE_EVERY_S
    shown_s, step = time.monotonic(), ""

    def show(progress: BlobProgress) -> None:
        nonlocal shown_s, step
        clear = _CLEAR_LINE if redraws else ""
        if progress.warning:
            echo(f"{clear}Warning: {progress.warning}", err=True)
        elif not quiet and (time.monotonic() >= shown_s + every_s or (redraws and progress.step != step)):
            shown_s, step = time.monotonic(), progress.step
            echo(clear + progress_text(progress), err=True, nl=not redraws)

    try:
        yield show
    finally:
        if redraws:
            echo(_CLEAR_LINE, err=True, nl=False)


def progress_text(progress: BlobProgress) -> str:
    """Describe a step: `Sending layers: 12MB of 200MB`."""
    if not progress.done_bytes and not progress.total_bytes:
        return progress.step
    done = min(progress.done_bytes, progress.total_bytes or progress.done_bytes)
    total = f" of {data_size(progress.total_bytes)}" if progress.total_bytes else ""
    return f"{progress.step}: {data_size(done)}{total}"
