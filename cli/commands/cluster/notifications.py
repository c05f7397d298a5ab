"""`covey cluster test-notifications`."""

import click
from click import echo

from cli.app import OK, REFUSED, run
from cli.options import example
from covey.client.cluster import connect
from covey.client.host import Host
from covey.v1 import control_pb2 as pb
from covey.wire.services import ControlService


@click.command("test-notifications", epilog=example("covey cluster test-notifications"))
@click.pass_obj
def test_notifications(host: Host) -> int:
    """Send a test to each receiver of notifications.

    The leader sends it to the URLs in the secret that `covey cluster update --notify` has named, and calls the
    heartbeat. The exit code is 1 if one of them fails.
    """

    async def work() -> pb.TestNotificationsResponse:
        async with connect(host) as manager:
            return await manager.channel.call(
                ControlService.test_notifications, pb.TestNotificationsRequest()
            )

    results = run(work).results
    for each in results:
        echo(f"{each.receiver}: {f'failed: {each.error}' if each.error else 'delivered'}")
    return REFUSED if any(each.error for each in results) else OK
