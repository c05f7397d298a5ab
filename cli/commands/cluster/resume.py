"""`covey cluster resume`."""

import click
from click import echo

from cli.app import run
from cli.options import example
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.retry import retry_unavailable
from covey.v1 import control_pb2 as pb
from covey.wire.services import ControlService


@click.command(epilog=example("covey cluster resume"))
@click.pass_obj
def resume(host: Host) -> None:
    """Resume what is paused after a restore of the cluster.

    A restored cluster makes no scheduled backups, sends no notifications, calls no heartbeat URL and changes no DNS
    record, so that a test restore does not affect production. Run this only in the production cluster.
    """

    async def work() -> pb.ResumeClusterResponse:
        async with connect(host) as manager:
            request = pb.ResumeClusterRequest()
            return await retry_unavailable(
                lambda: manager.channel.call(ControlService.resume_cluster, request)
            )

    resumed = run(work).resumed
    echo(f"Resumed: {', '.join(resumed)}." if resumed else "Nothing is paused.")
