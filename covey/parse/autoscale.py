"""The value of `--autoscale`: `min=2,max=10,cpu=70%`."""

from collections.abc import Callable, Mapping

from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns, size_bytes
from covey.model.specs import Autoscale

from .amounts import nano_cpus
from .pairs import pairs

_EXAMPLE = "write it like min=2,max=10,cpu=70%, or none"
_DIGITS_MAX = 9


def _count(text: str) -> int:
    if not (text.isascii() and text.isdecimal()) or len(text) > _DIGITS_MAX:
        raise InvalidArgument(f"{text!r} is not a whole number, such as 10")
    return int(text)


_FIELDS: Mapping[str, tuple[str, Callable[[str], int]]] = {
    "min": ("min_replicas", _count),
    "max": ("max_replicas", _count),
    "cpu": ("nano_cpus", nano_cpus),
    "memory": ("memory_bytes", size_bytes),
    "connections": ("connections", _count),
    "window": ("window_ns", duration_ns),
    "warmup": ("warmup_ns", duration_ns),
}
_TARGETS = ("cpu", "memory", "connections")


def autoscale(text: str) -> Autoscale | None:
    """Parse the settings; None for `none`. Managers check whether they fit each other and the service."""
    if text.strip().lower() == "none":
        return None
    seen, fields = set[str](), dict[str, int]()
    for key, given in pairs(text):
        if key not in _FIELDS or given is None:
            raise InvalidArgument(f"{text!r}: {key!r} is not KEY=VALUE with {', '.join(_FIELDS)}; {_EXAMPLE}")
        if key in seen:
            raise InvalidArgument(f"{text!r} has {key} twice; give it once")
        seen.add(key)
        value, (field, parse) = given.strip(), _FIELDS[key]
        if value.endswith("%") and key in ("cpu", "memory"):
            value, field, parse = value.removesuffix("%").strip(), f"{key}_percent", _count
        try:
            fields[field] = parse(value)
        except InvalidArgument as error:
            raise InvalidArgument(f"{text!r}: {key}: {error}") from None
        if key in _TARGETS and not fields[field]:
            raise InvalidArgument(f"{text!r}: the target for {key} is 0; use more, or leave it out")
    if "max" not in seen:
        raise InvalidArgument(f"{text!r} has no maximum; {_EXAMPLE}")
    return Autoscale(**fields)
