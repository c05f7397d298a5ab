"""Reads JSON as Go does, because that is what Docker's clients rely on."""

import json
from collections.abc import Mapping
from functools import cache
from types import UnionType
from typing import Any, TypeVar, get_args, get_origin

import msgspec
from msgspec import Struct

from covey.errors import InvalidArgument

T = TypeVar("T")


def decode(body: bytes, kind: type[T]) -> T:
    """Decode a request's body. Raises `InvalidArgument` if it is no such object.

    As in Go, names of fields may be in any case, `null` is the same as no value, and unknown fields are ignored. Keys
    of maps, such as labels, stay as they are, and `null` in them is the empty string.
    """
    try:
        return msgspec.convert(_with_names(msgspec.json.decode(body or b"{}"), kind), kind)
    except (msgspec.DecodeError, msgspec.ValidationError, UnicodeDecodeError) as error:
        raise InvalidArgument(f"invalid JSON in the request: {error}") from error
    except RecursionError:
        raise InvalidArgument("invalid JSON in the request: it is nested too deeply") from None


def decode_part(value: object, kind: type[T]) -> T:
    """Decode a value of a map, whose keys `decode` leaves as they are."""
    return decode(json.dumps(value or {}).encode(), kind)


def _with_names(value: Any, kind: Any) -> Any:
    """Return the value with the names of fields as its type spells them, and without null."""
    if isinstance(value, list):
        item = get_args(kind)[0] if get_origin(kind) is tuple else Any
        return [_with_names(each, item) for each in value]  # pyright: ignore[reportUnknownVariableType]
    if not isinstance(value, dict):
        return value
    if kind == dict[str, str]:
        return {key: "" if each is None else each for key, each in value.items()}  # pyright: ignore[reportUnknownVariableType]
    known = _fields(kind)
    if not known:
        return value  # pyright: ignore[reportUnknownVariableType]
    found = dict[str, Any]()
    for name, each in value.items():  # pyright: ignore[reportUnknownVariableType]
        if each is not None and (field := known.get(str(name).lower())):  # pyright: ignore[reportUnknownArgumentType]
            found[field[0]] = _with_names(each, field[1])
    return found


@cache
def _fields(kind: Any) -> Mapping[str, tuple[str, Any]]:
    """Return the fields of a struct by their names in lower case: the name in JSON, and the type without `None`."""
    if not (isinstance(kind, type) and issubclass(kind, Struct)):
        return {}
    return {
        each.encode_name.lower(): (each.encode_name, _required(each.type))
        for each in msgspec.structs.fields(kind)
    }


def _required(kind: Any) -> Any:
    if get_origin(kind) is UnionType or isinstance(kind, UnionType):
        return next(each for each in get_args(kind) if each is not type(None))
    return kind
