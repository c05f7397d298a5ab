"""Advises on how tasks share their volumes. What would cost data is the concern of `manager.data_check`. Pure."""

from collections.abc import Iterator

from covey.derived.database_servers import OWN_VOLUMES, Evidence, database_server, writable_mounts
from covey.derived.replica_copies import written_copies
from covey.derived.split_volumes import MountingService, find_splits, may_split, split_words
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import Node, Revision, Service, Task, VolumeLocation
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind, UpdateOrder
from covey.model.updates.stable_revision import stable_revision
from covey.model.updates.task_changes import needs_new_tasks
from covey.model.volume_doubts import copies_to_follow
from covey.model.volume_sharing import SEPARATE, SHARED, USE_SEPARATE, most_replicas, spreading_rule
from covey.model.volumes import (
    has_members,
    local_mounts,
    writable_volumes,
)
from manager.store.lookup import name_of_node
from manager.store.view import BY_NAME, BY_SERVICE, BY_VOLUME, View
from manager.volumes.sharing import VolumeSharing, detects_databases, placed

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
    service = next(iter(view.find(Service, BY_NAME, spec.name)), Service(name=spec.name))
    sharing = VolumeSharing(view, service, spec)
    replaces = before is not None and (force or needs_new_tasks(before, spec))
    overlaps = replaces and (spec.rollback if is_rollback else spec.update).order is UpdateOrder.START_FIRST
    texts = list(_order_warnings(view, sharing, before, overlaps=overlaps))
    if before is not None and most_replicas(spec) <= most_replicas(before):
        known = set(_placement_warnings(view, VolumeSharing(view, service, before)))
    else:
        known = set[str]()
    texts += [each for each in _placement_warnings(view, sharing) if each not in known]
    return [f"service {spec.name}: {text}" for text in (*texts, *address_warnings(view, spec))]


def _order_warnings(
    view: View, sharing: VolumeSharing, before: ServiceSpec | None, *, overlaps: bool
) -> Iterator[str]:
    spec, tasks = sharing.spec, placed(sharing.tasks)
    written = writable_volumes if writable_volumes(spec) else writable_mounts
    is_new = before is None or not (_starts_first(before) and written(before))
    if not (_starts_first(spec) and (is_new or overlaps)):
        return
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
        return
    if sharing.mode or not (name := next((each.source for each in writable_volumes(spec)), "")):
        return
    if is_new:
        yield (
            f"with start-first, its old and new tasks write to volume {name} at the same time, unless Covey finds a "
            "database there; use stop-first, or set --volume-sharing (x-volume-sharing in a stack file) if the program "
            "allows this"
        )
    if old := {name_of_node(view, t.node_id) for t in tasks if not detects_databases(view, t.node_id)}:
        yield f"node {listed(sorted(old))} cannot detect a database in volume {name}; upgrade it, or use stop-first"


def _starts_first(spec: ServiceSpec) -> bool:
    return UpdateOrder.START_FIRST in (spec.update.order, spec.rollback.order)


def _placement_warnings(view: View, sharing: VolumeSharing) -> Iterator[str]:
    spec, replicas = sharing.spec, most_replicas(sharing.spec)
    nodes = sharing.allowed_nodes
    if spec.mode.kind.everywhere and len(nodes) > 1 and not sharing.mode:
        for name in (each.source for each in local_mounts(spec) if "{{" not in each.source):
            is_shared = any(each.shared for each in sharing.copies(name))
            if (others := sharing.partners(name)) and not (is_shared or _is_checked(sharing, name)):
                yield (
                    f"a global service gets a separate copy of volume {name} on each node, so not all of its tasks see "
                    f"the files of {others[0].name}; use a volume on a file server, or {USE_SEPARATE}"
                )
    for name, writes in sharing.common.items():
        holders = {each.node_id for each in copies_to_follow(sharing.copies(name))}
        is_checked = sharing.server or any(
            c.service == spec.name for e in sharing.copies(name) for c in e.claims
        )
        if replicas and holders and not (holders & nodes or is_checked or sharing.mode == SEPARATE):
            yield (
                f"its constraints exclude node {_names(view, holders)}, which has volume {name}, so new tasks may get a "
                f"separate copy; change the constraints, move the volume (covey volume move), or {USE_SEPARATE}"
            )
        if replicas < 2 or (spec.mode.kind.job and holders):
            continue
        if writes and sharing.server and not has_members(spec):
            if replicas > len(nodes) and spec.task.placement.max_replicas_per_node != 1:
                yield f"replicas on the same node share volume {name}, so only one of them can run; {OWN_VOLUMES}"
        elif name in sharing.gathered and sharing.mode == SHARED and (rule := spreading_rule(spec)):
            yield f"--volume-sharing shared keeps all replicas on one node, but {rule} prevents that; remove one of them"
        elif sharing.mode or len(nodes) < 2:
            continue
        elif name in sharing.gathered:
            yield (
                f"volume {name} is also mounted by {listed([each.name for each in sharing.partners(name)])}, so new "
                "replicas run on its node, and depend on that one node; set --volume-sharing shared (x-volume-sharing "
                "in a stack file) to confirm this, or use a volume on a file server to spread them"
            )
        elif not writes and has_members(spec) and name in sharing.wanted:
            yield (
                f"new replicas follow volume {name}, which they only read, so all may run on one node; to spread them, "
                "use a secret, a config or a volume on a file server"
            )
        elif writes and not sharing.gathered and not _is_checked(sharing, name):
            yield _separate_copies_text(sharing, name)


def _is_checked(sharing: VolumeSharing, name: str) -> bool:
    """Tell whether the service has written to a volume, so that the check for data reports a second copy."""
    return bool(written_copies(sharing.spec.name, sharing.copies(name)))


def _separate_copies_text(sharing: VolumeSharing, name: str) -> str:
    spec = sharing.spec
    cause = f" ({sharing.obstacle})" if sharing.obstacle else ""
    cannot_share = sharing.server or has_members(spec) or spreading_rule(spec) or sharing.spreading_partner()
    gather = "" if cannot_share else "set --volume-sharing shared to keep them on one node, "
    return (
        f"replicas on different nodes get separate copies of volume {name}, which are not synchronized{cause}; "
        f"{gather}use a volume on a file server, or {USE_SEPARATE}"
    )


def sharing_notes(view: View, service: Service) -> list[str]:
    """Say which of a service's volumes and folders are split, as the cluster's problems do."""
    spec = stable_revision(view, service).spec
    if not may_split(service, spec):
        return []
    names = {each.source for each in spec.task.container.mounts}
    ids = {service.id, *(each.service_id for name in names for each in view.find(Revision, BY_VOLUME, name))}
    specs = (
        (each, stable_revision(view, each).spec) for id in sorted(ids) if (each := view.get(Service, id))
    )
    users = (
        MountingService(s, each, view.find(Task, BY_SERVICE, s.id)) for s, each in specs if may_split(s, each)
    )
    shared = {name for name in names if any(e.shared for e in view.find(VolumeLocation, BY_VOLUME, name))}
    own = (each for each in find_splits(users, shared) if any(u.service.id == service.id for u in each.users))
    return ["; ".join(split_words(each, NodeNames(view.all(Node)))) for each in own]


def _names(view: View, node_ids: set[str]) -> str:
    return listed(sorted(name_of_node(view, id) for id in node_ids))
