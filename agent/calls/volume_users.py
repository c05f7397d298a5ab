"""Finds the tasks that use the volumes of this node, and the volumes that are kept without any."""

# shell: asks the runtime for its containers

from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from agent.runtime.runtime import ContainerState
from agent.tasks.lifecycle import ContainerPhase, Goal
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.one_offs import runs_by_owner
from agent.tasks.task_record import TaskRecord
from agent.volumes.node_volumes import volume_names
from covey.derived.database_servers import UNNAMED, database_server
from covey.errors import CoveyError
from covey.model.names import task_name
from covey.model.objects import Node
from covey.model.reasons import TaskReason
from covey.model.volumes import volume_name
from covey.v1.volumes_pb2 import VolumeUser

from .node_parts import NodeParts

Users = Mapping[str, Sequence[VolumeUser]]
"""Who uses each volume, by its name."""


async def volume_users(node: NodeParts) -> Users:
    """Find the tasks that use volumes: those with a container, those that will get one, and stopped one-off tasks."""
    found = dict[str, list[VolumeUser]]()
    with_container = set[str]()
    for container in await node.runtime.list():
        with_container.add(container.id)
        ended = container.state is ContainerState.EXITED
        for name in container.volumes:
            user = VolumeUser(task_id=container.id, task_name=_name(node.tasks, container.id), ended=ended)
            found.setdefault(name, []).append(user)
    for record in node.tasks.records.values():
        if record.task.id in with_container or record.status.state.terminal:
            continue
        # One that waits for a lost volume must not keep a restore away.
        is_lost = record.status.reason == TaskReason.VOLUME_LOST
        waits = is_lost or record.status.reason == TaskReason.AWAITS_MOUNT
        for name in _future_volumes(node.tasks, record):
            user = VolumeUser(
                task_id=record.task.id,
                task_name=_name(node.tasks, record.task.id),
                ended=is_lost,
                waits=waits,
            )
            found.setdefault(name, []).append(user)
    runs = runs_by_owner(node.tasks.records.values())
    for owner_id, kept in node.runtime.kept.containers.items():
        ids = [each.task.id for each in runs.get(owner_id, ())] or [owner_id]
        for name in kept.volumes:
            if not any(each.task_id in ids for each in found.setdefault(name, [])):
                found[name].append(
                    VolumeUser(task_id=ids[-1], task_name=_name(node.tasks, ids[-1]), ended=True)
                )
    return found


def is_declared_database(tasks: NodeTasks, name: str) -> bool:
    """Tell whether a volume has the files of a live server that only `--volume-sharing exclusive` declares."""
    node = next(iter(tasks.assignments.nodes.values()), Node())
    for record in tasks.records.values():
        if record.status.state.terminal or (revision := tasks.revision_of(record)) is None:
            continue
        spec, task = revision.spec, replace(record.task, status=record.status)
        server = database_server(spec, [task])
        mounts = server.mounts if server and server.title == UNNAMED else ()
        if any(volume_name(each, spec, task, node) == name for each in mounts):
            return True
    return False


def one_offs_among(tasks: NodeTasks, users: Sequence[VolumeUser]) -> Sequence[str]:
    """Name the one-off tasks among `users` that were not removed. Unlike the tasks of services, they can start again."""
    ids, names = {each.task_id for each in users}, list[str]()
    for owner_id, runs in runs_by_owner(tasks.records.values()).items():
        if any(each.task.id in ids for each in runs) and any(each.goal is not Goal.REMOVE for each in runs):
            revision = tasks.revision_of(runs[-1])
            names.append(revision.spec.name if revision else owner_id)
    return sorted(names)


def kept_volumes(node: NodeParts, names: Collection[str]) -> Mapping[str, str]:
    """Select the volumes that no prune removes, even if no task uses them, each with the reason."""
    return node.kept_volumes().among(names, next(iter(node.tasks.assignments.nodes.values()), Node()))


def _future_volumes(tasks: NodeTasks, record: TaskRecord) -> Sequence[str]:
    """The volumes of a task that has no container yet."""
    if record.container is not ContainerPhase.ABSENT:
        return ()
    try:
        revision = tasks.assignments.expanded_revision(record.task)
    except CoveyError:  # then no container can be created, either
        return ()
    return volume_names(revision.spec.task.container.mounts)


def _name(tasks: NodeTasks, task_id: str) -> str:
    record = tasks.records.get(task_id)
    revision = record and tasks.revision_of(record)
    return task_name(revision.spec, record.task) if record and revision else task_id
