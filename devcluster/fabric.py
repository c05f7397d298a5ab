"""The network switch of a dev cluster: a bridge in its own namespace, with a packet filter.

All nodes share one kernel, so only this filter prevents connections that would be impossible between real
hosts. It forwards ARP and neighbour discovery, ICMP, Covey's own ports, published ports and the registry. It
drops everything else silently, like a firewall.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from covey import limits
from covey.errors import InvalidArgument
from covey.io import netns

from . import namespaces
from .paths import (
    FABRIC,
    REGISTRY,
    ClusterPaths,
    address_of,
    fabric_prefix_length,
    fabric_prefix_length_ipv6,
    ipv6_of,
    private_registry_port,
    registry_port,
)

default_publish = ("80", "443", "8000-9999", f"{limits.published_port_first}-{limits.published_port_last}")
_port_last = 65_535
_ipv6 = Path("/proc/sys/net/ipv6")  # missing if the kernel runs without IPv6


def port_range(text: str) -> str:
    """Return `text` if it is a port or a range of ports in the format of nftables.

    Raises InvalidArgument with the reason if it is neither.
    """
    first, dash, last = text.partition("-")
    numbers = [first, last] if dash else [first]
    if not all(
        number.isascii() and number.isdigit() and 1 <= int(number) <= _port_last for number in numbers
    ):
        raise InvalidArgument(
            f"'{text}' is not a port range; write 8080 or 8000-9999, from 1 to {_port_last}"
        )
    if dash and int(first) > int(last):
        raise InvalidArgument(f"'{text}' is not a port range: the end is before the start")
    return text


def filter_rules(publish: Iterable[str]) -> str:
    """Return the rules of the filter for nft.

    Not every kernel tracks connections on bridges, so TCP flags distinguish responses from requests:
    a packet *from* a permitted port may not open a connection.
    """
    published = ", ".join(publish)
    control = f"{limits.control_port}, {limits.bootstrap_port}, {limits.docker_port}"
    registry, ports = address_of(REGISTRY), f"{{ {registry_port}, {private_registry_port} }}"
    answer = "tcp flags & (syn | ack) != syn"
    return f"""
table bridge covey_dev {{
    set severed {{ type ipv4_addr . ipv4_addr; }}
    set severed6 {{ type ipv6_addr . ipv6_addr; }}
    set published {{ type inet_service; flags interval; auto-merge; elements = {{ {published} }}; }}
    chain forward {{
        type filter hook forward priority 0; policy drop;
        ether type arp accept
        icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept
        ip saddr . ip daddr @severed drop
        ip6 saddr . ip6 daddr @severed6 drop
        meta l4proto {{ icmp, ipv6-icmp }} accept
        udp dport {{ {limits.vxlan_port}, {limits.tunnel_port}, {limits.tunnel_port + 1} }} accept
        tcp dport {{ {control} }} accept
        tcp sport {{ {control} }} {answer} accept
        ip daddr {registry} tcp dport {ports} accept
        ip saddr {registry} tcp sport {ports} {answer} accept
        tcp dport @published accept
        tcp sport @published {answer} accept
        udp dport @published accept
        udp sport @published accept
    }}
}}
"""


@dataclass(frozen=True, slots=True)
class Fabric:
    """One cluster's switch, and the cables to it."""

    paths: ClusterPaths

    def build(self, publish: Iterable[str]) -> None:
        """Create the switch. It forwards Covey's own ports and those in `publish`.

        The filter is created after the bridge, because the kernel (6.18) ignores a filter that is older than its
        namespace's first bridge. It is created before the first cable, so that no packet passes unfiltered.
        """
        namespaces.create(self.paths.netns(FABRIC))
        self._ip("link add br0 type bridge", "link set br0 up")
        self._nft(filter_rules(publish))

    def publish(self, ports: Iterable[str]) -> None:
        """Forward these ports and ranges from now on, besides Covey's own."""
        published = "bridge covey_dev published"
        self._nft(f"flush set {published}\nadd element {published} {{ {', '.join(ports)} }}")

    def exists(self) -> bool:
        """Return whether the switch exists."""
        return netns.exists(self.paths.netns(FABRIC))

    def plug(self, member: str) -> None:
        """Create the network of a member: a namespace with an address and a cable to the switch."""
        self.unplug(member)
        path = self.paths.netns(member)
        namespaces.create(path)
        port = _port(member)
        self._ip(
            f"link add {port} type veth peer name eth0 address {_hardware_address(member)} netns {path}",
            f"link set {port} master br0",
            f"link set {port} up",
        )
        address = f"{address_of(member)}/{fabric_prefix_length}"
        lines = [f"addr add {address} dev eth0", "link set eth0 up"]
        if _ipv6.exists():
            lines.insert(1, f"addr add {ipv6_of(member)}/{fabric_prefix_length_ipv6} dev eth0 nodad")
        _batch(self.paths, member, lines)

    def unplug(self, member: str) -> None:
        """Remove the cable and the namespace of a member, if they exist.

        The cable is removed by its name, because the kernel deletes a namespace and its interfaces only later.
        """
        if self.exists() and _port(member) in self._ports():
            self._ip(f"link del {_port(member)}")
        netns.delete(self.paths.netns(member))

    def cut(self, member: str) -> None:
        """Set the member's link at the switch down, if there is one."""
        if self.exists() and _port(member) in self._ports():
            self._ip(f"link set {_port(member)} down")

    def heal(self, member: str) -> None:
        """Set the member's link up again. One without power has none, and gets a working one when it boots."""
        if _port(member) in self._ports():
            self._ip(f"link set {_port(member)} up")

    def block(self, sender: str, receiver: str) -> None:
        """Drop all packets from `sender` to `receiver`, but not those in the other direction."""
        pair = f"{address_of(sender)} . {address_of(receiver)}"
        pair6 = f"{ipv6_of(sender)} . {ipv6_of(receiver)}"
        self._nft(
            f"add element bridge covey_dev severed {{ {pair} }}\n"
            f"add element bridge covey_dev severed6 {{ {pair6} }}"
        )

    def unblock(self) -> None:
        """Remove all blocks between members."""
        self._nft("flush set bridge covey_dev severed\nflush set bridge covey_dev severed6")

    def is_cut(self, member: str) -> bool:
        """Return whether the member's link is down."""
        return "UP" not in self._ports().get(_port(member), "UP")

    def _ports(self) -> dict[str, str]:
        """Return the ports of the switch with their flags."""
        shown = namespaces.run(self.paths.netns(FABRIC), ["ip", "-oneline", "link", "show", "type", "veth"])
        ports = {}
        for line in shown.splitlines():
            _, name, rest = line.split(": ", 2)
            flags = rest[rest.index("<") + 1 : rest.index(">")]
            ports[name.partition("@")[0]] = " ".join(flag for flag in flags.split(",") if flag == "UP")
        return ports

    def _ip(self, *lines: str) -> None:
        _batch(self.paths, FABRIC, lines)

    def _nft(self, rules: str) -> None:
        namespaces.run(self.paths.netns(FABRIC), ["nft", "-f", "-"], given=rules)


def _batch(paths: ClusterPaths, member: str, lines: Iterable[str]) -> None:
    namespaces.run(paths.netns(member), ["ip", "-batch", "-"], given="\n".join(lines) + "\n")


def _hardware_address(member: str) -> str:
    """Return a member's MAC address. Like that of a real host, it survives a reboot, because neighbours cache it."""
    return "52:54:" + ":".join(f"{int(part):02x}" for part in address_of(member).split("."))


def _port(member: str) -> str:
    """Return the name of the switch's port for a member. Every cluster has its own switch, so this name is unique."""
    return f"to-{member}"
