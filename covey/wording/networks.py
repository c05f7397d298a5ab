"""Formats networks: a line of the list, and the details of one."""

from collections.abc import Mapping

from msgspec.structs import replace

from covey.client.views import NetworkFollower, NetworkService, NetworkTruth, ServiceDetail
from covey.model.networks import predefined
from covey.model.objects import Network
from covey.model.quantity import counted

from . import text
from .port_ranges import port_ranges
from .text import enum_text

ATTACHABLE = "attachable has no effect: services and single containers can join any network"

HEADERS = ("NETWORK ID", "NAME", "DRIVER", "SCOPE", "SUBNET", "STATE")


def scope(item: Network) -> str:
    """Return whether a network spans the cluster (`swarm`, as in Docker), or every node has its own (`local`)."""
    return "local" if item.spec.driver in predefined.NAMES else "swarm"


def row(item: Network, tasks: int, whole: bool) -> tuple[str, ...]:
    """Return a line of the list. `tasks` counts the tasks on a network that is being removed."""
    given = [each.cidr for each in item.subnets]
    subnets = ", ".join(given or [each.subnet for each in item.spec.ipam if each.subnet])
    return (
        text.short(item.id, whole),
        item.spec.name,
        item.spec.driver,
        scope(item),
        subnets,
        state_text(item, tasks),
    )


def state_text(item: Network, tasks: int) -> str:
    """Return `ready`, or what a network waits for. `tasks` counts the tasks on one that is being removed."""
    if item.pending_delete:
        return f"removing, waiting for {counted(tasks, 'task')}" if tasks else "removing"
    if item.allocation_error:
        return text.first_line(item.allocation_error)
    if item.spec.config_only:
        return "configuration only"
    return "ready" if item.subnets or item.vni or scope(item) == "local" else "creating"


def with_network_names(detail: ServiceDetail, names: Mapping[str, str]) -> ServiceDetail:
    """Replace the ids of a service's networks by their names."""
    spec = detail.revision.spec
    task = replace(
        spec.task,
        networks=tuple(
            replace(each, target=names.get(each.target, each.target)) for each in spec.task.networks
        ),
    )
    given = tuple(
        replace(each, network_id=names.get(each.network_id, each.network_id))
        for each in detail.service.virtual_ips
    )
    return replace(
        detail,
        service=replace(detail.service, virtual_ips=given),
        revision=replace(detail.revision, spec=replace(spec, task=task)),
    )


def pretty(item: Network, status: NetworkTruth) -> str:
    """Describe the current state of a network: what its nodes apply, and its services."""
    nodes = [
        ("NODE", "CONNECTED", "TABLE", "BEHIND", "ENDPOINTS"),
        *(follower_row(each) for each in status.nodes),
    ]
    parts = [
        f"Network {item.spec.name} ({item.id})",
        f"Latest table: version {status.version.index}"
        if status.version.index
        else "No node needs its table at the moment.",
        *([f"Note: {ATTACHABLE}."] if item.spec.attachable else []),
        *([f"It is being removed: {status.removal}."] if status.removal else []),
        text.table(nodes[0], nodes[1:]) if status.nodes else "No nodes are on this network.",
        *(_service(each, ingress=item.spec.ingress) for each in status.services),
    ]
    return "\n\n".join(parts)


def follower_row(node: NetworkFollower) -> tuple[str, ...]:
    """Return the name of a node, whether it is connected, its table, how far that is behind, and its addresses."""
    addresses = [address for each in node.endpoints for address in each.addresses]
    behind = "unknown" if node.behind_entries < 0 else "nothing"
    if node.behind_entries > 0:
        behind = counted(node.behind_entries, "entry", "entries")
    applied = str(node.applied.index) if node.applied.index else "none"
    return (
        node.node_name or node.node_id,
        "yes" if node.connected else "no",
        applied,
        behind,
        text.first_few(addresses),
    )


def _ports(service: NetworkService, *, ingress: bool) -> str:
    """List the published ports or, on other networks, the names of the ports in DNS (SRV)."""
    if not ingress:
        named = [f"_{port.name}._{port.protocol.name.lower()} ({port.target_port})" for port in service.ports]
        return ", ".join(named)
    return ", ".join(
        f"{published or '*'}->{target}/{port.protocol.name.lower()}"
        for port, published, target in port_ranges(service.ports)
    )


def _service(service: NetworkService, *, ingress: bool) -> str:
    about = [f"Service {service.name}" if ingress else f"Service {service.name} ({enum_text(service.mode)})"]
    if service.virtual_ips:
        about.append(f"at {', '.join(service.virtual_ips)}")
    if service.aliases:
        about.append(f"aliases {', '.join(service.aliases)}")
    if service.ports:
        about.append(f"{'ports' if ingress else 'named ports'} {_ports(service, ingress=ingress)}")
    headline = ", ".join(about)
    if not service.backends:
        return f"{headline}\nno tasks"
    rows = [
        (each.task_name, enum_text(each.state), each.node_name or each.node_id, ", ".join(each.addresses))
        for each in service.backends
    ]
    return f"{headline}\n{text.table(('TASK', 'STATE', 'NODE', 'ADDRESS'), rows)}"
