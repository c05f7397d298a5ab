"""Warns of tasks that write to the same files, and of volumes that get several copies. Pure."""

from collections import defaultdict
from collections.abc import Iterator

from covey.derived.database_servers import OWN_VOLUMES, Evidence, database_server, writable_mounts
from covey.model.names import listed
from covey.model.objects import Node, Service, Task
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind, UpdateOrder
from covey.model.task_changes import needs_new_tasks
from covey.model.volume_doubts import copies_to_follow
from covey.model.volume_sharing import SEPARATE, SHARED, most_replicas, spreading_rule
from covey.model.volumes import (
    depends_on_node,
    has_members,
    is_common,
    is_in_memory,
    local_mounts,
    mounted_type,
    volume_name,
    writable_volumes,
)
from manager.store.lookup import name_of_node
from manager.store.view import BY_NAME, View
from manager.volumes.sharing import VolumeSharing, detects_databases, placed

_USE_SEPARATE = (
    "set --volume-sharing separate (x-volume-sharing in a stack file) if separate copies are intended"
)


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
    if before is not None:
        texts += _renaming_warnings(sharing, before)
    if before is not None and most_replicas(spec) <= most_replicas(before):
        known = set(_placement_warnings(view, VolumeSharing(view, service, before)))
    else:
        known = set[str]()
    texts += [each for each in _placement_warnings(view, sharing) if each not in known]
    return [f"service {spec.name}: {text}" for text in texts]


def _renaming_warnings(sharing: VolumeSharing, before: ServiceSpec) -> Iterator[str]:
    """Warn where a new, empty volume takes the place of one with data. The first replica stands for all."""
    first = Task(service_id=sharing.service.id, slot=1)

    def names(spec: ServiceSpec) -> dict[str, str]:
        mounts = (each for each in local_mounts(spec) if not (each.read_only or depends_on_node(each)))
        return {each.target: volume_name(each, spec, first, Node()) for each in mounts}

    had = names(before)
    for target, new in names(sharing.spec).items():
        old = had.get(target, new)
        if copies_to_follow(sharing.copies(old)) and not copies_to_follow(sharing.copies(new)):
            yield (
                f"{target} now uses the new volume {new}, and its data stays in volume {old}; to keep using the data, "
                f"roll back, or stop the service and copy it (covey volume backup {old} > FILE, then covey volume "
                f"restore {new} FILE)"
            )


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
        holds = "may hold" if server.evidence in (Evidence.NAME, Evidence.PATH) else "holds"
        kind = "volume" if server.mounts[0].kind is MountKind.VOLUME else "folder"
        yield (
            f"using stop-first instead of start-first: its {kind} {holds} the files of {server.title}, and two servers "
            "on the same files would corrupt them"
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
            if (others := sharing.partners(name)) and not any(each.shared for each in sharing.copies(name)):
                yield (
                    f"a global service gets a separate copy of volume {name} on each node, so not all of its tasks see "
                    f"the files of {others[0].name}; use a volume on a file server, or {_USE_SEPARATE}"
                )
    if replicas > 1 and not spec.mode.kind.job and sharing.server and not has_members(spec):
        for mount in filter(is_common, writable_volumes(spec)):
            is_local = mount.source in sharing.common or "{{" in mount.source
            if not (is_local or is_in_memory(mounted_type(mount.volume_options))):
                yield _same_files_text(spec, "on all nodes", mount.source)
    for name, writes in sharing.common.items():
        holders = {each.node_id for each in copies_to_follow(sharing.copies(name))}
        if replicas and holders and nodes and not holders & nodes and sharing.mode != SEPARATE:
            yield (
                f"its constraints exclude node {_names(view, holders)}, which has volume {name}, so new tasks may get a "
                f"separate copy; change the constraints, move the volume (covey volume move), or {_USE_SEPARATE}"
            )
        if replicas < 2 or (spec.mode.kind.job and holders):
            continue
        if writes and sharing.server and not has_members(spec):
            yield from _database_warnings(sharing, name, len(nodes))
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
        elif writes and not sharing.gathered:
            yield _separate_copies_text(sharing, name)


def _separate_copies_text(sharing: VolumeSharing, name: str) -> str:
    spec = sharing.spec
    cause = f" ({sharing.obstacle})" if sharing.obstacle else ""
    cannot_share = sharing.server or has_members(spec) or spreading_rule(spec) or sharing.spreading_partner()
    gather = "" if cannot_share else "set --volume-sharing shared to keep them on one node, "
    return (
        f"replicas on different nodes get separate copies of volume {name}, which are not synchronized{cause}; "
        f"{gather}use a volume on a file server, or {_USE_SEPARATE}"
    )


def _database_warnings(sharing: VolumeSharing, name: str, nodes: int) -> Iterator[str]:
    spec = sharing.spec
    if sharing.mode != SEPARATE and nodes > 1:
        yield (
            f"replicas of a database get separate copies of volume {name} on different nodes, which are not "
            f"synchronized; {OWN_VOLUMES}, or {_USE_SEPARATE}"
        )
    if most_replicas(spec) > nodes and spec.task.placement.max_replicas_per_node != 1:
        yield _same_files_text(spec, "on the same node", name)


def _same_files_text(spec: ServiceSpec, where: str, name: str) -> str:
    server = database_server(spec)
    waits = server and server.is_certain and name in {each.source for each in server.mounts}
    outcome = "only one of them starts" if waits else "can corrupt a database in it"
    return f"replicas {where} share volume {name}, and {outcome}; {OWN_VOLUMES}"


def sharing_notes(view: View, service: Service) -> list[str]:
    """Say which running tasks have the files of one database, and which shared volumes have several copies in use."""
    sharing = VolumeSharing(view, service)
    if service.update_status.state.unfinished or not sharing.common:
        return []
    tasks, servers = placed(sharing.tasks), defaultdict[tuple[str, str], set[int]](set)
    if len({each.source for each in writable_volumes(sharing.spec)}) == sum(sharing.common.values()):
        for task in tasks:
            if task.status.database:
                servers[task.node_id, task.status.database].add(task.slot)
    texts = [
        f"{len(slots)} replicas on node {name_of_node(view, node_id)} write to the same files of {database}, which can "
        f"corrupt them; {OWN_VOLUMES}"
        for (node_id, database), slots in sorted(servers.items())
        if len(slots) > 1
    ]
    for name in sharing.wanted:
        others = {each.name for each in sharing.partners(name)}
        nodes = {
            each.node_id for each in sharing.copies(name) if any(c.service in others for c in each.claims)
        }
        own = {task.node_id for task in tasks}
        if len(own) > 1 or (own and nodes and not own & nodes):
            remedy = f"merge their files and choose one (covey volume use {name} --node NODE --from NODE)"
            if sharing.server and sharing.common[name] and not has_members(sharing.spec):
                remedy = OWN_VOLUMES
            elif sharing.obstacle or not (own | nodes) <= sharing.allowed_nodes:
                remedy = "use a volume on a file server"
            texts.append(
                f"volume {name} has separate copies on nodes {_names(view, own | nodes)}, which are not synchronized; "
                f"{remedy}, or {_USE_SEPARATE}"
            )
    return [f"service {service.name}: {text}" for text in texts]


def _names(view: View, node_ids: set[str]) -> str:
    return listed(sorted(name_of_node(view, id) for id in node_ids))
