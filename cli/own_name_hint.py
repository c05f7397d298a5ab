"""Recognizes a program that tries to listen on its service's name, which leads to a virtual address.

Only the program's own output tells that: the C library's texts for EADDRNOTAVAIL, in a line about a listening socket.
"""

import re
from collections.abc import Iterable

from covey.model.objects import Service
from covey.model.specs import ServiceSpec

_NOT_AVAILABLE = re.compile(
    "cannot assign requested address|address not available|EADDRNOTAVAIL", re.IGNORECASE
)
_LISTENS = re.compile("bind|listen", re.IGNORECASE)
_ADDRESS = re.compile(r"\b\d+(?:\.\d+){3}\b|(?<=\[)[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*(?=\])")


def failed_binds(lines: Iterable[str]) -> list[str]:
    """Return the lines which say that an address to listen on is not the container's."""
    return [line for line in lines if _NOT_AVAILABLE.search(line) and _LISTENS.search(line)]


def own_name_hint(lines: Iterable[str], service: Service, spec: ServiceSpec) -> str:
    """Return the remedy, unless each of these `failed_binds` names another address than the service's."""
    virtual = {each.address.partition("/")[0] for each in service.virtual_ips}
    named = (_ADDRESS.findall(line) for line in lines)
    if not virtual or not any(not addresses or virtual.intersection(addresses) for addresses in named):
        return ""
    name = min([spec.name, *(alias for each in spec.task.networks for alias in each.aliases)], key=len)
    return (
        f"A program cannot listen on the name of its service, because that leads to a virtual address. Let it listen "
        f"on 0.0.0.0, or give it that name as its host name: `hostname: {name}` in a stack file, or --hostname {name}."
    )
