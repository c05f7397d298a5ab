"""Other programs' firewalls, with their own tools: what drops our packets is named, and what is advised mends it."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from covey import limits
from covey.io import netns
from tests.support.networks.network_bed import PUBLISHED, Bed, run_in
from tests.support.networks.network_traffic import ask_tcp, connect
from tests.support.processes import preloaded
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root
ROOT = Path(__file__).parents[3]

DOCKER = """
{0} -P FORWARD DROP
{0} -N DOCKER-USER
{0} -N DOCKER
{0} -A DOCKER-USER -j RETURN
{0} -A FORWARD -j DOCKER-USER
{0} -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
{0} -A FORWARD -o docker0 -j DOCKER
{0} -A FORWARD -i docker0 ! -o docker0 -j ACCEPT
{0} -A FORWARD -i docker0 -o docker0 -m comment --comment "among containers" -j ACCEPT
{0} -A DOCKER ! -i docker0 -o docker0 -p tcp -m tcp --dport 80 -j ACCEPT
"""

STATEFUL = """
{0} -A INPUT -i lo -j ACCEPT
{0} -A OUTPUT -o lo -j ACCEPT
{0} -A INPUT -s 127.0.0.0/8 -j DROP
{0} -A OUTPUT -p tcp -m state --state NEW,ESTABLISHED -j ACCEPT
{0} -A OUTPUT -p udp -m state --state NEW,ESTABLISHED -j ACCEPT
{0} -A INPUT -p tcp -m state --state ESTABLISHED -j ACCEPT
{0} -A INPUT -p udp -m state --state ESTABLISHED -j ACCEPT
{0} -A INPUT -p tcp --dport 22 -m state --state NEW -j ACCEPT
{0} -A INPUT -p udp --dport 4789 -m state --state NEW -j ACCEPT
{0} -P INPUT DROP
{0} -P OUTPUT DROP
"""

# As firewalld 0.9 lays them, with eth0 in the zone `public`, and a zone `trusted` that accepts everything
FIREWALLD = """
add table inet firewalld
add chain inet firewalld filter_FWDI_public
add chain inet firewalld filter_FWDI_trusted { accept; }
add chain inet firewalld filter_FORWARD_IN_ZONES { %s iifname "eth0" goto filter_FWDI_public; goto filter_FWDI_public; }
add chain inet firewalld filter_FORWARD { type filter hook forward priority 10; policy accept; }
add rule inet firewalld filter_FORWARD ct state { established, related } accept
add rule inet firewalld filter_FORWARD ct status dnat accept
add rule inet firewalld filter_FORWARD iifname "lo" accept
add rule inet firewalld filter_FORWARD ip6 daddr { ::/96, 2002:a00::/24 } reject with icmpv6 type addr-unreachable
add rule inet firewalld filter_FORWARD jump filter_FORWARD_IN_ZONES
add rule inet firewalld filter_FORWARD ct state { invalid } drop
add rule inet firewalld filter_FORWARD reject with icmpx type admin-prohibited
"""
TRUSTED = 'iifname { "covey_gw0", "covey_in0" } goto filter_FWDI_trusted;'

NFT_INPUT = """
table inet filter {
  chain input {
    type filter hook input priority 0; policy drop;
    iif lo accept
    ct state vmap { established : accept, related : accept, invalid : drop }
    tcp dport { 22, 80, 8000-8100 } accept
    ip protocol icmp accept
    udp dport { 53, 4000-4700, 4789 } ct state new accept
    limit rate 5/minute log prefix "dropped "
  }
}
"""


@pytest.fixture
def host(scratch: Path) -> Iterator[Path]:
    """A host with an address and a default route."""
    path = scratch / "host"
    netns.create(path)
    for command in (
        "link set lo up",
        "link add eth0 up type bridge",
        "addr add 192.0.2.1/24 dev eth0",
        "route add default via 192.0.2.254",
    ):
        run_in(path, "ip", *command.split())
    yield path
    netns.delete(path)


def look(host: Path) -> list[str]:
    log = host.parent / "survey.log"
    survey = preloaded.start(
        ROOT / "tests/support/agents/host_survey.py", [str(host.parent / "run")], log, host
    )
    assert survey.stdout
    found = [line for line in survey.stdout.read().decode().splitlines() if line]
    assert preloaded.end(survey, 0) == 0, log.read_text()
    assert all(len(each) <= limits.node_remark_chars_max for each in found), (
        "the commands must not be cut off"
    )
    return found


def follow(host: Path, advice: str) -> None:
    """Run the commands at the end of a warning."""
    run_in(host, "sh", "-ec", advice.partition("; run: ")[2])


@pytest.mark.parametrize("tool", ["iptables", "ip6tables", "iptables-legacy"])
def test_dockers_forward_chain_is_named_until_our_bridges_are_accepted(host: Path, tool: str) -> None:
    run_in(host, "sh", "-ec", DOCKER.format(tool))
    (found,) = look(host)
    assert "drops forwarded packets" in found
    assert f"{tool} -I DOCKER-USER -i covey_+ -j ACCEPT" in found
    run_in(host, tool, "-I", "DOCKER-USER", "-i", "covey_gw0", "-j", "ACCEPT")
    assert look(host) == [found], "answers, and connections to published ports, are still dropped"
    follow(host, found)
    assert look(host) == []


def test_each_bridge_may_be_accepted_by_its_name(host: Path) -> None:
    run_in(host, "sh", "-ec", DOCKER.format("iptables"))
    for bridge in ("covey_gw0", "covey_in0"):
        for direction in ("-i", "-o"):
            assert len(look(host)) == 1
            run_in(host, "iptables", "-I", "DOCKER-USER", direction, bridge, "-j", "ACCEPT")
    assert look(host) == []


def test_rules_with_a_connection_state_do_not_accept_vxlan(host: Path) -> None:
    run_in(host, "sh", "-ec", STATEFUL.format("iptables"))
    received, sent = look(host)
    assert "chain filter/INPUT (ip) drops VXLAN packets (UDP port 4789)" in received
    assert "iptables -I OUTPUT -p udp --dport 4789 -j ACCEPT" in sent
    follow(host, received)
    follow(host, sent)
    assert look(host) == []


def test_an_nftables_configuration_is_understood(host: Path) -> None:
    run_in(host, "nft", NFT_INPUT)
    (found,) = look(host)
    assert "nft 'insert rule inet filter input udp dport 4789 accept'" in found
    follow(host, found)
    assert look(host) == []
    run_in(host, "nft", "flush ruleset")
    run_in(host, "nft", NFT_INPUT.replace("ct state new accept", "accept"))
    assert look(host) == []
    run_in(host, "nft", "add chain inet filter forward { type filter hook forward priority 0; policy drop; }")
    (found,) = look(host)
    follow(host, found)
    assert look(host) == []


def test_a_firewalld_that_rejects_what_no_zone_accepts_is_named(host: Path) -> None:
    for line in (FIREWALLD % "").strip().splitlines():
        run_in(host, "nft", line)
    (found,) = look(host)
    assert "chain firewalld/filter_FORWARD (inet)" in found
    assert "firewall-cmd --permanent --zone=trusted --add-interface=covey_gw0" in found
    run_in(host, "nft", "flush ruleset")
    for line in (FIREWALLD % TRUSTED).strip().splitlines():
        run_in(host, "nft", line)
    assert look(host) == [], "as after those commands"


def test_an_interface_that_alone_forwards_nothing_is_named(host: Path) -> None:
    assert look(host) == [], "forwarding is off as long as there is nothing to forward"
    run_in(host, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.eth0.forwarding=0")
    (found,) = look(host)
    assert "arrive on eth0" in found
    run_in(host, "sysctl", "-qw", "net/ipv4/conf/eth0/forwarding=1")
    assert look(host) == []


def test_what_is_advised_for_docker_opens_published_ports(bed: Bed) -> None:
    bed.populate()
    first = bed.hosts[0]
    assert ask_tcp(bed.outside, first.address, PUBLISHED)
    run_in(first.path, "sh", "-ec", DOCKER.format("iptables"))
    with pytest.raises(TimeoutError):
        connect(bed.outside, first.address, PUBLISHED, timeout_s=1.0)
    first.reconcile()
    (found,) = [each for each in first.ask("remarks").splitlines() if "firewall" in each]
    follow(first.path, found)
    assert ask_tcp(bed.outside, first.address, PUBLISHED)
    first.reconcile()
    wait_until("the warning to be withdrawn", lambda: "firewall" not in first.ask("remarks"))
