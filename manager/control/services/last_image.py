"""Finds out what an image's tag stood for last, for when its registry does not answer."""

from covey.images.registry import ResolvedImage
from covey.model.images import reference
from covey.model.objects import Node, Revision, Task
from covey.model.states import NodeState, TaskState
from manager.store.view import BY_SERVICE, View


def last_image(view: View, image: reference.Reference) -> ResolvedImage | None:
    """Return the newest image that a tag stood for, according to the services that use it.

    Returns None if there is none, or if no node that is ready has it: without the registry it could not run anywhere.
    """
    revisions: dict[str, list[Revision]] = {}
    for revision in view.all(Revision):
        container = revision.spec.task.container
        if container.image_digest and reference.parse(container.image) == image:
            revisions.setdefault(container.image_digest, []).append(revision)
    if not revisions:
        return None
    # Later revisions of a service copy the digest of earlier ones, so the first one with a digest tells its age.
    digest = max(revisions, key=lambda each: min(one.meta.version for one in revisions[each]))
    ids = {each.id for each in revisions[digest]}
    services = {each.service_id for each in revisions[digest]}
    tasks = (task for service_id in services for task in view.find(Task, BY_SERVICE, service_id))
    if not any(task.revision_id in ids and _has_image(view, task) for task in tasks):
        return None
    return ResolvedImage(digest, revisions[digest][0].spec.task.placement.platforms)


def _has_image(view: View, task: Task) -> bool:
    """Return whether a task's node has its image: the task runs, or it has run."""
    node = view.get(Node, task.node_id)
    if node is None or node.status.state is not NodeState.READY:
        return False
    return TaskState.READY <= task.status.state <= TaskState.RUNNING or task.status.exit_code is not None
