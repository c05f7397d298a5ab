"""Converts between a `Backup` and the tags of its restic snapshot. Pure.

restic splits tags at commas, so values are quoted as in a URL. A node can write any tags to the series that it saves
to. So a tag is never trusted to be well-formed, and never contains a command to run.
"""

import re
from collections.abc import Iterable, Sequence
from itertools import islice
from urllib.parse import quote, unquote

from covey.model.backups import Backup, Protection
from covey.model.objects import VolumeMark

WHOLE = "whole"
_WARNINGS_MAX, _WARNING_CHARS_MAX = 20, 400
_NUMBER = re.compile(r"[0-9]{1,19}")
_PROTECTION = re.compile(r"([0-9a-f]+):([0-9]{1,10}):([a-z-]+)")
_MARK = re.compile(r"([0-9a-z]+):([0-9]{1,19}):([0-9]{1,19})")
COUNTER_MAX = 2**62  # a generation or a stamp must leave room for raising it


def tags_of(backup: Backup) -> list[str]:
    """Return the tags of a whole backup."""
    flags = {WHOLE: True, "by-hand": backup.by_hand, "partial": backup.partial}
    flags |= {"consistent": backup.consistent, "lacks-database": backup.lacks_database}
    facts = (
        ("bytes", str(backup.size_bytes)),
        ("order", str(backup.order)),
        ("round", str(backup.round_ns or "")),
        ("generation", backup.generation),
        ("database", backup.database),
        ("path", backup.path),
        ("task", backup.task_id),
        ("keeps-through", str(backup.keeps_through or "")),
        *(("volume", f"{each.id}:{each.generation}:{each.stamp}") for each in backup.marks),
        *(("warning", each) for each in backup.warnings),
        *(("covers", each) for each in backup.covers),
        *(("beside", each) for each in backup.beside),
        *(("protects", f"{each.id}:{each.until_ns // 10**9}:{each.cause}") for each in backup.protects),
    )
    return [
        *(name for name, is_set in flags.items() if is_set),
        *(f"{key}={quote(value, safe='/:')}" for key, value in facts if value),
    ]


def backup_of(id: str, at_ns: int, tags: Sequence[str], repository: int = 0) -> Backup:
    """Read the tags of a whole backup."""
    pairs = [(key, unquote(value)) for key, _, value in (tag.partition("=") for tag in tags)]
    facts = dict(pairs)
    protects = filter(None, (_PROTECTION.fullmatch(value) for key, value in pairs if key == "protects"))
    found = filter(None, (_MARK.fullmatch(value) for key, value in pairs if key == "volume"))
    marks = (VolumeMark(each[1], int(each[2]), int(each[3])) for each in found)
    return Backup(
        id,
        at_ns,
        _number(facts.get("bytes", "")),
        by_hand="by-hand" in facts,
        order=_number(facts.get("order", "")),
        generation=facts.get("generation", ""),
        protects=tuple(Protection(each[1], _number(f"{each[2]}000000000"), each[3]) for each in protects),
        database=facts.get("database", ""),
        path=facts.get("path", ""),
        partial="partial" in facts,
        consistent="consistent" in facts,
        lacks_database="lacks-database" in facts,
        beside=tuple(value for key, value in pairs if key == "beside"),
        repository=repository,
        covers=tuple(value for key, value in pairs if key == "covers"),
        warnings=bounded_warnings(value for key, value in pairs if key == "warning"),
        task_id=facts.get("task", ""),
        marks=tuple(each for each in marks if max(each.generation, each.stamp) < COUNTER_MAX),
        round_ns=_number(facts.get("round", "")),
        keeps_through=_number(facts.get("keeps-through", "")),
    )


def bounded_warnings(warnings: Iterable[str]) -> tuple[str, ...]:
    """Cut warnings down to what fits into tags, and make each a single line that is safe to print."""
    kept = (each[:_WARNING_CHARS_MAX] for each in islice(warnings, _WARNINGS_MAX))
    return tuple("".join(char if char.isprintable() else " " for char in each) for each in kept)


def _number(text: str) -> int:
    """Read a number from a tag; 0 if it is malformed, or too large for a signed 64-bit field."""
    return int(text) if _NUMBER.fullmatch(text) and int(text) < 2**63 - 1 else 0
