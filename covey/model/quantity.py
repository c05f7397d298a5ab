"""Writes durations, sizes and CPUs as people do, and reads sizes."""

import re
from decimal import Decimal

from covey.errors import InvalidArgument

_UNITS_NS = (
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
)
_SIZES = (("p", 1 << 50), ("t", 1 << 40), ("g", 1 << 30), ("m", 1 << 20), ("k", 1 << 10))
_SIZE = re.compile(r"(\d+(?:\.\d*)?|\.\d+)\s*(?:([kmgtp])(?:i?b)?|b)?", re.IGNORECASE)
_SIZE_POWERS = {"": 0, "k": 1, "m": 2, "g": 3, "t": 4, "p": 5}
_INT64_MAX = 2**63 - 1


def duration_text(ns: int) -> str:
    """Format nanoseconds like Go, but without parts that are zero: `1m30s`, `5s`, `0s`."""
    if ns == 0:
        return "0s"
    sign, ns = ("-", -ns) if ns < 0 else ("", ns)
    parts = []
    for unit, length in _UNITS_NS:
        count, ns = divmod(ns, length)
        if count:
            parts.append(f"{count}{unit}")
    return sign + "".join(parts)


def wait_text(ns: int) -> str:
    """Format a duration that may have no end, which is stored as the largest number."""
    return "forever" if ns == _INT64_MAX else duration_text(ns)


def size_text(size: int) -> str:
    """Format a size with the largest unit that divides it: `64m`, `1536k`, `1000`."""
    for unit, bytes_each in _SIZES:
        if size and size % bytes_each == 0:
            return f"{size // bytes_each}{unit}"
    return str(size)


def size_bytes(text: str) -> int:
    """Parse a size (`1024`, `64m`, `1.5g`, `2GiB`) and return bytes. Units are powers of 1024, as in Docker."""
    form = _SIZE.fullmatch(text.strip())
    if form is None:
        raise InvalidArgument(f"{text!r} is not a size: write a number and b, k, m or g, such as 64m or 1.5g")
    size = Decimal(form[1]) * 1024 ** _SIZE_POWERS[(form[2] or "").lower()]
    if size > _INT64_MAX:
        raise InvalidArgument(f"{text!r} is more than any machine has; write a smaller size")
    return int(size)


def plural(count: int, one: str, several: str = "") -> str:
    """Choose the word for a number. `several` is needed if it is not `one` with an s."""
    return one if count == 1 else several or f"{one}s"


def counted(count: int, one: str, several: str = "") -> str:
    """Write a number with its noun: `1 task`, `0 tasks`, `2 entries`."""
    return f"{count} {plural(count, one, several)}"


def cpus_text(nano_cpus: int) -> str:
    """Format billionths of a CPU as CPUs: `0.5`, `2`."""
    return f"{nano_cpus / 1e9:.9f}".rstrip("0").rstrip(".")


def rounded(number: int) -> int:
    """Round down to 1, 2 or 5 followed by zeros."""
    power = 10 ** (len(str(number)) - 1)
    return max((each * power for each in (1, 2, 5) if each * power <= number), default=0)
