"""`covey cluster resume`."""

import click

from cli.app import run
from cli.options import example
from cli.recovery.pause import end_pause
from covey.client.host import Host


@click.command(epilog=example("covey cluster resume"))
@click.pass_obj
def resume(host: Host) -> None:
    """Resume what is paused after a restore of the cluster.

    A restored cluster makes no scheduled backups, sends no notifications, calls no heartbeat URL and changes no DNS
    record, so that a test restore does not affect production. Run this only in the production cluster.
    """
    run(lambda: end_pause(host))
