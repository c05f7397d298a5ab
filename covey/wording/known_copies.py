"""Describes the known copies of a volume: how old each is, and what else matters when one is chosen."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from covey.derived.known_copies import CopyKind, KnownCopies, KnownCopy
from covey.model import backups

from . import text
from .advice import advice_command


def with_command(known: KnownCopies, copy: KnownCopy) -> KnownCopy:
    """Return a copy as managers answer it, with the command of its advice."""
    return replace(copy, command=advice_command(copy.advice, known.node_names)) if copy.advice else copy


def data_owners(copies: Sequence[KnownCopy]) -> dict[str, str]:
    """Name the nodes of the current copies by `owner_id`. Empty unless there are several, whose data is separate."""
    owners = {each.id: each.place for each in copies if each.kind == CopyKind.CURRENT}
    return owners if len(owners) > 1 else {}


def copy_notes(copy: KnownCopy, owner: str | None) -> Iterator[str]:
    """Say what is special about a copy. `owner` is from `data_owners`."""
    if owner and copy.kind != CopyKind.CURRENT:
        yield f"data of {owner}"
    if copy.is_pinned:
        yield "pinned"
    if copy.has_own_writes:
        yield "may have writes that the volume lacks"
    if copy.is_removed:
        yield "removed or replaced by a user"
    if copy.is_doubtful:
        yield "may lack writes"
    if copy.also_takes:
        yield f"only together with {', '.join(copy.also_takes)} on that node"


def moment_text(copy: KnownCopy, now_ns: int) -> str:
    """Say of when the files of a copy are."""
    if copy.is_live:
        return "now"
    if copy.at_ns:
        return f"{backups.moment_text(copy.at_ns)} ({text.ago(copy.at_ns, now_ns)})"
    return f"unknown, before {backups.moment_text(copy.before_ns)}" if copy.before_ns else "unknown"


def copy_lines(copies: Sequence[KnownCopy], now_ns: int) -> Iterator[str]:
    """Describe the copies of one volume. A command has a line of its own, so that it can be copied."""
    owners = data_owners(copies)
    for each in copies:
        notes = ", ".join(copy_notes(each, owners.get(each.owner_id)))
        where = f"{each.kind} {'on' if each.node_id else 'of'} {each.place}"
        yield f"- {where} ({notes})" if notes else f"- {where}"
        yield f"  Files of: {moment_text(each, now_ns)}"
        yield f"  Reachable: no, {each.obstacle}" if each.obstacle else "  Reachable: yes"
        if each.command:
            yield f"  Bring back: {each.command}"
