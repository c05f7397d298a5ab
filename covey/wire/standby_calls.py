"""Keeps the calls to nodes that concern standby copies, or pin entries of the trash, for the managers themselves."""

from covey.errors import PermissionDenied
from covey.v1 import standbys_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest

_CALLS = frozenset(
    each.name
    for each in NodeCallRequest.DESCRIPTOR.fields
    if each.message_type is not None and each.message_type.file is standbys_pb2.DESCRIPTOR
)


def refuse_standby_call(request: NodeCallRequest) -> None:
    """Raise `PermissionDenied` for an operation of standbys.proto, and for `PinTrash`."""
    if (kind := request.WhichOneof("kind")) == "pin_trash":
        raise PermissionDenied(
            "only the leader may call pin_trash; use `covey trash rm` to delete a pinned entry"
        )
    if kind in _CALLS:
        raise PermissionDenied(
            f"only the leader may call {kind}; use `covey volume move` to switch to a standby"
        )
