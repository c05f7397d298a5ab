"""`covey unlock` and `unlock-key`."""

import sys

import click
from click import echo

from cli.app import run
from cli.options import example
from covey.client.autolock import wait_autolock_applied
from covey.client.cluster import ClusterClient, connect
from covey.client.daemon import connect_daemon
from covey.client.host import Host
from covey.errors import FailedPrecondition, Unavailable
from covey.io.text_files import decode_text

_INPUT_BYTES_MAX = 4096


@click.command(
    epilog=example("covey unlock", "covey unlock < /media/keys/covey"),
    context_settings={"ignore_unknown_options": True, "allow_extra_args": True},
)
@click.pass_context
def unlock(context: click.Context) -> None:
    """Unlock this manager after a restart. The key is read from the terminal, or from standard input.

    Each manager is unlocked on its own host.
    """
    if context.args:  # click would repeat them in its message
        raise click.UsageError(
            "this takes no arguments, which other users could see; enter the key when asked"
        )
    host: Host = context.obj

    async def check() -> None:
        async with connect_daemon(host) as daemon:
            info = await daemon.info()
        if not info.locked and not info.under_way:
            raise FailedPrecondition(
                "this node is not locked" if info.node_id else info.problem or "this host is not in a cluster"
            )

    async def work() -> None:
        async with connect_daemon(host) as daemon:
            await daemon.unlock(key)

    run(check)
    if sys.stdin.isatty():
        key = click.prompt("Unlock key", hide_input=True, err=True)
    else:
        key = decode_text(sys.stdin.buffer.read(_INPUT_BYTES_MAX), "standard input")
    run(work)
    echo("This manager is unlocked.")


@click.command(name="unlock-key", epilog=example("covey unlock-key", "covey unlock-key --rotate -q"))
@click.option("-q", "--quiet", is_flag=True, help="Print only the key.")
@click.option("--rotate", is_flag=True, help="Replace the key first.")
@click.pass_obj
def unlock_key(host: Host, quiet: bool, rotate: bool) -> None:
    """Show the key that unlocks managers after a restart.

    After a rotation, a manager that is down or locked needs the previous key once more.
    """

    async def work() -> None:
        async with connect(host) as manager:
            await hand_over_key(host, manager, rotate=rotate, quiet=quiet)
        if rotate and not quiet:
            echo(
                "Keep the previous key until all managers are up: one that is down or locked still needs it."
            )

    run(work)


async def hand_over_key(
    host: Host, manager: ClusterClient, *, rotate: bool = False, quiet: bool = False
) -> None:
    """Print the unlock key, and only then have the managers use it."""
    key = await manager.unlock_key(rotate)
    if not key:
        raise FailedPrecondition(
            "no unlock key is set; turn autolock on with `covey cluster update --autolock`"
        )
    echo(key if quiet else key_text(key))
    try:
        await manager.confirm_unlock_key(key)
        await wait_autolock_applied(host)
    except Unavailable as error:
        raise Unavailable(
            f"the managers may not use this key yet ({error}); keep the previous one too, and run `covey unlock-key`"
        ) from error


def key_text(key: str) -> str:
    """Return the key, with what it is for."""
    return (
        f"To unlock a manager after a restart, run `covey unlock` on it and enter this key:\n\n    {key}\n\n"
        "Store it in a password manager. Without it, no manager can start again."
    )
