"""Tells which tasks of a node have which volumes."""

from collections.abc import Iterator

from covey.model.objects import Node, Revision, Task
from covey.model.states import TaskState
from covey.model.volumes import local_mounts, volume_name
from manager.store.view import BY_NODE, View


def mounted_volumes(view: View, node: Node) -> Iterator[tuple[str, Task]]:
    """Yield the names of the local volumes that tasks of a node have or will have, each with its task."""
    for task in view.find(Task, BY_NODE, node.id):
        revision = view.get(Revision, task.revision_id)
        if revision is not None and TaskState.ASSIGNED <= task.status.state < TaskState.COMPLETE:
            for mount in local_mounts(revision.spec):
                yield volume_name(mount, revision.spec, task, node), task
