"""Reads the times that people type into Since and Until, in the forms in which pages show them. Pure."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import NamedTuple

from covey.errors import InvalidArgument
from covey.parse.amounts import since_ns

_DAYS = {"day": 1, "d": 1, "week": 7, "month": 30, "year": 365}
_UNITS_S = {"second": 1, "minute": 60, "hour": 3_600} | {unit: n * 86_400 for unit, n in _DAYS.items()}
_AGE = re.compile(rf"(\d{{1,5}}) ?({'|'.join(_UNITS_S)})s?")
_WITHOUT_YEAR = re.compile(r"(?:(\d\d-\d\d) )?(\d?\d)(:\d\d.*)")
_EARLIEST_NS = 10**18  # in 2001: a smaller number is not meant as seconds since 1970
_SHOWN_NS = 10**6  # logs show milliseconds, and Until includes the line whose time was typed


class TimeRange(NamedTuple):
    """0 is no bound. `faults` has a message for each field that is wrong."""

    since_ns: int
    until_ns: int
    faults: Mapping[str, str]


def time_range(query: Mapping[str, str], now_ns: int) -> TimeRange:
    """Read the fields `since` and `until`."""
    found, faults = {"since": 0, "until": 0}, dict[str, str]()
    for name in found:
        if text := query.get(name, "").strip():
            found[name] = _time_ns(text, now_ns)
            if not found[name]:
                faults[name] = (
                    f"{text[:40]!r} is not a time: write 10m for ten minutes ago, 22:25 for today, or 2030-01-31 22:25"
                )
    begin_ns, end_ns = found.values()
    if begin_ns > now_ns:
        faults["since"] = (
            f"{query['since']!r} is in the future: times are in UTC, and without a date of today"
        )
    elif 0 < end_ns < begin_ns:
        faults["until"] = f"{query['until']!r} is earlier than since, {query['since']!r}; swap them"
    return TimeRange(begin_ns, end_ns and end_ns + _SHOWN_NS - 1, faults)


def _time_ns(text: str, now_ns: int) -> int:
    """Return 0 for what is not a time."""
    text, today = text.removesuffix(" ago").removesuffix(" UTC"), datetime.fromtimestamp(now_ns // 10**9, UTC)
    if age := _AGE.fullmatch(text):
        text = f"{int(age[1]) * _UNITS_S[age[2]]}s"
    elif short := _WITHOUT_YEAR.fullmatch(text):
        day = short[1] or f"{today:%m-%d}"
        year = today.year - 1 if day > f"{today:%m-%d}" else today.year
        text = f"{year}-{day} {short[2]:0>2}{short[3]}"
    try:
        at_ns = since_ns(text, now_ns)
    except InvalidArgument:
        return 0
    return at_ns if _EARLIEST_NS <= at_ns < 2**63 - _SHOWN_NS else 0
