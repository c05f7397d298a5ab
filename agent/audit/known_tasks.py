"""What the agent knows of its tasks, as far as audits need it."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from agent.runtime.runtime import ContainerState, ObservedContainer
from agent.tasks.lifecycle import ContainerPhase, Goal
from agent.tasks.task_record import TaskRecord
from covey.io.netns import PinnedProcess
from covey.model.cluster_images import image_reference
from covey.model.objects import Revision

NONE: Mapping[str, Revision] = {}


@dataclass(frozen=True, slots=True)
class KnownTasks:
    """Ids of tasks.

    - `tasks`: all tasks that this node still has something of.
    - `with_container`: those that have a container.
    - `in_progress`: those for which an action is under way. What they should have is not settled yet.
    - `assigned`: those that the managers have not removed.
    - `with_network`: those with a network namespace of their own.

    `images` are the ids and references of the images in use.
    """

    tasks: frozenset[str] = frozenset()
    with_container: frozenset[str] = frozenset()
    in_progress: frozenset[str] = frozenset()
    assigned: frozenset[str] = frozenset()
    images: frozenset[str] = frozenset()
    with_network: frozenset[str] = frozenset()


def known_tasks(records: Iterable[TaskRecord], revisions: Mapping[str, Revision] = NONE) -> KnownTasks:
    """Read the records of the tasks. The `revisions` give image references: after a restart no record has an image id."""
    each = tuple(records)
    return KnownTasks(
        tasks=frozenset(r.task.id for r in each),
        with_container=frozenset(r.task.id for r in each if r.container is not ContainerPhase.ABSENT),
        in_progress=frozenset(r.task.id for r in each if r.action is not None),
        assigned=frozenset(r.task.id for r in each if r.goal is not Goal.REMOVE),
        images=frozenset(_images(each, revisions)),
        with_network=frozenset(r.task.id for r in each if r.has_own_network),
    )


def container_processes(observed: Iterable[ObservedContainer]) -> dict[str, PinnedProcess]:
    """The first process of each container that has not ended, by task id."""
    return {
        each.id: PinnedProcess(each.pid, each.began)
        for each in observed
        if each.state is not ContainerState.EXITED and each.pid
    }


def _images(records: Iterable[TaskRecord], revisions: Mapping[str, Revision]) -> Iterator[str]:
    for record in records:
        yield from images_of(record, revisions)


def images_of(record: TaskRecord, revisions: Mapping[str, Revision]) -> Iterator[str]:
    """Yield the id and the reference of a task's image, as far as they are known."""
    if record.image is not None:
        yield record.image.id
    if record.one_off is not None and record.one_off.image is not None:
        yield record.one_off.image.id
    if record.task.revision_id in revisions:
        yield image_reference(revisions[record.task.revision_id].spec.task.container)
