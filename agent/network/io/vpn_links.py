"""Finds the host's own interfaces of WireGuard and Tailscale, which encrypt what they carry."""

import socket

from . import dump
from . import rtnetlink as rt
from .netlink import NetlinkChannel, attributes, decoding, string

# Tailscale and wireguard-go use TUN devices, which only their names tell from those of other programs.
_TUN_NAMES = ("tailscale", "wg")


@decoding()
def vpn_links(channel: NetlinkChannel) -> tuple[str, ...]:
    """Their names, without Covey's tunnels."""
    found = list[str]()
    for _, entry in dump.link_entries(channel):
        name = string(entry[rt.IFLA_IFNAME])
        kind = string(attributes(entry.get(rt.IFLA_LINKINFO, b"")).get(rt.IFLA_INFO_KIND, b""))
        if (kind == "wireguard" and not name.startswith("covey_")) or (
            kind == "tun" and name.startswith(_TUN_NAMES)
        ):
            found.append(name)
    return tuple(sorted(found))


def is_on_vpn(address: str) -> bool:
    """Tell whether one of them has this address."""
    with NetlinkChannel(socket.NETLINK_ROUTE) as channel:
        link = dump.interface_with(channel, address) if ":" not in address else None
        return link is not None and link.name in vpn_links(channel)
