"""Finds the tasks that go on with the data of a secret or config after `--revoke` has deleted it."""

from collections.abc import Sequence
from typing import NamedTuple

from covey.client.cluster import ClusterClient
from covey.errors import FailedPrecondition
from covey.model.names import task_name
from covey.model.objects import Task
from covey.model.specs import files_of
from covey.model.states import TaskState


class Holder(NamedTuple):
    """A task that may have got revoked data, and its name."""

    task: Task
    name: str


async def find_holders(cluster: ClusterClient, file_id: str, newest: int) -> list[Holder]:
    """List the tasks with an older version. Call it right after the revocation: later tasks get the newest data."""
    tasks = list(filter(_may_have_data, await cluster.tasks()))
    specs = {each.revision.id: each.revision.spec for each in await cluster.services()}
    for service_id in {task.service_id for task in tasks if task.revision_id not in specs}:
        specs |= {each.id: each.spec for each in await cluster.revisions(service_id)}
    return [
        Holder(task, task_name(spec, task) if spec.one_off is None else spec.name)
        for task in tasks
        if (spec := specs.get(task.revision_id)) is not None
        and any(each.file == file_id and each.version != newest for each in files_of(spec))
    ]


async def check_gone(cluster: ClusterClient, file_name: str, holders: Sequence[Holder]) -> None:
    """Raise `FailedPrecondition` with the names of those that have not ended."""
    running = {task.id for task in await cluster.tasks() if _may_have_data(task)}
    if names := sorted(each.name for each in holders if each.task.id in running):
        raise FailedPrecondition(
            f"the old data of {file_name} is deleted, but these tasks still run with it: {', '.join(names)}; "
            "`covey service why SERVICE` says why, `covey service stop SERVICE` and `covey stop NAME` end them"
        )


def _may_have_data(task: Task) -> bool:
    return TaskState.ASSIGNED <= task.status.state <= TaskState.RUNNING
