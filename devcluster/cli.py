"""The group `covey dev`. `python -m devcluster` runs it too, without the rest of Covey's command line.

Its commands are imported only when they are asked for, so that `covey --help` need not wait for them.
"""

import os
from importlib import import_module

import click

from covey.errors import CoveyError, PermissionDenied
from covey.io.linux import require_linux


class DevCommand(click.Command):
    """A command that requires root, except for its help."""

    def invoke(self, ctx: click.Context) -> object:
        """Run the command."""
        if os.geteuid() != 0:
            raise PermissionDenied(
                "covey dev must run as root, because it creates namespaces, mounts and cgroups"
            )
        return super().invoke(ctx)


class DevGroup(click.Group):
    """A group that prints our errors as one line and exits with a code."""

    command_class = DevCommand

    def list_commands(self, ctx: click.Context) -> list[str]:
        """List the commands."""
        _import_commands()
        return super().list_commands(ctx)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Find a command by its name."""
        _import_commands()
        return super().get_command(ctx, cmd_name)

    def invoke(self, ctx: click.Context) -> object:
        """Run the subcommand."""
        try:
            require_linux("covey dev", "run it in a virtual machine with Debian")
            return super().invoke(ctx)
        except CoveyError as error:
            raise click.ClickException(str(error)) from error


def _import_commands() -> None:
    import_module(f"{__package__}.commands")  # which adds them to the group


@click.group(
    name="dev", cls=DevGroup, short_help="Run a whole cluster on this machine, to try Covey or test it."
)
def dev() -> None:
    """Run a whole cluster of real nodes on this machine, for trying out, demos and tests.

    Managers are called m1, m2, ..., workers w1, w2, ... The host `registry` has the sample images demo/web:1,
    demo/web:2, demo/tools:1 and demo/redis:1. The host `outside` is a client outside the cluster. Published ports
    answer on localhost.

    Example: covey dev up --workers 2
    """
