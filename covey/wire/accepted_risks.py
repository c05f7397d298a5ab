"""Lets a command show the risks that its user has accepted as notes. To all other callers they are warnings."""

from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from google.protobuf.message import Message

_NoteRisks = Callable[[Sequence[str]], object]
_note = ContextVar[_NoteRisks | None]("note_accepted_risks", default=None)


@contextmanager
def noting_accepted_risks(note: _NoteRisks) -> Generator[None]:
    """Have the risks of the changes within go to `note`."""
    token = _note.set(note)
    try:
        yield
    finally:
        _note.reset(token)


def take_accepted_risks(response: "Message") -> None:
    """Move the `risks` of a response out of its `warnings`, if they are to be noted."""
    if (note := _note.get()) is None:
        return
    fields = {field.name: value for field, value in response.ListFields()}
    if (risks := fields.get("risks")) and (warnings := fields.get("warnings")):
        warnings[:] = [each for each in warnings if each not in risks]
        note(list(risks))
