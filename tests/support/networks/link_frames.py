"""Captures what a node of a dev cluster sends to the others, and receives."""

import select
import socket
from collections.abc import Callable

from covey import limits
from covey.io import netns
from tests.support.clusters.dev_cluster import DevCluster

_EVERYTHING = 3  # ETH_P_ALL
_SO_RCVBUFFORCE = 33


def frames(dev: DevCluster, node: str, traffic: Callable[[], object]) -> list[bytes]:
    """What passes a node's link to the others during `traffic`."""
    with netns.socket_inside(
        dev.paths.netns(node), socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_EVERYTHING)
    ) as tap:
        tap.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, 16 << 20)
        tap.bind(("eth0", _EVERYTHING))
        traffic()
        found = list[bytes]()
        while select.select([tap], [], [], 0)[0]:
            found.append(tap.recv(65536))
    return found


def is_tunnel(frame: bytes) -> bool:
    ports = (limits.tunnel_port, limits.tunnel_port + 1)
    return frame[12:14] == b"\x08\x00" and int.from_bytes(frame[36:38], "big") in ports
