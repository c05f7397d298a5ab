"""The command `covey dashboard`."""

import click

from covey.client.host import Host
from covey.io.collector import resume_collections


@click.command(
    epilog="\b\nExamples:\n  covey dashboard\n  covey -H ssh://root@m1 dashboard --read-only --port 8900"
)
@click.option(
    "-p",
    "--port",
    type=click.IntRange(0, 65535),
    default=0,
    help="Port on 127.0.0.1 to listen on. [default: a free one]",
)
@click.option("--read-only", is_flag=True, help="Disable all actions that change the cluster.")
@click.option(
    "--name",
    default="",
    help="Name of the cluster in the menu and the browser tab. [default: the manager's name, "
    "and the start of the cluster's id]",
)
@click.pass_obj
def dashboard(host: Host, port: int, read_only: bool, name: str) -> None:
    """Show the cluster in a browser, until the command is interrupted.

    It listens on this machine's loopback only, and prints its URL. Whoever has the URL and can reach that port has your
    rights in the dashboard; each run has a new one.
    """
    import asyncio  # here, because `covey --help` imports this module

    from .server import serve

    def announce(url: str) -> None:
        click.echo(
            "Open this URL in a browser on this machine, and keep it to yourself. Press Ctrl-C to stop.",
            err=True,
        )
        click.echo(url)

    resume_collections()
    asyncio.run(serve(host, port, read_only=read_only, name=name, announce=announce))
