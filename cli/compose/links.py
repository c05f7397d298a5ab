"""`links`: a service depends on those that it links to, and may know them by other names.

Compose gives such a name only to the linking service. Here it is an alias on the networks that both have.
"""

from collections import defaultdict
from collections.abc import Iterator

from msgspec.structs import replace

from covey.model.names import is_alias

from .check import names_of
from .problems import Problems
from .stack import DEFAULT_NETWORK, STARTED, ComposeService, ComposeServiceNetwork, Stack


def with_links(stack: Stack, problems: Problems) -> Stack:
    """Return the stack with the dependencies and aliases that its links stand for."""
    links, meanings = list(_links(stack)), defaultdict[str, set[str]](set)
    for key, service in stack.services.items():
        for name in names_of(key, service):
            meanings[name].add(key)
    for _, target, alias in links:
        meanings[alias.lower()].add(target)
    services = dict(stack.services)
    for key, target, alias in links:
        if target not in services:
            fault = f"the files have no service {target!r}, or its profile is not chosen; leave it out"
        else:
            if target != key:
                services[key] = replace(
                    services[key], depends_on={target: STARTED} | services[key].depends_on
                )
            shared = _networks(services[key]).keys() & _networks(services[target]).keys()
            fault = "" if alias == target else _alias_fault(alias, target, meanings[alias.lower()], shared)
            if not fault and alias != target:
                services[target] = _with_alias(services[target], alias, shared)
        if fault:
            path = ("services", key, "links")
            note = problems.refuse if len(meanings[alias.lower()]) > 1 else problems.warn
            note(problems.place_of(path), path, f"the name {alias!r} has no effect: {fault}")
    return replace(stack, services=services)


def _links(stack: Stack) -> Iterator[tuple[str, str, str]]:
    for key, service in stack.services.items():
        for target, _, alias in (link.partition(":") for link in service.links):
            yield key, target, alias or target


def _networks(service: ComposeService) -> dict[str, ComposeServiceNetwork]:
    return {} if service.network_mode else service.networks or {DEFAULT_NETWORK: ComposeServiceNetwork()}


def _alias_fault(alias: str, target: str, meanings: set[str], shared: set[str]) -> str:
    if not is_alias(alias):
        return "it is not a DNS name; choose another one"
    if len(meanings) > 1:
        return f"it refers to {' and '.join(sorted(meanings))}, and all services would see both; use the name {target}"
    return "" if shared else f"this service and {target} share no network; give them one"


def _with_alias(service: ComposeService, alias: str, shared: set[str]) -> ComposeService:
    networks = {
        name: replace(each, aliases=(*each.aliases, alias))
        if name in shared and alias not in each.aliases
        else each
        for name, each in _networks(service).items()
    }
    return replace(service, networks=networks)
