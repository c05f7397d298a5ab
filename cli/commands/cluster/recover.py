"""`covey cluster recover`: a restore from the destination of backups, on this host or, with all data, on a new one."""

import asyncio
import secrets
import tempfile
from contextlib import aclosing
from pathlib import Path
from typing import IO, Any

import click
from click import echo
from click.core import ParameterSource

from cli import option_headings
from cli.address_options import advertise, data_path
from cli.app import print_notes, print_warnings, run
from cli.destination_file import DESTINATION_FILE, DestinationFile
from cli.hosts.options import LOGIN, PackageCommand, btrfs_option, package_option, timeout_option
from cli.hosts.package_supply import package_supply
from cli.interrupts import sigterm_interrupts
from cli.options import example, given_options
from cli.recovery.replacement import ServerReplacement, renew_secret
from cli.store_options import etcd_options, store_options
from covey.backups.io.catalog import Catalog
from covey.backups.io.restic import Restic
from covey.backups.selection import choose_backups
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_logins import one_login_per_host
from covey.errors import InvalidArgument, NotFound, Unavailable
from covey.io.encrypted_file import Encryptor
from covey.io.linux import require_linux
from covey.model.backups import STATE, STATE_FILE, slot_name, source_text, time_text

from .backup import restore

_ONLY_WITH_TO = ("old_server_gone", "packages", "btrfs_bytes", "timeout_ns")


@click.command(
    cls=PackageCommand,
    headings=option_headings.CLUSTER_RECOVER,
    epilog=example(
        "covey cluster recover --to root@192.0.2.2 restic.env",
        "covey cluster recover restic.env",
        "covey cluster recover restic.env cluster.state.3fa81c09d2:5e0c77ab",
    ),
)
@click.argument("destination", type=DESTINATION_FILE, metavar="FILE")
@click.argument("name", default="", metavar="[SERIES[:BACKUP]]")
@click.option(
    "--to",
    "login",
    type=LOGIN,
    metavar="[USER@]HOST[:PORT]",
    help="Replace a lost only server by this empty host, through ssh: install Covey, and restore everything.",
)
@click.option(
    "--old-server-gone",
    is_flag=True,
    help="With --to: this is no drill, so resume backups, notifications and DNS records. Without it, a terminal asks.",
)
@package_option
@btrfs_option
@timeout_option("How long the host, and then the services, may take to be ready.")
@advertise
@data_path
@etcd_options
@click.pass_context
def recover(
    context: click.Context,
    /,
    destination: DestinationFile,
    name: str,
    login: RemoteAddress | None,
    **options: Any,
) -> None:
    """Restore a cluster from its scheduled backups.

    FILE says where they are: it is your copy of the secret that you gave to `covey backup destination`. The command
    takes the newest backup of the cluster's state, or the one that is named.

    With --to, run it on your own machine. It installs Covey on the host, restores the state, the images and the data of
    all services, and waits for them. A last table has the age of each service's data, and what is left to do. The exit
    code is 1 if a service lacks its data or does not run. After a failure or Ctrl-C, run it again: it goes on. If the
    cluster had several nodes, it restores data only once each has joined again or was removed.

    Without --to, run it on the host that is to become the manager. It restores only the state, as `covey cluster
    restore` does.
    """
    own = {each: options.pop(each) for each in _ONLY_WITH_TO}
    if login is None:
        _recover_here(context, destination, name, options)
        return
    if store_options(options) is not None:
        raise click.UsageError(
            "--store needs files and servers of the host; run the command there, without --to"
        )
    with one_login_per_host(), sigterm_interrupts(), package_supply(own["packages"]) as supply:
        replacement = ServerReplacement(
            login,
            destination,
            supply,
            own["timeout_ns"],
            name,
            btrfs_bytes=own["btrfs_bytes"],
            user=context.obj.user,
            **given_options(options),
        )
        try:
            replacement.carry_out(old_server_gone=own["old_server_gone"])
        except (KeyboardInterrupt, Unavailable):
            print_notes(["the recovery is not complete; to go on, run the same command again"])
            raise


def _recover_here(
    context: click.Context, destination: DestinationFile, name: str, options: dict[str, Any]
) -> None:
    """Restore the state on this host."""
    given = (e for e in _ONLY_WITH_TO if context.get_parameter_source(e) is ParameterSource.COMMANDLINE)
    if names := set(given):
        flags = ", ".join(each.opts[0] for each in context.command.params if each.name in names)
        raise click.UsageError(f"{flags}: valid only with --to; name the new host, as in --to root@HOST")
    remedy = "name the new host by --to root@HOST, or run it there"
    if context.obj.remote is not None:
        raise click.UsageError(
            f"`covey cluster recover` does not act on COVEY_HOST ({context.obj.remote}); {remedy}"
        )
    require_linux("covey cluster recover", remedy)
    passphrase = secrets.token_urlsafe(32)  # so that the cluster's keys are on no disk in plain text
    with tempfile.NamedTemporaryFile(prefix="covey-state-") as file:
        run(lambda: _fetch_state(destination, name, file, passphrase))
        context.invoke(restore, file=Path(file.name), passphrase=passphrase, **options)
    run(lambda: renew_secret(context.obj, destination))
    echo("- for each lost node, `covey node recover NODE` brings back the data of its services")


async def _fetch_state(destination: DestinationFile, name: str, file: IO[bytes], passphrase: str) -> None:
    """Write the backup that `name` means to an encrypted file. Without a name, only one cluster may have any."""
    catalog = Catalog(destination.repository)
    await catalog.require()
    if not name and all(each.source != STATE for each in await catalog.series()):
        raise NotFound(
            f"no cluster has saved its state at {catalog.destination.shown}; create a new one and its services, name the "
            "destination, and restore their data with `covey restore`"
        )
    names = [name or slot_name(STATE)]
    series, backup = choose_backups(await catalog.listed(names), names)[0]
    if series.source != STATE:
        raise InvalidArgument(
            f"{name} has {source_text(series.source)}; name a series that begins with cluster.state"
        )
    print_warnings(filter(None, [catalog.damage]))
    print_notes([f"restoring {series.name}:{backup.id}, of {time_text(backup)}"])
    restic, encryptor = (
        Restic(await catalog.repository(series, backup.repository)),
        await asyncio.to_thread(Encryptor, passphrase),
    )
    file.write(encryptor.start())
    async with aclosing(restic.read(backup.id, STATE_FILE)) as pieces:
        async for piece in pieces:
            file.write(encryptor.add(piece))
    file.write(encryptor.finish())
    file.flush()
