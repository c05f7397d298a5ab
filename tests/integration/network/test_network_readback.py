"""Everything that plans can contain is applied to the real kernel and read back."""

import errno
import socket
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path

import pytest

from agent.network import firewall as fw
from agent.network import ops
from agent.network.desired.return_path import return_path
from agent.network.io import conntrack, dump, sysctl
from agent.network.io.apply_plan import apply_plan
from agent.network.io.netns_channels import NetnsChannels
from agent.network.io.observe import observe_host, observe_node
from agent.network.io.rtnetlink import bridge, remove_link
from agent.network.networks import NetworkFault
from agent.network.plan import plan
from agent.network.state import (
    LOCAL_TABLE,
    NODE,
    Address,
    BridgePort,
    Link,
    LinkKind,
    Netns,
    Route,
    RoutingRule,
    Vxlan,
)
from covey.io import netns
from tests.support.networks import kernel_view
from tests.support.networks.network_bed import run_in

pytestmark = pytest.mark.root

BOX, TASK = "box", "task"


@pytest.fixture
def channels(scratch: Path) -> Iterator[NetnsChannels]:
    opened = NetnsChannels(scratch)
    yield opened
    opened.close()


def wanted_state() -> dict[str, Netns]:
    table = fw.NftTable(
        "covey_vip",
        (
            fw.Chain(
                "output",
                ((fw.IsDnatted(),), (fw.DestIsLocal(), fw.VmapJump("ports")), (fw.VmapJump("services"),)),
                fw.BaseChain("nat", fw.Hook.OUTPUT, -100),
            ),
            fw.Chain(
                "post",
                (
                    (fw.SourceAddress("10.0.0.0/8"), fw.Oifname("eth0", negated=True), fw.Masquerade()),
                    (fw.DestAddress("10.1.2.3/32", negated=True), fw.Iifname("eth0"), fw.Drop()),
                ),
                fw.BaseChain("filter", fw.Hook.FORWARD, 0),
            ),
            fw.Chain(
                "vip-10.0.0.9", ((fw.Balance((fw.DnatTarget("10.0.0.2"), fw.DnatTarget("10.0.0.3")), 1),),)
            ),
            fw.Chain("tcp-80", ((fw.DestPort("tcp", 80), fw.Balance((fw.DnatTarget("10.0.0.2", 8080),))),)),
            fw.Chain("empty", ((fw.IsTcp(), fw.TcpReset()), (fw.Reject(fw.RejectCode.HOST_UNREACHABLE),))),
        ),
        (
            fw.VerdictMap("ports", fw.KeyKind.PORT, {"tcp 80": "tcp-80", "udp 53": "empty"}),
            fw.VerdictMap("services", fw.KeyKind.ADDRESS, {"10.0.0.9": "vip-10.0.0.9"}),
        ),
    )
    # a masquerade belongs in postrouting: the rule above stands in a nat chain of its own
    masquerade = fw.Chain(
        "masquerade", (table.chain("post").rules[0],), fw.BaseChain("nat", fw.Hook.POSTROUTING, 100)
    )
    drop = replace(table.chain("post"), rules=table.chain("post").rules[1:])
    table = replace(table, chains=(*(each for each in table.chains if each.name != "post"), masquerade, drop))
    box = Netns(
        links={
            "lo": Link("lo", LinkKind.LOOPBACK),
            "br0": Link("br0", LinkKind.BRIDGE, 1400, "02:42:0a:00:00:01"),
            "vx0": Link(
                "vx0",
                LinkKind.VXLAN,
                1400,
                master="br0",
                port=BridgePort(flood=True),
                vxlan=Vxlan(0xABCDE, "127.0.0.1", 14789),
            ),
            "v1": Link(
                "v1", LinkKind.VETH, 1400, master="br0", port=BridgePort(isolated=True), peer=(TASK, "eth0")
            ),
        },
        addresses=frozenset({Address("br0", "10.0.0.1/24"), Address("br0", "fd00::a00:1/64")}),
        routes=frozenset({Route("::1/128", "", "br0", table=LOCAL_TABLE)}),
        bridge_fdb=frozenset({("v1", "02:42:0a:00:00:02")}),
        vxlan_fdb={("vx0", "02:42:0a:00:00:03"): "192.0.2.3", ("vx0", "02:42:0a:00:00:04"): "192.0.2.4"},
        neighbours={
            ("vx0", "10.0.0.3"): "02:42:0a:00:00:03",
            ("vx0", "fd00::a00:3"): "02:42:0a:00:00:03",
        },
        sysctls={"net/ipv4/conf/br0/route_localnet": "1", "net/ipv6/conf/br0/accept_ra": "0"},
    )
    subnets = {fw.Family.IPV4: ip_network("10.0.0.0/24"), fw.Family.IPV6: ip_network("fd00::/64")}
    back = return_path("eth0", subnets, {fw.Family.IPV4: "10.0.0.2", fw.Family.IPV6: "fd00::a00:2"})
    tables = (table, mesh(), in_ipv6(table, "covey_vip6"), in_ipv6(mesh(), "covey_mesh6"), *back.tables)
    task = Netns(
        links={
            "lo": Link("lo", LinkKind.LOOPBACK),
            "eth0": Link("eth0", LinkKind.VETH, 1400, "02:42:0a:00:00:02", peer=(BOX, "v1")),
        },
        addresses=frozenset({Address("eth0", "10.0.0.2/24"), Address("eth0", "fd00::a00:2/64")}),
        routes=frozenset(
            {
                Route("0.0.0.0/0", "10.0.0.1", "eth0"),
                Route("10.9.0.0/16", "10.0.0.7", "eth0"),
                Route("::/0", "fd00::a00:1", "eth0"),
                Route("fd09::/48", "fd00::a00:7", "eth0"),
                *back.routes,
            }
        ),
        routing_rules=back.routing_rules,
        neighbours=back.neighbours,
        nft_states={each.name: each.state() for each in tables},
        nft_tables={each.name: each for each in tables},
        sysctls={"net/ipv4/ip_forward": "1"},
    )
    return {BOX: box, TASK: task}


def mesh() -> fw.NftTable:
    """What the routing mesh adds."""
    return fw.NftTable(
        "covey_mesh",
        (
            fw.Chain("output", ((fw.Jump("spread"),),), fw.BaseChain("nat", fw.Hook.OUTPUT, -100)),
            fw.Chain(
                "spread",
                (
                    (
                        fw.OriginalDest("tcp", 80, "10.0.0.9"),
                        fw.Balance((fw.DnatTarget("10.0.0.2"), fw.DnatTarget("10.0.0.3")), by_client=True),
                    ),
                ),
            ),
            fw.Chain(
                "input",
                ((fw.CtInvalid(), fw.DestPortInSet("published"), fw.Drop()),),
                fw.BaseChain("filter", fw.Hook.INPUT, fw.RAW),
            ),
        ),
        (fw.VerdictMap("published", fw.KeyKind.PORT, {"tcp 80": ""}, verdicts=False),),
    )


def in_ipv6(table: fw.NftTable, name: str) -> fw.NftTable:
    """The same table with IPv6 addresses."""
    chains = tuple(
        replace(
            each,
            name=_mapped(each.name),
            rules=tuple(tuple(_statement(one) for one in rule) for rule in each.rules),
        )
        for each in table.chains
    )
    maps = tuple(
        replace(each, elements={_mapped(key): _mapped(value) for key, value in each.elements.items()})
        for each in table.maps
    )
    return replace(table, name=name, chains=chains, maps=maps, family=fw.Family.IPV6)


def _mapped(text: str) -> str:
    return text.replace("10.0.0.", "fd00::a00:")


def _statement(statement: fw.Statement) -> fw.Statement:
    match statement:
        case fw.SourceAddress(_, negated):
            return fw.SourceAddress("fd00::/8", negated)
        case fw.DestAddress(_, negated):
            return fw.DestAddress("fd00::a01:203/128", negated)
        case fw.OriginalDest(protocol, port, address):
            return fw.OriginalDest(protocol, port, _mapped(address))
        case fw.Balance(targets):
            moved = tuple(fw.DnatTarget(_mapped(each.address), each.port) for each in targets)
            return replace(statement, targets=moved)
        case _:
            return statement


def read(channels: NetnsChannels, want: dict[str, Netns]) -> tuple[dict[str, Netns], tuple[str, ...]]:
    found = observe_node(channels)
    node = {
        name: replace(
            holds, sysctls=sysctl.read(channels.path(name), want[name].sysctls if name in want else ())
        )
        for name, holds in found.node.items()
        if name
    }
    return node, found.unbound


def converge(channels: NetnsChannels, want: dict[str, Netns]) -> list[ops.NetworkOperation]:
    have, unbound = read(channels, want)
    steps = plan(have, want, unbound)
    apply_plan(channels, steps)
    return steps


def test_what_was_applied_is_there_and_read_back(channels: NetnsChannels) -> None:
    want = wanted_state()
    assert converge(channels, want)
    have, _ = read(channels, want)
    for name, asked in want.items():
        path = channels.path(name)
        assert path is not None
        for found in (kernel_view.read_netns(path), have[name]):
            assert found.links.keys() == asked.links.keys()
            for link in asked.links.values():
                got = found.links[link.name]
                assert (got.kind, got.up, got.master, got.vxlan) == (
                    link.kind,
                    link.up,
                    link.master,
                    link.vxlan,
                )
                assert got.mtu == link.mtu or not link.mtu
                assert got.mac == link.mac or not link.mac
                assert got.port == link.port or link.port is None
            assert found.addresses == asked.addresses
            assert found.routes == asked.routes
            assert found.routing_rules == asked.routing_rules
            assert found.bridge_fdb == asked.bridge_fdb
            assert found.vxlan_fdb == asked.vxlan_fdb
            assert found.neighbours == asked.neighbours
        assert have[name].nft_states == asked.nft_states
        assert have[name].sysctls == asked.sysctls
    assert converge(channels, want) == [], "nothing is left to do"


def test_the_rules_of_ipv6_are_read_back(channels: NetnsChannels) -> None:
    converge(channels, wanted_state())
    said = run_in(channels.path(TASK) or Path(), "nft", "list", "ruleset")
    for rule in (
        'ip6 saddr fd00::/8 oifname != "eth0" masquerade',
        'ip6 daddr != fd00::a01:203 iifname "eth0" drop',
        "fib daddr type local meta l4proto . th dport vmap @ports",
        "ip6 daddr vmap @services",
        "dnat to numgen inc mod 2 map",
        "dnat to jhash ip6 saddr mod 2",
        "reject with icmpv6 addr-unreachable",
        "ct original ip6 daddr fd00::a00:9",
        "elements = { fd00::a00:9 : jump vip-fd00::a00:9 }",
        "fd00::a00:2 . 8080",
        "ct state == invalid meta l4proto . th dport @published drop",
    ):
        assert rule in said, f"{rule}\n{said}"


def test_every_change_is_made_and_read_back(channels: NetnsChannels) -> None:
    want = wanted_state()
    converge(channels, want)
    box, task = want[BOX], want[TASK]
    table = task.nft_tables["covey_vip"]
    edited = replace(
        table,
        chains=tuple(
            replace_rules(each) if each.name == "vip-10.0.0.9" else each
            for each in table.chains
            if each.name != "tcp-80"
        ),
        maps=(
            fw.VerdictMap("ports", fw.KeyKind.PORT, {"udp 53": "vip-10.0.0.9"}),
            fw.VerdictMap("services", fw.KeyKind.ADDRESS, {"10.0.0.8": "empty"}),
        ),
    )
    want = {
        BOX: replace(
            box,
            links={**box.links, "br0": replace(box.links["br0"], mtu=1380, mac="02:42:0a:00:00:05")},
            addresses=frozenset({Address("br0", "10.0.0.5/24"), Address("br0", "fd00::a00:5/64")}),
            routes=frozenset(),
            vxlan_fdb={("vx0", "02:42:0a:00:00:03"): "192.0.2.9"},
            neighbours={("vx0", "10.0.0.6"): "02:42:0a:00:00:06", ("vx0", "fd00::6"): "02:42:0a:00:00:06"},
        ),
        TASK: replace(
            task,
            routes=frozenset({Route("0.0.0.0/0", "10.0.0.5", "eth0")}),
            routing_rules=frozenset({RoutingRule(1, 255, 100)}),
            neighbours={},
            nft_states={"covey_vip": edited.state()},
            nft_tables={"covey_vip": edited},
        ),
    }
    steps = converge(channels, want)
    assert any(isinstance(step, ops.EditTable) for step in steps)
    assert converge(channels, want) == []
    assert set(converge(channels, {})) == {
        ops.RemoveLink(BOX, "vx0"),
        ops.RemoveNetns(BOX),
        ops.RemoveNetns(TASK),
    }
    assert read(channels, {}) == ({}, ())


def replace_rules(chain: fw.Chain) -> fw.Chain:
    return replace(
        chain, rules=((fw.Balance(tuple(fw.DnatTarget(f"10.0.1.{each}") for each in range(1, 251))),),)
    )


def test_nft_itself_reads_our_bytecode_as_it_was_meant(channels: NetnsChannels) -> None:
    converge(channels, wanted_state())
    path = channels.path(TASK)
    assert path is not None
    said = run_in(path, "nft", "list", "table", "ip", "covey_vip")
    for line in (
        "ct status dnat comment",
        "fib daddr type local meta l4proto . th dport vmap @ports",
        "ip daddr vmap @services",
        'ip saddr 10.0.0.0/8 oifname != "eth0" masquerade',
        'ip daddr != 10.1.2.3 iifname "eth0" drop',
        "tcp dport 80 dnat ip to numgen inc mod 1",
        "reject with icmp host-unreachable",
        "tcp . 80 : jump tcp-80",
        "10.0.0.9 : jump vip-10.0.0.9",
    ):
        assert line in said, said


def test_a_packet_that_a_balancing_rule_does_not_translate_is_dropped(channels: NetnsChannels) -> None:
    """The kernel empties the map of a rule that it replaces, while packets may still be in that rule."""
    converge(channels, wanted_state())
    for chain, fallback in (("vip-10.0.0.9", "drop"), ("tcp-80", "tcp dport 80 drop")):
        listed = run_in(channels.path(TASK) or Path(), "nft", "list", "chain", "ip", "covey_vip", chain)
        balance, last = (
            line.partition(" comment ")[0].strip() for line in listed.splitlines() if " comment " in line
        )
        assert "dnat" in balance
        assert last == fallback


def test_a_large_table_goes_in_parts(channels: NetnsChannels) -> None:
    want = wanted_state()
    count = 5_000
    macs = {number: f"02:42:0b:00:{number >> 8:02x}:{number & 255:02x}" for number in range(count)}
    want[BOX] = replace(
        want[BOX],
        vxlan_fdb={("vx0", mac): "192.0.2.3" for mac in macs.values()},
        neighbours={
            ("vx0", ip): mac
            for number, mac in macs.items()
            for ip in (f"11.0.{number >> 8}.{number & 255}", f"fd00::1:{number:x}")
        },
    )
    sixes = tuple(fw.DnatTarget(f"fd00::1:{number:x}", 80) for number in range(1, 2_501))
    large = fw.NftTable("covey_vip6", (fw.Chain("many", ((fw.Balance(sixes, 7),),)),), family=fw.Family.IPV6)
    targets = tuple(fw.DnatTarget(f"11.0.{number >> 8}.{number & 255}") for number in range(1, 2_501))
    table = want[TASK].nft_tables["covey_vip"]
    table = replace(table, chains=(*table.chains, fw.Chain("many", ((fw.Balance(targets, 7),),))))
    rules = {each.name: each for each in (table, large)}
    want[TASK] = replace(
        want[TASK], nft_tables=rules, nft_states={name: each.state() for name, each in rules.items()}
    )
    converge(channels, want)
    assert converge(channels, want) == []


def test_a_refused_step_names_itself(channels: NetnsChannels) -> None:
    converge(channels, wanted_state())
    with pytest.raises(NetworkFault, match=r"AddRoute in task failed: .*unreach.*10\.200\.0\.1"):
        apply_plan(channels, [ops.AddRoute(TASK, Route("10.8.0.0/16", "10.200.0.1", "eth0"))])
    with pytest.raises(NetworkFault, match="EditTable in task failed"):
        apply_plan(
            channels,
            [ops.EditTable(TASK, wanted_state()[TASK].nft_tables["covey_vip"], drop=("vip-10.0.0.9",))],
        )
    apply_plan(channels, [ops.RemoveLink(TASK, "eth9"), ops.RemoveTable(TASK, "covey_mesh")])  # gone is gone


def test_tampering_is_seen(channels: NetnsChannels) -> None:
    want = wanted_state()
    converge(channels, want)
    path = channels.path(TASK)
    assert path is not None
    for harm in (
        "flush chain ip covey_vip vip-10.0.0.9",
        "add rule ip covey_vip output drop",
        "add rule ip covey_vip vip-10.0.0.9 accept",
        "add chain ip covey_vip another",
        "delete element ip covey_vip services { 10.0.0.9 }",
        "delete table ip covey_vip",
    ):
        run_in(path, "nft", harm)
        assert converge(channels, want), f"nobody noticed: {harm}"
        assert converge(channels, want) == []
    run_in(path, "nft", "add table ip covey_dns")  # another part's: let be
    assert converge(channels, want) == []


def test_flows_are_listed_and_deleted(channels: NetnsChannels) -> None:
    converge(channels, wanted_state())
    path = channels.path(TASK)
    assert path is not None
    with netns.socket_inside(path, socket.AF_INET, socket.SOCK_DGRAM) as flow:
        flow.sendto(b"?", ("10.0.0.9", 53))  # a virtual address with two backends
        found = conntrack.open_flows(conntrack.entries(channels.netfilter(TASK)))
        assert [(each.destination, each.answered_by) for each in found] == [("10.0.0.9", "10.0.0.3")]
        assert conntrack.count(channels.netfilter(TASK)) == 1
        for _ in range(2):  # an entry that has ended meanwhile is no error
            conntrack.forget(channels.netfilter(TASK), found)
            assert conntrack.entries(channels.netfilter(TASK)) == []


def test_the_mtu_below_is_that_of_the_data_address(channels: NetnsChannels) -> None:
    assert dump.mtu_of(channels.rtnetlink(NODE), "127.0.0.1") == 65536
    assert observe_host(channels, "203.0.113.77").mtu == 0


def test_local_routes_of_several_links_coexist(channels: NetnsChannels) -> None:
    """Both bridges of a node have one for ::1, and the second must not replace the first."""
    links = {each: Link(each, LinkKind.BRIDGE, 1500) for each in ("br0", "br1")}
    routes = frozenset(Route("::1/128", "", each, table=255) for each in links)
    both = {BOX: Netns(links=links, routes=routes)}
    apply_plan(channels, plan({}, both))
    assert observe_node(channels).node[BOX].routes == routes
    one = {BOX: replace(both[BOX], routes=frozenset(each for each in routes if each.link == "br1"))}
    apply_plan(channels, plan(both, one))
    assert observe_node(channels).node[BOX].routes == one[BOX].routes


def test_every_failure_of_a_batch_comes_back_by_its_place(channels: NetnsChannels) -> None:
    """Only the last message of a send is acknowledged, and failures before it must not be lost."""
    path = channels.path(BOX)
    assert path is not None
    netns.create(path)
    channel = channels.rtnetlink(BOX)
    good, bad = bridge(Link("br0", LinkKind.BRIDGE, 1500)), remove_link("nobody")
    failures = channel.batch([good, *[bad] * 2_500, good, remove_link("br0"), bad])
    assert [each.place for each in failures] == [*range(1, 2_501), 2_501, 2_503]
    assert {each.number for each in failures if each.place != 2_501} == {errno.ENODEV}
    assert [each.number for each in failures if each.place == 2_501] == [errno.EEXIST]
    assert channel.batch([good, remove_link("br0")]) == []
