"""Published ports: `8080:80/tcp`, ranges, `192.0.2.1:8080:80`, `[2001:db8::1]:8080:80`, and
`published=8080,target=80,mode=host`.
"""

import re
from collections.abc import Iterable
from ipaddress import IPv6Address, ip_address

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.specs import PortConfig
from covey.model.states import MeshMode, Protocol, PublishMode

from .pairs import pairs

_SHORT = re.compile(
    r"(?:(?P<address>[^/]+):(?=[^:]*:))?"  # the last two parts are ports
    r"(?:(?P<published>\d+(?:-\d+)?)?:)?(?P<target>\d+(?:-\d+)?)(?:/(?P<protocol>\w+))?"
)
_EXAMPLE = "write it like 8080:80, 8080:80/udp or published=8080,target=80,mode=host"
_MODES = {"ingress": PublishMode.INGRESS, "host": PublishMode.HOST}
_MESH = {"preserve": MeshMode.PRESERVE, "masquerade": MeshMode.MASQUERADE, "local": MeshMode.LOCAL}
_PROTOCOLS = {"tcp": Protocol.TCP, "udp": Protocol.UDP}
_PORT_MAX = 65535
FEWER_PORTS = "publish fewer, or use the network host"


def publish(text: str) -> tuple[PortConfig, ...]:
    """Parse the value of `--publish`, in its short or long form. A range becomes one entry per port."""
    return publish_fields(pairs(text), text) if "=" in text else _short(text)


def check_count(count: int) -> None:
    """Refuse more ports than a service can have. Whoever joins ranges calls this after each."""
    if count > limits.service_ports_max:
        raise InvalidArgument(
            f"{count} published ports are more than the maximum of {limits.service_ports_max}; {FEWER_PORTS}"
        )


def _short(text: str) -> tuple[PortConfig, ...]:
    form = _SHORT.fullmatch(text)
    if form is None:
        raise InvalidArgument(f"{text!r} is not a published port: {_EXAMPLE}")
    like = PortConfig(protocol=_protocol(form["protocol"] or "tcp", text))
    if form["address"] is not None:
        like = replace(like, published_address=_address(form["address"], text))
    return _paired(form["published"], form["target"], like, text)


def _address(text: str, whole: str) -> str:
    """Parse the host address of a published port. The result is empty for all addresses, in any notation."""
    inside = text.removeprefix("[").removesuffix("]")
    bracketed = text == f"[{inside}]"
    try:
        address = ip_address(inside)
    except ValueError as error:
        remedy = "write it like 192.0.2.1:8080:80 or [2001:db8::1]:8080:80"
        raise InvalidArgument(f"{whole!r}: {text!r} is not an address: {remedy}") from error
    if isinstance(address, IPv6Address) != bracketed and (bracketed or "=" not in whole):
        remedy = f"write [{address}]" if address.version == 6 else f"write {address}"
        raise InvalidArgument(f"{whole!r}: brackets are for IPv6 addresses, which need them: {remedy}")
    if address.is_unspecified and address.version == 6:
        raise InvalidArgument(f"{whole!r}: {text!r} means all IPv6 addresses only; leave the address out")
    return "" if address.is_unspecified else str(address)


def publish_fields(fields: Iterable[tuple[str, str | None]], text: str) -> tuple[PortConfig, ...]:
    """Parse the fields of the long form. `text` is what errors quote."""
    port, published, target_ports = PortConfig(), None, None
    for key, value in fields:
        if not value:
            raise InvalidArgument(f"{text!r}: {key} has no value; {_EXAMPLE}")
        match key:
            case "target" | "target_port":
                target_ports = value
            case "published" | "published_port":
                published = value
            case "protocol":
                port = replace(port, protocol=_protocol(value, text))
            case "mode":
                mode = _MODES.get(value.lower())
                if mode is None:
                    raise InvalidArgument(f"{text!r}: mode {value!r} is neither ingress nor host")
                port = replace(port, publish_mode=mode)
            case "published-address" | "published_address":
                port = replace(port, published_address=_address(value, text))
            case "mesh":
                mesh = _MESH.get(value.lower())
                if mesh is None:
                    raise InvalidArgument(
                        f"{text!r}: mesh {value!r} is not one of preserve, masquerade and local"
                    )
                port = replace(port, mesh=mesh)
            case "health-port" | "health_port":
                numbers = _range(value, text)
                if len(numbers) > 1:
                    raise InvalidArgument(f"{text!r}: health-port {value!r} is more than one port")
                port = replace(port, health_port=numbers[0])
            case "name":
                port = replace(port, name=value)
            case _:
                known = "target, published, published-address, protocol, mode, mesh, health-port and name"
                raise InvalidArgument(f"{text!r}: unknown key {key!r}; valid keys: {known}")
    if target_ports is None:
        raise InvalidArgument(f"{text!r} names no target port: {_EXAMPLE}")
    return _paired(published, target_ports, port, text)


def _paired(published: str | None, target_ports: str, like: PortConfig, text: str) -> tuple[PortConfig, ...]:
    inside = _range(target_ports, text)
    outside = _range(published, text) if published else range(0)
    check_count(max(len(inside), len(outside)))
    if len(outside) > 1 and len(inside) == 1:
        return tuple(replace(like, target_port=inside[0], published_port=seen) for seen in outside)
    if outside and len(outside) != len(inside):
        raise InvalidArgument(
            f"{text!r} publishes {len(outside)} ports for {len(inside)}: the two ranges must be equally long"
        )
    if not outside:
        return tuple(replace(like, target_port=port) for port in inside)
    return tuple(
        replace(like, target_port=port, published_port=seen)
        for seen, port in zip(outside, inside, strict=True)
    )


def _range(text: str, whole: str) -> range:
    first, _, last = text.partition("-")
    if not first.isdecimal() or not (last or first).isdecimal() or len(text) > 11:
        raise InvalidArgument(f"{whole!r}: {text!r} is not a port or a range of ports; {_EXAMPLE}")
    ports = range(int(first), int(last or first) + 1)
    if not ports or ports[0] < 1 or ports[-1] > _PORT_MAX:
        order = ", in this order" if last else ""
        raise InvalidArgument(f"{whole!r}: {text!r} is not between 1 and {_PORT_MAX}{order}")
    return ports


def _protocol(text: str, whole: str) -> Protocol:
    protocol = _PROTOCOLS.get(text.lower())
    if protocol is None:
        raise InvalidArgument(f"{whole!r}: protocol {text!r} is neither tcp nor udp")
    return protocol
