"""The output of progress displays: a part of the terminal that is redrawn, or nothing."""

from types import TracebackType
from typing import Protocol, Self

from rich.console import Console
from rich.live import Live
from rich.text import Text


class Display(Protocol):
    """Something that is shown for a while."""

    def __enter__(self) -> Self:
        """Start the display."""
        ...

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Restore the terminal."""
        ...


class NoScreen:
    """Leaves the terminal as it is."""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        return None


class LiveScreen:
    """Lines that are redrawn. If it is `transient`, they disappear at the end."""

    def __init__(self, console: Console, *, transient: bool) -> None:
        self._console = console
        self._live = Live(console=console, auto_refresh=False, transient=transient)

    def __enter__(self) -> Self:
        self._live.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._live.stop()

    def height(self, other_lines: int) -> int:
        """Return how many lines fit beside so many others."""
        return max(1, self._console.height - other_lines)

    def redraw(self, text: Text) -> None:
        """Replace the lines."""
        text.rstrip()
        self._live.update(text, refresh=True)
