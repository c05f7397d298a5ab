"""Reads the networks, volumes, secrets and configs of a stack."""

from collections.abc import Callable
from typing import TypeVar

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.networks import predefined
from covey.parse import addresses

from .items import Reader, StackItem, each, ignored, pairs, part, text, truth, word
from .stack import ComposeFile, ComposeIpam, ComposeNetwork, ComposeSubnet, ComposeVolume

E = TypeVar("E", ComposeNetwork, ComposeVolume, ComposeFile)


def _external(item: StackItem) -> str | bool:
    """Read `external`: true, false, or the old form `{name: NAME}`."""
    if not isinstance(item.node.value, dict):
        return truth(item)
    for key, entry in item.entries():
        if key == "name":
            return text(entry)
    return True


def _with_name(item: StackItem, read: Callable[[StackItem], E]) -> E:
    """Read an object. An external one has the name by which the stack calls it, unless it says another."""
    found = read(item)
    if not found.external:
        return found
    old = "" if found.external is True else str(found.external)
    if old and found.name:
        raise InvalidArgument(f"external has the name {old}, and name is {found.name}; leave one out")
    return replace(found, external=True, name=old or found.name or item.path[-1])


def _address(item: StackItem) -> str:
    return addresses.address(text(item))


def _subnet(item: StackItem) -> str:
    return addresses.subnet(text(item))


def _ip_range(item: StackItem) -> str:
    """Read a range of addresses. As in Docker, any address in it can stand for it: 10.5.1.1/24."""
    return addresses.subnet(text(item), strict=False)


_SUBNET = part(
    ComposeSubnet,
    {
        "subnet": _subnet,
        "ip_range": _ip_range,
        "gateway": _address,
        "aux_addresses": pairs,
    },
)
_IPAM = part(
    ComposeIpam,
    {
        "config": each(_SUBNET),
        "driver": word("default"),
        "options": ignored,
    },
)


def _network_driver(item: StackItem) -> str:
    """Read the driver of a network. In plain Compose files it is often `bridge`, on which no two nodes could meet."""
    found = text(item)
    return "" if found == predefined.BRIDGE else found


_NETWORK = part(
    ComposeNetwork,
    {
        "name": text,
        "driver": _network_driver,
        "driver_opts": pairs,
        "ipam": _IPAM,
        "external": _external,
        "internal": truth,
        "attachable": truth,
        "enable_ipv4": truth,
        "enable_ipv6": truth,
        "labels": pairs,
    },
)


_VOLUME = part(
    ComposeVolume,
    {"name": text, "driver": text, "driver_opts": pairs, "external": _external, "labels": pairs},
)
_FILE: dict[str, Reader] = {
    "name": text,
    "file": lambda item: item.scope.absolute(text(item)),
    "content": text,
    "environment": text,
    "external": _external,
    "labels": pairs,
    "template_driver": word("golang"),
}


_NO_DRIVER = {
    "driver": "the managers keep the data; write file, content or environment",
    "driver_opts": "leave it out",
}


def network(item: StackItem) -> ComposeNetwork:
    """Read a network of the stack."""
    return _with_name(item, _NETWORK)


def volume(item: StackItem) -> ComposeVolume:
    """Read a volume of the stack."""
    found = _with_name(item, _VOLUME)
    if found.external and (found.driver or found.driver_opts or found.labels):
        raise InvalidArgument("an external volume already exists; leave out driver, driver_opts and labels")
    return found


def stack_file(item: StackItem) -> ComposeFile:
    """Read a secret or config of the stack."""
    found = _with_name(item, part(ComposeFile, _FILE, _NO_DRIVER))
    sources = [key for key in ("file", "content", "environment") if getattr(found, key)]
    if found.external and sources:
        raise InvalidArgument(f"an external secret or config already has its data; leave out {sources[0]}")
    if not found.external and len(sources) != 1 and found.content is None:
        said = f"{' and '.join(sources)} conflict" if sources else "there is no data"
        raise InvalidArgument(f"{said}; write one of file, content and environment, or external: true")
    return found
