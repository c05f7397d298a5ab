"""Finds the replica that another one has to wait for, because both would write to the same files."""

from covey.derived.database_servers import database_server
from covey.model.objects import Revision, Task, VolumeLocation
from covey.model.reasons import TaskReason
from covey.model.services.serving import is_healthy
from covey.model.states import ServiceModeKind
from covey.model.updates.stable_revision import current_revision
from covey.model.volumes import is_common, is_in_memory, is_shared, mounted_type
from manager.store.view import BY_SERVICE, BY_VOLUME
from manager.volumes.sharing import detects_databases, placed

from .task_group import TaskGroup


def starting_replica(group: TaskGroup, node_id: str) -> Task | None:
    """Return the first replica on a node, unless one serves there already.

    It may be filling the volume, and only afterwards can its node tell whether it is a database. Tasks of older revisions
    are not waited for, because an update may be the fix for them. Without `--volume-sharing`, the wait also ends once a
    replica has failed its health check, which may need the other replicas.
    """
    view = group.view
    here = [each for each in view.find(Task, BY_SERVICE, group.service.id) if each.node_id == node_id]
    statuses = (each.status for each in here if each.revision_id == group.revision.id)
    has_failed = any(each.reason == TaskReason.UNHEALTHY or each.kept_unhealthy for each in statuses)
    if has_failed and not current_revision(view, group.service).spec.task.placement.volume_sharing:
        return None
    tasks = placed(here)
    inspects = detects_databases(view, node_id)
    if any(is_healthy(each) and (each.status.database is not None or not inspects) for each in tasks):
        return None
    for task in sorted(tasks, key=lambda each: each.slot):
        revision = view.get(Revision, task.revision_id)
        if revision is not None and revision.restart_generation >= group.revision.restart_generation:
            return task
    return None


def only_server(group: TaskGroup) -> Task | None:
    """Return the task whose slot alone may run, if the service is certainly a database that is on a file server.

    Agents keep two servers from a local volume, but cannot see those on other nodes.
    """
    if not group.revision.spec.task.container.mounts:
        return None
    view, spec = group.view, current_revision(group.view, group.service).spec
    tasks = view.find(Task, BY_SERVICE, group.service.id)
    server = database_server(spec, tasks) if spec.mode.kind is ServiceModeKind.REPLICATED else None
    if server is None or not (server.is_certain and server.mounts):
        return None
    for mount in server.mounts:
        kind, copies = mounted_type(mount.volume_options), view.find(VolumeLocation, BY_VOLUME, mount.source)
        is_remote = not is_in_memory(kind) and (is_shared(kind) or any(each.shared for each in copies))
        if not (is_remote and is_common(mount)) or any(
            "{{" in each for each in mount.volume_options.values()
        ):
            return None
    live = (each for each in tasks if each.desired_state.wants_up and not each.status.state.terminal)
    return min(live, key=lambda each: (not each.node_id, each.canary, each.slot), default=None)
