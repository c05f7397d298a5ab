"""Prints tasks, for `service ps` and `node ps`."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any

from click import echo

from covey.client.cluster import ClusterClient
from covey.errors import Refused
from covey.model.names import node_name
from covey.model.objects import Revision, Task
from covey.model.specs import PortConfig
from covey.wording import tasks as show
from covey.wording import text
from covey.wording.text import enum_text

from .app import SomeFailedError, print_error, print_notes
from .options import matches_filters
from .show.docker_fields import TASK_HEADERS, task_fields
from .show.jsonable import json_array
from .show.templates import ListTemplate


async def print_tasks_of(
    cluster: ClusterClient,
    targets: Iterable[str],
    tasks_of: Callable[[str], Awaitable[Sequence[Task]]],
    **options: Any,
) -> None:
    """Print the tasks of several services or nodes, each task once. Targets that do not exist are skipped."""
    found: dict[str, Task] = {}
    failed = []
    for target in targets:
        try:
            found.update({task.id: task for task in await tasks_of(target)})
        except Refused as error:
            failed.append(error)
    if found or not failed:
        await print_tasks(cluster, list(found.values()), **options)
    for refusal in failed:
        print_error(refusal)
    if failed:
        raise SomeFailedError


async def print_tasks(
    cluster: ClusterClient,
    tasks: Sequence[Task],
    *,
    now_ns: int,
    filters: tuple[tuple[str, str], ...],
    form: str | ListTemplate,
    quiet: bool,
    no_trunc: bool,
    no_resolve: bool,
) -> None:
    """Print tasks as a table, as JSON, or their ids."""
    services = await cluster.services()
    service_names = show.service_names(services, by_id=no_resolve)
    node_names = {} if no_resolve else {node.id: node_name(node) for node in await cluster.nodes()}
    shown = [
        task
        for task in show.newest_first(tasks, service_names)
        if matches_filters(
            filters,
            {
                "id": task.id.startswith,
                "name": show.task_name(task, service_names).startswith,
                "node": lambda name, task=task: name in (task.node_id, node_names.get(task.node_id)),
                "desired-state": lambda state, task=task: state == enum_text(task.desired_state),
            },
        )
    ]
    if quiet and not isinstance(form, ListTemplate):
        echo("".join(f"{task.id}\n" for task in shown), nl=False)
        return
    revisions = await _revisions(cluster, {task.service_id for task in shown})
    chosen = {item.revision.id: item.service.ports for item in services}
    ports = {task.id: show.own_ports(task, revisions, chosen) for task in shown}
    if form == "json":
        echo(json_array([_entry(task, service_names, node_names, ports) for task in shown]))
        return
    images = {id: revision.spec.task.container.image for id, revision in revisions.items()}
    lines = show.rows(shown, service_names, images, node_names, ports, now_ns, no_trunc)
    if isinstance(form, ListTemplate):
        fields = [task_fields(line, indented=form.has_headers) for line in lines]
        echo(form.render(fields, TASK_HEADERS), nl=False)
    else:
        echo(text.table(show.HEADERS, lines))
        ids = {task.service_id for task in shown}
        held = (item.service for item in services if item.service.hold and item.service.id in ids)
        print_notes([f"what was deployed for {each.name} {each.update_status.message}" for each in held])
        own = (item for item in services if item.service.id in ids)
        print_notes(note for item in own for note in (*item.awaited_data, *item.left_data))


async def _revisions(cluster: ClusterClient, service_ids: Iterable[str]) -> dict[str, Revision]:
    """Return the revisions of services, because a task may run an older one than the current one."""
    return {revision.id: revision for id in service_ids for revision in await cluster.revisions(id)}


def _entry(
    task: Task,
    services: Mapping[str, show.ServiceName],
    nodes: Mapping[str, str],
    ports: Mapping[str, Sequence[PortConfig]],
) -> dict[str, object]:
    return {
        "name": show.task_name(task, services),
        "node": nodes.get(task.node_id, ""),
        "ports": ports[task.id],
        "task": task,
    }
