"""The index of a network's table: what is made from an older one is what the whole table says."""

from agent.network.desired.host import NetworkHostInfo
from agent.network.desired.table_index import TableIndex, index_table
from covey.model.networks.tables import EndpointRow, NetworkTable
from covey.model.states import EndpointState

HOST = NetworkHostInfo("here", "192.0.2.1", 1500)


def row(id: str, state: EndpointState, number: int = 5) -> EndpointRow:
    return EndpointRow(
        id, number, (f"10.1.0.{number}",), "here", HOST.vtep, state, f"t-{id}", service_id="s1"
    )


def indexed(before: TableIndex | None, *rows: EndpointRow) -> TableIndex:
    return index_table(NetworkTable("n1", endpoints=rows), HOST, "vx0", HOST.vtep, before)


def test_an_address_stays_known_while_one_of_the_two_that_have_it_is_there() -> None:
    """In a full subnet a new endpoint has the address of one that leaves; the leaving row may go last."""
    leaving = row("a", EndpointState.DRAINING)
    index = indexed(None, leaving, row("b", EndpointState.JOINING))
    index = indexed(index, leaving, row("b", EndpointState.ACTIVE))
    index = indexed(index, row("b", EndpointState.ACTIVE))
    assert "10.1.0.5" in index.live_addresses
