"""Formats the entries of the trash, and says how to undo a removal."""

import shlex
from collections.abc import Sequence

from covey.client.trash import TrashItem
from covey.client.volume_removal import RemovedFiles, deletion_warnings, names_of
from covey.gotemplate import Fields
from covey.model.quantity import age, data_size
from covey.trash.entries import OLD_COPY_CAUSE, TrashKind

from . import text

HEADERS = {
    each: each.upper() for each in ("ID", "Node", "Kind", "Name", "Size", "Removed", "Cause", "Expires")
}
_IDS_MAX = 8  # in the command that undoes a removal


def row(item: TrashItem, now_ns: int, *, whole: bool = True) -> tuple[str, ...]:
    """Return a line of the list."""
    is_random = item.kind == TrashKind.ANONYMOUS and len(item.name) == 64 and item.name.isalnum()
    name = text.short(item.name, whole or not is_random)
    task = f" ({text.short(item.task_id, whole)}, ran until {text.ago(item.ended_at_ns, now_ns)})"
    never = "after its task" if item.task_id and item.task_id in item.path else "never"
    return (
        item.id,
        item.node,
        item.kind,
        name if name.isprintable() else ascii(name),
        data_size(item.size_bytes, 4) if item.size_bytes >= 0 else "N/A",
        text.ago(item.removed_at_ns, now_ns),
        item.cause
        + (task if item.task_id else "")
        + (" (unused since it was restored)" if item.unwritten else ""),
        f"in {age((item.expires_at_ns - now_ns) / 1e9)}" if item.expires_at_ns else never,
    )


def fields(item: TrashItem, now_ns: int) -> Fields:
    """Return the fields of `trash ls` for templates."""
    return Fields(**dict(zip(HEADERS, row(item, now_ns), strict=True)), Path=item.path)


def undo_notes(entries: Sequence[RemovedFiles]) -> list[str]:
    """Say in one line how to get removed files back, and in one for each reason which files are gone for good."""
    notes = deletion_warnings(entries)
    if not (kept := [each for each in entries if not each.deleted_because]):
        return notes
    # A restored copy counts as current, so a service could start on an old one.
    current = {each.name for each in kept if each.cause != OLD_COPY_CAUSE}
    kept = [each for each in kept if each.cause != OLD_COPY_CAUSE or each.name not in current]
    # A project's named volumes matter most, and can be restored at once.
    first = [each for each in kept if each.kind == TrashKind.VOLUME] or kept
    into = "" if first[0].kind == TrashKind.VOLUME else " --into VOLUME"
    if len(first) <= (1 if into else _IDS_MAX):
        undo = f"covey trash restore {shlex.join(each.id or each.name for each in first)}{into}"
    else:
        undo = f"covey trash ls, then covey trash restore ID{into}"
    others = " (as do anonymous volumes: see `covey trash ls`)" if len(first) < len(kept) else ""
    return [*notes, f"the files of {names_of(first)} go to the trash{others}; to get them back: {undo}"]
