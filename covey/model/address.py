"""Reads and writes addresses with a port: `192.0.2.1:2377`, `[2001:db8::1]:2377`."""

import ipaddress
import re

from covey.errors import InvalidArgument

_HOST_NAME = re.compile(r"(\*\.)?[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*")


def join_host_port(host: str, port: int) -> str:
    """Join a host and a port. An IPv6 address gets brackets, because it contains colons."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def port_of(address: str) -> int:
    """Return the port of what `join_host_port` has joined; 0 if there is none."""
    port = address.rpartition(":")[2]
    return int(port) if port.isdecimal() else 0


def tell_manager_command(address: str) -> str:
    """Return the command that gives a node the new address of a manager."""
    return f"covey node set-address --manager-addr {address}"


def is_loopback(address: str) -> bool:
    """Return whether an IP address, in its usual form, leads only to the host itself."""
    return address.startswith("127.") or address == "::1"


def parse_listen_address(text: str, default_port: int) -> tuple[str, int]:
    """Read `ADDRESS` or `ADDRESS:PORT`; an IPv6 address with a port needs brackets. Raises `InvalidArgument`."""
    found = re.fullmatch(
        r"\[([0-9A-Fa-f:.]+)\](?::(\d{1,5}))?|([0-9.]+)(?::(\d{1,5}))?|([0-9A-Fa-f:.]+)", text
    )
    if found:
        host = found[1] or found[3] or found[5]
        port = int(found[2] or found[4] or default_port)
        if is_server_name(host) and ("." in host or ":" in host) and 0 < port <= 65_535:
            return host, port
    raise InvalidArgument(f"{text!r} is not ADDRESS:PORT, such as 0.0.0.0:{default_port}")


def is_server_name(text: str) -> bool:
    """Return whether a certificate can have this name: a host name, also with `*.`, or an IP address."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return bool(_HOST_NAME.fullmatch(text)) and not text.replace(".", "").isdecimal()
    return "%" not in text


HOST_GATEWAY = "host-gateway"
"""In a container's extra hosts, it stands for the address of the node on which the task runs."""
