"""`covey stack`: the group, and the commands that need no stack files."""

import time
from collections import Counter
from collections.abc import Iterable
from typing import Any

import click
from click import echo

from cli.app import print_notes, run
from cli.cluster_warnings import warn_of_cluster
from cli.deploy.makers import check_maker
from cli.lazy_group import LazyCommand, LazyGroup
from cli.options import (
    Filters,
    enum_texts,
    example,
    filters,
    no_resolve,
    no_trunc,
    output_format,
    quiet_ids,
    stale,
)
from cli.show.docker_fields import STACK_HEADERS
from cli.show.jsonable import json_array
from cli.show.templates import ListTemplate
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import ServiceDetail
from covey.errors import NotFound
from covey.gotemplate import Fields
from covey.model.stacks import StackMaker, stack_of
from covey.model.states import ServiceModeKind, TaskState
from covey.wording import text

from .options import take_over_option

_LAZY = {
    "config": LazyCommand("stack.files", "Print stack files merged into one, with variables filled in."),
    "logs": LazyCommand("stack.logs", "Show the logs of all services of a stack."),
    "deploy": LazyCommand("stack.deploy", "Create or update a stack from its files."),
    "history": LazyCommand("stack.history", "List the releases of a stack, newest first."),
    "rollback": LazyCommand("stack.rollback", "Return a stack to an earlier release."),
    "diff": LazyCommand(
        "stack.deploy",
        "Show what deploying stack files would change.",
    ),
}


@click.group(
    cls=LazyGroup,
    lazy=_LAZY,
    epilog=example(
        "covey stack deploy -c compose.yaml shop", "covey stack ps shop", "covey stack rollback shop"
    ),
)
def stack() -> None:
    """Manage stacks, which are made from stack files (Compose)."""


@stack.command(epilog=example("covey stack ls", "covey stack ls --format '{{.Name}}'"))
@output_format
@stale
@click.pass_obj
def ls(host: Host, form: str | ListTemplate) -> None:
    """List the stacks, with the number of their services."""

    async def work() -> None:
        async with connect(host) as cluster:
            await warn_of_cluster(host, cluster)
            found = await cluster.services()
        counts = Counter(stack_of(item.revision.spec.labels) for item in found)
        shown = [(name, str(count)) for name, count in sorted(counts.items()) if name]
        if isinstance(form, ListTemplate):
            rows = [Fields(zip(STACK_HEADERS, row, strict=True)) for row in shown]
            echo(form.render(rows, STACK_HEADERS), nl=False)
        elif form == "json":
            echo(json_array([{"name": name, "services": int(count)} for name, count in shown]))
        else:
            echo(text.table(("NAME", "SERVICES"), shown))

    run(work)


@stack.command(epilog=example("covey stack services shop", "covey stack services --filter mode=global shop"))
@click.argument("name", metavar="STACK")
@filters("id name mode label", mode=enum_texts(ServiceModeKind))
@output_format
@quiet_ids
@stale
@click.pass_obj
def services(host: Host, name: str, filters: Filters, form: str | ListTemplate, quiet: bool) -> None:
    """List the services of a stack."""
    from cli.print_service_list import print_service_list  # here, because a deploy does not need it

    async def work() -> None:
        async with connect(host) as cluster:
            found = await services_of(cluster, name)
        print_service_list(found, filters, form, quiet=quiet)

    run(work)


@stack.command(epilog=example("covey stack ps shop", "covey stack ps --filter desired-state=running shop"))
@click.argument("name", metavar="STACK")
@filters("id name node desired-state", desired_state=enum_texts(TaskState))
@output_format
@quiet_ids
@no_trunc
@no_resolve
@stale
@click.pass_obj
def ps(host: Host, /, name: str, **options: Any) -> None:
    """List the tasks of a stack, with their errors."""
    from cli.print_tasks import print_tasks  # here, because a deploy does not need it

    async def work() -> None:
        async with connect(host) as cluster:
            ids = {item.service.id for item in await services_of(cluster, name)}
            found = [task for task in await cluster.tasks() if task.service_id in ids]
            await print_tasks(cluster, found, now_ns=time.time_ns(), **options)

    run(work)


async def services_of(cluster: ClusterClient, name: str) -> Iterable[ServiceDetail]:
    """Return the services of a stack. Raises `NotFound` if there are none."""
    found = [item for item in await cluster.services() if stack_of(item.revision.spec.labels) == name]
    if not found:
        raise NotFound(f"there is no stack {name!r}; `covey stack ls` lists them")
    return found


@stack.command(
    short_help="Remove stacks, with their services, secrets, configs and networks.",
    epilog=example("covey stack rm shop", "covey stack rm -d shop blog"),
)
@click.argument("names", nargs=-1, required=True, metavar="STACK...")
@click.option(
    "-d", "--detach", is_flag=True, help="Return at once instead of waiting until all tasks have ended."
)
@take_over_option
@click.pass_obj
def rm(host: Host, names: tuple[str, ...], detach: bool, take_over: bool) -> None:
    """Remove one or more stacks: their services, secrets, configs and networks.

    Volumes stay on their nodes, with their data. A node that is down is not waited for: it stops its tasks
    when it is back.
    """
    from cli.deploy.remove import remove_stack  # here, because the lists need none of it

    async def work() -> None:
        async with connect(host) as cluster:
            for name in () if take_over else names:
                await check_maker(cluster, name, StackMaker.STACK)
            for name in names:
                if not await remove_stack(cluster, name, wait=not detach):
                    print_notes([f"there is nothing to remove: no stack is called {name!r}"])

    run(work)
