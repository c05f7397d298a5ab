"""Tests that no object changes when it is sent or stored."""

import enum
import typing
from typing import Any

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from covey.model.objects import KINDS, NotificationReceiver, Object, RouteAuthority, RouteCertificate
from covey.v1 import objects_pb2
from covey.wire.codec import from_message, to_message

SCALARS: dict[type, st.SearchStrategy[Any]] = {
    str: st.text(alphabet=st.characters(codec="utf-8"), max_size=5),
    int: st.integers(-(2**63), 2**63 - 1),
    float: st.floats(allow_nan=False),
    bool: st.booleans(),
    bytes: st.binary(max_size=5),
    type(None): st.none(),
}
VNIS = st.lists(st.integers(0, 2**24 - 1), max_size=2).map(tuple)  # the only field that is not an int64


def values(annotation: Any) -> st.SearchStrategy[Any]:
    """Generate values for the type of a field. All fields get values, so that a default cannot hide a lost one."""
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is tuple:
        return st.lists(values(arguments[0]), max_size=2).map(tuple)
    if origin is dict:
        return st.dictionaries(SCALARS[str], SCALARS[arguments[1]], max_size=2)
    if arguments:
        return st.one_of([values(argument) for argument in arguments])
    if issubclass(annotation, msgspec.Struct):
        fields = typing.get_type_hints(annotation).items()
        return st.builds(annotation, **{n: VNIS if n == "vnis" else values(t) for n, t in fields})
    return st.sampled_from(annotation) if issubclass(annotation, enum.Enum) else SCALARS[annotation]


objects = st.one_of([values(kind) for kind in KINDS])
WITH_CREDENTIALS = (RouteAuthority, RouteCertificate, NotificationReceiver)


def message_of(kind: type) -> type | None:
    return getattr(objects_pb2, {"Volume": "StoredVolume"}.get(kind.__name__, kind.__name__), None)


def test_only_objects_with_keys_or_digests_of_credentials_have_no_message() -> None:
    assert tuple(kind for kind in KINDS if message_of(kind) is None) == WITH_CREDENTIALS


@given(st.one_of([values(kind) for kind in KINDS if kind not in WITH_CREDENTIALS]))
def test_every_object_survives_the_conversion_to_messages(value: Object) -> None:
    message = to_message(value, message_of(type(value)))
    again = type(message).FromString(message.SerializeToString())
    assert from_message(again, type(value)) == value


@given(objects)
def test_every_object_survives_the_conversion_to_bytes(value: Object) -> None:
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(value), type=type(value)) == value
