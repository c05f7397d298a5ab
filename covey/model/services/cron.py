"""The instants of a schedule. Pure, but for the host's files of time zones.

Fields take `*`, lists, ranges and steps. A step starts again with each hour, day or month, so `*/90` for minutes is
refused. When the clocks change, a schedule with `*` for the minute or hour keeps its interval in elapsed time.
"""

from collections.abc import Iterator
from datetime import UTC, datetime, tzinfo
from functools import cache

from cronsim import CronSim, CronSimError

from covey.errors import InvalidArgument
from covey.model.specs import Schedule

_SECOND_NS = 1_000_000_000
_NICKNAMES = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_FIELDS = (
    ("seconds", "minute", 60),
    ("minutes", "hour", 60),
    ("hours", "day", 24),
    ("days", "month", 31),
    ("months", "year", 12),
    ("days", "week", 7),
)
"""For each field: its unit, the period in which it begins again, and how many values it has."""
_REMEDY = "write minute, hour, day, month and weekday, such as '30 2 * * *', or @hourly, @daily, @weekly or @monthly"


def next_instant_ns(schedule: Schedule, after_ns: int) -> int:
    """Return the first instant after a time. Raises `InvalidArgument` if the schedule has none, or cannot be read.

    As with Debian's cron, a time of day that the clock skips is due when it has been skipped, and one that comes twice
    is due once. In the hour that comes twice, cronsim may begin with the past.
    """
    if schedule.cron.startswith("@") and schedule.cron not in _NICKNAMES:
        raise InvalidArgument(f"schedule: {schedule.cron!r} is not known; {_REMEDY}")
    after_s = after_ns // _SECOND_NS
    start = datetime.fromtimestamp(after_s, zone_of(schedule.zone))
    try:
        for instant in CronSim(_NICKNAMES.get(schedule.cron, schedule.cron).replace("?", "*"), start):
            if instant.timestamp() > after_s:
                return int(instant.timestamp()) * _SECOND_NS
    except CronSimError as error:
        why = (
            "that day does not exist in any of its months"
            if str(error) == "Bad day-of-month"
            else str(error).lower()
        )
        raise InvalidArgument(f"schedule: {schedule.cron!r} cannot be used ({why}); {_REMEDY}") from None
    raise InvalidArgument(f"schedule: {schedule.cron!r} is never due; {_REMEDY}")


def oversized_steps(cron: str) -> Iterator[tuple[str, int, tuple[str, str, int]]]:
    """Find terms such as `*/90` for minutes, which match only once in a period. Yields each with its step and field."""
    for text, field in zip(reversed(cron.split()), reversed(_FIELDS), strict=False):
        for term in text.split(","):
            step = term.partition("/")[2]
            if step.isdecimal() and int(step) > field[2]:
                yield term, int(step), field


def zone_spelling(name: str) -> str:
    """Return the name of a time zone in the letter case that it has on this host; as it is if there is none."""
    if name.upper() in ("", "UTC"):
        return name.upper()
    return _zones_by_lower_case().get(name.lower(), name)


@cache
def _zones_by_lower_case() -> dict[str, str]:
    from zoneinfo import available_timezones  # here, because it loads all of sysconfig

    return {name.lower(): name for name in available_timezones()}


def local_text(schedule: Schedule, at_ns: int) -> str:
    """Format a time in the zone of a schedule, or in UTC if this host does not know that."""
    try:
        zone = zone_of(schedule.zone)
    except InvalidArgument:
        zone = zone_of("")
    return f"{datetime.fromtimestamp(at_ns // _SECOND_NS, zone):%Y-%m-%d %H:%M:%S %Z}"


def zone_of(name: str) -> tzinfo:
    """Return a time zone. Raises `InvalidArgument` if this host does not know it."""
    if name in ("", "UTC"):
        return UTC
    from zoneinfo import ZoneInfo, ZoneInfoNotFoundError  # here, because it loads all of sysconfig

    try:
        if name[0].isupper():  # `localtime` is another zone on each manager
            return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError):
        pass
    raise InvalidArgument(
        f"schedule: the time zone {name!r} is not known; use a name such as Europe/Berlin or UTC, and install the "
        "package tzdata on all managers"
    )
