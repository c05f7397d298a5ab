"""Times, CPUs and numbers of lines."""

import re
from datetime import UTC, datetime
from decimal import Decimal, InvalidOperation

from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns


def nano_cpus(text: str) -> int:
    """Parse a number of CPUs (`0.5`, `2`) and return billionths."""
    try:
        cpus = Decimal(text)
    except InvalidOperation:
        cpus = Decimal(-1)
    if not cpus.is_finite() or not 0 <= cpus <= 1_000_000:
        raise InvalidArgument(f"{text!r} is not a number of CPUs: write one such as 0.5 or 2")
    billionths = cpus * 1_000_000_000
    if billionths != int(billionths):
        raise InvalidArgument(f"{text!r} is too precise: at most nine decimals are kept")
    return int(billionths)


def since_ns(text: str, now_ns: int) -> int:
    """Parse a time: a duration before now (`10m`), seconds since 1970, or an RFC 3339 date, in UTC without a zone."""
    try:
        return now_ns - duration_ns(text)
    except InvalidArgument:
        pass
    try:
        return int(float(text) * 1e9) if re.fullmatch(r"\d{1,11}(\.\d+)?", text) else _date_ns(text)
    except ValueError:
        raise InvalidArgument(
            f"{text!r} is not a time: write 10m for ten minutes ago, or a date such as 2030-01-31T12:00:00Z"
        ) from None


def _date_ns(text: str) -> int:
    date = datetime.fromisoformat(text)
    if date.tzinfo is None:
        date = date.replace(tzinfo=UTC)
    return int(date.timestamp()) * 1_000_000_000 + date.microsecond * 1_000


def tail(text: str) -> int:
    """Parse the value of `--tail`: a number of lines, or `all`, which is -1."""
    if text == "all":
        return -1
    if not text.isdecimal() or len(text) > 18:
        raise InvalidArgument(f"{text[:40]!r} is not a number of lines: use a number or 'all'")
    return int(text)
