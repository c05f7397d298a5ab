"""`covey system dial-stdio`: what `covey -H ssh://HOST` runs on HOST."""

import asyncio
import sys

import click

from cli.app import run
from cli.options import example
from covey.client.host import Host
from covey.client.manager_connection import wait_for_manager
from covey.client.ssh_tunnel import READY, Stream, join_streams
from covey.errors import InvalidArgument


@click.command("dial-stdio", epilog=example("ssh root@m1 covey system dial-stdio manager"))
@click.argument("process", type=click.Choice(["manager", "coveyd", "agent"]), default="manager")
@click.pass_obj
def dial_stdio(host: Host, process: str) -> None:
    """Connect standard input and output to the socket of a process on this host.

    `covey -H ssh://HOST` runs this on HOST.
    """
    if host.remote is not None:
        raise InvalidArgument(f"dial-stdio works only with a socket on this host, not with {host.remote}")

    async def work() -> None:
        if process == "manager":
            await wait_for_manager(host)
        else:
            host.check_daemon()
        near = await _standard_streams()
        far = await asyncio.open_unix_connection(host.sockets[process])
        near[1].write(READY)
        await join_streams(near, far)

    run(work)


async def _standard_streams() -> Stream:
    loop, reader = asyncio.get_running_loop(), asyncio.StreamReader()
    try:
        await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
        transport, protocol = await loop.connect_write_pipe(
            lambda: asyncio.StreamReaderProtocol(asyncio.StreamReader()), sys.stdout
        )
    except ValueError:
        raise InvalidArgument(
            "standard input and output are not pipes; use covey -H ssh://HOST instead"
        ) from None
    return reader, asyncio.StreamWriter(transport, protocol, None, loop)
