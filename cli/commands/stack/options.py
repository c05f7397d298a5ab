"""The options that commands of stacks and of projects share."""

from collections.abc import Callable
from typing import Any, TypeVar

import click

from covey.model.stacks import GRANTS

F = TypeVar("F", bound=Callable[..., Any])


allow_option = click.option(
    "--allow",
    type=click.Choice(GRANTS),
    multiple=True,
    help="Allow the stack this kind of host access: the keys network_mode, devices, "
    "privileged, pid or ipc. The stack remembers it.",
)


_revoke = click.option(
    "--revoke",
    type=click.Choice(GRANTS),
    multiple=True,
    help="Revoke access that --allow has granted to the stack.",
)


def grant_options(command: F) -> F:
    """Add `--allow` and `--revoke` to a command."""
    return allow_option(_revoke(command))


take_over_option = click.option(
    "--take-over",
    is_flag=True,
    help="Let `covey stack` act on a stack that `covey compose` made, or the other way round.",
)
