"""The rules `cannot-share`, `second-server` and `anonymous-data`, which are mostly about databases."""

from collections.abc import Collection, Iterator

from covey.derived.bindings import split_names
from covey.derived.database_servers import OWN_VOLUMES
from covey.derived.database_volumes import kept_server, unnamed_data
from covey.model.binding_owners import owning_slot
from covey.model.objects import Node, Revision, Service, Storage, Task, Volume
from covey.model.project_data import is_kept, kept_volumes
from covey.model.risks import Risk, RiskKind
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import Availability, TaskState
from covey.model.storage import is_on_file_server, may_hold_data, storage_of, storage_text
from covey.model.updates.stable_revision import current_revision
from covey.model.updates.task_changes import needs_new_tasks
from covey.model.volume_sharing import SEPARATE, USE_SEPARATE, most_replicas, spreading_rule
from covey.model.volumes import is_common, is_folder, local_mounts
from covey.wording.unnamed_data import unnamed_data_text
from manager.store.draft import Draft
from manager.store.view import BY_NAME, BY_NODE, BY_VOLUME, View
from manager.volumes.homes import Indexed, allowed_nodes, satisfied

from .comparison import Comparison, Side, is_written, volume_text


def cannot_share(change: Comparison) -> Iterator[Risk]:
    """Yield the local names that a change gives more replicas than can have them."""
    side, count = change.new, most_replicas(change.new.spec)
    known = {e.source: most_replicas(change.old.spec) for e, _ in _unshared(change.old)} if change.old else {}
    for mount, why in _unshared(side):
        slots = {owning_slot(each) for each in side.bindings if each.name == mount.source} - {None}
        # Replicas that begin with a folder on each node, as those of Galera do, split nothing.
        begins = is_folder(mount.source) and not (slots and change.old)
        if count > max(len(slots), known.get(mount.source, 1)) and not begins:
            storage = storage_of(mount, mount.source) or Storage(mount.source)
            text = (
                f"service {change.name}: {count} replicas cannot share {storage_text(storage)}, because {why}"
            )
            yield Risk(RiskKind.CANNOT_SHARE, change.name, mount.target, f"{mount.source} {count}", text)


def _unshared(side: Side) -> Iterator[tuple[Mount, str]]:
    """Yield the mounts that all replicas would write to, each with what prevents that, and the remedy."""
    spec, kind = side.spec, side.spec.mode.kind
    if (
        kind.job
        or kind.everywhere
        or most_replicas(spec) < 2
        or spec.task.placement.volume_sharing == SEPARATE
    ):
        return
    of_server, rule = _server_mounts(side), spreading_rule(spec)
    written = [each for each in local_mounts(spec) if is_common(each) and not each.read_only]
    for mount in (*of_server, *(each for each in written if each not in of_server)):
        if _is_remote(side, mount):
            continue
        if mount in of_server:
            yield mount, f"each database server needs files of its own; {OWN_VOLUMES}, or {USE_SEPARATE}"
        elif rule:
            yield mount, f"{rule} keeps them off its node; use a volume on a file server, or {USE_SEPARATE}"
        elif split := sorted(split_names(Indexed(side.view), spec)):  # that keeps them on several nodes
            name = mount.source if mount.source in split else split[0]
            choose = f"choose one of them (covey volume inspect {name})"
            of = "" if name == mount.source else f" of volume {name}"
            yield mount, f"they have separate copies{of} already; {choose}, or {USE_SEPARATE}"


def _server_mounts(side: Side) -> list[Mount]:
    """List the mounts with the files of a database server that have the same source in all replicas."""
    mounts = filter(is_common, side.server.mounts if side.server and not side.spec.mode.kind.job else ())
    return [
        each
        for each in mounts
        if may_hold_data(each) and all(may_hold_data(each, e) for e in _with(side, each))
    ]


def _with(side: Side, mount: Mount) -> Iterator[Task]:
    """Yield the tasks that have a mount. What a node has seen at its target in others was seen of something else."""
    return (each for each in side.tasks if mount in _spec_of(side.view, each).task.container.mounts)


def _spec_of(view: View, task: Task) -> ServiceSpec:
    revision = view.get(Revision, task.revision_id)
    return ServiceSpec() if revision is None else revision.spec


def _is_remote(side: Side, mount: Mount) -> bool:
    storage = storage_of(mount, mount.source)
    is_known = any(each.is_remote for each in side.view.find(Volume, BY_VOLUME, mount.source))
    return (
        bool(storage and storage.server)
        or is_known
        or any(is_on_file_server(mount, e) for e in _with(side, mount))
    )


def second_server(change: Comparison) -> Iterator[Risk]:
    """Yield the files on a file server to which a change brings another database server."""
    side, name = change.new, change.name
    for mount in (each for each in _server_mounts(side) if _is_remote(side, each)):
        storage = storage_of(mount, mount.source)
        assert storage is not None, "it may hold data"
        count, had = _servers(side, storage), _present_servers(change.old, storage) if change.old else 0
        if count <= had:
            continue
        harm = f"{storage_text(storage)}, and two servers on the same files corrupt them"
        if count > 1:
            text = f"service {name}: its replicas would share {harm}; {OWN_VOLUMES}"
            yield Risk(RiskKind.SECOND_SERVER, name, mount.target, f"{mount.source} {count}", text)
        for other in (each for each in side.view.all(Service) if each.id != side.service.id):
            if _present_servers(Side(side.view, other, current_revision(side.view, other).spec), storage):
                stop = f"first run `covey service stop {other.name}`"
                stop = "wait until that has ended" if other.pending_delete or other.stopped else stop
                text = f"service {name}: {other.name} also runs a database server on {harm}; {stop}"
                yield Risk(RiskKind.SECOND_SERVER, name, mount.target, f"{mount.source} {other.name}", text)


def _serves(side: Side, storage: Storage) -> bool:
    mounts = _server_mounts(side) if side.spec.task.container.mounts else ()
    return any(storage_of(each, each.source) == storage for each in mounts)


def _servers(side: Side, storage: Storage) -> int:
    """Count the servers that a spec asks for on these files."""
    service, spec = side.service, side.spec
    if service.stopped or service.pending_delete or service.ended or not _serves(side, storage):
        return 0
    return len(allowed_nodes(side.view, spec)) if spec.mode.kind.everywhere else most_replicas(spec)


def _present_servers(side: Side, storage: Storage) -> int:
    """Also count those that an update or a removal has yet to end."""
    running = [each for each in side.tasks if each.node_id and not each.status.state.terminal]
    sides = {each.revision_id: Side(side.view, side.service, _spec_of(side.view, each)) for each in running}
    serving = {id for id, each in sides.items() if _serves(each, storage)}
    return max(
        _servers(side, storage), len({(e.slot, e.node_id) for e in running if e.revision_id in serving})
    )


def anonymous_data(change: Comparison) -> Iterator[Risk]:
    """Yield the risk of replacing a database's task whose files are in a volume without a name."""
    old, new = change.old, change.new
    if old is None or old.server is None:
        return
    # The names that the change gives show where the image has volumes, if a spec alone does not.
    declared = kept_volumes(new.spec).keys() - kept_volumes(old.spec).keys()
    paths = unnamed_data(old.spec, declared) or unnamed_data(old.spec)
    replaces = needs_new_tasks(old.spec, new.spec) or old.spec.task.force_update != new.spec.task.force_update
    allowed = allowed_nodes(new.view, new.spec) if paths else frozenset[str]()
    for task in filter(_has_run, old.tasks if paths else ()):
        is_alike = not needs_new_tasks(_spec_of(old.view, task), old.spec)
        if is_alike and (replaces or task.node_id not in allowed):
            yield _unnamed_risk(old.view, old.spec, task, paths[0])
            return


def drained_data(draft: Draft) -> Iterator[Risk]:
    """Yield the same risk for the tasks that leave a changed node."""
    for change in draft.changes():
        before, node = change.before, change.after
        if not (isinstance(before, Node) and isinstance(node, Node)):
            continue
        drains = (
            node.spec.availability is Availability.DRAIN
            and before.spec.availability is not Availability.DRAIN
        )
        for task in filter(_has_run, draft.find(Task, BY_NODE, node.id)):
            spec, service = _spec_of(draft, task), draft.get(Service, task.service_id)
            if service and not needs_new_tasks(spec, current := current_revision(draft, service).spec):
                spec = current
            wanted = spec.task.placement.constraints
            leaves = drains or satisfied(wanted, before) == wanted != satisfied(wanted, node)
            if leaves and service and (paths := unnamed_data(spec)) and Side(draft, service, spec).server:
                yield _unnamed_risk(draft, spec, task, paths[0])


def renamed_database(draft: Draft, removed_later: Collection[str]) -> Iterator[Risk]:
    """Yield the anonymous volumes of a removed database, if the change creates another such server with new ones."""
    later = (
        each
        for name in sorted(removed_later)
        for each in draft.base.find(Service, BY_NAME, BY_NAME.value(name))
    )
    removed = [Side(draft.base, each, current_revision(draft.base, each).spec) for each in later]
    created = dict[str, str]()
    for change in draft.changes():
        match change.before, change.after:
            case None, Service() as new if kept_volumes(spec := current_revision(draft, new).spec):
                created[kept_server(spec)] = new.name
            case Service(pending_delete=False) as old, Service(pending_delete=True):
                removed.append(Side(draft.base, old, current_revision(draft.base, old).spec))
            case _:
                pass
    for side in (each for each in removed if (title := kept_server(each.spec)) and title in created):
        name = created[kept_server(side.spec)]
        kept = (
            (want.mounts[0].target, e)
            for _, want in side.wants
            if is_kept(want.mounts[0])
            for e in want.volumes
        )
        for path, volume in (each for each in kept if is_written(side.view, each[1])):
            text = (
                f"service {name} starts with an empty database, and {side.spec.name} is removed, whose database is in "
                f"{volume_text(side.view, volume)}; if you have renamed the service, mount that volume at {path}, as "
                "an external one"
            )
            yield Risk(RiskKind.ANONYMOUS_DATA, name, path, volume.name, text)


def _has_run(task: Task) -> bool:
    return task.desired_state.wants_up and task.status.state is TaskState.RUNNING


def _unnamed_risk(view: View, spec: ServiceSpec, task: Task, path: str) -> Risk:
    return Risk(RiskKind.ANONYMOUS_DATA, spec.name, path, "", unnamed_data_text(view, spec, task, path))
