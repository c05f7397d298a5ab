"""`network_mode: service:OWNER`.

A service that cannot be a sidecar is refused. With a network of its own, it would send directly what is meant for the
owner's tunnel or proxy.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from covey.model.placement.sidecars import CONTAINER, dns_fault, owner_fault, sidecar_fault
from covey.model.specs import ServiceSpec

from .problems import Problems
from .stack import SERVICE_MODE, Stack


def with_owners_by_service(stack: Stack, problems: Problems) -> Stack:
    """Return the stack with `service:OWNER` for each `network_mode: container:NAME` that means one of its services."""
    services = dict(stack.services)
    meant = {
        name: key for key in services for name in (key, f"{stack.name}-{key}-1", f"{stack.name}_{key}_1")
    }
    meant |= {each.container_name: key for key, each in services.items() if each.container_name}
    for key, service in stack.services.items():
        if service.network_mode.startswith(CONTAINER):
            name, path = service.network_mode.removeprefix(CONTAINER), ("services", key, "network_mode")
            services[key] = replace(service, network_mode=SERVICE_MODE + meant[name] if name in meant else "")
            if name not in meant:
                remedy = "put both in one stack, and write service:NAME"
                problems.refuse(
                    problems.place_of(path), path, f"{name!r} is not a service of this stack; {remedy}"
                )
    return replace(stack, services=services)


def check_sidecars(stack: Stack, specs: Mapping[str, ServiceSpec], problems: Problems) -> None:
    """Note the services that cannot join their owners, and the owners whose sidecars would leak their lookups."""
    for key, service in stack.services.items():
        if not (owner := service.owner):
            continue
        if fault := _fault(stack, specs, key):
            path = ("services", key, "network_mode")
            problems.error(problems.place_of(path), path, f"{key} cannot join {owner}: {fault}")
        elif fault := dns_fault(specs[owner], owner, "`dns:`"):
            problems.error(problems.place_of(("services", owner)), ("services", owner), fault)


def _fault(stack: Stack, specs: Mapping[str, ServiceSpec], key: str) -> str:
    owner = stack.services[key].owner
    if owner not in specs:
        return f"there is no service {owner!r}, or its profile is not chosen; correct the name, or choose the profile"
    if fault := sidecar_fault(specs[key], key, owner) or owner_fault(specs[owner], owner):
        return fault
    if key in stack.with_dependencies([owner]):
        return f"{owner} depends on {key}, and has to start first; remove that from depends_on"
    return ""
