"""What programs send: the RPCs that users may call, who may call them, and the messages and enumerations in them."""

from collections.abc import Iterator

from google.protobuf.descriptor import Descriptor, EnumDescriptor, FieldDescriptor, MethodDescriptor
from google.protobuf.descriptor_pool import Default

from covey.wire import services
from covey.wire.method import ANYONE, NODES


def items() -> Iterator[str]:
    """Yield all of it."""
    waiting, seen = list[Descriptor | EnumDescriptor](), set[str]()
    for each in services.all_methods():
        if users := each.roles - NODES - ANYONE:
            method = Default().FindServiceByName(each.service).FindMethodByName(each.name)
            yield f"rpc {method.full_name}"
            yield f"wire {method.full_name} {_method(method)}"
            yield from (f"caller {method.full_name} {role.value}" for role in users)
            waiting += (method.input_type, method.output_type)
    while waiting:
        kind = waiting.pop()
        if kind.full_name in seen or not kind.full_name.startswith("covey."):
            continue
        seen.add(kind.full_name)
        if isinstance(kind, EnumDescriptor):
            yield from (f"enum {kind.full_name}.{value.name}={value.number}" for value in kind.values)
        else:
            yield from _fields(kind)
            waiting += (used for field in kind.fields if (used := field.message_type or field.enum_type))


def _method(method: MethodDescriptor) -> str:
    asked = f"{'stream ' if method.client_streaming else ''}{method.input_type.name}"
    return f"{asked} -> {'stream ' if method.server_streaming else ''}{method.output_type.name}"


def _fields(message: Descriptor) -> Iterator[str]:
    for field in message.fields:
        yield f"field {message.full_name}.{field.name}={field.number}:{field.type}"
        if words := " ".join(_notes(field)):
            yield f"wire {message.full_name}.{field.name} {words}"


def _notes(field: FieldDescriptor) -> Iterator[str]:
    if field.is_repeated:
        yield "repeated"
    if field.containing_oneof:
        yield f"in {field.containing_oneof.name}"
    if kind := field.message_type or field.enum_type:
        yield str(kind.full_name)
