"""`covey cluster backup` and `restore`."""

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import click
from click import echo

from cli import option_headings
from cli.address_options import advertise, data_path
from cli.app import print_warnings, run
from cli.cluster_backup import save_backup
from cli.help_layout import SectionedCommand
from cli.options import ParsedType, example, given_options, stale
from cli.store_options import etcd_options, store_options
from covey.client.cluster import connect
from covey.client.cluster_images import ClusterImages
from covey.client.daemon import connect_daemon
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.errors import CoveyError, InvalidArgument
from covey.io import encrypted_file
from covey.io.text_files import read_text
from covey.model.cluster.pause import RESUME_COMMAND, pause_words
from covey.model.names import listed

F = TypeVar("F", bound=Callable[..., Any])

FILE = click.Path(dir_okay=False, path_type=Path)
_PAUSED_LATER = (
    f"notifications and backups, if you set them up, are paused until you run `{RESUME_COMMAND}`",
)


def _read_passphrase(path: str) -> str:
    """Return the content of a file without its last line end, which editors add."""
    passphrase = read_text(Path(path)).removesuffix("\n")
    if not passphrase:
        raise InvalidArgument(f"{path} is empty; write a passphrase into it")
    return passphrase


def passphrase_option(help_text: str) -> Callable[[F], F]:
    """Add `--passphrase-file`."""
    read = ParsedType("file", _read_passphrase)
    return click.option("--passphrase-file", "passphrase", type=read, help=help_text)


unencrypted_option = click.option(
    "--unencrypted", is_flag=True, help="Write the backup, with the cluster's keys and secrets, in the clear."
)


def choose_passphrase(passphrase: str | None, *, unencrypted: bool) -> str:
    """Return the passphrase of a new backup on this machine; empty if it was asked for unencrypted."""
    if passphrase and unencrypted:
        raise click.UsageError("use --passphrase-file or --unencrypted, not both")
    if passphrase or unencrypted:
        return passphrase or ""
    if not sys.stdin.isatty():
        raise click.UsageError(
            "the backup contains the cluster's keys and secrets; encrypt it with --passphrase-file FILE, or add "
            "--unencrypted"
        )
    return str(click.prompt("Passphrase of the backup", hide_input=True, confirmation_prompt=True, err=True))


@click.command(
    epilog=example(
        "covey cluster backup --passphrase-file /root/passphrase /root/covey-backup",
        "covey cluster backup --unencrypted /root/covey-backup",
    )
)
@click.argument("file", type=FILE)
@passphrase_option("Encrypt the backup with the passphrase in this file. Without it, a terminal asks.")
@unencrypted_option
@stale
@click.pass_obj
def backup(host: Host, file: Path, passphrase: str | None, unencrypted: bool) -> None:
    """Back up the whole cluster to FILE. The cluster keeps running.

    An existing FILE is replaced, but only once the backup is complete. The backup contains the keys of the
    cluster, all secrets and registry passwords. So it needs a passphrase, or --unencrypted.
    """
    chosen = choose_passphrase(passphrase, unencrypted=unencrypted)
    run(lambda: save_backup(host, file, chosen))


@click.command(
    cls=SectionedCommand,
    headings=option_headings.CLUSTER_RESTORE,
    epilog=example(
        "covey cluster restore /root/covey-backup",
        "covey cluster restore --store etcd://10.0.0.5 /root/covey-backup",
    ),
)
@click.argument("file", type=FILE)
@passphrase_option(
    "File with the passphrase of an encrypted backup. Without it, a terminal asks for the passphrase."
)
@advertise
@data_path
@etcd_options
@click.pass_obj
def restore(host: Host, /, file: Path, **options: Any) -> None:
    """Restore a cluster from the backup FILE. This host must not be in a cluster.

    This host becomes the only manager. Other nodes reconnect if they find it at an address they know;
    otherwise run `covey join` on them. Never restore a backup while managers of that cluster are still
    running. With --store, the state is kept in etcd from now on, wherever it was before.
    """
    path = file.absolute()
    options["store"] = store_options(options)
    if not options["passphrase"]:
        options["passphrase"] = _ask_passphrase(path)

    async def work() -> None:
        async with connect_daemon(host) as daemon:
            made = await daemon.restore(path, **given_options(options))
        echo(f"Cluster {made.cluster_id} is restored. This node ({made.node_id}) is its only manager.\n")
        await _say_what_next(host, in_etcd=options["store"] is not None)

    run(work)


def _ask_passphrase(path: Path) -> str | None:
    """Ask for the passphrase of an encrypted backup on a terminal. Without one, coveyd says what is missing."""
    try:
        needed = sys.stdin.isatty() and encrypted_file.is_encrypted(path)
    except OSError:  # coveyd says so, too
        return None
    return click.prompt(f"Passphrase of {path}", hide_input=True, err=True) if needed else None


async def _say_what_next(host: Host, in_etcd: bool) -> None:
    try:
        async with connect(host) as manager:
            status = await manager.status()
            if in_etcd and status.store != "etcd":
                print_warnings(
                    ["the state is not in etcd: coveyd ignored --store; restart it, and restore again"]
                )
            for sentence in status.advice:
                echo(f"- {sentence}")
            cluster = await manager.cluster()
            if cluster.is_paused:
                echo(f"- {'; '.join(pause_words(cluster) or _PAUSED_LATER)}")
            if cluster.spec.autolock:
                echo(
                    "- autolock is on, with the unlock key from the time of the backup; `covey unlock-key` shows it"
                )
        async with open_manager(host) as channel:
            if images := [each.image.title for each in await ClusterImages(channel).list()]:
                echo(
                    f"- the backup does not contain the layers of the cluster's images ({listed(images)}); "
                    "if the nodes that store them do not return, load them again, or restore their scheduled "
                    "backups: covey backup restore cluster.images"
                )
    except CoveyError:  # the cluster has been restored in any case
        return
