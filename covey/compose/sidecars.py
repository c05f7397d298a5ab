"""`network_mode: service:OWNER`.

Release 0.4.0 took the key without effect. So it stays without effect where a service cannot be a sidecar, with a warning.
But if the owner may be a VPN, that is an error: the service would send directly what is meant for the tunnel.
"""

from collections.abc import Collection, Mapping

from msgspec.structs import replace

from covey.model.sidecars import CONTAINER, manages_network, owner_fault, sidecar_fault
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
                outcome = (
                    f"this has no effect, so {key} has a network of its own, outside any VPN of {name!r}"
                )
                problems.warn(
                    problems.place_of(path),
                    path,
                    f"{outcome}; put both in one stack, and write service:NAME",
                    is_risk=True,
                )
    return replace(stack, services=services)


def with_possible_sidecars(
    stack: Stack, specs: Mapping[str, ServiceSpec], absent_vpns: Collection[str], problems: Problems
) -> Stack:
    """Return the stack without the `network_mode` of services that cannot join their owners.

    `specs` are its services as the files have them. `absent_vpns` are left out, and could manage a network.
    """
    services = dict(stack.services)
    for key, service in stack.services.items():
        if not service.owner or not (fault := _fault(stack, specs, key)):
            continue
        path = ("services", key, "network_mode")
        owners = _owners(stack, key)
        vpns = [
            e for e in owners if e in absent_vpns or (e in specs and manages_network(specs[e].task.container))
        ]
        if vpns:
            outcome = f"{key} would run outside the tunnel that {vpns[0]} may create, as it cannot join {service.owner}"
            problems.error(problems.place_of(path), path, f"{outcome}: {fault}")
        else:
            outcome = (
                f"this has no effect, so {key} has a network of its own, and localhost is not {service.owner}"
            )
            problems.warn(problems.place_of(path), path, f"{outcome}: {fault}")
        services[key] = replace(service, network_mode="")
    return replace(stack, services=services)


def _fault(stack: Stack, specs: Mapping[str, ServiceSpec], key: str) -> str:
    owner = stack.services[key].owner
    if owner not in specs:
        return f"there is no service {owner!r}, or its profile is not chosen; correct the name, or choose the profile"
    if fault := sidecar_fault(specs[key], key, owner) or owner_fault(specs[owner], owner):
        return fault
    if key in stack.with_dependencies([owner]):
        return f"{owner} depends on {key}, and has to start first; remove that from depends_on"
    return ""


def _owners(stack: Stack, key: str) -> list[str]:
    """List the owner of a service, the owner of that, and so on."""
    found = list[str]()
    while key in stack.services and (key := stack.services[key].owner) and key not in found:
        found.append(key)
    return found
