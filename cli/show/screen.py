"""The one place that decides how progress is shown: redrawn on a terminal, as lines for a log, or not at all."""

import os
import sys
import time
from typing import TYPE_CHECKING, Self

from click import echo

if TYPE_CHECKING:
    from rich.live import Live
    from rich.text import Text

_LINE_EVERY_S = 5.0
_REDRAW_EVERY_S = 0.1


def _live_display(*, transient: bool, err: bool) -> "Live | None":
    """Return a display, if the output goes to a terminal that can redraw."""
    if not (stream := sys.stderr if err else sys.stdout) or not stream.isatty():
        return None
    from rich.console import Console  # here, because a log needs none of it
    from rich.live import Live

    if not (console := Console(stderr=err, soft_wrap=True)).is_terminal or console.is_dumb_terminal:
        return None
    return Live(
        console=console,
        auto_refresh=False,
        transient=transient,
        redirect_stdout=not err,
        redirect_stderr=os.isatty(2),
    )


class Screen:
    """Shows progress during a `with` block: by `redraw` if it `redraws`, else by `print`.

    If it is `transient`, what was drawn disappears at the end. With `err` it uses stderr, and leaves stdout to data.
    Warnings stay above what is redrawn.
    """

    def __init__(self, quiet: bool = False, *, transient: bool = True, err: bool = False) -> None:
        self._quiet, self._err = quiet, err
        self._live = None if quiet else _live_display(transient=transient, err=err)
        self.redraws = self._live is not None
        self._shown_s = time.monotonic()

    def __enter__(self) -> Self:
        if self._live:
            self._live.start()
        return self

    def __exit__(self, *_: object) -> None:
        if self._live:
            self._live.stop()

    def height(self, other_lines: int) -> int:
        """Return how many lines fit beside so many others."""
        assert self._live
        return max(1, self._live.console.height - other_lines)

    def redraw(self, text: "Text") -> None:
        """Replace the lines. Each is cut at the width of the terminal."""
        assert self._live
        text.rstrip()
        text.no_wrap, text.overflow = True, "ellipsis"
        self._live.update(text, refresh=True)

    def print(self, line: str) -> None:
        """Add a line to the log, unless the screen is quiet."""
        if not self._quiet:
            echo(line, err=self._err)

    def status(self, line: str, *, at_once: bool) -> None:
        """Show progress that fits in one line, in either way; only now and then, unless `at_once`."""
        now_s = time.monotonic()
        if at_once or now_s >= self._shown_s + (_REDRAW_EVERY_S if self.redraws else _LINE_EVERY_S):
            self._shown_s = now_s
            if self.redraws:
                from rich.text import Text

                self.redraw(Text(line))
            else:
                self.print(line)
