"""`covey service timeline`."""

import time

import click
from click import echo

from cli.app import run
from cli.options import BoundedInt, example, output_format_of_one, stale
from cli.show.jsonable import formatted
from cli.show.templates import ListTemplate
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import ServiceDetail
from covey.errors import NotFound
from covey.model.names import node_name
from covey.wording.timeline import TimelineReader, timelines_text


@click.command(epilog=example("covey service timeline web", "covey service timeline --last 1 web"))
@click.argument("target", metavar="SERVICE|TASK")
@click.option(
    "--last",
    "count",
    type=BoundedInt(1, 10**6),
    default=3,
    show_default=True,
    metavar="N",
    help="How many of a service's tasks to show, the newest first.",
)
@output_format_of_one
@stale
@click.pass_obj
def timeline(host: Host, target: str, count: int, form: str | ListTemplate) -> None:
    """Show how long each step took from the request to a running task.

    This says why a start or an update was slow, or where a task is stuck. It also shows how a task was stopped. Tasks
    that have ended are shown as long as `service ps` lists them.
    """

    async def work() -> None:
        async with connect(host) as cluster:
            detail, task_id = await _find(cluster, target)
            tasks = await cluster.tasks(service_id=detail.service.id)
            revisions = await cluster.revisions(detail.service.id)
            nodes = {node.id: node_name(node) for node in await cluster.nodes()}
            networks = {network.id: network.spec.name for network in await cluster.networks()}
        reader = TimelineReader(detail, tasks, revisions, nodes, networks)
        chosen = [task for task in tasks if task.id == task_id] if task_id else reader.newest(count)
        now_ns = time.time_ns()
        found = [reader.read(task, now_ns) for task in chosen]
        echo(formatted(form, found, lambda: timelines_text(found, now_ns) or f"{target} has no tasks"))

    run(work)


async def _find(cluster: ClusterClient, target: str) -> tuple[ServiceDetail, str]:
    """Find a service, or a task and its service. The second is the task's id."""
    try:
        return await cluster.get_service(target), ""
    except NotFound:
        explanation = await cluster.explain(target)  # it knows tasks by their ids, and as `web.3`
        return await cluster.get_service(explanation.service_id), explanation.tasks[0].task.id
