"""The closed ingress network and allow lists, with real packets of both families, also forged ones.

The service has t2 on the first host and t3 on the second; t1, on the first, is on the ingress network and of no service.
"""

import dataclasses
import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import cycle, product, takewhile
from pathlib import Path

import pytest
from msgspec.structs import replace

from covey.io import netns
from covey.model.specs import PortConfig
from covey.model.states import EndpointState, Protocol
from tests.support.networks.forged_frames import claim, mac_of, send_frame, udp
from tests.support.networks.network_bed import (
    HOST_PORTS,
    OUTSIDE,
    OUTSIDE_IPV6,
    PORTS,
    PUBLISHED,
    Bed,
    Host,
    run_in,
)
from tests.support.networks.network_traffic import (
    ask_tcp,
    ask_udp,
    connect,
    greet,
    large_both_ways,
    seen_by,
)
from tests.support.networks.reachability import SILENCE_S, T1, T2, T3, answers, both, flow, reaches
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

ADMIN, HOST_PORT = 4000, 9000
INGRESS, GATEWAY = "eth1", "eth2"
LISTED = (f"{OUTSIDE}/32", f"{OUTSIDE_IPV6}/128")
OTHERS = ("198.51.100.0/24",)


@pytest.fixture(
    params=[
        pytest.param("0", id="plain bridges"),
        pytest.param("1", id="br_netfilter", marks=pytest.mark.campaign),
    ]
)
def bed(scratch: Path, request: pytest.FixtureRequest) -> Iterator[Bed]:
    built = Bed(scratch, hosts=2, ipv6=True)
    try:
        built.build()
        for host in built.hosts:
            for tool in ("iptables", "ip6tables"):
                run_in(host.path, "sysctl", "-qew", f"net.bridge.bridge-nf-call-{tool}={request.param}")
            host.reconcile()
        built.attach(built.hosts[0], "t1", None)
        built.populate()
        first, ports = built.hosts[0], (*HOST_PORTS, replace(HOST_PORTS[0], protocol=Protocol.UDP))
        first.sandboxes["t2"] = dataclasses.replace(first.sandboxes["t2"], host_ports=ports)
        first.call("attach", sandbox=first.sandboxes["t2"])
        yield built
    finally:
        built.close()


def listen(task: Path) -> socket.socket:
    """A UDP socket of both families on a port that is not published."""
    opened = netns.socket_inside(task, socket.AF_INET6, socket.SOCK_DGRAM)
    opened.bind(("::", ADMIN))
    opened.settimeout(SILENCE_S)
    return opened


def heard(listener: socket.socket) -> set[str]:
    found = set[str]()
    while True:
        try:
            found.add(listener.recv(200).decode())
        except TimeoutError:
            return found


def set_closed(bed: Bed, *, closed: bool) -> None:
    bed.closed = closed
    bed.push()


def test_tasks_reach_each_other_only_at_public_targets(bed: Bed) -> None:
    first, _ = bed.hosts
    caller = first.task_path("t1")
    targets = (*both(T2), *both(T3))
    for to in targets:
        assert seen_by(ask_tcp(caller, to)) == seen_by(ask_udp(caller, to)) == {both(T1)[":" in to]}
        large_both_ways(caller, to)
    bed.states["t3"] = EndpointState.DRAINING
    bed.push()
    assert ask_tcp(caller, T3), "a proxy that polls still sends to a task that lingers"

    for ports in (
        [replace(each, target_port=81) for each in PORTS],
        [replace(each, published_address="127.0.0.1") for each in PORTS],
        [],
    ):
        bed.ports = tuple(ports)
        bed.push()
        assert not [each for each in targets if reaches(caller, each)], ports
    for host, to in product(bed.hosts, targets):
        assert ask_tcp(host.path, to), "nodes reach every port, as the proxy of routes must"
    assert ask_tcp(caller, "10.7.0.3"), "other networks are as they were"
    assert [host.ask("audit") for host in bed.hosts] == ["", ""]

    set_closed(bed, closed=False)
    assert all(ask_tcp(caller, each) for each in targets)
    assert "covey_bridges" not in run_in(first.path, "nft", "list", "tables")


def forge_all(bed: Bed) -> None:
    """From t1, send to the unpublished port of t2 and t3 in every way; each packet says how."""
    first, second = bed.hosts
    task, own_mac = first.task_path("t1"), mac_of(T1)
    gateway = first.ask("gateway_addresses", name="t1").split()[0]
    gateway_macs = mac_of(gateway), mac_of(gateway.rpartition(".")[0] + ".1")
    for target, version in product((T2, T3), (0, 1)):
        own, to, node = both(T1)[version], (both(target)[version], ADMIN), both(first.ingress)[version]
        ways = {
            "directly": (INGRESS, own_mac, mac_of(target), own),
            "through its node": (INGRESS, own_mac, mac_of(first.ingress), own),
            "through another node": (INGRESS, own_mac, mac_of(second.ingress), own),
            "by broadcast": (INGRESS, own_mac, b"\xff" * 6, own),
            "with a node's MAC": (INGRESS, mac_of(second.ingress), mac_of(target), own),
            "with a node's address": (INGRESS, own_mac, mac_of(target), node),
            "as a client of the mesh": (INGRESS, mac_of(first.ingress), mac_of(target), (OUTSIDE, OUTSIDE_IPV6)[version]),
            "by its gateway": (GATEWAY, *gateway_macs, first.ask("gateway_addresses", name="t1").split()[version]),
        }  # fmt: skip
        for way, (interface, source_mac, to_mac, source) in ways.items():
            packet = udp((source, 80), to, f"{way} {version}".encode())
            send_frame(task, interface, source_mac, to_mac, packet)
        tagged = b"\x81\x00\x00\x00" + udp((own, 81), to, f"with a VLAN tag {version}".encode())
        send_frame(task, INGRESS, own_mac, mac_of(target), tagged)


def test_forged_frames_reach_no_other_port(bed: Bed) -> None:
    first, second = bed.hosts
    bed.states["t1"] = EndpointState.JOINING  # so the port that it sends from is a public target
    bed.push()
    with listen(first.task_path("t2")) as near, listen(second.task_path("t3")) as far:
        forge_all(bed)
        assert heard(near) | heard(far) == set()

        set_closed(bed, closed=False)
        arrived = set[str]()

        def all_ways_work() -> bool:
            forge_all(bed)
            arrived.update(heard(near), heard(far))
            return len(arrived) == 18

        wait_until("the same frames to arrive on an open network: they are well made", all_ways_work, 5)


def test_a_forged_request_opens_no_way_for_answers(bed: Bed) -> None:
    """t2 asks its own public port in the name of another task, and its server answers."""
    first, _ = bed.hosts
    task, own = first.task_path("t2"), first.ask("gateway_addresses", name="t2").split()[0]
    macs = mac_of(own), mac_of(own.rpartition(".")[0] + ".1")
    victims = T1, first.ask("gateway_addresses", name="t1").split()[0]
    bed.states["t3"] = EndpointState.DRAINING

    def forge() -> None:
        for victim, port in product(victims, (PUBLISHED, HOST_PORT)):
            packet = udp((victim, ADMIN), (first.address, port), b"?")
            send_frame(task, GATEWAY, *macs, packet)
            with netns.socket_inside(bed.outside, socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
                raw.sendto(packet[2:], (first.address, 0))

    run_in(first.path, "sh", "-c", "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$f; done")
    with listen(first.task_path("t1")) as listener:
        bed.push()
        forge()
        assert not heard(listener)
        set_closed(bed, closed=False)
        forge()
        wait_until("the same to work on an open network", lambda: heard(listener), 5)


def test_a_task_cannot_claim_the_address_of_another(bed: Bed) -> None:
    first, _ = bed.hosts

    def claimed() -> list[bool]:
        for own, other, node in zip(both(T1), both(T2), both(first.ingress), strict=True):
            entry = other, "lladdr", mac_of(T2).hex(":"), "dev", "covey_in0", "nud", "stale"
            run_in(first.path, "ip", "neigh", "replace", *entry)
            packet = claim(other, mac_of(T1), own, node)
            send_frame(first.task_path("t1"), INGRESS, mac_of(T1), mac_of(first.ingress), packet)
        return [mac_of(T1).hex(":") in run_in(first.path, "ip", "neigh", "show", each) for each in both(T2)]

    run_in(first.path, "sysctl", "-qw", "net.ipv4.neigh.covey_in0.locktime=0")
    assert claimed() == [False, False]
    set_closed(bed, closed=False)
    wait_until("the same claims to work on an open network", lambda: all(claimed()), 5)


def test_connections_between_tasks_do_not_hang_when_the_network_closes(bed: Bed) -> None:
    set_closed(bed, closed=False)
    with ExitStack() as stack:
        caller = bed.hosts[0].task_path("t1")
        opened = [stack.enter_context(connect(caller, to)) for to in (*both(T2), *both(T3))]
        assert all(map(greet, opened))
        set_closed(bed, closed=True)
        for each in opened:
            each.sendall(b"x")
            try:
                assert each.recv(1) == b"x"
            except ConnectionResetError:
                continue  # its client connects again


def test_public_targets_answer_where_nodes_differ(bed: Bed) -> None:
    first, second = bed.hosts

    def ask_both_ways() -> None:
        for caller, target in ((first.task_path("t1"), T3), (second.task_path("t3"), T2)):
            assert all(ask(caller, to) for ask in (ask_tcp, ask_udp) for to in both(target))

    bed.closed = False  # as an agent of an earlier release sees it
    first.call("apply", table=bed.table(bed.ingress))
    bed.closed = True
    ask_both_ways()
    with listen(second.task_path("t3")) as listener, flow(first.task_path("t1"), T3, ADMIN) as datagrams:
        datagrams.send(b"from a task of the open node")
        assert not heard(listener)

    second.stop()
    second.keeps = False
    second.start()
    second.reconcile()
    bed.push()
    ask_both_ways()


def test_without_a_table_tasks_are_kept_apart(bed: Bed) -> None:
    first, _ = bed.hosts
    first.call("reconcile", **{**bed.known_of(first), "tables": []})
    with listen(first.task_path("t2")) as listener:
        forge_all(bed)
        assert not heard(listener)


def published(bed: Bed) -> list[tuple[str, int]]:
    first, second = bed.hosts
    in_mesh = product((first.address, first.ipv6, second.address, second.ipv6), [PUBLISHED])
    return [*in_mesh, (first.address, HOST_PORT), (first.ipv6, HOST_PORT)]


def admitted(path: Path, ports: list[tuple[str, int]]) -> list[tuple[str, int]]:
    return [each for each in ports if reaches(path, *each)]


def restart(host: Host) -> None:
    host.stop()
    host.start()
    host.reconcile()


def test_only_listed_clients_and_loopback_reach_limited_ports(bed: Bed) -> None:
    first, second = bed.hosts
    ports, task = published(bed), first.task_path("t1")
    of_first = [each for each in ports if each[0] in (first.address, first.ipv6)]
    bed.limit(*LISTED, "10.0.0.0/8", "172.16.0.0/12", "fd0f::/16", "fdc0::/16")
    assert all(ask(bed.outside, *each, 2) for each in ports for ask in (ask_tcp, ask_udp))
    large_both_ways(bed.outside, second.address, PUBLISHED)
    assert all(ask_tcp(first.path, "127.0.0.1", port, 2) for port in (PUBLISHED, HOST_PORT))
    assert not admitted(second.path, of_first), "another node"
    assert not admitted(first.path, [(first.address, PUBLISHED), (first.address, HOST_PORT)]), (
        "by its own address"
    )
    own_ways = [(first.ingress, PUBLISHED), (T2, 80), (both(T3)[1], 80), (second.address, PUBLISHED)]
    assert not admitted(task, [*of_first, *own_ways]), "a task, though its addresses are in the list"

    bed.limit(LISTED[0])
    restart(first)
    assert all(ask_tcp(bed.outside, to, port) for to, port in of_first if to == first.address)
    assert not admitted(bed.outside, [each for each in of_first if each[0] == first.ipv6])
    for closed in (False, True):
        set_closed(bed, closed=closed)
        assert not admitted(second.path, [(first.address, PUBLISHED)])
    assert [host.ask("audit") for host in bed.hosts] == ["", ""]
    bed.limit()
    assert all(ask_tcp(second.path, *each) for each in ports)


@pytest.mark.campaign
def test_a_client_outside_the_list_is_dropped_where_its_packet_would_be_translated(bed: Bed) -> None:
    """If that were left to a later hook, the list could be gone by then, together with the port."""
    first, _ = bed.hosts
    count = "type filter hook forward priority -10; ct direction original ct status dnat counter;"
    run_in(first.path, "nft", f"table inet seen {{ chain forward {{ {count} }}; }}")
    ports = list(product((first.address, first.ipv6), (PUBLISHED, HOST_PORT)))
    bed.limit(*OTHERS)
    assert not admitted(bed.outside, ports)
    assert "packets 0 " in run_in(first.path, "nft", "list", "table", "inet", "seen")
    bed.limit(*LISTED)
    assert all(ask_tcp(bed.outside, *each, 2) for each in ports)
    assert "packets 0 " not in run_in(first.path, "nft", "list", "table", "inet", "seen")


def test_a_list_ends_exactly_where_it_says(bed: Bed) -> None:
    first, _ = bed.hosts
    ports = [(first.address, PUBLISHED), (first.ipv6, HOST_PORT)]
    many = [f"198.51.{number}.0/25" for number in range(240)]
    around = "192.0.2.192/29", "192.0.2.201/32", "192.0.2.202/31", "fd00:c0de::1ff/128", "fd00:c0de::201/128"
    for subnets in (("0.0.0.0/0", "::/0"), ("128.0.0.0/1", "8000::/1"), (*around, *LISTED, *many)):
        bed.limit(*subnets)
        assert all(ask_tcp(bed.outside, *each, 2) for each in ports), subnets
    for subnets in ((*around, *many), ("0.0.0.0/1", "224.0.0.0/3", "::/1", "ff00::/8")):
        bed.limit(*subnets)
        assert not admitted(bed.outside, ports), subnets
    assert first.ask("audit") == ""


def test_a_narrower_list_cuts_open_connections(bed: Bed) -> None:
    first, _ = bed.hosts
    with ExitStack() as stack:
        streams = [stack.enter_context(connect(bed.outside, *each)) for each in published(bed)]
        flows = [stack.enter_context(flow(bed.outside, *each)) for each in published(bed)]
        assert all(map(greet, streams))
        bed.limit(*LISTED)
        for each in streams:
            each.sendall(b"x")
            assert each.recv(1) == b"x", "a listed client keeps its connection"
        wait_until("answers by UDP", lambda: all(map(answers, flows)))

        bed.ports = (
            PortConfig(target_port=80, published_port=8081),
        )  # these connections have no port any more
        bed.limit(*OTHERS)
        first.call("close_ports", name="t2")
        assert not any(map(answers, flows))
        for each in streams:
            each.settimeout(SILENCE_S)
            each.sendall(b"x")
            with pytest.raises(TimeoutError):
                each.recv(1)


def test_a_node_that_has_not_heard_of_a_list_gets_no_client_to_other_nodes(bed: Bed) -> None:
    first, _ = bed.hosts
    bed.states["t2"] = EndpointState.DRAINING
    set_closed(bed, closed=False)
    first.stop()
    ports = [(first.address, PUBLISHED), (first.ipv6, PUBLISHED)]
    bed.limit(*LISTED)
    assert all(ask_tcp(bed.outside, *each) for each in ports)
    bed.limit(*OTHERS)
    assert not admitted(bed.outside, ports)


@contextmanager
def flood(path: Path, to: str, port: int) -> Iterator[None]:
    """Send datagrams meanwhile, each from a new port."""
    done = threading.Event()

    def send() -> None:
        with netns.socket_inside(path, socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
            for source in takewhile(lambda _: not done.wait(0.0002), cycle(range(1024, 65_536))):
                raw.sendto(udp((OUTSIDE, source), (to, port), b"?")[2:], (to, 0))

    sender = threading.Thread(target=send)
    sender.start()
    try:
        yield
    finally:
        done.set()
        sender.join(10)


def test_no_datagram_passes_while_rules_are_replaced(bed: Bed) -> None:
    first, _ = bed.hosts
    limited = (replace(PORTS[1], target_port=ADMIN),)
    bed.ports, bed.states["t3"] = (), EndpointState.DRAINING
    bed.push()
    with listen(first.task_path("t2")) as listener, flood(bed.outside, first.address, PUBLISHED):
        for turn in range(12):  # the port comes and goes with its list, which changes
            bed.ports, bed.allow_from = (limited, (f"198.51.100.{turn}/32",)) if turn % 3 else ((), ())
            bed.push()
        restart(first)
        assert not heard(listener)
        bed.limit(*LISTED)
        listener.settimeout(5)
        assert listener.recv(10) == b"?"
