"""Ends the pause of a restored cluster (`covey.model.cluster.pause`), once people confirm that it is no drill."""

import click
from click import echo

from cli.app import print_notes
from cli.terminal import is_terminal
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.retry import retry_unavailable
from covey.v1 import control_pb2 as pb
from covey.wire.services import ControlService

_QUESTION = (
    "Is the old server gone for good? If so, the new one takes over its backups, notifications and DNS records. "
    "Answer no for a drill"
)


def confirms_loss(*, by_flag: bool) -> bool:
    """Tell whether the user says that the old server is gone: by the flag, or when a terminal asks."""
    if by_flag or (is_terminal(0) and click.confirm(_QUESTION, err=True)):
        return True
    print_notes(
        [
            "without --old-server-gone this is a drill: backups, notifications and DNS records stay paused, but "
            "services and scheduled jobs do run"
        ]
    )
    return False


async def end_pause(host: Host) -> None:
    """Resume the cluster, and say what goes on now."""
    async with connect(host) as cluster:
        request = pb.ResumeClusterRequest()
        answer = await retry_unavailable(lambda: cluster.channel.call(ControlService.resume_cluster, request))
    echo(f"Resumed: {', '.join(answer.resumed)}." if answer.resumed else "Nothing is paused.")
