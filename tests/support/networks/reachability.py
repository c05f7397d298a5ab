"""Whether TCP and UDP reach an address of the test bed, over IPv4 and IPv6."""

import socket
from pathlib import Path

from covey.io import netns
from tests.support.networks.network_traffic import ask_udp, asked, connect

SILENCE_S = 0.15  # after which what was sent counts as dropped
T1, T2, T3 = "10.255.1.1", "10.255.1.2", "10.255.1.3"


def both(ipv4: str) -> tuple[str, str]:
    """An endpoint's addresses on the ingress network."""
    packed = socket.inet_pton(socket.AF_INET6, "fd0f::")[:12] + socket.inet_aton(ipv4)
    return ipv4, socket.inet_ntop(socket.AF_INET6, packed)


def family(address: str) -> int:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def reaches(path: Path, to: str, port: int = 80) -> bool:
    """Tell whether TCP and UDP are answered; they must agree."""
    try:
        connect(path, to, port, SILENCE_S).close()
    except (TimeoutError, ConnectionRefusedError):
        with flow(path, to, port) as datagrams:
            assert not answers(datagrams), f"{to} {port} answers by UDP only"
        return False
    return bool(ask_udp(path, to, port))


def flow(path: Path, to: str, port: int) -> socket.socket:
    opened = netns.socket_inside(path, family(to), socket.SOCK_DGRAM)
    opened.settimeout(SILENCE_S)
    opened.connect((to, port))
    return opened


def answers(datagrams: socket.socket) -> bool:
    try:
        return bool(asked(datagrams))
    except (ConnectionRefusedError, PermissionError):
        return False
