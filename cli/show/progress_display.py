"""Shows the progress of a service while it converges."""

import re

from rich.text import Text

from covey import ids
from covey.model.states import TaskState
from covey.wording.text import enum_text, first_line

from .convergence import Convergence, SlotProgress
from .screen import Screen

_LADDER = [state for state in TaskState if state <= TaskState.RUNNING]
_BAR_CHARS = 24
_OTHER_LINES = 4
_ERROR_LINES = 50
_ID = re.compile(rf"\b[{ids.ALPHABET}]{{{ids.LENGTH}}}\b")


class ProgressDisplay(Screen):
    """Shows the progress of a service."""

    def __init__(self, quiet: bool) -> None:
        super().__init__(quiet, transient=False)
        self._printed = set[tuple[str, str]]()
        self._last = ""

    def show(self, state: Convergence, steady_for_s: float) -> None:
        """Show the current progress. `steady_for_s` counts down while running tasks are observed for a while."""
        if self.redraws:
            self._draw_tasks(state, steady_for_s)
        else:
            self._print_changes(state)

    def _print_changes(self, state: Convergence) -> None:
        """Print a line whenever the count changes, and each error once."""
        overall = summary_text(state)
        if overall != self._last:
            self.print(overall)
            self._last = overall
        for slot in state.slots:
            # Successive tasks often fail with the same message, except for their ids.
            error = _ID.sub("", slot.error)
            if error and (slot.name, error) not in self._printed and len(self._printed) < _ERROR_LINES:
                self._printed.add((slot.name, error))
                self.print(f"task {slot.name}: {slot.error}")
                if len(self._printed) == _ERROR_LINES:
                    self.print("more errors are not shown; see `covey service ps`")

    def _draw_tasks(self, state: Convergence, steady_for_s: float) -> None:
        """Draw one line per task, as many as fit on the terminal; tasks that are not ready come first."""
        room = self.height(_OTHER_LINES)
        shown = state.slots
        if len(shown) > room:
            shown = tuple(sorted(shown, key=lambda slot: slot.ok))[:room]
        text = Text(summary_text(state) + "\n")
        for slot in shown:
            of = f"/{state.desired}" if state.desired else ""
            text.append(f"{slot.name}{of}: ".rjust(9))
            text.append(_bar(slot), style="green" if slot.ok else "")
            text.append(f" {enum_text(slot.state):<10}")
            if slot.error and not slot.ok:
                before = "before: " if slot.error_is_previous else ""
                text.append(f" {before}{first_line(slot.error, keep_end=True)}", style="red")
            text.append("\n")
        if len(state.slots) > len(shown):
            text.append(f"  and {len(state.slots) - len(shown)} more\n")
        if state.converged and steady_for_s > 0:
            text.append(
                f"verify: waiting {steady_for_s:.0f} more seconds to see that the tasks keep running\n"
            )
        self.redraw(text)


def summary_text(state: Convergence) -> str:
    """Return the line with the number of finished tasks."""
    return state.summary or f"overall progress: {state.running} out of {state.desired} tasks"


def _bar(slot: SlotProgress) -> str:
    done = len(_LADDER) - 1 if slot.state is TaskState.COMPLETE else 0
    step = _LADDER.index(slot.state) if slot.state in _LADDER else done
    filled = round(_BAR_CHARS * step / (len(_LADDER) - 1))
    return "[" + "=" * filled + (">" if filled < _BAR_CHARS else "") + " " * (_BAR_CHARS - filled - 1) + "]"
