"""Chooses the addresses of a node, and checks that the ports of a manager are free."""

import ipaddress
import re
import socket

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.io.interfaces import addresses_by_interface as addresses_by_interface
from covey.io.interfaces import is_local as is_local

ALL_ADDRESSES = "0.0.0.0"  # noqa: S104  where managers listen unless told otherwise; for gRPC, this includes IPv6

_CONTAINER_BRIDGE = re.compile(  # of Docker, Podman, Kubernetes, libvirt, LXC, LXD, Incus, nerdctl and Covey
    r"docker0|docker_gwbridge|br-[0-9a-f]{12}|(podman|cni|cni-podman|virbr|lxcbr|lxdbr|incusbr|nerdctl)[0-9]+"
    r"|cbr0|kube-bridge|covey_.*"
)


def own_addresses(interfaces: dict[str, str]) -> dict[str, str]:
    """Return the IPv4 addresses by interface, except those of the bridges of containers."""
    return {
        name: each
        for name, each in interfaces.items()
        if ":" not in each and not _CONTAINER_BRIDGE.fullmatch(name)
    }


def choose_advertise_address(wanted: str, interfaces: dict[str, str], flag: str = "--advertise-addr") -> str:
    """Choose the address for other nodes: the given one, that of the given interface, or the host's only IPv4 address.

    As in Docker, `wanted` may have a port. The bridges of container engines and virtual networks do not count as the
    host's addresses unless they are named; other bridges do.
    """
    if wanted:
        return resolve(split_port(wanted)[0], interfaces, flag)
    own = own_addresses(interfaces)
    candidates = sorted(set(own.values()))
    if len(candidates) == 1:
        return candidates[0]
    if not candidates:
        raise FailedPrecondition(
            f"this host has no IPv4 address except loopback and container bridges; add another one, or use {flag}"
        )
    listed = ", ".join(f"{address} ({name})" for name, address in sorted(own.items()))
    raise InvalidArgument(f"this host has several addresses: {listed}; choose one with {flag}")


def choose_data_address(wanted: str, interfaces: dict[str, str]) -> str:
    """Return the requested source address of overlay packets, or that of the requested interface; "" if none is."""
    return resolve(wanted, interfaces, "--data-path-addr") if wanted else ""


def choose_listen_address(wanted: str, interfaces: dict[str, str], loopback: bool = False) -> str:
    """Return the address on which this host's manager listens: that of an interface, a given one, or all of them.

    As in Docker, `wanted` may have a port.
    """
    flag = "--listen-addr"
    host = split_port(wanted)[0]
    if host in ("", ALL_ADDRESSES, "::"):
        return ALL_ADDRESSES
    address = resolve(host, interfaces, flag, loopback=loopback)
    if not is_local(address):
        raise InvalidArgument(f"{flag} {address} is not an address of this host; `ip -br address` lists them")
    return address


def split_port(text: str, default_port: int = limits.control_port) -> tuple[str, int]:
    """Split the value of a flag into an address or interface, and a port. It may be empty."""
    return manager_address(text, default_port) if text else ("", default_port)


def resolve(wanted: str, interfaces: dict[str, str], flag: str, *, loopback: bool = False) -> str:
    """Return a given address, or that of a given interface. A loopback address is refused unless it is allowed."""
    return interfaces.get(wanted) or parse("127.0.0.1" if wanted == "lo" else wanted, flag, loopback=loopback)


def parse(text: str, flag: str, *, loopback: bool = False) -> str:
    """Parse an address that other hosts can reach. Raises `InvalidArgument` with the name of `flag`."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        raise InvalidArgument(
            f"{flag} {text!r} is neither an IP address nor an interface of this host that has one; "
            "`ip -br address` lists them"
        ) from None
    if (
        address.is_unspecified
        or address.is_multicast
        or (address.is_loopback and not loopback)
        or "%" in text
    ):
        raise InvalidArgument(f"{flag} {text} is not an address that other hosts can reach")
    return str(address)


def default_data_address(local: str, interfaces: dict[str, str]) -> str:
    """Choose the source address of VXLAN packets: the one that was used to reach a manager, unless it is IPv6."""
    return choose_advertise_address("", interfaces, "--data-path-addr") if ":" in local else local


def require_free(host: str, port: int) -> None:
    """Raise `FailedPrecondition` if another program uses a port that a manager needs."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError as error:
            raise FailedPrecondition(
                f"a manager needs port {port}/tcp on {host}, but it cannot be used ({error.strerror}); "
                "stop the program that uses it (`ss -ltnp` shows it)"
            ) from None


def require_manager_ports(
    listen_address: str = ALL_ADDRESSES, control_port: int = limits.control_port
) -> None:
    """Raise `FailedPrecondition` if another program on this host uses a manager's ports."""
    for port in (control_port, control_port + 1):
        require_free(listen_address, port)


def manager_address(text: str, default_port: int) -> tuple[str, int]:
    """Parse a manager's control address: `HOST` or `HOST:PORT`. An IPv6 address with a port needs brackets."""
    text = text.strip()
    host, port_text = text, ""
    if text.startswith("["):
        host, _, rest = text[1:].partition("]")
        port_text = rest.removeprefix(":") if rest else ""
        if rest and not rest.startswith(":"):
            host = ""
    elif text.count(":") == 1:
        host, _, port_text = text.partition(":")
    port = default_port
    if port_text or (text.endswith(":") and host != text):
        port = int(port_text) if port_text.isascii() and port_text.isdigit() else 0
    if not host or not host.isprintable() or "/" in host or " " in host or not 0 < port < 65_535:
        raise InvalidArgument(f"{text!r} is not a manager's HOST:PORT, such as 192.0.2.1:{default_port}")
    return host, port
