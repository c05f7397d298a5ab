"""Networks, host names, IP addresses and subnets."""

import ipaddress
import re

from covey import limits
from covey.errors import InvalidArgument
from covey.model.address import HOST_GATEWAY, join_host_port
from covey.model.specs import NetworkAttachmentSpec

from .pairs import pairs


def attachment(text: str) -> NetworkAttachmentSpec:
    """Parse the value of `--network`: a name or id, or `name=NET,alias=A,alias=B`, also with ip, ip6 and gw-priority."""
    if "=" not in text:
        if not text or "," in text:
            raise InvalidArgument(f"{text!r} is not a network: write its name, or name=NET,alias=ALIAS")
        return NetworkAttachmentSpec(target=text)
    target, aliases, single = "", list[str](), dict[str, str]()
    for key, value in pairs(text):
        if not value:
            raise InvalidArgument(f"{text!r}: {key} has no value; write name=NET,alias=ALIAS")
        match key:
            case "name":
                target = value
            case "alias":
                aliases.append(value)
            case "ip" | "ip6" | "gw-priority":
                if single.setdefault(key, value) != value:
                    raise InvalidArgument(f"{text!r}: {key} is given twice; give one for each network")
            case _:
                raise InvalidArgument(
                    f"{text!r}: unknown key {key!r}; use name, alias, ip, ip6 and gw-priority"
                )
    if not target:
        raise InvalidArgument(f"{text!r} names no network: write name=NET,alias=ALIAS")
    ipv4, ipv6 = (address(single[key]) if key in single else "" for key in ("ip", "ip6"))
    return NetworkAttachmentSpec(
        target, tuple(aliases), ipv4, ipv6, gateway_priority(single.get("gw-priority", "0"))
    )


def gateway_priority(text: str) -> int:
    """Parse the value of `gw-priority`."""
    if not re.fullmatch(r"[-+]?[0-9]{1,18}", text):
        raise InvalidArgument(f"{text!r} is not a gateway priority; write a whole number, such as 1 or -1")
    return int(text)


def host_entry(text: str) -> str:
    """Parse the value of `--host`, `NAME:ADDRESS` or `NAME=ADDRESS`, for the container's /etc/hosts.

    As an address, `host-gateway` stands for the node on which the task runs.
    """
    name, separator, ip = text.partition("=" if "=" in text else ":")
    if not name or not separator:
        raise InvalidArgument(f"{text!r} is not NAME:ADDRESS, such as db:10.0.0.7")
    inside = ip[1:-1] if ip.startswith("[") and ip.endswith("]") else ip
    return f"{name}:{ip if ip == HOST_GATEWAY else address(inside)}"


def host_to_remove(text: str) -> str:
    """Parse the value of `--host-rm`: an entry, or a name that stands for all its entries."""
    return host_entry(text) if ":" in text or "=" in text else text


def address(text: str) -> str:
    """Parse an IPv4 or IPv6 address."""
    try:
        return str(ipaddress.ip_address(text))
    except ValueError:
        raise InvalidArgument(f"{text!r} is not an IP address, such as 10.0.0.7 or fd00::7") from None


def subnet(text: str, *, strict: bool = True) -> str:
    """Parse a subnet such as 10.1.0.0/24. If `strict`, its host bits must be zero."""
    try:
        return str(ipaddress.ip_network(text, strict))
    except ValueError as error:
        raise InvalidArgument(f"{text!r} is not a subnet ({error}): {_meant(text)}") from None


def _meant(text: str) -> str:
    try:
        return f"did you mean {ipaddress.ip_network(text, strict=False)}?"
    except ValueError:
        return "write it like 10.1.0.0/24"


def aux_address(text: str) -> tuple[str, str]:
    """Parse the value of `--aux-address`: `NAME=ADDRESS`, an address that is reserved in its subnet."""
    name, equals, ip = text.partition("=")
    if not name.strip() or not equals:
        raise InvalidArgument(f"{text!r} is not NAME=ADDRESS, such as router=10.1.0.9")
    return name, address(ip)


def manager_address(text: str) -> str:
    """Parse `HOST` or `HOST:PORT`. The result always has a port. IPv6 addresses with a port need brackets."""
    host, port = _host_and_port(text)
    if not host or any(char.isspace() or char == "/" for char in host):
        raise InvalidArgument(f"{text!r} is not a manager's address: write HOST:{limits.control_port}")
    if not port.isdecimal() or not 1 <= int(port[:6]) <= 65535:
        raise InvalidArgument(f"{text!r}: {port!r} is not a port; managers listen on {limits.control_port}")
    return join_host_port(host, int(port))


def _host_and_port(text: str) -> tuple[str, str]:
    default = str(limits.control_port)
    if text.startswith("["):
        host, _, rest = text[1:].partition("]")
        return (host, rest.removeprefix(":") or default) if rest[:1] in ("", ":") else ("", "")
    if text.count(":") > 1:
        return text, default
    host, colon, port = text.partition(":")
    return host, port if colon else default
