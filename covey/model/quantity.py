"""Reads and writes durations and sizes, and writes CPUs and numbers with their nouns.

| Form | Duration | Size |
|---|---|---|
| read | `duration_ns` | `size_bytes` |
| exact, so that it can be read again | `duration_text` | `size_text` |
| rounded, in tables and progress | `age`, `elapsed_text` | `memory_size`, `data_size` |
| in stored messages, whose words stay | `delay_text`, `deadline_text` | `memory_text`, `mebibytes_text` |

`covey --help` imports this module, so it imports nothing that takes long.
"""

import re
from collections.abc import Sequence
from decimal import Decimal

from covey.errors import InvalidArgument

_NAMES_MAX = 8
_UNITS_NS = {
    "h": 3_600_000_000_000,
    "m": 60_000_000_000,
    "s": 1_000_000_000,
    "ms": 1_000_000,
    "us": 1_000,
    "ns": 1,
}
_AGES = (
    (60, 1, "second"),
    (3_600, 60, "minute"),
    (48 * 3_600, 3_600, "hour"),
    (14 * 86_400, 86_400, "day"),
    (60 * 86_400, 7 * 86_400, "week"),
    (2 * 365 * 86_400, 30 * 86_400, "month"),
)
_SIZES = {"p": 1 << 50, "t": 1 << 40, "g": 1 << 30, "m": 1 << 20, "k": 1 << 10}
_BINARY = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")
_DECIMAL = ("B", "kB", "MB", "GB", "TB", "PB")
_NUMBER = r"(\d{1,100}(?:\.\d*)?|\.\d+)"  # bounded, as `Decimal` overflows
_DURATION_PART = re.compile(rf"{_NUMBER}(ns|us|µs|ms|s|m|h)")
# `2bb` and `2ib` are sizes too, because releases of coveyd took them.
_SIZE = re.compile(rf"{_NUMBER}\s*(?:([kmgtp])|b)?(?:i?b)?", re.IGNORECASE)
_RATE = re.compile(r"(\d{1,12}(?:\.\d+)?)([kmg])bit", re.IGNORECASE)
_INT64_MAX = 2**63 - 1


def duration_ns(text: str) -> int:
    """Parse a duration in Go's format (`5s`, `1m30s`, `1.5h`, `0`) and return nanoseconds."""
    if text == "0":
        return 0
    total, at = Decimal(0), 0
    while part := _DURATION_PART.match(text, at):
        total += Decimal(part[1]) * _UNITS_NS[part[2].replace("µ", "u")]
        at = part.end()
    if not text or at < len(text) or total > _INT64_MAX:
        raise InvalidArgument(
            f"{text!r} is not a duration: write a number and a unit, such as 500ms, 5s, 1m30s or 2h"
        )
    return int(total)


def duration_text(ns: int) -> str:
    """Format nanoseconds like Go, but without parts that are zero: `1m30s`, `5s`, `0s`."""
    if ns == 0:
        return "0s"
    sign, ns = ("-", -ns) if ns < 0 else ("", ns)
    parts = []
    for unit, length in _UNITS_NS.items():
        count, ns = divmod(ns, length)
        if count:
            parts.append(f"{count}{unit}")
    return sign + "".join(parts)


def wait_text(ns: int) -> str:
    """Format a duration that may have no end, which is stored as the largest number."""
    return "forever" if ns == _INT64_MAX else duration_text(ns)


def age(seconds: float) -> str:
    """Format a duration in one unit: `5 seconds`, `1 minute`, `3 hours`."""
    whole = max(0, int(seconds))
    if whole < 1:
        return "less than a second"
    for bound, unit_s, name in _AGES:
        if whole < bound:
            return counted(whole // unit_s, name)
    return counted(whole // (365 * 86_400), "year")


def elapsed_text(ms: int) -> str:
    """Format a measured duration with what matters of it: `70ms`, `8.1s`, `2m05s`, `3h20m`."""
    if ms < 1_000:
        return f"{ms}ms"
    seconds = ms // 1_000
    if seconds < 60:
        return f"{seconds}.{ms % 1_000 // 100}s"
    if seconds < 3_600:
        return f"{seconds // 60}m{seconds % 60:02}s"
    return f"{seconds // 3_600}h{seconds % 3_600 // 60:02}m"


def delay_text(ms: int) -> str:
    """Format the delay of a restart: `40 s`, `2 min 8 s`."""
    minutes, seconds = divmod(round(ms / 1000), 60) if ms >= 120_000 else (0, ms / 1000)
    return " ".join(f"{amount:g} {unit}" for amount, unit in ((minutes, "min"), (seconds, "s")) if amount)


def deadline_text(ms: int) -> str:
    """Format the time that a task has to start: `40 s`, `2.5 min`."""
    return f"{ms / 1000:.3g} s" if ms < 120_000 else f"{ms / 60_000:.3g} min"


def size_bytes(text: str) -> int:
    """Parse a size (`1024`, `64m`, `1.5g`, `2GiB`) and return bytes. Units are powers of 1024, as in Docker."""
    form = _SIZE.fullmatch(text.strip())
    if form is None:
        raise InvalidArgument(f"{text!r} is not a size: write a number and b, k, m or g, such as 64m or 1.5g")
    size = Decimal(form[1]) * (_SIZES[form[2].lower()] if form[2] else 1)
    if size > _INT64_MAX:
        raise InvalidArgument(f"{text!r} is more than any machine has; write a smaller size")
    return int(size)


def size_text(size: int) -> str:
    """Format a size with the largest unit that divides it: `64m`, `1536k`, `1000`."""
    for unit, bytes_each in _SIZES.items():
        if size and size % bytes_each == 0:
            return f"{size // bytes_each}{unit}"
    return str(size)


def memory_size(size: float) -> str:
    """Format an amount of memory as Docker's client does, in powers of 1024: `1.5GiB`."""
    return _scaled(size, 1024, _BINARY, 4)


def data_size(size: float, digits: int = 3) -> str:
    """Format an amount of data as Docker's client does, in powers of 1000: `2.05kB`. It has 4 digits for volumes."""
    return _scaled(size, 1000, _DECIMAL, digits)


def _scaled(size: float, base: int, units: tuple[str, ...], digits: int) -> str:
    unit = 0
    while float(f"{size:.{digits}g}") >= base and unit < len(units) - 1:
        size, unit = size / base, unit + 1
    return f"{size:.{digits}g}{units[unit]}"


def memory_text(size: int) -> str:
    """Format memory that is needed or free: `1.5 GiB`, `64 MiB`."""
    if size >= _SIZES["g"]:
        return f"{size / _SIZES['g']:.1f} GiB"
    return mebibytes_text(size) if size >= _SIZES["m"] else f"{size} bytes"


def mebibytes_text(size: int) -> str:
    """Format a size in whole MiB, however large it is: `1536 MiB`."""
    return f"{size / _SIZES['m']:.0f} MiB"


def rate_bit_s(text: str) -> int:
    """Parse a rate in the format of tc, such as `2mbit`."""
    if not (match := _RATE.fullmatch(text)):
        raise InvalidArgument(f"{text!r} is not a rate: write 500kbit, 2mbit or 1gbit")
    return int(float(match[1]) * {"k": 1e3, "m": 1e6, "g": 1e9}[match[2].lower()])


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


def ago(at_ns: int, now_ns: int) -> str:
    """Return how long ago a time was, or nothing if it is 0."""
    return f"{age((now_ns - at_ns) / 1e9)} ago" if at_ns else ""


def first_few(names: Sequence[str]) -> str:
    """List the first few names, and count the others."""
    more = len(names) - _NAMES_MAX
    return ", ".join((*names[:_NAMES_MAX], *([f"and {more} more"] if more > 0 else []))) or "none"
