"""Ports for programs that must be told where to listen.

They are outside the ephemeral port range. Otherwise the kernel could give one to any outgoing connection, between our
check and the program's start or while the program is restarted.
"""

import socket
from random import SystemRandom

_PORTS = range(15_000, 32_000)  # below the usual net.ipv4.ip_local_port_range


def free_port(kind: socket.SocketKind = socket.SOCK_STREAM) -> int:
    """Return a port that is free on all addresses."""
    while True:
        port = SystemRandom().choice(_PORTS)
        with socket.socket(socket.AF_INET, kind) as probe:
            try:
                probe.bind(("", port))
            except OSError:
                continue
            return port
