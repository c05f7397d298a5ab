"""`covey port-forward`."""

import asyncio
from collections.abc import Sequence
from contextlib import AsyncExitStack

import click

from cli.app import run
from cli.options import ParsedType, example
from cli.port_forwarder import ForwardedPort, PortForwarder
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.errors import InvalidArgument


def parse_ports(text: str) -> ForwardedPort:
    """Parse `PORT`, `LOCAL:PORT` or `:PORT`, as kubectl writes them."""
    local, colon, remote = text.rpartition(":")
    numbers = [part for part in (remote, local) if part]
    if not remote or not all(
        part.isdecimal() and len(part) < 6 and 0 < int(part) < 65536 for part in numbers
    ):
        raise InvalidArgument(
            f"{text!r} is not a port; write PORT, LOCAL:PORT, or :PORT for any free local one"
        )
    return ForwardedPort(int(local or 0) if colon else int(remote), int(remote))


@click.command(epilog=example("covey port-forward db 5432", "covey port-forward web.1 8080:80 :9090"))
@click.argument("target", metavar="TASK")
@click.argument(
    "ports", nargs=-1, required=True, type=ParsedType("ports", parse_ports), metavar="[LOCAL:]PORT..."
)
@click.option(
    "--address",
    "addresses",
    multiple=True,
    help="Listen on this address of this machine, 0.0.0.0 for all. Anyone who can connect to "
    "it can reach the task. [default: loopback]",
)
@click.pass_obj
def port_forward(host: Host, target: str, ports: Sequence[ForwardedPort], addresses: tuple[str, ...]) -> None:
    """Forward ports of this machine to a task, until the command is interrupted.

    The program in the task is connected from its own loopback interface, so the port need not be published. TASK is a
    task's id or name, a service, or SERVICE.SLOT. If the task is replaced, the next connection goes to its successor.
    """

    async def work() -> None:
        async with open_manager(host) as channel, AsyncExitStack() as listening:
            forwarder = PortForwarder(channel, target)
            await forwarder.find()
            for each in ports:
                await forwarder.listen(listening, each, addresses)
            await asyncio.Event().wait()

    run(work)
