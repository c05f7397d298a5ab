"""What a word in a YAML file means: a number, a date, a truth value or text.

Docker reads stack files with go-yaml 3, whose rules lie between YAML 1.1 and 1.2: `0440` is octal, `yes` and `12:30` are
text, and `1_000` is a number. Where Docker wants text but finds a number, it writes the number as Go does: the variable
`VERSION: 1.10` becomes `1.1`.
"""

import re
from datetime import date, datetime, time, timedelta, timezone
from math import isfinite

from covey.gotemplate.values import shown

Scalar = None | bool | int | float | str | datetime

_WORDS: dict[str, Scalar] = {
    **dict.fromkeys(("", "~", "null", "Null", "NULL"), None),
    **dict.fromkeys(("true", "True", "TRUE"), True),
    **dict.fromkeys(("false", "False", "FALSE"), False),
    **dict.fromkeys((".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF"), float("inf")),
    **dict.fromkeys(("-.inf", "-.Inf", "-.INF"), float("-inf")),
    **dict.fromkeys((".nan", ".NaN", ".NAN"), float("nan")),
}
_BEGINS_NUMBER = re.compile(r"[-+.0-9]")
_WHOLE = re.compile(
    r"(?P<sign>[-+]?)(?:0[xX](?P<x>[0-9a-fA-F]+)|0[bB](?P<b>[01]+)|0[oO]?(?P<o>[0-7]+)|(?P<d>0|[1-9][0-9]*))"
)
_BASES = {"x": 16, "b": 2, "o": 8, "d": 10}
_FLOAT = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")
_DATE = re.compile(
    r"(\d{4})-(\d{1,2})-(\d{1,2})"
    r"(?:(?P<t>[Tt ])(\d{1,2}):(\d{1,2}):(\d{1,2})(?:\.(\d+))?(?P<zone>Z|[-+]\d{2}:\d{2})?)?"
)
_INT_MIN, _UINT_MAX = -(2**63), 2**64 - 1
_DIGITS_MAX = 400  # more is no number that fits into 64 bits


def resolve(text: str) -> Scalar:
    """Return the value of a plain (unquoted) word."""
    if text in _WORDS:
        return _WORDS[text]
    if not _BEGINS_NUMBER.match(text) or len(text) > _DIGITS_MAX:
        return text
    if (moment := _parse_date(text)) is not None:
        return moment
    plain = text.replace("_", "")
    if whole := _WHOLE.fullmatch(plain):
        base = whole.lastgroup or "d"
        number = int(whole["sign"] + whole[base], _BASES[base])
        if _INT_MIN <= number <= _UINT_MAX:
            return number
    if _FLOAT.fullmatch(plain) and isfinite(fraction := float(plain)):
        return fraction
    return text


def _parse_date(text: str) -> datetime | None:
    found = _DATE.fullmatch(text)
    if found is None or (found["zone"] and found["t"] == " "):
        return None
    year, month, day, _, hour, minute, second, fraction, zone = found.groups(default="")
    if hour and not zone and found["t"] != " ":
        return None
    offset = timedelta()
    if zone not in ("", "Z"):
        offset = timedelta(hours=int(zone[1:3]), minutes=int(zone[4:])) * (-1 if zone[0] == "-" else 1)
    try:
        clock = time(int(hour or 0), int(minute or 0), int(second or 0), int(fraction[:6].ljust(6, "0")))
        return datetime.combine(date(int(year), int(month), int(day)), clock, timezone(offset))
    except ValueError:
        return None


def as_text(value: Scalar) -> str:
    """Write a value as Go does, which is what Docker stores where it wants text."""
    if isinstance(value, datetime):
        zone = f"{value:%z}"
        fraction = f".{value.microsecond:06d}".rstrip("0").rstrip(".")
        return f"{value:%Y-%m-%d %H:%M:%S}{fraction} {zone} {'UTC' if zone == '+0000' else zone}"
    return "" if value is None else shown(value)
