"""Shows the progress of a volume's move."""

import time
from typing import Protocol

from click import echo
from rich.console import Console
from rich.text import Text

from covey.client.volume_moves import MoveStep
from covey.model.quantity import data_size

from .screen import Display, LiveScreen, NoScreen

_LINE_EVERY_S = 5.0  # in a log
_REDRAW_EVERY_S = 0.1


class MoveDisplay(Display, Protocol):
    """Shows the progress of a move."""

    def show(self, step: MoveStep) -> None:
        """Show what the move is doing now."""
        ...


def choose_display(quiet: bool) -> MoveDisplay:
    """Choose a display: none, lines for a log, or one that is redrawn on a terminal."""
    if quiet:
        return _Silent()
    console = Console()
    return _Redrawn(console) if console.is_terminal else _Lines()


def step_text(step: MoveStep) -> str:
    """Describe a step. An archive has headers and lacks unused parts of blocks, so the total is only an estimate."""
    if not step.done_bytes and step.total_bytes < 0:
        return step.text
    total = f" of about {data_size(max(step.total_bytes, step.done_bytes))}" if step.total_bytes >= 0 else ""
    return f"{step.text}: {data_size(step.done_bytes)}{total}"


class _Pace:
    """Lets each new step pass, and its progress only now and then."""

    def __init__(self, every_s: float) -> None:
        self._every_s = every_s
        self._text, self._at = "", 0.0

    def is_due(self, step: MoveStep) -> bool:
        now = time.monotonic()
        if step.text == self._text and (not step.done_bytes or now < self._at + self._every_s):
            return False
        self._text, self._at = step.text, now
        return True


class _Silent(NoScreen):
    def show(self, step: MoveStep) -> None:
        """Print nothing."""


class _Lines(NoScreen):
    def __init__(self) -> None:
        self._pace = _Pace(_LINE_EVERY_S)

    def show(self, step: MoveStep) -> None:
        if self._pace.is_due(step):
            echo(step_text(step))


class _Redrawn(LiveScreen):
    def __init__(self, console: Console) -> None:
        super().__init__(console, transient=True)
        self._pace = _Pace(_REDRAW_EVERY_S)

    def show(self, step: MoveStep) -> None:
        if self._pace.is_due(step):
            self.redraw(Text(step_text(step), no_wrap=True, overflow="ellipsis"))
