"""The options that `covey node add`, `cluster recover`, `cluster upgrade` and `cluster patch` share."""

from collections.abc import Callable
from typing import Any, TypeVar

import click

from cli.help_layout import SectionedCommand
from cli.options import ParsedType
from covey import limits
from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns

from . import volume_disk
from .package_file import read_package
from .remote_host import parse_login

F = TypeVar("F", bound=Callable[..., Any])

LOGIN = ParsedType("login", parse_login)


class PackageCommand(SectionedCommand):
    """A command that takes all that a shell makes of `--package dist/*.deb`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Give each package that follows another one a flag of its own."""
        flagged = list[str]()
        for each in args:
            is_further = (
                each.endswith(".deb") and flagged[-2:-1] == ["--package"] and not each.startswith("-")
            )
            flagged += ["--package", each] if is_further else [each]
        return super().parse_args(ctx, flagged)


def _timeout_ns(text: str) -> int:
    if (ns := duration_ns(text)) <= 0:
        raise InvalidArgument(f"{text!r} is too short; use a duration such as 5m")
    return ns


TIMEOUT = ParsedType("duration", _timeout_ns)

logins_argument = click.argument(
    "logins", type=LOGIN, nargs=-1, required=True, metavar="[USER@]HOST[:PORT]..."
)
skip_option = click.option(
    "--skip", "skipped", multiple=True, metavar="NODE", help="Leave this node as it is; repeatable."
)
package_option = click.option(
    "--package",
    "packages",
    type=ParsedType("file", read_package),
    multiple=True,
    help="Install this Debian package, as `make deb` builds it. If there are several, a host gets the first compatible "
    "one. [default: a host builds the version of this command]",
)
btrfs_option = click.option(
    "--btrfs",
    "btrfs_bytes",
    type=ParsedType("size", volume_disk.file_size),
    help="Keep the host's volumes on Btrfs, as standby copies need: make a file of this size, such as 50g, and "
    "mount it by /etc/fstab. The host must have no volumes yet.",
)


def timeout_option(help_text: str) -> Callable[[F], F]:
    """Add `--timeout`."""
    default = f"{limits.host_return_timeout_s:g}s"
    return click.option(
        "--timeout", "timeout_ns", type=TIMEOUT, default=default, show_default=True, help=help_text
    )


return_timeout = timeout_option("How long a host may take to be ready after the installation.")
