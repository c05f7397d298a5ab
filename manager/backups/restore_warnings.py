"""Says what a restore cannot close, hold back or undo."""

from collections.abc import Iterator

from msgspec.structs import replace

from covey.backups.dumped_files import dumped_files, saved_mounts
from covey.derived.database_servers import database_server
from covey.feature_level import CHECKED_LOADS, GUARDED_RESTORES, cluster_level
from covey.model import predefined
from covey.model.names import listed, node_name
from covey.model.objects import Cluster, Node
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind
from manager.scheduler.sidecars import sidecar_services
from manager.store.view import View


def open_way(view: View, spec: ServiceSpec, node: Node) -> str:
    """Say how clients can reach a service's task while it awaits a dump; empty if they cannot."""
    if owner := spec.task.network_of:
        return f"through {owner}"
    if predefined.kind_of(spec.task.networks) == predefined.HOST:
        return "on the host's network"
    if node.description.feature_level < GUARDED_RESTORES.level:
        return f"at its own addresses and host ports, as node {node_name(node)} runs an older release"
    if sidecars := sorted(each.name for each in sidecar_services(view, spec.name) if not each.stopped):
        return f"from its sidecar {listed(sidecars)}"
    return ""


def older_manager_warnings(view: View, volume_count: int) -> Iterator[str]:
    """Warn if the cluster cannot yet record that a restore is unfinished."""
    if volume_count > 1 and cluster_level(view.all(Cluster)) < GUARDED_RESTORES.level:
        yield (
            "a manager runs an older release, so the service could start on partly restored volumes; if this command "
            "is interrupted, run it again before you start the service"
        )


def older_node_warnings(spec: ServiceSpec, node: Node, *, by_command: bool) -> Iterator[str]:
    """Warn of what a node of an earlier release does not do when it loads a dump into a server."""
    if node.description.feature_level >= CHECKED_LOADS.level or database_server(spec) is None:
        return
    older = f"node {node_name(node)} runs an older release"
    if by_command:
        yield (
            f"{older}, which does not wait for the image's first start; if the load fails, upgrade it, or give "
            f"{spec.name} a health check that passes only for the real server"
        )
    else:
        yield f"{older}, which does not check that the password of {spec.name} still logs in; check its applications"


def overwrite_warnings(spec: ServiceSpec, *, has_volumes: bool) -> Iterator[str]:
    """Warn if a dump is loaded over data that no node keeps. `has_volumes`: the dump covers named local volumes."""
    sources = [
        each.source
        for each in spec.task.container.mounts
        if each.source and not each.read_only and each not in saved_mounts(spec) and _is_covered(spec, each)
    ]
    if sources or not has_volumes:
        where = f"in {listed(sources)}" if sources else f"of {spec.name}"
        yield f"the dump is loaded over the current data {where}, which is not kept; this cannot be undone"


def _is_covered(spec: ServiceSpec, mount: Mount) -> bool:
    """Tell whether the dump would cover files of a mount, if that were a named local volume."""
    container = replace(spec.task.container, mounts=(Mount(MountKind.VOLUME, "any", target=mount.target),))
    return bool(dumped_files(replace(spec, task=replace(spec.task, container=container)), "any"))
