"""Each row of a table is encoded once for all nodes."""

import pytest
from msgspec.structs import replace

from agent.session.manager_streams import decode
from covey.model.assignments import Assignments
from covey.model.networks.tables import (
    EndpointRow,
    NetworkTable,
    NetworkTableDelta,
    PeerRow,
    ServiceRow,
    table_digest,
)
from covey.model.objects import ClusterVersion, TunnelKey
from covey.model.specs import PortConfig
from covey.v1.dispatcher_pb2 import ManagerMessage
from manager.dispatcher.encoding import ENCODED_KEPT_MS, Encoder

ENDPOINTS = (EndpointRow(), EndpointRow("e1", hostname="h" * 200), EndpointRow("e2", task_name="t" * 20_000))
SERVICES = (ServiceRow("web", ports=(PortConfig(target_port=80),)),)
PEERS = (PeerRow("n1", keys=(TunnelKey(1, "key", 4794),)),)
TABLE = NetworkTable("net", ClusterVersion(1, 2), ENDPOINTS, SERVICES, PEERS)
DELTA = NetworkTableDelta(
    "net", ClusterVersion(1, 2), ClusterVersion(2, 0), ENDPOINTS, ("e3",), SERVICES, ("db",), PEERS, ("n2",)
)


@pytest.mark.parametrize(
    "message", [TABLE, DELTA, NetworkTable("net"), NetworkTableDelta("net"), Assignments(full=True)]
)
def test_agents_read_what_was_encoded(message: NetworkTable | NetworkTableDelta | Assignments) -> None:
    assert decode(ManagerMessage.FromString(Encoder().encode(message))) == message


def test_both_ends_compute_the_same_digest_of_a_table() -> None:
    received = decode(ManagerMessage.FromString(Encoder().encode(TABLE)))
    assert isinstance(received, NetworkTable)
    assert table_digest(received) == table_digest(replace(TABLE, version=ClusterVersion(1, 9)))
    assert table_digest(received) != table_digest(replace(TABLE, peers=()))


def test_tables_and_deltas_share_their_encoded_rows() -> None:
    encoder = Encoder()
    first = encoder.encode(TABLE)
    encoder.encode(DELTA)
    assert encoder.encode(TABLE) is first
    assert encoder.encode(replace(TABLE, version=ClusterVersion(1, 3))) != first
    assert len(encoder.rows) == len(ENDPOINTS) + len(SERVICES) + len(PEERS)


def test_what_is_kept_is_deleted_after_a_while() -> None:
    encoder = Encoder()
    encoder.encode(TABLE)
    encoder.forget(ENCODED_KEPT_MS)
    assert encoder.rows
    encoder.forget(ENCODED_KEPT_MS + 1)
    assert (encoder.rows, encoder.last) == ({}, {})
