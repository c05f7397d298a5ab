"""Tells from the kernel's notifications (rtnetlink(7)) whether something of ours in the host's namespace may be gone."""

import socket

from .. import names
from ..state import NODE, Netns
from . import rtnetlink as rt
from .netlink import NetlinkChannel, address_text, attributes, decoding
from .netns_channels import NetnsChannels

# RTMGRP_LINK, _NEIGH, _IPV4_IFADDR, _IPV4_ROUTE, _IPV6_IFADDR and _IPV6_ROUTE
_GROUPS = 0x1 | 0x4 | 0x10 | 0x40 | 0x100 | 0x400
_READ_MAX = 10_000  # notifications at a time; with more, reading the namespace costs less


class LinkNotifications:
    """A subscription to the changes of links, addresses, routes, neighbours and FDB entries."""

    def __init__(self, channels: NetnsChannels) -> None:
        self._channels = channels
        self._subscription: NetlinkChannel | None = None

    def may_have_changed(self, built: Netns) -> bool:
        """Tell whether the namespace may have lost a part of `built` since the last call. Raises OSError.

        If so, the caller reads the namespace. So the other notifications are dropped, by subscribing again.
        """
        if self._subscription is not None and not self._any_concerns(self._subscription, built):
            return False
        self.close()
        self._subscription = NetlinkChannel(socket.NETLINK_ROUTE, groups=_GROUPS)
        return True

    def close(self) -> None:
        """End the subscription. The next call starts another, and reports a change."""
        if self._subscription is not None:
            self._subscription.close()
            self._subscription = None

    def _any_concerns(self, subscription: NetlinkChannel, built: Netns) -> bool:
        try:
            return any(
                count >= _READ_MAX or self._concerns(kind, body, built)
                for count, (kind, body) in enumerate(subscription.notifications())
            )
        except OSError:  # ENOBUFS: the kernel has dropped some
            return True

    @decoding()
    def _concerns(self, kind: int, body: bytes, built: Netns) -> bool:
        """Neighbours change all the time, by ARP and by our own plans. They count only if they contradict `built`."""
        if kind not in (rt.RTM_NEWNEIGH, rt.RTM_DELNEIGH):
            return kind not in (rt.RTM_NEWADDR, rt.RTM_GETNEIGH)
        family, index, state, _, _ = rt.NDMSG.unpack_from(body)
        entry, vxlan = attributes(body[rt.NDMSG.size :]), names.INGRESS_VXLAN
        mac = entry.get(rt.NDA_LLADDR, b"").hex(":")
        if vxlan not in built.links or index != self._channels.index(NODE, vxlan):
            return family == socket.AF_BRIDGE and any(mac == each for _, each in built.bridge_fdb)
        address = address_text(entry[rt.NDA_DST]) if rt.NDA_DST in entry else ""
        if family == socket.AF_BRIDGE:
            wanted, found = built.vxlan_fdb.get((vxlan, mac)), address
        else:
            wanted, found = built.neighbours.get((vxlan, address)), mac
        is_intact = kind == rt.RTM_NEWNEIGH and found == wanted and state & rt.NUD_PERMANENT
        return wanted is not None and not is_intact
