"""The options of bridge networks. No network of a stack is a bridge, so those that protect are honoured or refused."""

from ipaddress import ip_address

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.parse import addresses

from .problems import Path, Problems
from .stack import DEFAULT_NETWORK, ComposeNetwork, ComposeService, Stack

_PREFIX = "com.docker.network.bridge."
HOST_BINDING, ICC, MASQUERADE = (
    _PREFIX + name for name in ("host_binding_ipv4", "enable_icc", "enable_ip_masquerade")
)
_TRUE = ("1", "t", "true")


def with_bridge_options(stack: Stack, problems: Problems) -> Stack:
    """Return the stack without these options, and with the address that they give to ports that name none."""
    used = {name for service in stack.services.values() for name in _networks_of(service)}
    bindings, networks = dict[str, str](), dict[str, ComposeNetwork]()
    for name, network in stack.networks.items():
        options = {key: value for key, value in network.driver_opts.items() if not key.startswith(_PREFIX)}
        networks[name] = replace(network, driver_opts=options)
        for key in (key for key in network.driver_opts if key not in options and name in used):
            path = ("networks", name, "driver_opts", key)
            if key == HOST_BINDING:
                bindings[name] = _address(network.driver_opts[key], path, problems)
            else:
                _check_option(network, path, problems)
    services = {key: _bound(each, key, bindings, problems) for key, each in stack.services.items()}
    return replace(stack, services=services, networks=networks)


def _networks_of(service: ComposeService) -> tuple[str, ...]:
    return () if service.network_mode else tuple(service.networks) or (DEFAULT_NETWORK,)


def _address(text: str, path: Path, problems: Problems) -> str:
    """Return the address of a binding; empty for all addresses."""
    try:
        address = addresses.address(text)
    except InvalidArgument as error:
        problems.refuse(problems.place_of(path), path, str(error))
        return ""
    return "" if ip_address(address).is_unspecified else address


def _check_option(network: ComposeNetwork, path: Path, problems: Problems) -> None:
    key, place = path[-1], problems.place_of(path)
    is_off = network.driver_opts[key].lower() not in _TRUE
    if key not in (ICC, MASQUERADE):
        problems.ignore(place, path)
    elif is_off and key == ICC:
        remedy = "leave this out, and give the services networks of their own"
        problems.refuse(place, path, f"services on a network always reach each other; {remedy}")
    elif is_off and not network.internal:
        remedy = "write internal: true for the network, or leave this out"
        problems.refuse(place, path, f"tasks on this network would reach the outside; {remedy}")


def _bound(service: ComposeService, key: str, bindings: dict[str, str], problems: Problems) -> ComposeService:
    found = sorted({bindings.get(name, "") for name in _networks_of(service)} - {""})
    if not found or all(port.host_ip for port in service.ports):
        return service
    if len(found) > 1:
        path = ("services", key, "ports")
        said = f"its networks have the host_binding_ipv4 {' and '.join(found)}"
        problems.refuse(problems.place_of(path), path, f"{said}; write each port like {found[0]}:8080:80")
    ports = (replace(port, host_ip=port.host_ip or found[0]) for port in service.ports)
    return replace(service, ports=tuple(dict.fromkeys(ports)))
