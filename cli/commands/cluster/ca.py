"""`covey cluster ca`: shows the root certificate, and rotates it."""

import time
from pathlib import Path

import click
from click import echo
from msgspec.structs import replace

from cli.app import run
from cli.options import ParsedType, example
from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.io.text_files import decode_text
from covey.io.waiting import Poll
from covey.model.cluster.root_rotation import progress_text, target_root
from covey.model.objects import Cluster
from covey.model.quantity import duration_ns

ROTATION_POLL_S = 0.5

_FILE = click.Path(dir_okay=False, path_type=Path)
_CONTINUES = "the rotation continues in the background, and `covey cluster status` shows it"


@click.command(
    "ca",
    epilog=example(
        "covey cluster ca",
        "covey cluster ca --rotate",
        "covey cluster ca --rotate --ca-cert root.pem --ca-key root-key.pem",
    ),
)
@click.option("--rotate", is_flag=True, help="Replace the root certificate, by default with a new one.")
@click.option(
    "--ca-cert", type=_FILE, help="PEM file with the new root. The current root cancels a rotation."
)
@click.option("--ca-key", type=_FILE, help="PEM file with the key of --ca-cert.")
@click.option(
    "--cert-expiry",
    type=ParsedType("duration", duration_ns),
    help="Validity period of new node certificates.",
)
@click.option(
    "--revoke-clients", is_flag=True, help="Accept that the new root invalidates all client certificates."
)
@click.option("-d", "--detach", is_flag=True, help="Do not wait for the rotation to end.")
@click.option("-q", "--quiet", is_flag=True, help="Do not show the progress.")
@click.pass_obj
def ca(
    host: Host,
    *,
    rotate: bool,
    ca_cert: Path | None,
    ca_key: Path | None,
    cert_expiry: int | None,
    revoke_clients: bool,
    detach: bool,
    quiet: bool,
) -> None:
    """Show the root certificate of the cluster, or rotate it.

    A rotation gives every node a certificate of the new root, and restarts no task. It waits for nodes that are down.
    Both join tokens change, and client certificates must be issued again.
    """
    if not rotate and (ca_cert or ca_key or cert_expiry is not None or revoke_clients):
        raise click.UsageError("--ca-cert, --ca-key, --cert-expiry and --revoke-clients need --rotate")

    async def work() -> None:
        certificate, key = read_pem("--ca-cert", ca_cert), read_pem("--ca-key", ca_key)
        async with connect(host) as manager:
            before = found = await manager.cluster()
            if rotate:
                digest = await _begin(manager, certificate, key, cert_expiry, revoke_clients)
                for line in _consequences(before, digest):
                    echo(line, err=True)
                if detach:
                    return
                found = await _wait(manager, digest, quiet)
            elif progress := progress_text(found, await manager.nodes()):
                echo(f"A rotation is in progress: {progress}", err=True)
        echo(found.root_ca.certificate_pem, nl=False)

    run(work)


def read_pem(flag: str, path: Path | None, content: str = "a PEM file") -> str:
    """Read the file that a flag names. Comments around its PEM blocks may be in any encoding."""
    if path is None:
        return ""
    try:
        with path.open("rb") as file:
            data = file.read(2 * limits.root_file_bytes_max + 4)  # the manager refuses what is longer
    except OSError as error:
        raise InvalidArgument(f"{flag}: cannot read {path}: {error.strerror}") from error
    text = decode_text(data, f"{flag} needs {content}, but {path}", "replace")
    if not text.strip():
        raise InvalidArgument(f"{flag}: {path} is empty; give {content}")
    return text


async def _begin(
    manager: ClusterClient, certificate: str, key: str, expiry_ns: int | None, revoke_clients: bool
) -> str:
    async def act() -> str:
        found = await manager.cluster()
        spec = None if expiry_ns is None else replace(found.spec, node_certificate_ns=expiry_ns)
        return await manager.rotate_root(
            certificate, key, revoke_clients=revoke_clients, version=found.meta.version, spec=spec
        )

    return await retry_on_conflict(act)


def _consequences(before: Cluster, digest: str) -> list[str]:
    """Say what the request has done, and what people must do because of it."""
    rotation = before.root_rotation
    if digest == before.root_ca.digest and rotation.next_root is not None:
        return ["The rotation was cancelled."]
    if digest == target_root(before).digest:
        return [
            "The rotation to this root continues." if rotation.in_progress else "This is the current root."
        ]
    lines = ["This rotation replaces the one that was in progress."] if rotation.in_progress else []
    lines.append("Rotating the root. Afterwards, hand out the new join tokens, and make a new backup.")
    if names := sorted(
        each.arguments for each in before.client_certificates if each.expires_at_ns > time.time_ns()
    ):
        lines.append(
            f"These client certificates become invalid in step 1: {', '.join(names)}. Issue "
            "them again, with these flags: covey cluster client-certificate NAME"
        )
    return lines


async def _wait(manager: ClusterClient, digest: str, quiet: bool) -> Cluster:
    """Show the progress until the cluster has this root, also across elections. Raises if there is none for long."""
    shown, poll = "", Poll(ROTATION_POLL_S, limits.root_rotation_stalled_s)
    while not poll.expired:
        try:
            found, nodes = await manager.cluster(), await manager.nodes()
        except Unavailable as error:
            progress, answered = f"waiting for the managers: {error}", False
        else:
            if target_root(found).digest != digest:
                raise FailedPrecondition(
                    "another request has cancelled or replaced this rotation; see `covey cluster ca`"
                )
            if not (progress := progress_text(found, nodes)):
                return found
            answered = True
        if progress != shown:
            if answered:
                poll.restart()
            shown = progress
            if not quiet:
                echo(progress, err=True)
        await poll.pause()
    raise FailedPrecondition(f"no progress for {limits.root_rotation_stalled_s} s ({shown}); {_CONTINUES}")
