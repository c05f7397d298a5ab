"""Finds the replica that another one has to wait for, because both would write to the same files."""

from covey.derived.bindings import placed
from covey.derived.database_servers import Evidence, database_server
from covey.model.nodes.past_agents import has_detected_databases
from covey.model.objects import Node, Revision, Task
from covey.model.reasons import TaskReason
from covey.model.services.serving import is_healthy
from covey.model.states import ServiceModeKind
from covey.model.updates.stable_revision import current_revision
from covey.model.volumes import is_common, local_mounts
from manager.store.view import BY_SERVICE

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
    inspects = (node := view.get(Node, node_id)) is None or has_detected_databases(node)
    if any(is_healthy(each) and (each.status.database is not None or not inspects) for each in tasks):
        return None
    for task in sorted(tasks, key=lambda each: each.slot):
        revision = view.get(Revision, task.revision_id)
        if revision is not None and revision.restart_generation >= group.revision.restart_generation:
            return task
    return None


def only_server(group: TaskGroup) -> Task | None:
    """Return the task whose slot alone may run, if the replicas of a database would all get the same files.

    On a file server, it must certainly be a database: there, the replicas of other programs are meant to share.
    """
    view, volumes = group.view, group.volumes
    if volumes is None or volumes.spec.mode.kind is not ServiceModeKind.REPLICATED:
        return None
    spec, tasks = current_revision(view, group.service).spec, view.find(Task, BY_SERVICE, group.service.id)
    if (server := database_server(spec, tasks)) is None or server.evidence < Evidence.NAME:
        return None
    common = [
        e for e in server.mounts if is_common(e) and not any("{{" in o for o in e.volume_options.values())
    ]
    remote = [each for each in common if each in volumes.served_mounts]
    is_local = any(each in local_mounts(spec) and each not in remote for each in common)
    is_remote = server.is_certain and remote and len(remote) == len(server.mounts)
    if not (is_remote or (is_local and not volumes.has_own_volumes)):
        return None
    live = (each for each in tasks if each.desired_state.wants_up and not each.status.state.terminal)
    return min(live, key=lambda each: (not each.node_id, each.canary, each.slot), default=None)
