"""`covey secret` and `covey config`, which have the same commands."""

import errno
import sys
import time
from base64 import b64encode
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import click
from click import echo
from msgspec.structs import replace

from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.errors import CoveyError, InvalidArgument
from covey.gotemplate import Template
from covey.model.objects import StoredFile
from covey.model.specs import StoredFileSpec
from covey.model.stacks import stack_of
from covey.model.states import FileKind
from covey.parse.pairs import key_value
from covey.wording import text
from covey.wording.text import enum_text

from ..app import as_usage_error, for_each, print_notes, print_warnings, run
from ..docker_compat import DockerCompatGroup
from ..options import (
    BoundedInt,
    Filters,
    ParsedType,
    detach,
    example,
    filters,
    has_label,
    inspect_options,
    matches_filters,
    output_format,
    quiet_ids,
    stale,
)
from ..revocation import Holder, check_gone, find_holders, old_passwords_text, was_login
from ..risk_option import accept_risk_option
from ..show import files as show
from ..show.docker_fields import FILE_HEADERS, file_fields
from ..show.jsonable import json_array, jsonable
from ..show.service_convergence import ConvergeGoal
from ..show.templates import ListTemplate
from ..spec.apply_options import changed_labels
from ..wait_for import WaitTarget, wait_for

PAIR = ParsedType("key=value", key_value)


def _group(kind: FileKind) -> click.Group:
    noun = enum_text(kind)
    group = DockerCompatGroup(noun, help=f"Manage {noun}s, which services see as files.")
    for make in (_create, _ls, _inspect, _update, _rm):
        group.add_command(make(kind, noun))
    return group


def read_data(source: str, kind: FileKind) -> bytes:
    """Read a file, or standard input if `source` is `-`. Refuses an empty or too large one. Keeps every byte."""
    most = limits.secret_bytes_max if kind is FileKind.SECRET else limits.config_bytes_max
    name = "standard input" if source == "-" else source
    try:
        if source == "-":
            data = sys.stdin.buffer.read(most + 1) if sys.stdin else b""
        else:
            with Path(source).open("rb") as file:
                data = file.read(most + 1)
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG):
            # Not repeated: it may be the secret itself, typed by mistake, and errors end up in logs.
            raise InvalidArgument(
                "FILE does not exist; give the path of a file, or - to read from standard input"
            ) from error
        raise InvalidArgument(f"cannot read {name}: {error.strerror or error}") from error
    if not data:
        raise InvalidArgument(f"{name} is empty; a {enum_text(kind)} needs at least one byte")
    if len(data) > most:
        raise InvalidArgument(
            f"{name} is larger than {most} bytes, the maximum for a {enum_text(kind)}; put it into a volume or the image"
        )
    return data


def _create(kind: FileKind, noun: str) -> click.Command:
    @click.command(
        help=f"Create a {noun} from a file, or from standard input if FILE is -.",
        epilog=example(
            f"covey {noun} create app1 app.conf",
            f"printf %s hello | covey {noun} create --label env=test app2 -",
        ),
    )
    @click.argument("name")
    @click.argument("source", metavar="FILE")
    @click.option(
        "-l", "--label", "labels", type=PAIR, multiple=True, metavar="KEY=VALUE", help=f"Set a {noun} label."
    )
    @click.option(
        "--template-driver",
        type=click.Choice(["golang"]),
        help="Fill in templates such as {{.Node.Hostname}} for each task.",
    )
    @click.pass_obj
    def create(
        host: Host, name: str, source: str, labels: Sequence[tuple[str, str]], template_driver: str | None
    ) -> None:
        data = as_usage_error(lambda: read_data(source, kind))
        spec = StoredFileSpec(kind, name, dict(labels), templated=template_driver is not None)

        async def work() -> None:
            async with connect(host) as cluster:
                echo(await cluster.create_file(spec, data))

        run(work)

    return create


def _ls(kind: FileKind, noun: str) -> click.Command:
    @click.command(
        help=f"List the {noun}s.",
        epilog=example(f"covey {noun} ls", f"covey {noun} ls --filter label=env=test -q"),
    )
    @filters("id name label")
    @output_format
    @quiet_ids
    @stale
    @click.pass_obj
    def ls(host: Host, filters: Filters, form: str | ListTemplate, quiet: bool) -> None:
        async def work() -> None:
            async with connect(host) as cluster:
                found = await cluster.files(kind)
            shown = sorted(
                (file for file in found if _wanted(file, filters)), key=lambda file: file.spec.name
            )
            if isinstance(form, ListTemplate):
                now_ns = time.time_ns()
                echo(form.render([file_fields(file, now_ns) for file in shown], FILE_HEADERS), nl=False)
            elif quiet:
                echo("".join(f"{file.id}\n" for file in shown), nl=False)
            elif form == "json":
                echo(json_array(shown))
            else:
                echo(text.table(show.HEADERS, [show.row(file, time.time_ns()) for file in shown]))

        run(work)

    return ls


def _wanted(file: StoredFile, filters: Filters) -> bool:
    return matches_filters(
        filters,
        {
            "id": file.id.startswith,
            "name": file.spec.name.startswith,
            "label": has_label(file.spec.labels),
        },
    )


def _inspect(kind: FileKind, noun: str) -> click.Command:
    data_of = "Their data is never shown." if kind is FileKind.SECRET else "JSON has the data in base64."

    @click.command(
        help=f"Show the details of one or more {noun}s as JSON. {data_of}",
        epilog=example(f"covey {noun} inspect app1", f"covey {noun} inspect --pretty app1"),
    )
    @click.argument("names", nargs=-1, required=True, metavar=f"{noun.upper()}...")
    @inspect_options
    @stale
    @click.pass_obj
    def inspect(
        host: Host, names: Sequence[str], readable: bool, form: str | Template, number: int = 0
    ) -> None:
        async def work() -> None:
            async with connect(host) as cluster:
                found = [await cluster.get_file(kind, name, number) for name in names]
            if isinstance(form, Template):
                from covey import docker_json

                from ..print_inspected import print_inspected

                secrets = kind is FileKind.SECRET
                print_inspected(
                    form,
                    [
                        docker_json.secret(file) if secrets else docker_json.config(file, data)
                        for file, data in found
                    ],
                )
            elif readable:
                echo("\n\n".join(show.pretty_file(file, data) for file, data in found))
            elif kind is FileKind.SECRET:
                echo(json_array([file for file, _ in found]))
            else:
                echo(
                    json_array([{**jsonable(file), "data": b64encode(data).decode()} for file, data in found])
                )

        run(work)

    if kind is FileKind.CONFIG:
        number = BoundedInt(1, 10**9)
        click.option(
            "--version", "number", type=number, default=0, help="Show the data of an earlier version."
        )(inspect)
    return inspect


def _update(kind: FileKind, noun: str) -> click.Command:
    @click.command(
        help=f"""Give a {noun} a new version, and update the services that use it.

        Their tasks are replaced by the update rules of each service, and `covey service rollback` brings the version
        before back. Scheduled jobs get it for their next run; other jobs keep the version they have. Without FILE,
        only the labels change; without labels either, services that have an older version get the newest one.
        """,
        epilog=example(
            f"covey {noun} update app1 app.conf",
            f"covey {noun} update --plan app1 app.conf",
            f"covey {noun} update --label-add env=test --label-rm old app1",
        ),
    )
    @click.argument("name", metavar=noun.upper())
    @click.argument("source", metavar="[FILE]", required=False)
    @click.option("--label-add", type=PAIR, multiple=True, metavar="KEY=VALUE", help=f"Set a {noun} label.")
    @click.option("--label-rm", multiple=True, metavar="KEY", help=f"Remove a {noun} label.")
    @accept_risk_option
    @click.option("--no-roll", is_flag=True, help="Do not update services. They keep the version they have.")
    @click.option(
        "--revoke",
        is_flag=True,
        help="Delete all earlier versions, because they have leaked. All tasks are replaced, without a trial of "
        "canaries; it fails if some keep the old data, or if a node may still take old passwords of a login. "
        "Rollbacks then use the newest version.",
    )
    @click.option(
        "--plan",
        "planned",
        is_flag=True,
        help="Show which services would be updated, without changing anything.",
    )
    @click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
    @detach
    @click.pass_obj
    def update(
        host: Host, /, name: str, source: str | None, quiet: bool, detach: bool, **options: Any
    ) -> None:
        if options["revoke"] and options["no_roll"]:
            raise click.UsageError(
                "--revoke and --no-roll cannot be combined: services cannot keep a version that is deleted"
            )
        data = as_usage_error(lambda: read_data(source, kind)) if source is not None else None
        _update_and_wait(
            host, partial(_renew, kind=kind, name=name, data=data, **options), name, quiet, detach
        )

    return update


class _Renewal(NamedTuple):
    """The services to wait for after an update, the tasks that have data which it has revoked, and if proxies may."""

    waited: Sequence[WaitTarget] = ()
    holders: Sequence[Holder] = ()
    is_login: bool = False


def _update_and_wait(
    host: Host, renew: Callable[[ClusterClient], Awaitable[_Renewal]], name: str, quiet: bool, detach: bool
) -> None:
    async def work() -> _Renewal:
        async with connect(host) as cluster:
            return await retry_on_conflict(lambda: renew(cluster))

    async def check(holders: Sequence[Holder]) -> None:
        async with connect(host) as cluster:
            await check_gone(cluster, name, holders, is_login=is_login)

    waited, holders, is_login = run(work)
    if detach:
        replaced = {each.service_id for each in waited}
        waited, holders = (), [each for each in holders if each.task.service_id not in replaced]
    try:
        wait_for(host, waited, quiet)
    except CoveyError as error:
        if not (holders or is_login):
            raise
        print_warnings([str(error)])
        run(lambda: check(holders))
        raise
    if holders or is_login:
        run(lambda: check(holders))


async def _renew(
    cluster: ClusterClient,
    kind: FileKind,
    name: str,
    data: bytes | None,
    *,
    label_add: Sequence[tuple[str, str]],
    label_rm: Sequence[str],
    no_roll: bool,
    revoke: bool,
    planned: bool,
) -> _Renewal:
    """Update a secret or config, and print what happened."""
    before, _ = await cluster.get_file(kind, name)
    given = {"label_add": label_add, "label_rm": label_rm}
    spec = replace(before.spec, labels=changed_labels(before.spec.labels, given, f"the {enum_text(kind)}"))
    only_labels = data is None and not revoke and bool(label_add or label_rm)
    newest, services = await cluster.update_file(
        before.id,
        before.meta.version,
        spec,
        data,
        roll=not no_roll and not only_labels,
        revoke=revoke,
        plan=planned,
    )
    change = show.FileUpdate(before, newest, tuple(sorted(services)), revoked=revoke, planned=planned)
    details = await cluster.services()
    echo(show.update_text(change))
    if data is not None and newest == before.versions[-1].number:
        print_notes([f"{before.spec.name} already has this data, so there is no new version"])
    print_warnings(show.variable_warnings(before.id, data or b"", details))
    print_warnings([show.stack_warning(spec)] if revoke and stack_of(spec.labels) else [])
    print_notes(logins := list(show.logins_changed(change, details)))
    is_login = revoke and kind is FileKind.SECRET and await was_login(cluster, spec.name, details)
    if (logins or is_login) and (planned or not revoke):
        print_warnings(filter(None, [await old_passwords_text(cluster)]))
    if not only_labels and not revoke:
        print_notes(show.services_left(change, details))
    if planned:
        return _Renewal()
    holders = await find_holders(cluster, before.id, newest) if revoke else []
    holding = {each.task.service_id for each in holders}
    waited = [
        WaitTarget(service.id, service.name, ConvergeGoal.UPDATE)
        for service in sorted((detail.service for detail in details), key=lambda each: each.name)
        if service.name in services or (service.id in holding and service.update_status.state.in_progress)
        if not (revoke and service.hold)  # a deploy keeps its old tasks, which are named at once
    ]
    return _Renewal(waited, holders, is_login)


def _rm(kind: FileKind, noun: str) -> click.Command:
    @click.command(
        help=f"Remove one or more {noun}s that no service uses.", epilog=example(f"covey {noun} rm app1 app2")
    )
    @click.argument("names", nargs=-1, required=True, metavar=f"{noun.upper()}...")
    @click.pass_obj
    def rm(host: Host, names: Sequence[str]) -> None:
        async def work() -> None:
            async with connect(host) as cluster:

                async def remove(name: str) -> str:
                    await cluster.remove_file((await cluster.get_file(kind, name))[0].id)
                    return name

                await for_each(names, remove)

        run(work)

    return rm


secret = _group(FileKind.SECRET)
config = _group(FileKind.CONFIG)
