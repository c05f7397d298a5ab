"""`covey backup`: the destination of scheduled backups, and the series there."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import aclosing
from typing import BinaryIO

import click
from click import echo

from cli.app import SomeFailedError, print_error, print_notes, print_warnings, run
from cli.backup_coverage import show_coverage
from cli.backup_files import copy_files, list_files
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.destination_file import DESTINATION_FILE, DestinationFile
from cli.docker_compat import DockerCompatGroup
from cli.options import example
from cli.risk_option import accept_risk_option
from cli.show.jsonable import json_array
from covey.backups.io.catalog import Catalog
from covey.client.backups import BackupClient, BackupSteps
from covey.client.cluster import connect
from covey.client.host import Host
from covey.errors import FailedPrecondition, Interrupted, InvalidArgument, NotFound
from covey.io.text_files import decode_text
from covey.io.waiting import Poll
from covey.model.backups import IMAGES, STATE, SeriesEntry, slot_name, source_text
from covey.model.objects import BackupSeries, Cluster
from covey.wording.backups import backups_table, omission_warnings, series_table

RUN_POLL_S = 0.25
RUN_TURN_S = 7 * 3_600.0  # without any change of the series; longer than another attempt takes by default
_PASSWORD_BYTES_MAX = 1_024


@click.group(cls=DockerCompatGroup)
def backup() -> None:
    """Manage the scheduled backups of volumes and databases. They begin once there is a destination."""


backup.add_command(list_files)
backup.add_command(copy_files)


def _follow(host: Host, call: Callable[[BackupClient], BackupSteps]) -> None:
    """Print what the leader says while it works."""

    async def work() -> None:
        async with connect(host) as cluster, aclosing(call(BackupClient(cluster.channel))) as steps:
            try:
                async for step in steps:
                    print_notes(filter(None, [step.note]))
                    print_warnings(filter(None, [step.warning]))
                    if step.result:
                        echo(step.result)
            except Interrupted as error:
                raise Interrupted(f"the command may not be complete ({error}); run it again") from error

    run(work)


@backup.command(
    short_help="Set or show where backups are stored.",
    epilog=example("covey secret create backups restic.env", "covey backup destination backups"),
)
@click.argument("secret", required=False)
@click.option(
    "--rm",
    "remove",
    is_flag=True,
    help="Unset the destination, which ends the default schedules. Existing backups are kept.",
)
@click.pass_obj
def destination(host: Host, secret: str | None, remove: bool) -> None:
    """Set the secret that configures where backups are stored, or show the current destination.

    The secret has lines with RESTIC_REPOSITORY, RESTIC_PASSWORD and the keys of the storage: S3, SFTP or a REST server.
    The leader checks that it can write there. Keep a copy of the secret outside the cluster.

    From then on, the cluster's state and images are saved hourly, and the volumes of services nightly. The command lists
    what is saved and what is not, on standard error. To change the schedules, see --backup of services, and --backup and
    --volume-backup of `covey cluster update`.
    """
    if secret is not None and (remove or not secret):
        raise click.UsageError("give either the name of a secret or --rm")
    if secret or remove:
        _follow(host, lambda client: client.set_destination(secret or ""))
        if secret:
            show_coverage(host)
        return

    async def work() -> str:
        async with connect(host) as cluster:
            return (await cluster.cluster()).backups.address

    if not (address := run(work)):
        raise NotFound(
            "the cluster has no backup destination; set one with `covey backup destination SECRET`"
        )
    echo(address)
    show_coverage(host)


@backup.command(
    short_help="Change the password of all backups.",
    epilog=example("openssl rand -base64 24 > new-password", "covey backup password new-password"),
)
@click.argument("file", type=click.File("rb"))
@click.pass_obj
def password(host: Host, file: BinaryIO) -> None:
    """Change the password of all backups to that in FILE, or - for standard input.

    It is changed in every series, and only then in the destination's secret. If the command fails, run it again with the
    same password.
    """
    data = file.read(_PASSWORD_BYTES_MAX + 1)
    if len(data) > _PASSWORD_BYTES_MAX:
        raise InvalidArgument(
            f"the file has more than {_PASSWORD_BYTES_MAX} bytes; give one with only the password"
        )
    new = decode_text(data, "the new password").rstrip("\n")
    _follow(host, lambda client: client.change_password(new))


@backup.command(
    "ls",
    short_help="List what has been backed up, or single backups.",
    epilog=example("covey backup ls", "covey backup ls shop_db"),
)
@click.argument("names", nargs=-1, metavar="[SERVICE|SERIES]...")
@click.option(
    "--format", "form", type=click.Choice(["table", "json"]), default="table", help="Output format."
)
@click.option(
    "--destination",
    type=DESTINATION_FILE,
    help="Read the destination directly, without a cluster. The file has the contents of the destination's secret.",
)
@click.pass_obj
def list_(host: Host, names: tuple[str, ...], form: str, destination: DestinationFile | None) -> None:
    """List the series at the destination or, with names, their backups.

    A series has the backups of one copy of a volume, or the dumps of one task. The cluster has cluster.state and
    cluster.images. Only complete backups are listed.
    """

    async def work() -> tuple[list[SeriesEntry], list[BackupSeries] | None, Cluster]:
        if destination is not None:
            catalog = Catalog(destination.repository)
            await catalog.require()
            found = await catalog.listed(names)
            print_warnings(filter(None, [catalog.damage]))
            return found, None, Cluster()
        async with connect(host) as cluster:
            client = BackupClient(cluster.channel)
            return await client.listed(names), await client.series(), await cluster.cluster()

    listed, written, known = run(work)
    print_warnings(
        f"the newest backup of {each.name} may be missing: {each.unreadable}"
        for each in listed
        if each.unreadable
    )
    print_warnings(omission_warnings(listed, None if names else written))
    if form == "json":
        echo(json_array(listed))
        return
    echo(
        backups_table(listed, time.time_ns())
        if names
        else series_table(listed, written, time.time_ns(), paused=known.is_paused, cluster_id=known.id)
    )
    shown = {each.name for each in listed}
    print_warnings(
        f"{each.id}: {each.error}" for each in written or () if each.error and (each.id in shown or not names)
    )


@backup.command("run", epilog=example("covey backup run shop_db", "covey backup run --cluster"))
@click.argument("services", nargs=-1, metavar="[SERVICE]...")
@click.option("--cluster", "own", is_flag=True, help="Save the cluster itself: its state, and its images.")
@click.option("-d", "--detach", is_flag=True, help="Do not wait for the backups.")
@click.pass_obj
def run_(host: Host, services: tuple[str, ...], own: bool, detach: bool) -> None:
    """Back up services now, and wait for the result.

    Each series is checked afterwards. The keep- rules count such backups separately from scheduled ones. It also
    saves the volumes of a service that is stopped. The backups continue if this command is interrupted.
    """
    if not (services or own):
        raise click.UsageError("name a service, or use --cluster")
    wanted = [*dict.fromkeys(services), *([None] if own else [])]

    async def work() -> None:
        async with connect(host) as cluster:
            client = BackupClient(cluster.channel)
            asked, refused = list[BackupSeries](), 0
            for service in wanted:
                try:
                    asked += await client.run(service)
                except (FailedPrecondition, NotFound) as error:  # the others have begun, and are reported
                    print_error(str(error))
                    refused += 1
            if detach:
                for each in asked:
                    echo(each.id)
            elif failed := await _wait_for_attempts(client, asked):
                if len(asked) == 1:
                    raise SomeFailedError
                raise FailedPrecondition(f"{failed} of {len(asked)} backups failed")
            if refused:
                raise SomeFailedError

    try:
        run(work)
    except KeyboardInterrupt:
        echo("\nThe backups that were requested continue; `covey backup ls` shows them.", err=True)
        raise


async def _wait_for_attempts(client: BackupClient, asked: Sequence[BackupSeries]) -> int:
    """Print the result of each series as it comes. Returns how many have failed."""
    waiting, failed, poll = {each.id: each for each in asked}, 0, Poll(RUN_POLL_S, RUN_TURN_S)
    while waiting:
        present = {each.id: each for each in await client.series()}
        for before in list(waiting.values()):
            now = present.get(before.id)
            if now is not None and now.wanted < before.wanted:  # it has ended, and was begun anew
                now = None
            if now is not None and now.finished < before.wanted:
                if now.ends_by_ns:  # its own time limit bounds that
                    poll.restart()
                continue
            del waiting[before.id]
            if (
                now is None
                and before.source == IMAGES
                and STATE in [each.source for each in present.values()]
            ):
                print_notes(["the cluster's last image was removed meanwhile, so no images were saved"])
            elif now is None or now.failures:
                failed += 1
                gone = (
                    f"{slot_name(before.source)} no longer uses that data, or its backups were disabled; "
                    "`covey backup ls` shows whether this one was made"
                )
                print_error(f"{source_text(before.source)}: {gone if now is None else now.error}")
            elif now.skipped:
                print_notes(_skip_notes(now))
            else:
                echo(f"{now.id}:{now.good_id}")
                print_warnings(_findings(before, now))
                if now.unsaved is not None:
                    failed += 1
                    print_error(f"{source_text(now.source)}: {now.unsaved.text}")
        if waiting and not await poll.again():
            raise FailedPrecondition("the backups are still queued; `covey backup ls` shows the running ones")
    return failed


def _skip_notes(series: BackupSeries) -> list[str]:
    """That a good dump stands for the files needs no note."""
    if series.source.volume:
        return []
    return [f"the files of {slot_name(series.source)} are saved in place of its dump: {series.skipped}"]


def _findings(before: BackupSeries, now: BackupSeries) -> Iterator[str]:
    """Say what has gone wrong around a backup that has succeeded."""
    if now.error:
        yield now.error
    if now.damage is not None and now.damage != before.damage:
        yield f"{now.damage.text}; this backup is complete, but earlier ones may not restore"
    if now.shrinking is not None and now.shrinking != before.shrinking:
        yield f"the backup has shrunk {now.shrinking.text}, so {now.id}:{now.shrinking.backup_id} is kept for a while"
    if now.warnings is not None:
        yield from now.warnings.text.splitlines()
    if now.check_error:
        yield f"series {now.id} could not be checked: {now.check_error}"


@backup.command(
    epilog=example(
        "covey backup restore shop_files --node w2",
        "covey backup restore --force shop_db --into staging_db",
        "covey backup restore shop_mysql --command 'mysql shop'",
        "covey backup restore cluster.images",
        "covey backup restore --force shop_files.1.shop_uploads.3fa81c09d2:5e0c77ab",
    )
)
@click.argument("names", nargs=-1, required=True, metavar="SERVICE[.SLOT]|SERIES[:BACKUP]...")
@click.option(
    "--node",
    default="",
    metavar="NODE",
    help="Node to restore on. [default: the task's node or, if that is unavailable, another suitable one]",
)
@click.option(
    "--command",
    default="",
    metavar="COMMAND",
    help="For a dump made by --backup-command: the command that loads it from standard input, in the task.",
)
@click.option(
    "--into",
    metavar="SERVICE[.SLOT]",
    help="Restore into this service, which is stopped meanwhile, and leave the original unchanged.",
)
@click.option(
    "-f", "--force", is_flag=True, help="Replace existing data. Without --into, stop the service first."
)
@click.option(
    "--no-keep", is_flag=True, help="Delete the replaced files instead of moving them to the trash."
)
@no_restart_option
@accept_risk_option
@click.pass_obj
def restore(
    host: Host,
    names: tuple[str, ...],
    node: str,
    command: str,
    into: str | None,
    force: bool,
    no_keep: bool,
    no_restart: bool,
) -> None:
    """Restore the volumes of one task, and load its dump. Without :BACKUP, the newest backup is taken.

    SERVICE:BACKUP brings all that was saved together with that backup. A volume's SERIES brings only that volume.

    A task that waits for its node goes to the restored volumes. A database server accepts no connections until
    all of its dump is loaded. If a name matches several series, they are listed, and nothing is done.
    Files that are replaced are set aside. Once the service serves, those that depend on it are restarted.

    `covey restore` does the same from any copy. It also stops and starts the service, and undoes a failure.

    cluster.images brings back the images of the cluster that no node holds any more.
    """
    if into is not None and not into.strip():  # as from a variable that is not set
        raise click.UsageError("--into is empty; name a service, or leave it out to restore the original")
    restarts = DependentRestarts(host, spared=no_restart)
    # The name of a series begins with that of its service.
    restarts.begin_now([each.partition(":")[0].partition(".")[0] for each in ([into] if into else names)])
    with restarts.reporting():
        _follow(
            host,
            lambda client: client.restore(
                names, node=node, force=force, command=command.strip(), into=into or "", keep=not no_keep
            ),
        )


@backup.command("rm", epilog=example("covey backup rm shop_files.1.shop_uploads.3fa81c09d2:5e0c77ab"))
@click.argument("names", nargs=-1, required=True, metavar="SERIES[:BACKUP]...")
@click.pass_obj
def remove(host: Host, names: tuple[str, ...]) -> None:
    """Remove single backups, or all of a series. This cannot be undone."""
    _follow(host, lambda client: client.remove(names))
