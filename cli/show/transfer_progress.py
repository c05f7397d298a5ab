"""Shows in one line how far a volume or an image has come on its way."""

from typing import TYPE_CHECKING

from covey.model.quantity import data_size

from ..app import print_warnings
from .screen import Screen

if TYPE_CHECKING:
    from covey.client.image_loads import BlobProgress
    from covey.client.volume_moves import MoveStep


class MoveDisplay(Screen):
    """Shows each step of a volume's move, and now and then how far it is."""

    _step = ""

    def show(self, step: "MoveStep") -> None:
        """Show what the move is doing now."""
        is_new, self._step = step.text != self._step, step.text
        if is_new or step.done_bytes:
            self.status(_move_text(step), at_once=is_new)


class ImageDisplay(Screen):
    """Shows on stderr how far an image is. A log gets nothing of a transfer that is over in a few seconds."""

    def __init__(self, quiet: bool) -> None:
        super().__init__(quiet, err=True)
        self._step = ""

    def show(self, progress: "BlobProgress") -> None:
        """Show a step, or its warning."""
        if progress.warning:
            print_warnings([progress.warning])
            return
        is_new, self._step = progress.step != self._step, progress.step
        self.status(_image_text(progress), at_once=is_new and self.redraws)


def _move_text(step: "MoveStep") -> str:
    """Describe a step. An archive has headers and lacks unused parts of blocks, so the total is only an estimate."""
    if not step.done_bytes and step.total_bytes < 0:
        return step.text
    total = f" of about {data_size(max(step.total_bytes, step.done_bytes))}" if step.total_bytes >= 0 else ""
    return f"{step.text}: {data_size(step.done_bytes)}{total}"


def _image_text(progress: "BlobProgress") -> str:
    """Describe a step: `Sending layers: 12MB of 200MB`."""
    if not progress.done_bytes and not progress.total_bytes:
        return progress.step
    done = min(progress.done_bytes, progress.total_bytes or progress.done_bytes)
    total = f" of {data_size(progress.total_bytes)}" if progress.total_bytes else ""
    return f"{progress.step}: {data_size(done)}{total}"
