"""Applies what the parts of the agent find out to the node's description. Pure."""

from msgspec.structs import replace

from covey import limits
from covey.model.objects import NodeDescription, NodeNetworking

from .events import (
    ConditionsChanged,
    DescriptionChanged,
    KeysChanged,
    RebootNeedChanged,
    RemarksChanged,
    ResourcesChanged,
    RouteFaultsChanged,
    SelfAudited,
)

DescriptionEvent = (
    DescriptionChanged
    | ResourcesChanged
    | RebootNeedChanged
    | RemarksChanged
    | ConditionsChanged
    | RouteFaultsChanged
    | KeysChanged
    | SelfAudited
)


def description_after(
    before: NodeDescription, event: DescriptionEvent, probed: NodeNetworking
) -> NodeDescription:
    """Return the description after an event. `probed` is what the agent found out at its start."""
    match event:
        case DescriptionChanged(description):
            return description
        case ResourcesChanged(resources):
            return replace(before, resources=resources)
        case RebootNeedChanged(is_needed):
            return replace(before, needs_reboot=is_needed)
        case RemarksChanged(remarks, interfaces, last_repair, takes_snapshots, unfit):
            every = (*probed.remarks, *remarks)[: limits.node_remarks_max]
            networking = replace(
                before.networking,
                remarks=tuple(remark[: limits.node_remark_chars_max] for remark in every),
                interfaces=interfaces[: limits.node_interfaces_max],
                last_repair=last_repair if last_repair.at_ns else None,
            )
            return replace(
                before, networking=networking, takes_snapshots=takes_snapshots, no_room_to_rewrite=unfit
            )
        case ConditionsChanged(conditions):
            return replace(before, conditions=conditions)
        case RouteFaultsChanged(faults):
            return replace(before, route_faults=faults)
        case KeysChanged(keys):
            return replace(before, networking=replace(before.networking, tunnel_keys=keys))
        case SelfAudited(summary):
            return replace(before, audit=summary)
