"""`covey cluster recover`: a restore from the destination of backups, on a host that is in no cluster."""

import asyncio
import secrets
import tempfile
from contextlib import aclosing
from pathlib import Path
from typing import IO, Any

import click
from click import echo

from cli.address_options import advertise, data_path
from cli.app import print_notes, print_warnings, run
from cli.destination_file import DESTINATION_FILE, DestinationFile
from cli.options import example
from cli.store_options import etcd_options
from covey.backups.io.catalog import Catalog
from covey.backups.io.restic import Restic
from covey.backups.selection import choose_backups
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound
from covey.io.encrypted_file import Encryptor
from covey.io.linux import require_linux
from covey.model.backups import STATE, STATE_FILE, slot_name, source_text, time_text
from covey.model.states import FileKind

from .backup import restore


@click.command(
    epilog=example(
        "covey cluster recover restic.env",
        "covey cluster recover restic.env cluster.state.3fa81c09d2:5e0c77ab",
    )
)
@click.argument("destination", type=DESTINATION_FILE, metavar="FILE")
@click.argument("name", default="", metavar="[SERIES[:BACKUP]]")
@advertise
@data_path
@etcd_options
@click.pass_context
def recover(context: click.Context, /, destination: DestinationFile, name: str, **options: Any) -> None:
    """Restore a cluster from its scheduled backups.

    FILE says where they are: it is your copy of the secret that you gave to `covey backup destination`. The command
    takes the newest backup of the cluster's state, or the one that is named, and continues as `covey cluster
    restore`. Then restore images and data with `covey backup restore`.
    """
    require_linux("covey cluster recover", "run it on the host that is to become the manager")
    passphrase = secrets.token_urlsafe(32)  # so that the cluster's keys are on no disk in plain text
    with tempfile.NamedTemporaryFile(prefix="covey-state-") as file:
        run(lambda: _fetch_state(destination, name, file, passphrase))
        context.invoke(restore, file=Path(file.name), passphrase=passphrase, **options)
    run(lambda: _renew_secret(context.obj, destination))
    echo(
        "- remove the lost nodes; then `covey backup restore` brings back cluster.images, and each service's data"
    )


async def _fetch_state(destination: DestinationFile, name: str, file: IO[bytes], passphrase: str) -> None:
    """Write the backup that `name` means to an encrypted file. Without a name, only one cluster may have any."""
    catalog = Catalog(destination.repository)
    await catalog.require()
    if not name and all(each.source != STATE for each in await catalog.series()):
        raise NotFound(
            f"no cluster has saved its state at {catalog.destination.shown}; create a new one and its services, name the "
            "destination, and restore their data with `covey backup restore`"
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


async def _renew_secret(host: Host, destination: DestinationFile) -> None:
    """Give the restored cluster the data that has opened its backups. Its own may have an older password, or keys."""

    async def update() -> None:
        async with connect(host) as cluster:
            secret, _ = await cluster.get_file(FileKind.SECRET, (await cluster.cluster()).backups.secret_id)
            await cluster.update_file(secret.id, secret.meta.version, secret.spec, destination.data)

    try:
        await retry_on_conflict(update)
    except CoveyError as error:
        raise FailedPrecondition(
            f"the cluster is restored, but may have old keys for its backups ({error}); give "
            "it the current ones: covey secret update SECRET FILE"
        ) from error
