"""Values as Go sees them: their fields, whether they count as true, and how they look as text."""

from collections.abc import Mapping, Sequence
from decimal import Decimal
from functools import lru_cache
from typing import Any

import msgspec

from .syntax import GoTemplateFault, UnknownField

_SHOWN_FIELDS = 30
_EXPONENTS = range(-4, 6)  # of floats that Go writes without one


class Fields(dict[str, Any]):
    """Values by name, when there are no others: a template that names another one is at fault.

    In other mappings, such as labels, a name that is missing has no value. A function is a method, such as
    Docker's `.Label "NAME"`.
    """


class _NoValue:
    def __bool__(self) -> bool:
        return False


NO_VALUE = _NoValue()
"""What a mapping has for a name that is missing."""


def field(value: Any, name: str) -> Any:
    """Return a field of a value. Raises `GoTemplateFault` if there cannot be one."""
    if isinstance(value, msgspec.Struct):
        names = _names(type(value))
        # Go says APIVersion and ID where the JSON has ApiVersion and Id.
        if name not in names and name[:1].isupper():
            name = next((each for each in names if each.lower() == name.lower()), name)
        if name in names:
            found = getattr(value, names[name])
            return None if found is msgspec.UNSET else found
        raise _unknown(name, names)
    if isinstance(value, Fields) and name not in value:
        raise _unknown(name, value)
    if isinstance(value, Mapping):
        return value.get(name, NO_VALUE)
    if value is None or value is NO_VALUE:
        raise GoTemplateFault(
            f"there is no .{name}, because what it belongs to is not set; test that with {{{{if}}}}"
        )
    raise GoTemplateFault(f"there is no .{name} in {described(value)}; leave it out")


@lru_cache(maxsize=256)
def _names(kind: type[msgspec.Struct]) -> dict[str, str]:
    return {each.encode_name: each.name for each in msgspec.structs.fields(kind)}


def _unknown(name: str, known: Mapping[str, Any]) -> GoTemplateFault:
    listed = ", ".join(f".{each}" for each in list(known)[:_SHOWN_FIELDS])
    return UnknownField(
        f"there is no .{name}; use one of {listed}" if listed else f"there is no .{name}; leave it out"
    )


def described(value: Any) -> str:
    """Name a value in an error."""
    if value is None or value is NO_VALUE:
        return "nothing"
    if isinstance(value, str):
        return f"the text {value[:40]!r}"
    if isinstance(value, bool | int | float):
        return shown(value)
    return "a list" if isinstance(value, Sequence) else "an object"


def true(value: Any) -> bool:
    """Return whether `if` takes a value as true: structs always, and the others unless they are empty or 0."""
    return isinstance(value, msgspec.Struct) or bool(value)


def shown(value: Any) -> str:
    """Return a value as Go prints it."""
    match value:
        case str():
            return value
        case None:
            return "<nil>"
        case bool():
            return "true" if value else "false"
        case float():
            return _float(value)
        case msgspec.Struct():
            return "{" + " ".join(shown(field(value, name)) for name in _names(type(value))) + "}"
        case Mapping():
            return "map[" + " ".join(f"{key}:{shown(value[key])}" for key in sorted(value)) + "]"
        case Sequence():
            return "[" + " ".join(map(shown, value)) + "]"
        case _:
            return "<no value>" if value is NO_VALUE else str(value)


def _float(value: float) -> str:
    number = Decimal(repr(value)).normalize()
    if not number.is_finite() or number.adjusted() in _EXPONENTS or not number:
        return format(number, "f")
    mantissa, _, exponent = format(number, "e").partition("e")
    return f"{mantissa}e{exponent[0]}{exponent[1:].zfill(2)}"
