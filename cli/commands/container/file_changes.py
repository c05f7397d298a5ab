"""`covey diff`: the files that a container has changed."""

import click

from cli.app import run
from cli.find_task import find_task
from cli.options import example
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.node_calls import call_node
from covey.v1.containers_pb2 import ListFileChanges
from covey.v1.node_calls_pb2 import NodeCallRequest


@click.command(epilog=example("covey diff demo", "covey diff web.2"))
@click.argument("target", metavar="TASK")
@click.pass_obj
def diff(host: Host, target: str) -> None:
    """List the files that a container has added (A), changed (C) or deleted (D).

    Those in volumes are not listed.
    """

    async def work() -> None:
        async with connect(host) as cluster:
            task = await find_task(cluster, target, ended=True)
            request = NodeCallRequest(task_id=task.id, list_file_changes=ListFileChanges())
            async with call_node(cluster.channel, request) as call:
                async for response in call.responses:
                    for each in response.file_changes.changes:
                        click.echo(
                            f"{'CAD'[each.kind]} {each.path if each.path.isprintable() else ascii(each.path)}"
                        )

    run(work)
