"""Chains by service: those that are made from older ones are those that the whole table gives."""

from dataclasses import replace
from ipaddress import IPv4Network

from hypothesis import given
from hypothesis import strategies as st

from agent.network.desired.allow_lists import mesh_limits
from agent.network.desired.cache import DesiredStateCache
from agent.network.desired.facts import NetworkFacts, NetworkHostInfo
from agent.network.desired.gateway import Gateway
from agent.network.firewall import Family
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.specs import PortConfig
from covey.model.states import EndpointState

HOST = NetworkHostInfo("here", "192.0.2.1", 1500)
OFFICE, PORTS = ("192.0.2.0/24",), (PortConfig(target_port=80, published_port=8080),)


def row(id: int, number: int, service: str, state: EndpointState) -> EndpointRow:
    addresses = f"10.1.0.{number}", f"fd00::{number}"
    return EndpointRow(f"e{id}", number, addresses, "here", HOST.vtep, state, f"t{id}", service_id=service)


@st.composite
def tables(draw: st.DrawFn) -> NetworkTable:
    one = st.tuples(st.integers(1, 5), st.sampled_from(["a", "b", ""]), st.sampled_from(EndpointState))
    rows = draw(st.dictionaries(st.integers(0, 3), one))
    lists = draw(st.dictionaries(st.sampled_from("ab"), st.sampled_from([(), OFFICE, ("10.0.0.0/8",)])))
    return NetworkTable(
        "in",
        endpoints=tuple(row(id, *rows[id]) for id in sorted(rows)),
        services=tuple(ServiceRow(id, ports=PORTS, allow_from=lists[id]) for id in sorted(lists)),
    )


def limits(table: NetworkTable, cache: DesiredStateCache) -> tuple[set[object], dict[str, str]]:
    facts = replace(
        NetworkFacts(HOST, Gateway(IPv4Network("172.29.0.0/16"))), tables={"in": table}, cache=cache
    )
    part = mesh_limits(facts, facts.table_index("in"), Family.IPV4)
    return set(part.chains), {key: chain for each in part.maps for key, chain in each.elements.items()}


@given(st.lists(tables(), max_size=5))
def test_earlier_tables_leave_no_trace(history: list[NetworkTable]) -> None:
    cache = DesiredStateCache()
    for table in history:
        assert limits(table, cache) == limits(table, DesiredStateCache())


def test_an_address_that_is_used_again_has_the_list_of_its_new_task() -> None:
    services = tuple(ServiceRow(id, ports=PORTS, allow_from=OFFICE) for id in "ab")
    for leaving, new in ((1, 2), (2, 1)):
        rows = row(leaving, 5, "a", EndpointState.DRAINING), row(new, 5, "b", EndpointState.ACTIVE)
        table = NetworkTable(
            "in", endpoints=tuple(sorted(rows, key=lambda each: each.endpoint_id)), services=services
        )
        assert limits(table, DesiredStateCache())[1] == {"10.1.0.5": "limited-b"}
