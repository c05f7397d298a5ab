"""Shows the progress of all services of a stack at once."""

from typing import Protocol

import click
from rich.console import Console
from rich.text import Text

from covey.wording.text import first_line

from .convergence import Convergence
from .progress_display import SilentDisplay
from .screen import Display, LiveScreen, NoScreen

_OTHER_LINES = 3


class StackDisplay(Display, Protocol):
    """Shows how far each service is."""

    def update(self, service: str, state: Convergence) -> None:
        """Show the current progress of a service."""
        ...


class ServiceLine(SilentDisplay):
    """One service on the display of its stack."""

    def __init__(self, display: StackDisplay, service: str) -> None:
        self._display = display
        self._service = service

    def show(self, state: Convergence, steady_for_s: float) -> None:
        """Show the current progress of the service."""
        self._display.update(self._service, state)


def choose_stack_display(quiet: bool) -> StackDisplay:
    """Choose a display: none, lines for a log, or one that is redrawn on a terminal."""
    if quiet:
        return SilentStackDisplay()
    console = Console()
    return LiveStackDisplay(console) if console.is_terminal else LineStackDisplay()


class SilentStackDisplay(NoScreen):
    """Shows nothing."""

    def update(self, service: str, state: Convergence) -> None:
        """Print nothing."""


class LineStackDisplay(SilentStackDisplay):
    """Prints a line whenever the progress of a service changes."""

    def __init__(self) -> None:
        self._last = dict[str, str]()

    def update(self, service: str, state: Convergence) -> None:
        """Print only what has changed."""
        text = _progress(state)
        if self._last.get(service) != text:
            self._last[service] = text
            click.echo(f"{service}: {text}")


class LiveStackDisplay(LiveScreen):
    """Redraws one line per service, as many as fit on the terminal; those that are not ready come first."""

    def __init__(self, console: Console) -> None:
        super().__init__(console, transient=True)
        self._states = dict[str, Convergence]()

    def update(self, service: str, state: Convergence) -> None:
        """Redraw the display."""
        self._states[service] = state
        room = self.height(_OTHER_LINES)
        ready = sum(each.converged for each in self._states.values())
        text = Text(f"{ready} of {len(self._states)} services are ready\n", no_wrap=True, overflow="ellipsis")
        width = max(map(len, self._states))
        for name, each in sorted(self._states.items(), key=lambda item: (item[1].converged, item[0]))[:room]:
            text.append(f"  {name.ljust(width)}  ")
            text.append(f"{_progress(each)}\n", style="green" if each.converged else "")
        self.redraw(text)


def _progress(state: Convergence) -> str:
    """Return how many tasks are ready, and the first error."""
    text = state.summary or f"{state.running} of {state.desired} tasks ready"
    error = next((slot.error for slot in state.slots if slot.error and not slot.ok), "")
    return f"{text}, {first_line(error, keep_end=True)}" if error else text
