"""`covey migrate export` and `import`: from a running Docker Swarm into this cluster."""

import shlex
import socket
import sys
from collections.abc import Iterable, Sequence
from functools import cache, partial
from pathlib import Path
from typing import Any

import click
from click import echo

from covey.cli.app import print_warnings, run
from covey.cli.docker_compat import DockerCompatGroup
from covey.cli.find_registry_login import registry_login_option
from covey.cli.options import ParsedType, example
from covey.cli.output_file import output_file
from covey.cli.show.transfer_progress import MoveDisplay
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import StackAction, StackStep
from covey.errors import FailedPrecondition, InvalidArgument
from covey.migration.exported import SwarmExport
from covey.migration.io.docker_api import docker_address
from covey.migration.io.export_file import open_export, read_export, write_export
from covey.migration.io.importer import ImportCallbacks, Importer, ImportOutcome
from covey.migration.io.record_store import RecordStore
from covey.migration.io.swarm_reader import ExportOptions, read_swarm, saved_images
from covey.migration.options import ImportOptions
from covey.migration.shell_commands import copy_back, in_swarm
from covey.model.names import node_name
from covey.model.quantity import counted
from covey.model.states import FileKind

from .cluster.backup import passphrase_option
from .stack.wait import stack_outcome


def _pair(text: str) -> tuple[str, str]:
    name, _, value = text.partition("=")
    if not name or not value:
        raise InvalidArgument(f"{text!r} is not two names with = between them")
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
    epilog=example(
        "covey migrate export --from ssh://root@web1 --with-secrets swarm.export",
        "covey migrate export --from unix:///var/run/docker.sock --node db1=ssh://admin@db1 swarm.export",
    )
)
@_file
@click.option(
    "--from", "address", type=_ADDRESS, required=True, help="A manager of the swarm, as in DOCKER_HOST."
)
@_nodes
@click.option(
    "--skip-node", "skipped", multiple=True, metavar="NAME", help="Do without a node's volumes and images."
)
@click.option(
    "--with-secrets",
    is_flag=True,
    help="Read the secrets, by a service that runs on that manager for seconds.",
)
@click.option(
    "--secrets-image",
    default="busybox:stable",
    show_default=True,
    metavar="IMAGE",
    help="The image of that service. It needs sleep and tar, and sees all secrets.",
)
@_passphrase
def export(
    file: Path,
    address: str,
    addresses: Sequence[tuple[str, str]],
    skipped: Sequence[str],
    with_secrets: bool,
    secrets_image: str,
    passphrase: str | None,
) -> None:
    """Read a running swarm into the encrypted FILE, and name what will not move.

    The file has the services, networks, configs, the labels of nodes, the places of volumes, and the images that no
    registry has. The swarm runs on, and no Covey cluster is needed yet.
    """
    passphrase = passphrase or _ask_passphrase(file, twice=True)
    options = ExportOptions(address, dict(addresses), skipped, secrets_image if with_secrets else "")
    found, notes = read_swarm(options)
    with output_file(file) as written:
        write_export(written, passphrase, found, saved_images(found))
    echo(f"{file}: {_contents(found)}")
    _print_section("This will not move, or not as it is:", notes)


def _contents(found: SwarmExport) -> str:
    counts = {
        "service": len(found.services),
        "network": len(found.networks),
        "secret": sum(each.kind is FileKind.SECRET and bool(each.spec.get("Data")) for each in found.files),
        "config": sum(each.kind is FileKind.CONFIG for each in found.files),
        "image": len(found.images),
        "node": len(found.nodes),
    }
    return ", ".join(counted(count, noun) for noun, count in counts.items())


@migrate.command(
    "import",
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
    type=ParsedType("name=node", _pair),
    multiple=True,
    help="Take the copy of a volume that this node of the swarm has; repeatable. [default: that of its tasks]",
)
@click.option(
    "--use-existing",
    multiple=True,
    metavar="NAME",
    help="Keep what the cluster has by this name, in place of the swarm's; repeatable.",
)
@click.option(
    "--copy-live", is_flag=True, help="Also copy volumes whose writers run. Such a copy may be inconsistent."
)
@click.option("--start-anyway", is_flag=True, help="Also start services that still run in the swarm.")
@click.option(
    "--with-registry-auth", is_flag=True, help="Send your registry logins to the nodes, for private images."
)
@_passphrase
@click.pass_obj
def import_(
    host: Host, /, file: Path, passphrase: str | None, with_registry_auth: bool, **given: Any
) -> None:
    """Create in this cluster what the export FILE has, or one STACK of it. Copy the volumes, and start the services.

    Nothing is stopped in the swarm: the commands for that are printed. A service stays stopped while it runs there, or
    its data has not moved, and the exit code is 1 then. Repeat the command: it does only what is left.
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
            store = await RecordStore.load(cluster, found.swarm_id)
            with MoveDisplay() as display:
                tell = ImportCallbacks(
                    display.print, lambda text: print_warnings([text]), display.show, reopen, login
                )
                outcome = await Importer(host, cluster, store, found, options, tell).run()
            failed = [] if options.plan else await _wait_for_services(cluster, outcome)
            _print_commands(found, outcome)
            return [*outcome.left, *failed]

    left = run(work)
    if options.plan:
        _print_section("This would be left to do:", left)
        echo("\nThis is only a plan: nothing was changed.")
    elif left:
        raise FailedPrecondition(
            "\n  ".join(["the import is not complete; repeat it when this is settled:", *left])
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
    steps = [StackStep(StackAction.CREATE, "service", id, name) for name, id in outcome.started.items()]
    _, missing = await stack_outcome(cluster, steps, quiet=not steps)
    return [f"service {name} does not run: {why}" for name, why in missing.items()]


def _print_commands(found: SwarmExport, outcome: ImportOutcome) -> None:
    """Print what stops the services in the swarm, and the way back."""
    address, running = found.address or "MANAGER", outcome.activity.running
    stopping = [each for each in outcome.services if each.name in running]
    _print_section("To stop these services in the swarm:", in_swarm(address, stopping, running=False))
    started = [each for each in outcome.services if each.name in outcome.started]
    written = {mount.name for each in started for mount in each.volumes if mount.writes}
    back = [shlex.join(["covey", "service", "stop", *outcome.started])] if started else []
    back += (
        copy_back(each.volume, each.source.node.address, node_name(each.target))
        for each in outcome.copies
        if each.volume.name in written
    )
    if outcome.activity.is_off:
        back.append("systemctl enable --now docker   # on the swarm's hosts, once Covey has stopped there")
    back += in_swarm(address, outcome.services, running=True)
    _print_section("The way back:", back)


def _print_section(title: str, lines: Iterable[str]) -> None:
    if shown := [f"  {line}" for line in lines]:
        echo("\n".join(["", title, *shown]))
