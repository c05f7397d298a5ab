"""A node forwards for its guests, and not between its other links. All machines are namespaces of the test."""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from covey.io import netns
from tests.support.networks.network_bed import OUTSIDE, OUTSIDE_IPV6, PUBLISHED, Bed, run_in
from tests.support.networks.network_traffic import Server, ask_tcp, connect

pytestmark = pytest.mark.root

BOTH, NEITHER = [True, True], [False, False]
OUTER = (OUTSIDE, OUTSIDE_IPV6)
# As Docker and libvirt translate: out of their bridges, and to a published port.
TRANSLATIONS = """table inet guests {
    chain out { type nat hook postrouting priority 100; iifname "docker0" masquerade; }
    chain in { type nat hook prerouting priority -100; tcp dport 81 dnat ip to 198.18.2.2:80; }
}"""


class Site:
    """A node, with a neighbour that routes everything through it, and further machines behind it."""

    def __init__(self, bed: Bed, stack: ExitStack) -> None:
        self.bed, self.host, self._stack = bed, bed.hosts[0], stack
        for via in (self.host.address, self.host.ipv6):
            run_in(bed.outside, "ip", "route", "add", "default", "via", via)
        stack.enter_context(closing(Server("outside", bed.outside)))

    def ip(self, *commands: str) -> None:
        for each in commands:
            run_in(self.host.path, "ip", *each.split())

    def machine(self, link: str, number: int, *, bridge: bool = False, own: int = 2) -> Path:
        """Connect a machine by a link of the node. The first one there has the addresses `behind(number)`."""
        path, port = self.bed.directory / f"m{number}-{own}", f"v{number}-{own}" if bridge else link
        netns.create(path)
        run_in(path, "sysctl", "-qw", "net.ipv6.conf.default.accept_dad=0")
        self.ip(f"link add {port} up type veth peer name eth0 netns {path}")
        if bridge:
            if own == 2:
                self.ip(f"link add {link} up type bridge")
            self.ip(f"link set {port} master {link}")
        run_in(path, "ip", "link", "set", "eth0", "up")
        for prefix, length in ((f"198.18.{number}.", 24), (f"fd00:18:{number}::", 64)):
            self.ip(f"address replace {prefix}1/{length} dev {link}")
            run_in(path, "ip", "address", "add", f"{prefix}{own}/{length}", "dev", "eth0")
            run_in(path, "ip", "route", "add", "default", "via", f"{prefix}1")
        self._stack.enter_context(closing(Server(link, path)))
        return path

    def restart(self) -> None:
        self.host.stop()
        self.host.start()
        self.host.reconcile()

    def ask_for(self, text: str) -> None:
        file = self.host.netns_dir.parent / "etc/sysctl.d/90-router.conf"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        self.host.reconcile()


def behind(number: int, own: int = 2) -> tuple[str, str]:
    return f"198.18.{number}.{own}", f"fd00:18:{number}::{own}"


def passes(source: Path, addresses: tuple[str, str], wanted: list[bool]) -> bool:
    def connects(to: str, timeout_s: float) -> bool:
        try:
            connect(source, to, 80, timeout_s).close()
        except TimeoutError:
            return False
        return True

    return [connects(to, 10 if works else 0.3) for to, works in zip(addresses, wanted, strict=True)] == wanted


@pytest.fixture
def site(scratch: Path) -> Iterator[Site]:
    with closing(Bed(scratch, hosts=2, ipv6=True)) as bed, ExitStack() as stack:
        bed.build()
        bed.populate()
        yield Site(bed, stack)


def test_a_node_routes_between_its_links_only_if_its_sysctl_files_ask(site: Site) -> None:
    inner, neighbour, host = site.machine("eth1", 1), site.bed.outside, site.host
    assert passes(neighbour, behind(1), NEITHER)
    assert passes(inner, OUTER, NEITHER)
    assert all(ask_tcp(neighbour, to, PUBLISHED) for to in (host.address, host.ipv6))
    assert passes(host.task_path("t2"), behind(1), BOTH)

    site.ask_for("net.ipv4.conf.eth1.forwarding = 1\n")
    assert passes(inner, OUTER, [True, False])
    assert passes(neighbour, behind(1), NEITHER)
    site.ask_for("net.ipv4.ip_forward = 1\nnet.ipv6.conf.all.forwarding = 1\n")
    assert passes(neighbour, behind(1), BOTH)

    # Forwarding is on and no table is there, as an earlier release leaves a host.
    host.stop()
    (host.netns_dir.parent / "etc/sysctl.d/90-router.conf").unlink()
    site.restart()
    assert passes(neighbour, behind(1), NEITHER)


def test_the_setting_makes_a_router(site: Site) -> None:
    site.machine("eth1", 1)
    (site.host.netns_dir.parent / "forward-other").touch()
    site.restart()
    assert passes(site.bed.outside, behind(1), BOTH)


def test_the_guard_stays_while_forwarding_is_on(site: Site) -> None:
    site.machine("eth1", 1)
    host, bed = site.host, site.bed
    bed.remove(host, "t2")
    for each in (bed.net, bed.ingress):
        host.call("forget", name=each.id)
    assert passes(bed.outside, behind(1), NEITHER)
    host.stop()
    host.start()
    host.call("reconcile")  # as when it leaves
    assert not host.own_links()
    assert passes(bed.outside, behind(1), NEITHER)

    host.stop()
    host.unbind_everything()
    run_in(host.path, "sysctl", "-qw", "net.ipv4.ip_forward=0", "net.ipv6.conf.all.forwarding=0")
    host.start()
    host.call("reconcile")
    assert not run_in(host.path, "nft", "list", "ruleset")
    host.reconcile()
    assert passes(bed.outside, behind(1), NEITHER)


@pytest.mark.parametrize("first", ["covey", "others"])
def test_docker_and_libvirt_keep_working(site: Site, first: str) -> None:
    host, neighbour = site.host, site.bed.outside
    if first == "others":
        site.bed.remove(host, "t2")
        host.stop()
        host.unbind_everything()
    container, machine = site.machine("docker0", 2, bridge=True), site.machine("virbr1", 3, bridge=True)
    site.machine("docker0", 2, bridge=True, own=3)
    site.machine("eth1", 1)
    run_in(host.path, "nft", TRANSLATIONS)
    for tool in ("iptables", "ip6tables"):
        run_in(host.path, "sysctl", "-qew", f"net.bridge.bridge-nf-call-{tool}=1")
    if first == "others":
        site.restart()
    assert passes(container, OUTER, BOTH)
    assert passes(container, behind(2, 3), BOTH)
    assert ask_tcp(neighbour, host.address, 81)
    assert passes(machine, OUTER, BOTH)
    assert passes(neighbour, behind(3), BOTH), "a routed network of libvirt"
    assert passes(neighbour, behind(2), NEITHER), "a port that Docker has not published"
    assert passes(neighbour, behind(1), NEITHER)


def test_a_bridge_to_other_machines_is_a_link_like_any(site: Site) -> None:
    site.machine("eth1", 1)
    stranger = site.machine("br0", 4, bridge=True)
    site.machine("br0", 4, bridge=True, own=3)
    site.ip("route add default via 198.18.4.2")
    run_in(site.host.path, "sysctl", "-qew", "net.bridge.bridge-nf-call-iptables=1")
    site.host.reconcile()
    assert passes(stranger, behind(1), NEITHER)
    assert passes(stranger, behind(4, 3), BOTH)
