"""Encodes what is sent to agents. Each row of a table is encoded once for all the nodes that get it.

Nodes get tables and deltas of many different versions, but these share their rows. Encoding a row takes a hundred times
as long as copying it. So a message is joined from encoded rows, which protobuf allows: the encoding of a message is that
of its fields, one after another (https://protobuf.dev/programming-guides/encoding/). The volumes that services name
and the certificates of routes are encoded once, too.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from google.protobuf.message import Message

from covey.model.assignments import Assignments, KeptVolumes, NamedVolumes, ProxyCertificates
from covey.model.networks.tables import EndpointRow, NetworkTable, NetworkTableDelta, PeerRow, ServiceRow
from covey.model.objects import ClusterVersion
from covey.v1 import assignments_pb2, tables_pb2
from covey.v1.dispatcher_pb2 import ManagerMessage
from covey.wire.codec import to_message

ENCODED_KEPT_MS = 30_000  # then all is encoded anew, so that rows which have been replaced are freed

_Row = EndpointRow | ServiceRow | PeerRow
_Shared = NetworkTable | NetworkTableDelta | NamedVolumes | ProxyCertificates
_LENGTH_DELIMITED = 2  # protobuf's wire type of messages


@dataclass(slots=True)
class Encoder:
    """Encodes messages, and keeps what several nodes get for a while.

    `rows` are keyed by the identity of the row, which `_alive` keeps from being reused. `last` has the last message of
    each network (empty if it is about none) and kind.
    """

    rows: dict[int, bytes] = field(default_factory=dict[int, bytes])
    last: dict[tuple[str, type], tuple[_Shared, bytes]] = field(
        default_factory=dict[tuple[str, type], tuple[_Shared, bytes]]
    )
    _alive: list[_Row] = field(default_factory=list[_Row])
    _cleared_ms: int = 0

    def encode(self, message: Assignments | KeptVolumes | _Shared) -> bytes:
        """Return the encoded `ManagerMessage` for `message`."""
        if isinstance(message, Assignments):
            assignments = to_message(message, assignments_pb2.Assignments)
            return _field(ManagerMessage, "assignments", assignments.SerializeToString())
        if isinstance(message, KeptVolumes):
            kept = to_message(message, assignments_pb2.KeptVolumes)
            return _field(ManagerMessage, "kept_volumes", kept.SerializeToString())
        key = (
            "" if isinstance(message, NamedVolumes | ProxyCertificates) else message.network_id,
            type(message),
        )
        known = self.last.get(key)
        if known is None or known[0] is not message:
            known = self.last[key] = message, self._shared(message)
        return known[1]

    def forget(self, now_ms: int) -> None:
        """Delete what is kept, if it is time to."""
        if now_ms - self._cleared_ms > ENCODED_KEPT_MS:
            self.rows, self.last, self._alive, self._cleared_ms = {}, {}, [], now_ms

    def _shared(self, message: _Shared) -> bytes:
        if isinstance(message, NamedVolumes):
            named = to_message(message, assignments_pb2.NamedVolumes)
            return _field(ManagerMessage, "named_volumes", named.SerializeToString())
        if isinstance(message, ProxyCertificates):
            certificates = to_message(message, assignments_pb2.ProxyCertificates)
            return _field(ManagerMessage, "proxy_certificates", certificates.SerializeToString())
        head: Message
        if isinstance(message, NetworkTable):
            name = "table"
            head = tables_pb2.NetworkTable(network_id=message.network_id, version=_version(message.version))
        else:
            name = "table_delta"
            head = tables_pb2.NetworkTableDelta(
                network_id=message.network_id,
                applies_to=_version(message.applies_to),
                version=_version(message.version),
                endpoints_removed=message.endpoints_removed,
                services_removed=message.services_removed,
                peers_removed=message.peers_removed,
            )
        parts = (
            head.SerializeToString(),
            self._rows(type(head), "endpoints", message.endpoints, tables_pb2.EndpointRow),
            self._rows(type(head), "services", message.services, tables_pb2.ServiceRow),
            self._rows(type(head), "peers", message.peers, tables_pb2.PeerRow),
        )
        return _field(ManagerMessage, name, b"".join(parts))

    def _rows(
        self, owner: type[Message], name: str, rows: Sequence[_Row], message_type: type[Message]
    ) -> bytes:
        """Encode a repeated field."""
        if not rows:
            return b""
        known = self.rows.get
        return _tag(owner, name).join(
            [b"", *[known(id(row)) or self._row(row, message_type) for row in rows]]
        )

    def _row(self, row: _Row, message_type: type[Message]) -> bytes:
        encoded = to_message(row, message_type).SerializeToString()
        self._alive.append(row)
        self.rows[id(row)] = with_length = _varint(len(encoded)) + encoded
        return with_length


def _version(version: ClusterVersion) -> dict[str, int]:
    return {"epoch": version.epoch, "index": version.index}


def _field(owner: type[Message], name: str, encoded: bytes) -> bytes:
    """Encode a field whose value is an encoded message."""
    return _tag(owner, name) + _varint(len(encoded)) + encoded


def _tag(owner: type[Message], name: str) -> bytes:
    return _varint(owner.DESCRIPTOR.fields_by_name[name].number << 3 | _LENGTH_DELIMITED)


def _varint(number: int) -> bytes:
    """Encode a number in groups of seven bits, the lowest first."""
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes(encoded) + bytes((number,))
