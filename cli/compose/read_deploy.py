"""Reads the key `deploy` of a service: replicas, updates, placement and resources."""

from collections.abc import Callable

from covey.errors import InvalidArgument
from covey.model.placement import constraint
from covey.parse import amounts, placement

from .items import (
    Reader,
    StackItem,
    checked,
    count,
    duration,
    each,
    fields,
    number,
    pairs,
    part,
    ratio,
    size,
    text,
    texts,
    word,
)
from .stack import (
    ComposeAmounts,
    ComposeDeploy,
    ComposeDiscreteResource,
    ComposeGenericResource,
    ComposePlacement,
    ComposePreference,
    ComposeResources,
    ComposeRestartPolicy,
    ComposeUpdateConfig,
)


def cpus(item: StackItem) -> str:
    """Read a number of CPUs, such as `'0.5'`."""
    said = item.node.source if isinstance(item.node.value, int | float) else text(item)
    amounts.nano_cpus(said)
    return said


_UPDATE = part(
    ComposeUpdateConfig,
    {
        "parallelism": count,
        "delay": duration,
        "failure_action": word("pause", "continue", "rollback"),
        "monitor": duration,
        "max_failure_ratio": ratio,
        "order": word("stop-first", "start-first"),
    },
)


def _preference(item: StackItem) -> ComposePreference | None:
    """Read a preference. Swarm accepts any text, and ignores what is no label."""
    found = _PREFERENCE(item)
    if found.spread and not placement.is_spread(found.spread):
        item.warn(
            f"{found.spread!r} has no effect, as in Docker: tasks are spread over the nodes anyway; "
            "leave it out, or name a label such as node.labels.zone"
        )
        return None
    placement.preference(f"spread={found.spread}")
    return found


_PREFERENCE = part(ComposePreference, {"spread": text})
_PLACEMENT = part(
    ComposePlacement,
    {
        "constraints": each(checked(constraint.parse)),
        "preferences": lambda item: tuple(filter(None, each(_preference)(item))),
        "max_replicas_per_node": count,
    },
)


def _generic(item: StackItem) -> ComposeGenericResource:
    found = _GENERIC(item)
    resource = found.discrete_resource_spec
    placement.generic_resource(f"{resource.kind}={resource.value}")
    return found


_DISCRETE = part(ComposeDiscreteResource, {"kind": text, "value": count})
_GENERIC = part(ComposeGenericResource, {"discrete_resource_spec": _DISCRETE})


def generic(kind: str, value: int) -> ComposeGenericResource:
    """Return a reservation of a number of generic resources."""
    return ComposeGenericResource(ComposeDiscreteResource(kind, value))


def device(item: StackItem, capabilities: tuple[str, ...] = ()) -> ComposeGenericResource:
    """Read a reservation of devices as one of generic resources: a GPU is `gpu`, anything else its first capability."""
    wanted = 0
    for key, entry in item.entries():
        match key:
            case "capabilities":
                capabilities = tuple(word for each in entry.items() for word in texts(each))
            case "count" if entry.node.value in ("all", -1):
                entry.warn("a number of devices is reserved for each task, here 1; write the number")
            case "count":
                wanted = count(entry)
            case "device_ids":
                wanted = len(texts(entry))
                entry.warn("the scheduler chooses the devices of a task; write count instead")
            case "driver":
                pass
            case "options":
                entry.ignore()
            case _ if not key.startswith("x-"):
                raise InvalidArgument(f"unknown key {key!r}; valid keys: capabilities, count and device_ids")
    if not capabilities:
        raise InvalidArgument("this has no capabilities; write them like [gpu]")
    return generic("gpu" if "gpu" in capabilities else capabilities[0], wanted or 1)


_AMOUNTS: dict[str, Reader] = {"cpus": cpus, "memory": size}


def _reservations(item: StackItem) -> ComposeAmounts:
    keys = {**_AMOUNTS, "generic_resources": each(_generic), "devices": each(device)}
    found = fields(item, keys, {"pids": "it is a limit; write it in limits"})
    generic_resources = (*found.pop("generic_resources", ()), *found.pop("devices", ()))
    return ComposeAmounts(**found, generic_resources=generic_resources)


_RESOURCES = part(
    ComposeResources,
    {"limits": part(ComposeAmounts, {**_AMOUNTS, "pids": number}), "reservations": _reservations},
)
_RESTART = part(
    ComposeRestartPolicy,
    {
        "condition": word("any", "on-failure", "none"),
        "delay": duration,
        "max_attempts": count,
        "window": duration,
    },
)

deploy: Callable[[StackItem], ComposeDeploy] = part(
    ComposeDeploy,
    {
        "mode": word("replicated", "global", "replicated-job", "global-job"),
        "replicas": count,
        "labels": pairs,
        "endpoint_mode": word("vip", "dnsrr"),
        "update_config": _UPDATE,
        "rollback_config": _UPDATE,
        "resources": _RESOURCES,
        "restart_policy": _RESTART,
        "placement": _PLACEMENT,
    },
)
