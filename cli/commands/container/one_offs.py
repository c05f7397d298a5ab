"""`covey ps`, `stop`, `start`, `rm` and `container prune`: the one-off tasks that `covey run` has made."""

import time
from collections.abc import Awaitable, Callable, Sequence

import click

from cli.app import for_each, print_notes, run
from cli.docker_compat import DockerCompatGroup
from cli.options import (
    BoundedInt,
    Filters,
    example,
    filters,
    has_label,
    matches_filters,
    no_trunc,
    output_format,
    quiet_ids,
)
from cli.run_task import TaskRun, check_terminal, with_exit_code
from cli.show.one_offs import one_offs_text
from cli.show.templates import ListTemplate
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.one_offs import IsService, OneOffs, OneOffTask
from covey.errors import FailedPrecondition
from covey.model.containers.container_lifecycle import allows
from covey.model.names import node_name
from covey.model.one_offs import OneOffState

NAMES = click.argument("names", nargs=-1, required=True, metavar="NAME...")


async def find_one_off(runs: OneOffs, name: str, verb: str) -> OneOffTask:
    """Return a one-off task. For a service, the error names `covey service VERB`."""
    try:
        return await runs.get(name)
    except IsService as error:
        raise IsService(f"{error}; use `covey service {verb} {name}`") from None


def for_each_one_off(
    host: Host, names: Sequence[str], verb: str, act: Callable[[ClusterClient, OneOffTask], Awaitable[None]]
) -> None:
    """Act on each of these one-off tasks, and print its name. For a service, the error names `covey service VERB`."""

    async def work() -> None:
        async with connect(host) as cluster:

            async def act_on(name: str) -> str:
                await act(cluster, await find_one_off(OneOffs(cluster), name, verb))
                return name

            await for_each(names, act_on)

    run(work)


@click.command(epilog=example("covey ps", "covey ps -a --filter status=exited"))
@click.option("-a", "--all", "everything", is_flag=True, help="Also list stopped containers.")
@filters("id name label status", status=OneOffState)
@output_format
@quiet_ids
@no_trunc
@click.pass_obj
def ps(
    host: Host, everything: bool, filters: Filters, form: str | ListTemplate, quiet: bool, no_trunc: bool
) -> None:
    """List running single containers.

    `covey service ps SERVICE` and `covey node ps NODE` list the tasks of services.
    """
    everything = everything or any(key == "status" for key, _ in filters)

    async def work() -> None:
        async with connect(host) as cluster:
            found = [each for each in await OneOffs(cluster).list() if everything or each.state.is_active]
            found = [each for each in found if _wanted(each, filters)]
            if quiet and not isinstance(form, ListTemplate):
                click.echo("".join(f"{each.id}\n" for each in found), nl=False)
                return
            nodes = {node.id: node_name(node) for node in await cluster.nodes()}
            click.echo(one_offs_text(found, nodes, form, time.time_ns(), whole=no_trunc), nl=False)
            if form == "table" and not (found or filters):
                print_notes(
                    ["this lists what `covey run` has started; for services, use `covey service ps SERVICE`"]
                )

    run(work)


def _wanted(item: OneOffTask, filters: Filters) -> bool:
    return matches_filters(
        filters,
        {
            "id": item.id.startswith,
            "name": lambda text: text in item.name,
            "label": has_label(item.spec.task.container.labels),
            "status": lambda text: text == item.state,
        },
    )


@click.command(epilog=example("covey stop demo", "covey stop -t 0 demo"))
@NAMES
@click.option(
    "-t",
    "--timeout",
    "--time",
    "seconds",
    type=BoundedInt(0, 86_400),
    help="Seconds to wait before killing the container; overrides its --stop-timeout.",
)
@click.pass_obj
def stop(host: Host, names: tuple[str, ...], seconds: int | None) -> None:
    """Stop containers, and wait until they have exited."""
    grace_ms = None if seconds is None else seconds * 1000
    for_each_one_off(host, names, "stop", lambda cluster, found: OneOffs(cluster).stop(found.id, grace_ms))


@click.command(epilog=example("covey start demo", "covey start -a report"))
@NAMES
@click.option("-a", "--attach", is_flag=True, help="Show its output, and exit with its exit code.")
@click.option("-i", "--interactive", is_flag=True, help="Attach, and pass stdin on, if it was run with -i.")
@click.pass_obj
def start(host: Host, names: tuple[str, ...], attach: bool, interactive: bool) -> int:
    """Start stopped containers.

    Each starts on the node that has its files, and keeps them.
    """
    if attach or interactive:
        first, *others = names
        if others:
            raise click.UsageError("only one container can be attached; name one, or leave out -a and -i")
        return with_exit_code(lambda: _start_attached(host, first, interactive))
    for_each_one_off(host, names, "start", _start_detached)
    return 0


async def _start_detached(cluster: ClusterClient, found: OneOffTask) -> None:
    runs = OneOffs(cluster)
    async with runs.starting(found.id) as task_id:
        if task_id:
            await TaskRun(runs, found.spec, found.id, task_id).detached()


async def _start_attached(host: Host, name: str, interactive: bool) -> int:
    async with connect(host) as cluster:
        runs = OneOffs(cluster)
        found = await find_one_off(runs, name, "start")
        stdin = interactive and found.spec.task.container.open_stdin
        check_terminal(found.spec, stdin=stdin)
        async with runs.starting(found.id) as task_id:
            if task_id:
                return await TaskRun(runs, found.spec, found.id, task_id).attached(stdin=stdin)
    raise FailedPrecondition(f"{name} is running; use `covey logs -f {name}` or `covey exec -it {name} sh`")


@click.command(epilog=example("covey rm report", "covey rm -f demo"))
@NAMES
@click.option("-f", "--force", is_flag=True, help="Kill the container if it is running.")
@click.option("-v", "--volumes", is_flag=True, help="Remove its anonymous volumes, too.")
@click.pass_obj
def rm(host: Host, names: tuple[str, ...], force: bool, volumes: bool) -> None:
    """Remove containers, with their logs. The files that they have changed go to the trash."""
    from cli.undo import preview_removal, undo_note  # here, because the lists need none of it

    async def remove(cluster: ClusterClient, found: OneOffTask) -> None:
        preview = await preview_removal(cluster, found.id, volumes=volumes)
        await OneOffs(cluster).remove(found.id, force=force, volumes=volumes)
        trashed.extend(preview)

    with undo_note() as trashed:
        for_each_one_off(host, names, "rm", remove)


@click.group(cls=DockerCompatGroup)
def container() -> None:
    """Manage single containers with Docker's long names for the commands.

    `covey container run`, `ls`, `logs`, `exec`, `stop`, `start` and `rm` are `covey run`, `ps` and so on.
    """


@container.command(epilog=example("covey container prune -f"))
@click.option("-f", "--force", is_flag=True, help="Do not ask for confirmation.")
@click.pass_obj
def prune(host: Host, force: bool) -> None:
    """Remove all stopped single containers."""
    from cli.undo import preview_removal, undo_note  # here, because the lists need none of it

    if not (
        force or click.confirm("Remove all stopped single containers, with their files and logs?", err=True)
    ):
        return

    async def work() -> None:
        async with connect(host) as cluster:
            runs = OneOffs(cluster)
            for each in await runs.list():
                if allows(each.state, "prune") and not each.detail.service.leased:
                    preview = await preview_removal(cluster, each.id)
                    if await runs.prune(each.id):
                        click.echo(each.name)
                        trashed.extend(preview)

    with undo_note() as trashed:
        run(work)
