from ipaddress import ip_address

import pytest
from msgspec import structs

from agent.dns.codec import wire_name
from agent.dns.feed import Resolver, ResolverNetwork
from agent.dns.view import DnsView
from agent.dns.zone import Zone
from covey import limits
from covey.errors import FailedPrecondition
from covey.model.networks.tables import EndpointRow, NetworkTable, NetworkTableDelta, ServiceRow
from covey.model.objects import ClusterVersion
from covey.model.specs import PortConfig
from covey.model.states import EndpointMode, EndpointState, Protocol
from tests.support.networks.dns_zone import build_zone

ACTIVE, JOINING, DRAINING = EndpointState.ACTIVE, EndpointState.JOINING, EndpointState.DRAINING


def endpoint(
    number: int, state: EndpointState = ACTIVE, service: str = "s1", hostname: str = ""
) -> EndpointRow:
    task = f"{number:025d}"
    return EndpointRow(
        endpoint_id=f"e{number}",
        number=number,
        addresses=(f"10.0.0.{number}",),
        state=state,
        task_id=task,
        task_name=f"web.{number}.{task}",
        hostname=hostname,
        service_id=service,
    )


WEB = ServiceRow(service_id="s1", name="web", aliases=("www",), virtual_ips=("10.0.0.2",))
TABLE = NetworkTable(
    network_id="net",
    endpoints=(endpoint(5), endpoint(6), endpoint(7, JOINING, hostname="seven"), endpoint(8, DRAINING)),
    services=(WEB,),
)


def addresses(zone: Zone, name: str) -> list[str] | None:
    records = zone.names.get(wire_name(name))
    return None if records is None else [str(address) for address in records.addresses]


def test_a_service_and_its_aliases_are_its_virtual_address() -> None:
    zone = build_zone(TABLE)
    assert addresses(zone, "web") == addresses(zone, "www") == ["10.0.0.2"]
    assert zone.names[wire_name("WEB")].ttl_s == limits.dns_ttl_vip_s


def test_tasks_are_the_active_endpoints_and_keep_fresh() -> None:
    zone = build_zone(TABLE)
    assert addresses(zone, "tasks.web") == addresses(zone, "tasks.www") == ["10.0.0.5", "10.0.0.6"]
    assert zone.names[wire_name("tasks.web")].ttl_s == limits.dns_ttl_tasks_s


def test_dnsrr_gives_the_active_endpoints() -> None:
    row = ServiceRow(service_id="s1", name="web", mode=EndpointMode.DNSRR)
    zone = build_zone(NetworkTable(network_id="net", endpoints=TABLE.endpoints, services=(row,)))
    assert addresses(zone, "web") == ["10.0.0.5", "10.0.0.6"]
    assert zone.names[wire_name("web")].ttl_s == limits.dns_ttl_tasks_s


def test_a_service_without_tasks_is_known_and_empty() -> None:
    row = ServiceRow(service_id="s9", name="idle", mode=EndpointMode.DNSRR)
    zone = build_zone(NetworkTable(network_id="net", services=(row,)))
    assert addresses(zone, "idle") == addresses(zone, "tasks.idle") == []


def test_single_tasks_are_found_before_they_are_active() -> None:
    zone = build_zone(TABLE)
    seven = TABLE.endpoints[2]
    assert addresses(zone, seven.task_name) == ["10.0.0.7"]
    assert addresses(zone, seven.task_id[:12]) is not None
    assert addresses(zone, "SEVEN") == ["10.0.0.7"]


def test_a_draining_task_has_no_names_but_its_reverse_name() -> None:
    drains = structs.replace(TABLE.endpoints[3], hostname="eight")
    rr = ServiceRow(service_id="s1", name="web", aliases=("www",), mode=EndpointMode.DNSRR)
    zone = build_zone(NetworkTable(network_id="net", endpoints=(drains,), services=(rr,)))
    for name in ("web", "tasks.web", "www", "tasks.www"):
        assert addresses(zone, name) == []
    for name in (drains.task_name, drains.task_id[:12], "eight"):
        assert addresses(zone, name) is None
    assert zone.reverse[wire_name("8.0.0.10.in-addr.arpa")] == (drains.task_name,)


def test_a_replacement_takes_over_the_hostname_of_a_draining_task() -> None:
    rows = (endpoint(5, DRAINING, hostname="db-1"), endpoint(6, JOINING, hostname="db-1"))
    assert addresses(build_zone(NetworkTable(network_id="net", endpoints=rows)), "db-1") == ["10.0.0.6"]


def test_a_service_keeps_its_name_against_hostnames_and_aliases() -> None:
    thief = ServiceRow(
        service_id="s2", name="thief", aliases=("web", "tasks.web"), virtual_ips=("10.0.0.66",)
    )
    rows = (*TABLE.endpoints, endpoint(67, service="s2", hostname="web"))
    zone = build_zone(NetworkTable(network_id="net", endpoints=rows, services=(thief, WEB)))
    assert addresses(zone, "web") == ["10.0.0.2"]
    assert addresses(zone, "tasks.web") == ["10.0.0.5", "10.0.0.6"]


def test_services_that_share_an_alias_share_its_answers() -> None:
    api = ServiceRow(service_id="s2", name="api", aliases=("www",), virtual_ips=("10.0.0.3",))
    zone = build_zone(NetworkTable(network_id="net", services=(WEB, api)))
    assert addresses(zone, "www") == ["10.0.0.2", "10.0.0.3"]


def test_reverse_lookups_give_the_tasks_or_services_name() -> None:
    zone = build_zone(TABLE)
    assert zone.reverse[wire_name("2.0.0.10.in-addr.arpa")] == ("web",)
    assert zone.reverse[wire_name("5.0.0.10.in-addr.arpa")] == (TABLE.endpoints[0].task_name,)


def test_ipv4_and_ipv6_addresses_are_served() -> None:
    row = EndpointRow(endpoint_id="e", addresses=("10.0.0.5", "fd00::5"), task_id="t" * 25, hostname="both")
    zone = build_zone(NetworkTable(network_id="net", endpoints=(row,)))
    records = zone.names[wire_name("both")]
    assert len(records.a) == len(records.aaaa) == 1
    assert wire_name(ip_address("fd00::5").reverse_pointer) in zone.reverse


def test_an_invalid_dns_name_is_left_out_and_reported() -> None:
    row = EndpointRow(endpoint_id="e", addresses=("10.0.0.5",), task_id="t" * 25, hostname="a" * 64)
    assert Zone().set_table(NetworkTable(network_id="net", endpoints=(row,))) == ("a" * 64,)


def test_the_first_network_that_knows_a_name_answers() -> None:
    other = NetworkTable(network_id="two", services=(ServiceRow("s3", "web", virtual_ips=("10.0.1.2",)),))
    zones = {"net": build_zone(TABLE), "two": build_zone(other)}
    networks = (ResolverNetwork("gone", "gone"), ResolverNetwork("two", "two"), ResolverNetwork("net", "net"))
    view = DnsView(Resolver("t1", "/ns", networks), zones)

    def found(name: str) -> list[str]:
        records = view.lookup(wire_name(name))
        return [] if records is None else [str(address) for address in records.addresses]

    assert found("web") == ["10.0.1.2"]
    assert found("web.net") == ["10.0.0.2"]
    assert found("www") == ["10.0.0.2"]
    assert found("www.two") == []
    assert view.reverse(wire_name("2.0.0.10.in-addr.arpa")) == ("web.net",)
    assert view.reverse(wire_name("9.9.9.9.in-addr.arpa")) == ()


def test_names_with_dots_are_found_unless_they_are_another_services_name_on_a_network() -> None:
    named = ("web.example.com", "web.net", "tasks.web", "tasks.net", "tasks.web.net")
    shop = ServiceRow(service_id="s2", name="shop", aliases=named, virtual_ips=("10.0.0.9",))
    tasks = ServiceRow(service_id="s3", name="tasks", virtual_ips=("10.0.0.10",))
    host = endpoint(11, service="s2", hostname="www.net")
    rows = (*TABLE.endpoints, host)
    zones = {"net": build_zone(NetworkTable(network_id="net", endpoints=rows, services=(WEB, shop, tasks)))}
    view = DnsView(Resolver("t1", "/ns", (ResolverNetwork("net", "net"),)), zones)

    def found(name: str) -> list[str]:
        records = view.lookup(wire_name(name))
        return [] if records is None else [str(address) for address in records.addresses]

    assert found("web.example.com") == found("web.example.com.net") == ["10.0.0.9"]
    assert found("web.net") == found("www.net") == found("web") == ["10.0.0.2"]
    assert found("tasks.web") == found("tasks.web.net") == ["10.0.0.5", "10.0.0.6"]
    assert found("tasks.net") == ["10.0.0.10"]
    assert found("example.com") == []


def test_a_service_and_its_tasks_come_before_a_network_of_the_same_name() -> None:
    tasks = ServiceRow(service_id="s3", name="tasks", virtual_ips=("10.0.0.10",))
    table = structs.replace(TABLE, services=(WEB, tasks))
    view = DnsView(Resolver("t1", "/ns", (ResolverNetwork("net", "web"),)), {"net": build_zone(table)})
    records = view.lookup(wire_name("tasks.web"))
    assert records is not None
    assert [str(address) for address in records.addresses] == ["10.0.0.5", "10.0.0.6"]


def test_a_shared_name_has_the_shortest_ttl() -> None:
    rr = ServiceRow(service_id="s1", name="rr", aliases=("both",), mode=EndpointMode.DNSRR)
    vip = ServiceRow(service_id="s2", name="vip", aliases=("both",), virtual_ips=("10.0.0.9",))
    zone = build_zone(NetworkTable(network_id="net", endpoints=TABLE.endpoints, services=(rr, vip)))
    assert addresses(zone, "both") == ["10.0.0.5", "10.0.0.6", "10.0.0.9"]
    assert zone.names[wire_name("both")].ttl_s == limits.dns_ttl_tasks_s


def test_a_dual_stack_service_has_both_addresses_and_reverse_names() -> None:
    both = ServiceRow(service_id="s1", name="web", virtual_ips=("10.0.0.2", "fd00::2"))
    zone = build_zone(NetworkTable(network_id="net", services=(both,)))
    assert addresses(zone, "web") == ["10.0.0.2", "fd00::2"]
    for address in both.virtual_ips:
        assert zone.reverse[wire_name(ip_address(address).reverse_pointer)] == ("web",)


HTTP = PortConfig(name="http", protocol=Protocol.TCP, target_port=8080)
DNS = PortConfig(name="DNS", protocol=Protocol.UDP, target_port=53)


def test_srv_targets_are_the_virtual_address_or_each_task() -> None:
    vip = structs.replace(WEB, ports=(HTTP, DNS, PortConfig(target_port=9)))
    zone = build_zone(structs.replace(TABLE, services=(vip,)))
    for name in ("web", "www"):
        targets = zone.targets("http", "tcp", wire_name(name))
        assert targets is not None
        (target,) = targets
        assert (target.name, target.port) == ("web", 8080)
        assert [str(each) for each in target.records.addresses] == ["10.0.0.2"]
    assert [each.port for each in zone.targets("dns", "udp", wire_name("web")) or ()] == [53]
    each = zone.targets("http", "tcp", wire_name("tasks.web")) or ()
    assert [target.name for target in each] == [row.task_name for row in TABLE.endpoints[:2]]
    rr = structs.replace(vip, mode=EndpointMode.DNSRR, virtual_ips=())
    zone = build_zone(structs.replace(TABLE, services=(rr,)))
    assert zone.targets("http", "tcp", wire_name("web")) == each
    assert zone.targets("http", "udp", wire_name("web")) == ()
    assert zone.targets("http", "tcp", wire_name("nosuch")) is None
    assert zone.targets("http", "tcp", wire_name(TABLE.endpoints[0].task_name)) is None


def test_a_table_with_an_invalid_address_changes_nothing() -> None:
    zone = build_zone(TABLE)
    before = dict(zone.names), dict(zone.reverse), zone.table()
    bad = structs.replace(TABLE.endpoints[1], addresses=("10.0.0.300",))
    with pytest.raises(ValueError, match=r"10\.0\.0\.300"):
        zone.set_table(structs.replace(TABLE, endpoints=(endpoint(9), bad), services=()))
    assert (zone.names, zone.reverse, zone.table()) == before


def test_a_delta_for_another_version_is_refused() -> None:
    zone = build_zone(structs.replace(TABLE, version=ClusterVersion(3)))
    with pytest.raises(FailedPrecondition, match="send the complete table"):
        zone.change(NetworkTableDelta(network_id="net", applies_to=ClusterVersion(2)))


def _db(stack: str, address: str, **others: object) -> ServiceRow:
    port = PortConfig(name="sql", target_port=5432)
    row = ServiceRow(stack, f"{stack}_db", ("db",), virtual_ips=(address,), ports=(port,), stack=stack)
    return structs.replace(row, **others)


def _seen_by(stack: str, zones: dict[str, Zone], name: str) -> list[str]:
    networks = tuple(ResolverNetwork(each, each) for each in zones)
    records = DnsView(Resolver("t1", "/ns", networks, stack=stack), zones).lookup(wire_name(name))
    return [] if records is None else sorted(map(str, records.addresses))


def test_a_task_reaches_its_own_stack_first_on_a_shared_network() -> None:
    tasks = (endpoint(5, service="blog", hostname="sql"), endpoint(6, service="shop", hostname="sql"))
    table = NetworkTable(
        "proxy", endpoints=tasks, services=(_db("blog", "10.0.0.2"), _db("shop", "10.0.0.3"))
    )
    zones = {"proxy": build_zone(table)}
    for name in ("db", "db.proxy", "shop_db"):
        assert _seen_by("shop", zones, name) == ["10.0.0.3"]
    for name in ("tasks.db", "sql"):
        assert _seen_by("shop", zones, name) == ["10.0.0.6"]
    assert _seen_by("shop", zones, "blog_db") == _seen_by("blog", zones, "db") == ["10.0.0.2"]
    assert _seen_by("", zones, "db") == _seen_by("third", zones, "db") == ["10.0.0.2", "10.0.0.3"]
    view = DnsView(Resolver("t1", "/ns", (ResolverNetwork("proxy"),), stack="shop"), zones)
    assert [each.name for each in view.targets(wire_name("_sql._tcp.db")) or ()] == ["shop_db"]

    zones["proxy"].set_table(structs.replace(table, endpoints=tasks[:1]))
    assert _seen_by("shop", zones, "tasks.db") == [], "also while its own service has no task"


@pytest.mark.parametrize(
    "other", [_db("blog", "10.0.0.2"), _db("", "10.0.0.2", service_id="s9", name="db", aliases=())]
)
def test_a_task_reaches_its_own_stack_first_on_a_later_network(other: ServiceRow) -> None:
    zones = {
        "proxy": build_zone(NetworkTable("proxy", services=(other,))),
        "shop_default": build_zone(NetworkTable("shop_default", services=(_db("shop", "10.0.1.2"),))),
    }
    assert _seen_by("shop", zones, "db") == ["10.0.1.2"]
    assert _seen_by("shop", zones, "db.proxy") == _seen_by("", zones, "db") == ["10.0.0.2"]
