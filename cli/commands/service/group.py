"""`covey service`: the group, and the commands that have no module of their own."""

import time
from typing import Any

import click
from click import echo

from cli.app import for_each, print_warnings, run
from cli.cluster_warnings import warn_of_cluster
from cli.lazy_group import LazyCommand, LazyGroup
from cli.options import (
    Filters,
    enum_texts,
    example,
    filters,
    inspect_options,
    no_resolve,
    no_trunc,
    output_format,
    quiet_ids,
    stale,
)
from cli.print_service_list import print_service_list
from cli.show.jsonable import json_array
from cli.show.templates import ListTemplate
from covey.client.cluster import connect
from covey.client.host import Host
from covey.gotemplate import Template
from covey.model.objects import Task
from covey.model.states import ServiceModeKind, TaskState

_LAZY = {
    "create": LazyCommand("service.create_update", "Create a service that runs IMAGE."),
    "update": LazyCommand("service.create_update", "Update a service."),
    "logs": LazyCommand("service.logs", "Show the logs of a service or of a single task."),
    "history": LazyCommand("service.history", "List the revisions of a service, newest first."),
    "rollback": LazyCommand("service.history", "Roll a service back to an earlier revision."),
    "why": LazyCommand("service.history", "Explain the state of a service or task."),
    "timeline": LazyCommand(
        "service.timeline", "Show how long each step took from the request to a running task."
    ),
    "promote": LazyCommand("service.history", "Promote the canaries of one or more services."),
    "runs": LazyCommand("service.schedule", "List the next and the last runs of a scheduled job."),
    "suspend": LazyCommand("service.schedule", "Suspend the schedule of one or more jobs."),
    "resume": LazyCommand("service.schedule", "Resume the schedule of one or more jobs."),
    "scale": LazyCommand("service.start_stop", "Change the number of replicas of one or more services."),
    "stop": LazyCommand("service.start_stop", "Stop all tasks of one or more services."),
    "start": LazyCommand("service.start_stop", "Start one or more stopped services."),
    "maintenance": LazyCommand("service.maintenance", "Show visitors a maintenance page, or the site again."),
    "recover": LazyCommand("service.recover", "Bring back the data of a service from its standby or backup."),
    "restart": LazyCommand("service.start_stop", "Restart one or more services."),
}


@click.group(cls=LazyGroup, lazy=_LAZY)
def service() -> None:
    """Manage services."""


@service.command(epilog=example("covey service ls", "covey service ls --filter name=web -q"))
@filters("id name mode label", mode=enum_texts(ServiceModeKind))
@output_format
@quiet_ids
@stale
@click.pass_obj
def ls(host: Host, filters: Filters, form: str | ListTemplate, quiet: bool) -> None:
    """List the services."""

    async def work() -> None:
        async with connect(host) as cluster:
            await warn_of_cluster(host, cluster)
            found = await cluster.services()
        print_service_list(found, filters, form, quiet=quiet)

    run(work)


@service.command(
    epilog=example("covey service ps web", "covey service ps web --filter desired-state=running")
)
@click.argument("services", nargs=-1, required=True, metavar="SERVICE...")
@filters("id name node desired-state", desired_state=enum_texts(TaskState))
@output_format
@quiet_ids
@no_trunc
@no_resolve
@stale
@click.pass_obj
def ps(host: Host, /, services: tuple[str, ...], **options: Any) -> None:
    """List the tasks of one or more services, with their errors."""
    # Here, because `covey service ls` needs none of it.
    from cli.print_tasks import print_tasks_of

    async def work() -> None:
        async with connect(host) as cluster:

            async def tasks_of(name: str) -> list[Task]:
                return await cluster.tasks(service_id=(await cluster.get_service(name)).service.id)

            await print_tasks_of(cluster, services, tasks_of, now_ns=time.time_ns(), **options)

    run(work)


@service.command(epilog=example("covey service inspect web", "covey service inspect --pretty web"))
@click.argument("services", nargs=-1, required=True, metavar="SERVICE...")
@inspect_options
@stale
@click.pass_obj
def inspect(host: Host, services: tuple[str, ...], readable: bool, form: str | Template) -> None:
    """Show the details of one or more services as JSON."""

    async def work() -> None:
        async with connect(host) as cluster:
            found = [await cluster.get_service(name) for name in services]
            if isinstance(form, Template):
                from cli.print_inspected import print_services

                await print_services(cluster, form, found)
                return
            networks = await cluster.networks() if readable else []
        if readable:
            from cli.show.pretty import pretty
            from covey.wording.networks import with_network_names

            names = {item.id: item.spec.name for item in networks}
            echo("\n\n".join(pretty(with_network_names(item, names)) for item in found))
        else:
            echo(json_array(list(found)))

    run(work)


@service.command(epilog=example("covey service rm web", "covey service rm web worker"))
@click.argument("services", nargs=-1, required=True, metavar="SERVICE...")
@click.pass_obj
def rm(host: Host, services: tuple[str, ...]) -> None:
    """Remove one or more services. Their tasks are stopped in the background."""
    from cli.undo import preview_removal, undo_note  # here, because the lists need none of it

    async def work() -> None:
        async with connect(host) as cluster:

            async def remove(name: str) -> str:
                found = await cluster.get_service(name)
                preview = await preview_removal(cluster, found.service.id)
                await cluster.remove_service(found.service.id, warn=print_warnings)
                trashed.extend(preview)
                if found.revision.spec.one_off is not None:
                    print_warnings(
                        [f"{found.service.name} is a single container, and was removed with its files"]
                    )
                return name

            await for_each(services, remove)

    with undo_note() as trashed:
        run(work)
