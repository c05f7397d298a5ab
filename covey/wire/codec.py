"""Converts model structs to protobuf messages and back, by field name.

A struct field and the message field of the same name mean the same, so no type needs its own converter. A test
checks that every field of the model has one.

A field has two values that look alike: its *default* in the struct, and protobuf's *zero value* (0, "", an empty list).
msgspec omits defaults when encoding, and protobuf omits zero values on the wire. So where the two differ:

* A field with presence (`optional`, or a message) that was not sent is read as the struct's default.
* A field without presence that was not sent is read as the zero value (`_zero_values`). Therefore a list with a non-empty
  default is always sent (`_lists_with_defaults`).
"""

import types
import typing
from collections.abc import Callable
from enum import IntEnum
from functools import cache
from typing import Any, TypeVar

import msgspec
from google.protobuf.descriptor import Descriptor
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from msgspec import to_builtins

from covey.errors import Bug, InvalidArgument

F = TypeVar("F", bound=Callable[..., Any])
M = TypeVar("M", bound=Message)
S = TypeVar("S", bound=msgspec.Struct)

_UNCONVERTED = (bytes,)  # msgspec would make text of them


def _cached(function: F) -> F:
    """Cache results, like `functools.cache`, but keep the types of the arguments for type checkers."""
    return typing.cast(F, cache(function))


def to_message(value: msgspec.Struct, message_type: type[M]) -> M:
    """Convert a struct to the message type of the same name.

    Raises:
        InvalidArgument: a number is too large for its field, or a text is not valid Unicode.
    """
    try:
        return message_type(**message_fields(value))
    except ValueError as error:  # a number that is too large, or a text that is not valid
        _raise_for_nested(value, message_type)
        raise InvalidArgument(f"{type(value).__name__}: a value cannot be sent ({error})") from error


def message_fields(value: msgspec.Struct) -> dict[str, Any]:
    """Return the keyword arguments for a struct's message. protobuf also accepts them in place of a nested message.

    Nested structs are dicts, too, because protobuf copies a message at each level. msgspec makes them in a tenth of
    the time that a loop over the fields takes.
    """
    fields: dict[str, Any] = to_builtins(value, builtin_types=_UNCONVERTED)
    for *owners, name in _lists_with_defaults(type(value)):
        part, item = fields, value
        for owner in owners:
            part, item = part.setdefault(owner, {}), getattr(item, owner)
        part[name] = getattr(item, name)
    return fields


@_cached
def _lists_with_defaults(struct_type: type[msgspec.Struct]) -> tuple[tuple[str, ...], ...]:
    """Find the lists whose default is not empty. msgspec leaves defaults out, and a missing list is read as empty."""
    found = list[tuple[str, ...]]()
    for field in msgspec.structs.fields(struct_type):
        element, shape = _element(field.type)
        if shape == "struct":
            found += [(field.name, *path) for path in _lists_with_defaults(element)]
        elif shape == "list" and not field.required and field.default:
            found.append((field.name,))
    return tuple(found)


def _raise_for_nested(value: msgspec.Struct, message_type: type[Message]) -> None:
    """Raise the error of the struct within `value` that cannot be sent, if it is one of those."""
    for field in fields_of(type(value), message_type):
        if field.message_type is not None and (found := getattr(value, field.name)) is not None:
            for part in found if field.shape == "list" else (found,):
                to_message(part, field.message_type)


def from_message(message: Message, struct_type: type[S]) -> S:
    """Convert a message to a struct.

    Raises:
        InvalidArgument: a field has a number that its enumeration does not define.
    """
    return typing.cast(S, _decoder(struct_type, type(message))(message))


class _Field(msgspec.Struct, frozen=True):
    """How one field is converted."""

    name: str
    element: type
    shape: str  # scalar, struct, list, map
    presence: bool
    message_type: type[Message] | None
    number: int
    default: Any


def _element(annotation: Any) -> tuple[type, str]:
    """Split the annotation of a field into the type of its elements and their container (scalar, struct, list or map)."""
    if typing.get_origin(annotation) is typing.Annotated:
        annotation = typing.get_args(annotation)[0]
    origin = typing.get_origin(annotation)
    arguments = typing.get_args(annotation)
    if origin is tuple:
        return arguments[0], "list"
    if origin is dict:
        return arguments[1], "map"
    if origin in (types.UnionType, typing.Union):
        annotation = next(a for a in arguments if a is not type(None))
    return annotation, "struct" if issubclass(annotation, msgspec.Struct) else "scalar"


@_cached
def fields_of(struct_type: type[msgspec.Struct], message_type: type[Message]) -> tuple[_Field, ...]:
    """Match the fields of a struct with those of its message.

    Raises:
        Bug: the message has no field with the name of a struct field.
    """
    descriptors = {descriptor.name: descriptor for descriptor in message_type.DESCRIPTOR.fields}
    pairs = []
    for field in msgspec.structs.fields(struct_type):
        descriptor = descriptors.get(field.name)
        if descriptor is None:
            raise Bug(
                f"{struct_type.__name__}.{field.name} has no field in {message_type.DESCRIPTOR.full_name}"
            )
        element, shape = _element(field.type)
        nested = None
        if issubclass(element, msgspec.Struct):
            nested = GetMessageClass(typing.cast(Descriptor, descriptor.message_type))
        presence = descriptor.has_presence
        pairs.append(_Field(field.name, element, shape, presence, nested, descriptor.number, field.default))
    return tuple(pairs)


def _enumerated(enumeration: type[IntEnum], name: str) -> Callable[[int], IntEnum]:
    members = {int(member): member for member in enumeration}

    def decode(number: int) -> IntEnum:
        member = members.get(number)
        if member is None:
            known = ", ".join(f"{m.name.lower()}={int(m)}" for m in enumeration)
            raise InvalidArgument(f"{name}: {number} is not one of {known}; the peer may run a newer version")
        return member

    return decode


def _decode_field(field: _Field) -> Callable[[Any], Any] | None:
    one: Callable[[Any], Any] | None = None
    if field.message_type is not None:
        one = _decoder(field.element, field.message_type)
    elif issubclass(field.element, IntEnum):
        one = _enumerated(field.element, field.name)
    if field.shape == "list":
        return tuple if one is None else lambda values: tuple([one(v) for v in values])
    return dict if field.shape == "map" else one


def _zero_values(struct_type: type[msgspec.Struct], message_type: type[Message]) -> dict[str, Any]:
    """Return protobuf's zero value for each field without presence whose default in the struct is another value."""
    zeros, empty = {}, message_type()
    for field in fields_of(struct_type, message_type):
        if not field.presence and field.shape != "map":
            convert = tuple if field.shape == "list" else _decode_field(field)
            value = getattr(empty, field.name)
            value = value if convert is None else convert(value)
            if value != field.default:
                zeros[field.name] = value
    return zeros


@_cached
def _decoder(
    struct_type: type[msgspec.Struct], message_type: type[Message]
) -> Callable[[Any], msgspec.Struct]:
    fields = {field.number: field for field in fields_of(struct_type, message_type)}
    # Filled when a field first comes: the plans of all structs within a service take a tenth of a command's time.
    plan = dict[int, tuple[str, Callable[[Any], Any] | None]]()
    zeros = _zero_values(struct_type, message_type)

    def decode(message: Message) -> msgspec.Struct:
        present = zeros.copy()
        # Only what is set: most fields of most messages are not.
        for descriptor, value in message.ListFields():
            if (step := plan.get(descriptor.number)) is None:
                if (field := fields.get(descriptor.number)) is None:
                    continue
                step = plan[field.number] = field.name, _decode_field(field)
            name, convert = step
            present[name] = value if convert is None else convert(value)
        return struct_type(**present)

    return decode
