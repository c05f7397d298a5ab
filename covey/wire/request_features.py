"""Which feature level a request needs. A manager below it would drop the fields that it does not know."""

from collections.abc import Iterator, Mapping

from google.protobuf.message import Message

from covey.feature_level import ENCRYPTION_SWITCH, MAINTENANCE, Feature, needed_by_managers, newest
from covey.model.specs import ClusterSpec, NetworkSpec, NodeSpec, ServiceSpec, StoredFileSpec
from covey.v1 import control_pb2, encryption_pb2

from .codec import from_message

_FEATURES_OF_REQUESTS: Mapping[type[Message], Feature] = {
    encryption_pb2.SetEncryptionRequest: ENCRYPTION_SWITCH,
    control_pb2.SetMaintenanceRequest: MAINTENANCE,
}
_SPECS = {kind.__name__: kind for kind in (ClusterSpec, NetworkSpec, NodeSpec, ServiceSpec, StoredFileSpec)}


def needed_by_request(request: Message) -> Feature:
    """Return the newest feature that a request asks for."""
    return newest(_features_in(request))


def _features_in(message: Message) -> Iterator[Feature]:
    """Yield what a request needs itself, and what each spec in it needs."""
    if type(message) in _FEATURES_OF_REQUESTS:
        yield _FEATURES_OF_REQUESTS[type(message)]
    if (kind := _SPECS.get(message.DESCRIPTOR.name)) is not None:
        yield needed_by_managers(from_message(message, kind))
        return
    for field, value in message.ListFields():
        for part in value if field.is_repeated and field.message_type else (value,):
            if isinstance(part, Message):
                yield from _features_in(part)
