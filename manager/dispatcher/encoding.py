"""Encodes what is sent to agents. A table or its delta is encoded once for all the nodes that get it.

When the leader changes, all nodes of a network ask for its table at once. Encoding a table of 10,000 rows takes 65 ms.
Doing that for each of a hundred nodes would keep the leader from everything else for seconds. The same goes for the
volumes that services name.
"""

from dataclasses import dataclass, field

from covey.model.assignments import Assignments, KeptVolumes, NamedVolumes
from covey.model.tables import NetworkTable, NetworkTableDelta
from covey.v1 import assignments_pb2, tables_pb2
from covey.v1.dispatcher_pb2 import ManagerMessage
from covey.wire.codec import to_message

ENCODED_TABLE_KEPT_MS = 10_000  # how long an encoded table is cached after it was last sent

_Shared = NetworkTable | NetworkTableDelta | NamedVolumes


@dataclass(slots=True)
class _Encoded:
    table: _Shared
    message: ManagerMessage
    used_ms: int


@dataclass(slots=True)
class Encoder:
    """Encodes messages, and keeps those of tables for a while. Callers must not change the messages they get.

    `kept` is keyed by the network's id (empty for volumes) and whether the message is a whole table.
    """

    kept: dict[tuple[str, bool], _Encoded] = field(default_factory=dict[tuple[str, bool], _Encoded])

    def encode(self, message: Assignments | KeptVolumes | _Shared, now_ms: int) -> ManagerMessage:
        """Return the gRPC message for `message`. The same table gives the same object."""
        match message:
            case Assignments():
                return ManagerMessage(assignments=to_message(message, assignments_pb2.Assignments))
            case KeptVolumes():
                return ManagerMessage(kept_volumes=to_message(message, assignments_pb2.KeptVolumes))
            case NamedVolumes():
                return self._shared(("", message.full), message, now_ms)
            case NetworkTable() | NetworkTableDelta():
                return self._shared((message.network_id, isinstance(message, NetworkTable)), message, now_ms)

    def _shared(self, key: tuple[str, bool], message: _Shared, now_ms: int) -> ManagerMessage:
        known = self.kept.get(key)
        if known is None or known.table is not message:
            known = self.kept[key] = _Encoded(message, _encode_table(message), now_ms)
        known.used_ms = now_ms
        return known.message

    def forget(self, now_ms: int) -> None:
        """Delete the messages that were not used lately. Each takes as much memory as its table."""
        stale_ms = now_ms - ENCODED_TABLE_KEPT_MS
        for key in [key for key, encoded in self.kept.items() if encoded.used_ms < stale_ms]:
            del self.kept[key]


def _encode_table(message: _Shared) -> ManagerMessage:
    if isinstance(message, NamedVolumes):
        return ManagerMessage(named_volumes=to_message(message, assignments_pb2.NamedVolumes))
    if isinstance(message, NetworkTable):
        return ManagerMessage(table=to_message(message, tables_pb2.NetworkTable))
    return ManagerMessage(table_delta=to_message(message, tables_pb2.NetworkTableDelta))
