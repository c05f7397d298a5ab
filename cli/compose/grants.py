"""Keys that give a service access to its node. They count only if the command grants that: no file can do so itself.

`ungated_access` has the keys that need no grant.
"""

from collections.abc import Collection

from msgspec.structs import replace

from covey.model.containers.node_access import DEVICES, HOST_IPC, HOST_PID, PRIVILEGED
from covey.model.networks import predefined
from covey.model.stacks import HOST_NETWORK
from covey.parse.devices import device

from .problems import Path, Problems
from .stack import ComposeService, Stack

_KEYS = {
    HOST_NETWORK: ("network_mode", "the network"),
    DEVICES: ("devices", "devices"),
    PRIVILEGED: ("privileged", "full control"),
    HOST_PID: ("pid", "the processes"),
    HOST_IPC: ("ipc", "the shared memory"),
}
"""By grant: the key that needs it if it has a value, and what of its node a service gets by it."""


def needed_grants(service: ComposeService) -> tuple[str, ...]:
    """Return the grants that the keys of a service ask for."""
    return tuple(
        grant
        for grant, (key, _) in _KEYS.items()
        if (service.network_mode == predefined.HOST if grant == HOST_NETWORK else getattr(service, key))
    )


def with_grants(stack: Stack, grants: Collection[str], problems: Problems) -> Stack:
    """Return the stack with only those keys that are granted, and warn of the others."""
    services = {
        name: _granted(service, ("services", name), grants, problems)
        for name, service in stack.services.items()
    }
    return replace(stack, services=services)


def _granted(
    service: ComposeService, path: Path, grants: Collection[str], problems: Problems
) -> ComposeService:
    for grant in needed_grants(service):
        key, what = _KEYS[grant]
        if grant not in grants:
            problems.warn(
                problems.place_of((*path, key)),
                (*path, key),
                f"this has no effect unless the stack is deployed with --allow {grant}, "
                f"which gives the service {what} of its node",
            )
            service = replace(service, **{key: getattr(ComposeService(), key)})
    valid = list[str]()
    for said in service.devices:
        with problems.collect(problems.place_of((*path, "devices")), (*path, "devices")):
            device(said)
            valid.append(said)
    service = replace(service, devices=tuple(valid))
    return _on_host_network(service, path, problems) if service.network_mode == predefined.HOST else service


def _on_host_network(service: ComposeService, path: Path, problems: Problems) -> ComposeService:
    mode, ports = (*path, "network_mode"), (*path, "ports")
    if service.networks:
        problems.error(problems.place_of(mode), mode, "this and networks conflict; leave one out")
    if address := next((port.host_ip for port in service.ports if port.host_ip), ""):
        problems.error(
            problems.place_of(ports),
            ports,
            f"with network_mode: host, nothing limits a port to {address}; let the program listen only there, "
            "and leave out ports",
        )
    elif service.ports:
        problems.warn(
            problems.place_of(ports),
            ports,
            "this has no effect: the program listens on the ports of its node",
        )
    return replace(service, ports=())
