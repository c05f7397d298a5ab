"""Compares the output that a page shows with the real one.

Each line that is shown must have been printed. A page may leave out lines, and `...` stands for any text. The order of
lines and the width of spaces do not count, and ids, times, sizes and the addresses of tasks match any of their kind.
"""

import re
from collections.abc import Sequence

_UNIT = r"(?:ms|min|s|m|h|(?:second|minute|hour|day|week|month|year)s?)"
_KINDS = (
    r"\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)?)?",
    r"\b\d\d:\d\d:\d\d(?:\.\d+)?",
    rf"(?:less than a second|\b\d+(?:\.\d+)? ?{_UNIT}(?: ?\d+ ?{_UNIT})*\b)",
    r"\b\d+(?:\.\d+)? ?(?:[kKMGT]i?B|B|bytes)\b",
    r"\b\d+(?:\.\d+)?%",
    r"\b10\.(?!77\.)\d+\.\d+\.\d+\b",
)
_ID = r"\b(?=[a-z]*\d)[a-z0-9]{8,}\b"


def _pattern(line: str, varies: Sequence[str]) -> str:
    loose = {r"\s*\.\.\.\s*": ".*", **{each: each for each in (*varies, *_KINDS)}, _ID: "[a-z0-9]{8,}"}
    parts, at = list[str](), 0
    while at < len(line):
        for shown, real in loose.items():
            if (found := re.compile(shown).match(line, at)) and found[0]:
                parts.append(f"(?:{real})")
                at = found.end()
                break
        else:
            parts.append(re.escape(line[at]))
            at += 1
    return "".join(parts)


def _lines(text: str) -> list[str]:
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def not_printed(shown: str, printed: str, varies: Sequence[str] = ()) -> list[str]:
    """The lines that are shown, but were not printed."""
    real = _lines(printed)
    patterns = {line: re.compile(_pattern(line, varies)) for line in _lines(shown)}
    return [line for line, pattern in patterns.items() if not any(map(pattern.fullmatch, real))]
