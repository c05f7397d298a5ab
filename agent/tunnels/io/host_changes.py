"""Tells, without reading them, whether the host's links, addresses, routes or firewall may have changed."""

import socket
from contextlib import ExitStack

from agent.network.io.netlink import NETLINK_NETFILTER, NetlinkChannel
from agent.network.io.nftables.readback import generation

# RTMGRP_LINK, _IPV4_IFADDR, _IPV6_IFADDR and _IPV6_ROUTE (rtnetlink(7))
_GROUPS = 0x1 | 0x10 | 0x100 | 0x400


class HostChanges:
    """Watches the namespace of the calling thread. A device of wireguard-go goes with its process, so that shows too."""

    def __init__(self) -> None:
        self._open = ExitStack()
        self._watched: tuple[NetlinkChannel, NetlinkChannel, int] | None = None

    def has_any(self) -> bool:
        """Tell whether anything may have changed since the last call. It does not block.

        If so, the caller reads the host, and reports what fails. So notifications are dropped, by subscribing again.
        """
        try:
            if self._watched is not None:
                links, firewall, seen = self._watched
                if next(links.notifications(), None) is None and generation(firewall) == seen:
                    return False
            self.close()
            links = self._open.enter_context(NetlinkChannel(socket.NETLINK_ROUTE, groups=_GROUPS))
            firewall = self._open.enter_context(NetlinkChannel(NETLINK_NETFILTER))
            self._watched = links, firewall, generation(firewall)
        except OSError:  # such as ENOBUFS: the kernel has dropped some
            self.close()
        return True

    def close(self) -> None:
        """Stop watching. The next call reports a change."""
        self._watched = None
        self._open.close()
