"""`covey migrate`: from a running Docker Swarm into this cluster, and back."""

import socket
import sys
from collections.abc import Iterable, Sequence
from functools import cache, partial
from itertools import count
from pathlib import Path
from typing import Any

import click
from click import echo

from cli import option_headings
from cli.app import print_warnings, run
from cli.deploy.wait import stack_outcome
from cli.docker_compat import DockerCompatGroup
from cli.find_registry_login import registry_login_option
from cli.help_layout import SectionedCommand
from cli.interrupts import sigterm_interrupts
from cli.migration.exported import SwarmExport, SwarmNode, SwarmVolume
from cli.migration.io.copy_back import copy_back
from cli.migration.io.docker_api import docker_address
from cli.migration.io.export_file import open_export, read_export, write_export
from cli.migration.io.import_run import ImportCallbacks
from cli.migration.io.importer import run_import
from cli.migration.io.mount_facts import with_blank_volumes
from cli.migration.io.source_host import SourceHost
from cli.migration.io.swarm_reader import ExportOptions, SwarmReading, read_swarm, saved_images
from cli.migration.next_steps import ImportOutcome
from cli.migration.options import ImportOptions
from cli.migration.shell_commands import SwarmManager, stop_or_start_commands
from cli.migration.swarm_placement import harmed_by_drain, local_data, tied_to
from cli.nodes import find_node
from cli.options import ParsedType, example
from cli.output_file import output_file
from cli.risk_option import accept_risk_option
from cli.show.transfer_progress import MoveDisplay
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_logins import one_login_per_host
from covey.client.views import StackAction, StackStep
from covey.errors import Corrupt, FailedPrecondition, InvalidArgument
from covey.model.names import listed
from covey.model.quantity import counted
from covey.model.states import FileKind

from .cluster.backup import passphrase_option


def _pair(text: str) -> tuple[str, str]:
    name, _, value = text.partition("=")
    if not name or not value:
        raise InvalidArgument(f"{text!r} is not in the form NAME=NAME")
    return name, value


def _node_address(text: str) -> tuple[str, str]:
    name, address = _pair(text)
    return name, docker_address(address)


_ADDRESS = ParsedType("docker_host", docker_address)
_file = click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
_passphrase = passphrase_option("File with the passphrase of the export. Without it, a terminal asks.")
_nodes = click.option(
    "--node",
    "addresses",
    type=ParsedType("name=docker_host", _node_address),
    multiple=True,
    help="How to reach a node of the swarm; repeatable. [default: by ssh, at its address in the swarm]",
)


@click.group(cls=DockerCompatGroup)
def migrate() -> None:
    """Move the services and data of a Docker Swarm into this cluster."""


@migrate.command(
    short_help="Save a running swarm to a file, and list what cannot be moved.",
    epilog=example(
        "covey migrate export --from ssh://root@web1 --with-secrets swarm.export",
        "covey migrate export --from unix:///var/run/docker.sock --node db1=ssh://admin@db1 swarm.export",
    ),
)
@_file
@click.option(
    "--from", "address", type=_ADDRESS, required=True, help="A manager of the swarm, as in DOCKER_HOST."
)
@_nodes
@click.option(
    "--skip-node", "skipped", multiple=True, metavar="NAME", help="Skip a node's volumes and images."
)
@click.option(
    "--with-secrets",
    is_flag=True,
    help="Read the secrets, using a temporary service on that manager.",
)
@click.option(
    "--secrets-image",
    default="busybox:stable",
    show_default=True,
    metavar="IMAGE",
    help="Image of the service that reads the secrets. It needs sleep and tar, and sees all secrets.",
)
@click.option(
    "--save-image",
    "saved",
    multiple=True,
    metavar="SERVICE",
    help="Put the image of this service into the file, although a registry should have it; repeatable.",
)
@_passphrase
def export(
    file: Path,
    address: str,
    addresses: Sequence[tuple[str, str]],
    skipped: Sequence[str],
    with_secrets: bool,
    secrets_image: str,
    saved: Sequence[str],
    passphrase: str | None,
) -> None:
    """Read a running swarm into the encrypted FILE, and name what will not move.

    The file has the services, networks, configs, the labels of nodes, the places of volumes, and the images that no
    registry has. The swarm runs on, and no Covey cluster is needed yet.

    If FILE is an earlier export, it supplies what the swarm no longer shows: a node that is down, and the services as
    they were before their stop. It is then kept as FILE.1.
    """
    passphrase = passphrase or _ask_passphrase(file, twice=True)
    options = ExportOptions(address, dict(addresses), skipped, secrets_image if with_secrets else "", saved)
    earlier = _earlier_export(file, passphrase)
    with one_login_per_host(), sigterm_interrupts():
        reading = read_swarm(options, earlier)
        found = run(partial(with_blank_volumes, reading.export))
        with output_file(file) as written:
            images = saved_images(found, earlier, partial(open_export, file, passphrase))
            write_export(written, passphrase, found, images)
            if file.is_file() and (why := _why_keep_earlier(reading, earlier)):
                _warn(f"{why}; the earlier file is kept as {_keep(file)}")
    echo(f"{file}: {_contents(found)}")
    _print_section("The following cannot be migrated, or will change:", reading.notes)
    tied = ((node.name, ", ".join(tied_to(found, node.name))) for node in found.nodes)
    _print_section(
        "A drain stops these services, because they cannot run on another node:",
        (f"{node}: {names}" for node, names in tied if names),
    )
    for node in found.nodes:
        harmed = harmed_by_drain(found, node.name)
        names = ", ".join(f"{each.name} ({listed(local_data(found, each))})" for each in harmed)
        _print_section(
            f"A drain of {node.name} would start these elsewhere, without their data: {names}. To stop them first:",
            stop_or_start_commands(reading.manager, harmed, running=False),
        )


def _earlier_export(file: Path, passphrase: str) -> SwarmExport | None:
    try:
        return read_export(file, passphrase) if file.is_file() else None
    except (InvalidArgument, Corrupt):
        _warn(f"nothing is taken from the earlier {file}: it is not a complete export with this passphrase")
        return None


def _why_keep_earlier(reading: SwarmReading, earlier: SwarmExport | None) -> str:
    """Say why an export may know less than the file that it replaces."""
    found = reading.export
    is_same = earlier is not None and earlier.swarm_id == found.swarm_id
    stopped = [
        each.name for each in found.services if each.is_stopped or (each.replicas == 0 and not is_same)
    ]
    reasons = [f"this export records {listed(stopped)} as stopped"] if stopped else []
    if earlier is not None and (gone := sorted(_names(earlier) - _names(found))):
        reasons.append(f"this export lacks {listed(gone)}")
    for name in reading.unread:
        is_known = name not in found.unread_nodes
        reasons.append(f"node {name} was not read{' (using the earlier export)' if is_known else ''}")
    return "; ".join(reasons)


def _names(export: SwarmExport) -> set[str]:
    return {
        *(f"node {each.name}" for each in export.nodes),
        *(f"service {each.name}" for each in export.services),
        *(f"the data of {each.spec['Name']}" for each in export.files if each.spec.get("Data")),
    }


def _keep(file: Path) -> Path:
    """Give a file a second name, or else another one."""
    names = (file.with_name(f"{file.name}.{number}") for number in count(1))
    kept = next(each for each in names if not each.exists())
    try:
        kept.hardlink_to(file)
    except OSError:  # the file system has no links
        file.rename(kept)
    return kept


def _contents(found: SwarmExport) -> str:
    counts = {
        "service": len(found.services),
        "network": len(found.networks),
        "secret": sum(each.kind is FileKind.SECRET and bool(each.spec.get("Data")) for each in found.files),
        "config": sum(each.kind is FileKind.CONFIG for each in found.files),
        "image": len(found.images),
        "node": len(found.nodes),
    }
    return ", ".join(counted(number, noun) for noun, number in counts.items())


@migrate.command(
    "import",
    cls=SectionedCommand,
    headings=option_headings.MIGRATE_IMPORT,
    short_help="Create the services of an export here, and copy their volumes.",
    epilog=example(
        "covey migrate import --plan swarm.export",
        "covey migrate import --to web3=new1 swarm.export shop",
    ),
)
@_file
@click.argument("stack", required=False, default="")
@click.option("--plan", is_flag=True, help="Show what would happen, without changing anything.")
@click.option(
    "--from", "address", type=_ADDRESS, help="A manager of the swarm. [default: that of the export]"
)
@_nodes
@click.option(
    "--to",
    "renamed",
    type=ParsedType("old=new", _pair),
    multiple=True,
    help="The node that gets the labels and volumes of a swarm's node; repeatable. [default: that of the same name]",
)
@click.option(
    "--volume",
    "volume_nodes",
    type=ParsedType("name=node,...", _pair),
    multiple=True,
    help="Take the copies of a volume that these nodes of the swarm have; repeatable. [default: those of its tasks]",
)
@click.option(
    "--use-existing",
    multiple=True,
    metavar="[KIND:]NAME",
    help="Use the cluster's existing object of this name, as in secret:key, instead of the swarm's; repeatable.",
)
@click.option(
    "--copy-live",
    is_flag=True,
    help="Also copy volumes that are being written to. Such a copy may be inconsistent.",
)
@click.option(
    "--start-anyway",
    is_flag=True,
    help="Also start services that still run in the swarm, or were removed there.",
)
@click.option(
    "--with-registry-auth", is_flag=True, help="Send your registry logins to the nodes, for private images."
)
@_passphrase
@accept_risk_option
@click.pass_obj
def import_(
    host: Host, /, file: Path, passphrase: str | None, with_registry_auth: bool, **given: Any
) -> None:
    """Create in this cluster what the export FILE has, or one STACK of it. Copy the volumes, and start the services.

    Nothing is stopped in the swarm: the commands for that are printed. A service stays stopped while it runs there,
    has changed there since the export, or would lack its image or data, and the exit code is 1 then. Repeat the command:
    it does only what is left.
    """
    passphrase = passphrase or _ask_passphrase(file, twice=False)
    given |= {key: dict(given[key]) for key in ("addresses", "renamed", "volume_nodes")}
    given["address"] = given["address"] or ""
    options = ImportOptions(**given)
    found = options.applied_to(read_export(file, passphrase), socket.gethostname())
    reopen = partial(open_export, file, passphrase)
    login = cache(
        lambda image: registry_login_option(image).get("registry_auth") if with_registry_auth else None
    )

    async def work() -> list[str]:
        async with connect(host) as cluster:
            with MoveDisplay() as display:
                tell = ImportCallbacks(display.print, _warn, display.show, reopen, login)
                outcome = await run_import(host, cluster, found, options, tell)
            failed = [] if options.plan else await _wait_for_services(cluster, outcome)
            _print_commands(host, outcome)
            return [*outcome.left, *failed]

    with one_login_per_host(), sigterm_interrupts():
        left = run(work)
    if options.plan:
        _print_section("Remaining steps would be:", left)
        echo("\nThis is only a plan: nothing was changed.")
    elif left:
        raise FailedPrecondition(
            "\n  ".join(["the import is not complete; fix the following, and run it again:", *left])
        )
    else:
        echo("\nThe import is complete.")


def _ask_passphrase(file: Path, *, twice: bool) -> str:
    if not sys.stdin.isatty():
        raise click.UsageError(
            "an export is encrypted; name a file with its passphrase: --passphrase-file FILE"
        )
    return str(click.prompt(f"Passphrase of {file}", hide_input=True, confirmation_prompt=twice, err=True))


async def _wait_for_services(cluster: ClusterClient, outcome: ImportOutcome) -> list[str]:
    steps = [
        StackStep(StackAction.CREATE, "service", outcome.started[name], name)
        for name in sorted(outcome.running)
    ]
    _, missing = await stack_outcome(cluster, steps, quiet=not steps)
    return [f"service {name} does not run: {why}" for name, why in missing.items()]


def _print_commands(host: Host, outcome: ImportOutcome) -> None:
    """Print what stops the services in the swarm, and the way back."""
    manager = SwarmManager(outcome.export.address, outcome.swarm.uses_sudo)
    for ready, title in (
        (True, "To stop these services in the swarm:"),
        (
            False,
            "Do not stop these yet, as they or others of their stack could not take over here. When you are ready:",
        ),
    ):
        _print_section(title, stop_or_start_commands(manager, outcome.to_stop(ready=ready), running=False))
    back = outcome.way_back(str(host.remote or f"unix://{host.daemon_socket}"))
    _print_section("To roll back:", back.commands())
    _print_section("Notes on rolling back:", back.notes())


def _ssh_address(text: str) -> str:
    if not text.startswith("ssh://"):
        raise InvalidArgument(f"{text!r} is not an SSH address; write it like ssh://root@HOST")
    return docker_address(text)


@migrate.command(
    "copy-back",
    epilog=example(
        "covey migrate copy-back --node new1 --to ssh://root@web1 data /var/lib/docker/volumes/data/_data"
    ),
)
@click.argument("volume")
@click.argument("path")
@click.option("--node", required=True, metavar="NODE", help="The node of this cluster that has the volume.")
@click.option(
    "--to",
    "address",
    type=ParsedType("login", _ssh_address),
    help="The swarm's host. [default: this machine]",
)
@click.pass_obj
def copy_back_(host: Host, volume: str, path: str, node: str, address: str | None) -> None:
    """Copy a VOLUME back to its PATH on a host of the swarm. An import prints this command in its rollback instructions.

    No container may use the volume, on either side. The files are replaced only once their copy is complete, and the old
    ones stay beside them. Files that were copied back before are not copied again.
    """
    if not path.startswith("/") or not path.endswith(f"/{volume}/_data"):
        raise click.UsageError(
            f"{path} is not where Docker keeps {volume}; write it like /var/lib/docker/volumes/{volume}/_data"
        )
    name = RemoteAddress.parse(address).name if address else socket.gethostname()
    there = SourceHost(SwarmNode("", name, address or "unix://"))

    async def work() -> str:
        async with connect(host) as cluster:
            source = await find_node(cluster, host, node)
            return await copy_back(cluster, source, SwarmVolume(volume, name, path), there, _warn)

    with one_login_per_host(), sigterm_interrupts():
        echo(run(work))


def _warn(text: str) -> None:
    print_warnings([text])


def _print_section(title: str, lines: Iterable[str]) -> None:
    if shown := [f"  {line}" for line in lines]:
        echo("\n".join(["", title, *shown]))
