"""Says on which nodes the swarm may start a service, and which data of the service is on one node only. Pure.

Swarm's scheduler ignores where the data is, so a task that it starts on another node gets an empty volume.
"""

import re
from collections.abc import Iterator
from posixpath import normpath

from covey.errors import InvalidArgument
from covey.model.objects import Node, NodeDescription
from covey.model.placement import constraint
from covey.model.specs import NodeSpec
from covey.model.states import NodeRole
from covey.model.volumes import is_shared, mounted_type

from .exported import SwarmExport, SwarmNode, SwarmService

_SYSTEM_PATH = re.compile(
    r"/(bin|boot|dev|lib|lib64|proc|(var/)?run(?!/media|/mount)|sbin|sys|usr/(bin|lib|lib64|sbin|src/linux[^/]*)"
    r"|usr/share/(ca-certificates|zoneinfo)|var/(log/journal|lib/containerd|lib/docker/containers)"
    r"|etc/(ca-certificates|pki/ca-trust|pki/tls/certs|ssl/certs))(/.*)?"
    r"|/|/(etc|tmp|usr|usr/src|var|var/log|var/log/[^/]+\.log|var/log/syslog|var/lib/docker|var/lib/docker/volumes)"
    r"|/etc/(group|hostname|hosts|localtime|machine-id|os-release|passwd|pki|resolv\.conf|ssl|timezone)|.*\.sock"
)
# The keys of constraints that can be evaluated with what an export knows of a node.
_EXPORTED_KEYS = ("node.id", "node.hostname", "node.role", "node.labels.")


def is_system_path(path: str) -> bool:
    """Tell whether a path is the operating system's: each host has its own, and it is no service's data."""
    return _SYSTEM_PATH.fullmatch(normpath(path)) is not None


def local_data(export: SwarmExport, service: SwarmService) -> list[str]:
    """Name the volumes and bound folders that keep a service's data on its node."""
    names = (each.name for each in service.volumes if not each.anonymous and is_local(export, each.name))
    return [*dict.fromkeys(names), *(path for path, _ in bound_data(service))]


def is_local(export: SwarmExport, volume: str) -> bool:
    """Tell whether a volume has its files on a node's disk."""
    copies = export.copies(volume).values()
    return not any(each.driver != "local" or is_shared(mounted_type(each.options)) for each in copies)


def bound_data(service: SwarmService) -> Iterator[tuple[str, bool]]:
    """Yield the sources of a service's bind mounts, except system paths, each with whether it is writable."""
    for mount in service.spec["TaskTemplate"].get("ContainerSpec", {}).get("Mounts") or ():
        if mount.get("Type", "bind") == "bind" and not is_system_path(mount.get("Source", "/")):
            yield mount["Source"], not mount.get("ReadOnly")


def written_folders(export: SwarmExport, service: SwarmService) -> Iterator[str]:
    """Yield the host folders to which a service may write: by bind mounts, and by volumes whose options bind one."""
    yield from (path for path, writes in bound_data(service) if writes)
    copies = (copy for each in service.volumes if each.writes for copy in export.copies(each.name).values())
    yield from (each.options.get("device", "") for each in copies if mounted_type(each.options) == "none")


def allowed_nodes(export: SwarmExport, service: SwarmService) -> list[SwarmNode]:
    """List the nodes that a service's constraints allow. A constraint that cannot be evaluated excludes none."""
    try:
        rules = [
            each for each in map(constraint.parse, service.constraints) if each.key.startswith(_EXPORTED_KEYS)
        ]
    except InvalidArgument:
        rules = []
    return [node for node in export.nodes if all(rule.holds(_as_node(node)) for rule in rules)]


def _as_node(node: SwarmNode) -> Node:
    role = NodeRole.MANAGER if node.is_manager else NodeRole.WORKER
    return Node(
        id=node.id,
        role=role,
        spec=NodeSpec(labels=node.labels),
        description=NodeDescription(hostname=node.name),
    )


def harmed_by_drain(export: SwarmExport, node: str) -> list[SwarmService]:
    """List the services that the drain of a node would start elsewhere, without their data."""
    return [
        each
        for each in export.services
        if each.replicas
        and node in each.nodes
        and not (each.last_run.has_ended or each.is_stopped)
        and local_data(export, each)
        and any(other.name != node for other in allowed_nodes(export, each))
    ]


def tied_to(export: SwarmExport, node: str) -> list[str]:
    """Name the services that can run on no other node, and so are down from its drain until their import."""
    return [
        each.name
        for each in export.services
        if node in each.nodes
        and len(export.nodes) > 1
        and not (each.last_run.has_ended or each.is_stopped)
        and all(other.name == node for other in allowed_nodes(export, each))
    ]
