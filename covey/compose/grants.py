"""Keys that give a service access to its node. They count only if the command grants that: no file can do so itself."""

from collections.abc import Collection

from msgspec.structs import replace

from covey.model import predefined
from covey.model.stacks import HOST_NETWORK

from .problems import Path, Problems
from .stack import ComposeService, Stack


def needed_grants(service: ComposeService) -> tuple[str, ...]:
    """Return the grants that the keys of a service ask for."""
    return (HOST_NETWORK,) if service.network_mode == predefined.HOST else ()


def with_grants(stack: Stack, grants: Collection[str], problems: Problems) -> Stack:
    """Return the stack with only those keys that are granted, and warn of the others."""
    services = dict(stack.services)
    for name, service in stack.services.items():
        if HOST_NETWORK in needed_grants(service):
            services[name] = _on_host_network(service, ("services", name), HOST_NETWORK in grants, problems)
    return replace(stack, services=services)


def _on_host_network(
    service: ComposeService, path: Path, granted: bool, problems: Problems
) -> ComposeService:
    mode, ports = (*path, "network_mode"), (*path, "ports")
    if not granted:
        problems.warn(
            problems.place_of(mode),
            mode,
            f"this has no effect unless the stack is deployed with --allow {HOST_NETWORK}, "
            "which gives the service the network of its node",
        )
        return replace(service, network_mode="")
    if service.networks:
        problems.error(
            problems.place_of(mode), mode, "this and networks contradict each other; leave one out"
        )
    if service.ports:
        problems.warn(
            problems.place_of(ports),
            ports,
            "this has no effect: the program listens on the ports of its node",
        )
    return replace(service, ports=())
