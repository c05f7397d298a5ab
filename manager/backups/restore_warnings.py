"""Says what a restore cannot close, hold back or undo."""

from collections.abc import Iterator

from msgspec.structs import replace

from covey.backups.dumped_files import dumped_files, saved_mounts
from covey.model.names import listed
from covey.model.networks import predefined
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind
from manager.scheduler.sidecars import sidecar_services
from manager.store.view import View


def open_way(view: View, spec: ServiceSpec) -> str:
    """Say how clients can reach a service's task while it awaits a dump; empty if they cannot."""
    if owner := spec.task.network_of:
        return f"through {owner}"
    if predefined.kind_of(spec.task.networks) == predefined.HOST:
        return "on the host's network"
    if sidecars := sorted(each.name for each in sidecar_services(view, spec.name) if not each.stopped):
        return f"from its sidecar {listed(sidecars)}"
    return ""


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
