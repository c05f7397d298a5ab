"""Shows the progress of all services of a stack at once."""

from rich.text import Text

from covey.model.updates.paused_releases import without_remedies
from covey.wording.text import first_line

from .convergence import Convergence
from .progress_display import ProgressDisplay
from .screen import Screen

_OTHER_LINES = 3


class StackDisplay(Screen):
    """Shows how far each service is."""

    def __init__(self, quiet: bool) -> None:
        super().__init__(quiet)
        self._states = dict[str, Convergence]()

    def update(self, service: str, state: Convergence) -> None:
        """Show the current progress of a service. A log gets a line when it has changed."""
        before, self._states[service] = self._states.get(service), state
        if self.redraws:
            self._draw_services()
        elif before is None or _progress(service, before) != _progress(service, state):
            self.print(f"{service}: {_progress(service, state)}")

    def _draw_services(self) -> None:
        """Draw one line per service, as many as fit on the terminal; those that are not ready come first."""
        room = self.height(_OTHER_LINES)
        ready = sum(each.converged for each in self._states.values())
        text = Text(f"{ready} of {len(self._states)} services are ready\n")
        width = max(map(len, self._states))
        for name, each in sorted(self._states.items(), key=lambda item: (item[1].converged, item[0]))[:room]:
            text.append(f"  {name.ljust(width)}  ")
            text.append(f"{_progress(name, each)}\n", style="green" if each.converged else "")
        self.redraw(text)


class ServiceLine(ProgressDisplay):
    """One service on the display of its stack."""

    def __init__(self, display: StackDisplay, service: str) -> None:
        super().__init__(quiet=True)
        self._display = display
        self._service = service

    def show(self, state: Convergence, steady_for_s: float) -> None:
        """Show the current progress of the service."""
        self._display.update(self._service, state)


def _progress(service: str, state: Convergence) -> str:
    """Return how many tasks are ready, and the first error. Advice comes at the end, with the summary."""
    text = without_remedies(state.summary, service) or f"{state.running} of {state.desired} tasks ready"
    error = next((slot.error for slot in state.slots if slot.error and not slot.ok), "")
    return f"{text}, {first_line(error, keep_end=True)}" if error else text
