"""Advises on how tasks share their volumes. What would cost data is the concern of `manager.data_check`. Pure."""

from collections.abc import Iterator

from covey.derived.bindings import placed, split_names
from covey.derived.database_servers import Evidence, database_server, writable_mounts
from covey.model.binding_owners import CLUSTER
from covey.model.objects import Binding, Service, Task, Volume, binding_id
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind, UpdateOrder
from covey.model.updates.stable_revision import stable_revision
from covey.model.updates.task_changes import needs_new_tasks
from covey.model.volume_sharing import USE_SEPARATE, most_replicas
from covey.model.volumes import has_members, is_common, local_mounts, writable_volumes
from manager.store.view import BY_SERVICE, BY_VOLUME, View
from manager.volumes.homes import Indexed, allowed_nodes

from .member_notes import address_warnings


def volume_warnings(
    view: View,
    spec: ServiceSpec,
    before: ServiceSpec | None,
    *,
    force: bool = False,
    is_rollback: bool = False,
) -> list[str]:
    """Return the warnings for a change of a service from `before` to `spec`. With `force`, it replaces all tasks."""
    if not spec.task.container.mounts or spec.one_off is not None:
        return []
    replaces = before is not None and (force or needs_new_tasks(before, spec))
    overlaps = replaces and (spec.rollback if is_rollback else spec.update).order is UpdateOrder.START_FIRST
    texts = list(_order_warnings(view, spec, before, overlaps=overlaps))
    known = set(_placement_warnings(view, before) if before else ())
    texts += [each for each in _placement_warnings(view, spec) if each not in known]
    return [f"service {spec.name}: {text}" for text in (*texts, *address_warnings(view, spec))]


def _order_warnings(
    view: View, spec: ServiceSpec, before: ServiceSpec | None, *, overlaps: bool
) -> Iterator[str]:
    written = writable_volumes if writable_volumes(spec) else writable_mounts
    is_new = before is None or not (_starts_first(before) and written(before))
    if not (_starts_first(spec) and (is_new or overlaps)):
        return
    service = Indexed(view).service_named(spec.name)
    tasks = placed(view.find(Task, BY_SERVICE, service.id) if service else ())
    servers = (database_server(each, tasks) for each in (spec, before) if each and writable_mounts(spec))
    if server := next((each for each in servers if each and each.mounts), None):
        if not is_new and before and (known := database_server(before)) and known.mounts:
            return  # it was said when start-first began
        holds = "may hold" if server.evidence in (Evidence.NAME, Evidence.PATH) else "holds"
        kind = "volume" if server.mounts[0].kind is MountKind.VOLUME else "folder"
        yield (
            f"using stop-first instead of start-first: its {kind} {holds} the files of {server.title}, and two servers "
            "on the same files would corrupt them; set the order stop-first"
        )
    elif is_new and not spec.task.placement.volume_sharing and (volumes := writable_volumes(spec)):
        yield (
            f"with start-first, its old and new tasks write to volume {volumes[0].source} at the same time, unless Covey "
            "finds a database there; use stop-first, or set --volume-sharing (x-volume-sharing in a stack file) if the "
            "program allows this"
        )


def _starts_first(spec: ServiceSpec) -> bool:
    return UpdateOrder.START_FIRST in (spec.update.order, spec.rollback.order)


def _placement_warnings(view: View, spec: ServiceSpec) -> Iterator[str]:
    """Warn of the services that need several nodes, and mount a volume that another service has on one."""
    is_global, indexed = spec.mode.kind.everywhere, Indexed(view)
    if spec.task.placement.volume_sharing or not (
        is_global or (has_members(spec) and most_replicas(spec) > 1)
    ):
        return
    for mount in filter(is_common, local_mounts(spec) if len(allowed_nodes(indexed, spec)) > 1 else ()):
        name = mount.source
        specs = (stable_revision(view, each).spec for each in indexed.services_mounting(name))
        others = [e.name for e in specs if e.name != spec.name and not (e.mode.kind.everywhere or e.one_off)]
        if any(each.is_remote for each in view.find(Volume, BY_VOLUME, name)):
            continue
        if is_global and others:
            yield (
                f"a global service gets a separate copy of volume {name} on each node, so not all of its tasks see "
                f"the files of {min(others)}; use a volume on a file server, or {USE_SEPARATE}"
            )
        elif not is_global and (
            others or not mount.read_only or view.get(Binding, binding_id(CLUSTER, name))
        ):
            yield (
                f"its replicas share volume {name}, so all run on one node; to spread them, use a secret, a config or "
                "a volume on a file server"
            )


def split_notes(view: View, service: Service) -> list[str]:
    """Say which of a service's volumes are split."""
    spec, indexed = stable_revision(view, service).spec, Indexed(view)
    return [
        f"the replicas of service {service.name} have separate copies of volume {name}, which are not synchronized; "
        f"`covey cluster status` says how to choose one, or {USE_SEPARATE}"
        for name in split_names(indexed, spec)
    ]
