"""`covey compose up`."""

import asyncio
import dataclasses
import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

import click
from click import echo
from msgspec.structs import replace

from covey.cli import option_headings
from covey.cli.app import INTERRUPTED, SomeFailedError, as_usage_error, print_warnings, run
from covey.cli.deploy.builds import Builds, with_pull_flag
from covey.cli.deploy.grants import GrantChanges, grant_options
from covey.cli.deploy.makers import take_over_option
from covey.cli.deploy.prerequisites import make_relative_binds
from covey.cli.deploy.wait import Shows, report_stack, wait_for_stack
from covey.cli.help_layout import SectionedCommand
from covey.cli.interrupts import sigterm_interrupts
from covey.cli.options import example
from covey.cli.plan_option import show_values_option
from covey.cli.projects.data import marked, note_tied_services, with_data_kept
from covey.cli.projects.order import dependents_first, stop_in_order
from covey.cli.projects.project import ComposeProject
from covey.cli.risk_option import accept_risk_option
from covey.cli.service_urls import print_routes, print_urls
from covey.cli.show.stacks import done_lines, left_over
from covey.cli.spec.apply_options import parse_scale_argument
from covey.client.cluster import ClusterClient, connect
from covey.client.localhost import is_dev_cluster
from covey.client.retry import retry_on_conflict
from covey.client.views import (
    LogOptions,
    ResolveImages,
    ServiceDetail,
    StackAction,
    StackDeployment,
    StackStep,
)
from covey.compose import DeployScope
from covey.errors import InvalidArgument, NotFound
from covey.model.objects import Task
from covey.model.replicas import scale_spec
from covey.model.specs import files_of
from covey.model.stacks import StackMaker, StackSpecs

from ..stack.deploy import (
    ReadStack,
    converted_stack,
    orphans,
    prepare_stack,
    print_messages,
    print_plan,
    send_stack,
)
from ..stack.logs import StackLogs
from ..stack.rollback import print_mixed_releases, report_mixed_releases

if TYPE_CHECKING:
    from covey.cli.projects.watch.session import WatchSession

ENDED_POLL_S = 1.0  # while the logs are followed


@click.command(
    cls=SectionedCommand,
    headings=option_headings.COMPOSE_UP,
    epilog=example(
        "covey compose up", "covey compose up -d --build", "covey compose up -d --scale web=3 web"
    ),
)
@click.option(
    "-d", "--detach", "--wait", is_flag=True, help="Return when the services run, and leave them running."
)
@click.option(
    "--build/--no-build", default=None, help="Build all images, or none. Default: those that are missing."
)
@click.option(
    "--scale", "scales", multiple=True, metavar="SERVICE=REPLICAS", help="Override the number of replicas."
)
@click.option(
    "--pull",
    type=click.Choice(["always", "missing", "policy", "never"]),
    default="policy",
    help="always: look for newer images of the same tags. never: do not resolve digests.",
)
@click.option("--force-recreate", is_flag=True, help="Replace the tasks even if nothing has changed.")
@click.option(
    "-V",
    "--renew-anon-volumes",
    "renews",
    is_flag=True,
    help="Replace the tasks, and give them new anonymous volumes.",
)
@click.option("--no-deps", is_flag=True, help="Do not start the services that the named ones depend on.")
@click.option(
    "--remove-orphans", is_flag=True, help="Remove services that are no longer in the Compose files."
)
@click.option(
    "-w", "--watch", is_flag=True, help="Also sync, restart or rebuild when files change, as `watch` does."
)
@click.option("--dry-run", is_flag=True, help="Show what would change, without changing anything.")
@show_values_option
@click.option("--timestamps", is_flag=True, help="Print the time of each line of the logs.")
@click.option("--no-log-prefix", "raw", is_flag=True, help="Print the logs without the names of their tasks.")
@click.option(
    "-y",
    "--yes",
    is_flag=True,
    help="Do not ask before deleting the container files of a project created by release 0.3.0.",
)
@grant_options
@take_over_option
@click.argument("keys", nargs=-1, metavar="[SERVICE]...")
@accept_risk_option
@click.pass_context
def up(
    ctx: click.Context,
    /,
    detach: bool,
    build: bool | None,
    scales: Sequence[str],
    pull: str,
    force_recreate: bool,
    renews: bool,
    yes: bool,
    no_deps: bool,
    remove_orphans: bool,
    watch: bool,
    dry_run: bool,
    allow: Sequence[str],
    revoke: Sequence[str],
    take_over: bool,
    keys: Sequence[str],
    **looks: bool,
) -> None:
    """Create, update and start the services of the project.

    Without -d it then shows their logs until all have ended. Ctrl-C or SIGTERM stops them; `down` removes them.
    """
    replicas = as_usage_error(lambda: dict(map(parse_scale_argument, scales)))
    project = ComposeProject.of(ctx)
    grants = GrantChanges(allow, revoke, remove_orphans)
    read = read_project(project, keys, grants, DeployScope(not no_deps), take_over=take_over)
    chosen = keys if no_deps and keys else read.loaded.stack.with_dependencies(keys)
    read = _scaled(with_only(read, chosen), replicas)
    read = dataclasses.replace(read, loaded=with_pull_flag(read.loaded, pull))
    session = _watch_session(project, read, detach=detach) if watch else None
    read = session.with_builds(read) if session and build is None else read
    builds = {None: Builds.MISSING, True: Builds.ALL, False: Builds.NONE}[build]
    resolve = resolution(read, pull)
    anew = {"recreates": force_recreate or renews, "renews": renews}
    if dry_run:
        _print_dry_run(project, read, builds, resolve, removes=remove_orphans, **anew)
        return
    began_ns, specs = time.time_ns(), prepared(project, read, builds)
    done = bring_up(project, read, specs, resolve, removes=remove_orphans, asks=not yes, **anew)
    steps = done.steps
    if detach:
        if not wait_for_stack(project.host, read.name, steps, quiet=False, judges=True, release=done.release):
            report_mixed_releases(project.host, read.name, done.release)
            raise SomeFailedError
        print_urls(project.host, [step.name for step in steps])
    print_routes(project.host, read.specs.services)
    if not detach:
        _attach(project, done, began_ns, looks, session)


def _print_dry_run(
    project: ComposeProject,
    read: ReadStack,
    builds: Builds,
    resolve: ResolveImages,
    *,
    removes: bool,
    recreates: bool,
    renews: bool,
) -> None:
    prunes = removes and not read.loaded.left_out
    specs = marked(project.host, read, read.specs, recreates=recreates, renews=renews)
    print_plan(project.host, dataclasses.replace(read, specs=specs), builds, resolve, prune=prunes)


def _watch_session(project: ComposeProject, read: ReadStack, *, detach: bool) -> "WatchSession":
    if detach:
        raise click.UsageError(
            "--watch cannot run in the background; leave out -d, or use `covey compose watch`"
        )
    from covey.cli.projects.watch.session import (
        WatchSession,  # here, because only it needs the library that watches files
    )

    return WatchSession(project, read.loaded)


def read_project(
    project: ComposeProject,
    keys: Sequence[str],
    grants: GrantChanges,
    deploy: DeployScope,
    *,
    take_over: bool,
) -> ReadStack:
    """Read the files of a project. Refuses at once, before anything is built, a stack that is not its own."""
    loaded = project.load(keys, deploy)

    async def check() -> None:
        async with connect(project.host) as cluster:
            await project.check_maker(cluster, take_over=take_over)

    run(check)
    read = converted_stack(project.host, loaded, loaded.stack.name, grants)
    return dataclasses.replace(
        read, specs=replace(read.specs, maker=StackMaker.COMPOSE, takes_over=take_over)
    )


def with_only(read: ReadStack, keys: Collection[str]) -> ReadStack:
    """Return a project of which only these services are deployed, with the networks and files that they use."""
    names = {f"{read.name}_{key}" for key in keys}
    services = tuple(each for each in read.specs.services if each.name in names)
    networks = {network.target for each in services for network in each.task.networks}
    files = {reference.file for each in services for reference in files_of(each)}
    files |= {each.endpoint.route_login for each in services}
    specs = replace(
        read.specs,
        services=services,
        networks=tuple(each for each in read.specs.networks if each.name in networks),
        files=tuple(each for each in read.specs.files if each.spec.name in files),
        external_networks=tuple(each for each in read.specs.external_networks if each in networks),
    )
    stack = read.loaded.stack
    others = {key: each for key, each in stack.services.items() if key not in keys}
    stack = replace(stack, services={key: stack.services[key] for key in keys})
    loaded = replace(read.loaded, stack=stack, left_out=(*read.loaded.left_out, *others), unchosen=others)
    return ReadStack(read.name, loaded, specs)


def _scaled(read: ReadStack, replicas: Mapping[str, int]) -> ReadStack:
    if not read.specs.services:
        remedy = "choose a profile with --profile" if read.loaded.left_out else "add a service to them"
        raise InvalidArgument(f"the files have no service to start; {remedy}")
    services = {each.name: each for each in read.specs.services}
    for key, count in replicas.items():
        if (name := f"{read.name}_{key}") not in services:
            raise InvalidArgument(
                f"--scale {key}={count}: {key!r} is not one of the services that this command starts"
            )
        services[name] = scale_spec(services[name], count)
    return dataclasses.replace(read, specs=replace(read.specs, services=tuple(services.values())))


def resolution(read: ReadStack, pull: str) -> ResolveImages:
    """Say when registries are asked. As in Compose, a tag keeps its image unless a flag or the files want a newer one."""
    wanted = pull == "policy" and any(
        each.pull_policy == "always" for each in read.loaded.stack.services.values()
    )
    if pull == "always" or wanted:
        return ResolveImages.ALWAYS
    return ResolveImages.NEVER if pull == "never" else ResolveImages.CHANGED


def prepared(project: ComposeProject, read: ReadStack, builds: Builds) -> StackSpecs:
    """Make the folders and images that the services need. Returns the specs to send."""
    if is_dev_cluster(project.host):
        make_relative_binds(read.name, read.loaded, read.specs)
    return prepare_stack(project.host, read, builds, quiet=False)


def bring_up(
    project: ComposeProject,
    read: ReadStack,
    specs: StackSpecs,
    resolve: ResolveImages,
    *,
    removes: bool = False,
    recreates: bool = False,
    renews: bool = False,
    asks: bool = True,
    quiet: bool = False,
) -> StackDeployment:
    """Deploy specs, and start what is stopped or has ended. The result has only the steps of these services."""
    prunes = removes and not read.loaded.left_out  # managers would also remove what is only left out
    specs = with_data_kept(
        project.host, read, specs, resolve, prunes=prunes, recreates=recreates, renews=renews, asks=asks
    )
    done = send_stack(project.host, read.name, specs, resolve, prune=prunes)
    print_messages(done, read, prunes=removes)
    if not quiet or any(step.action is not StackAction.KEEP for step in done.steps):
        echo("\n".join(done_lines(read.name, done)), err=True)
    note_tied_services(project.host, done.steps)
    others = left_over(done, specs)

    async def work() -> list[StackStep]:
        async with connect(project.host) as cluster:
            for orphan in orphans(done, read) if removes and not prunes else ():
                await cluster.remove_service(orphan.id, warn=print_warnings)
                echo(f"Removed service {orphan.name}", err=True)
            own = (step for step in done.steps if step.kind == "service" and step not in others)
            return [await retry_on_conflict(partial(_started, cluster, step, recreates)) for step in own]

    return replace(done, steps=tuple(run(work)))


async def _started(cluster: ClusterClient, step: StackStep, recreates: bool) -> StackStep:
    """Start a service that is stopped, or whose tasks have all ended for good, as Compose starts its containers."""
    if step.action is StackAction.CREATE:
        return step
    detail = await cluster.get_service(step.id)
    service, spec = detail.service, detail.revision.spec
    if service.stopped:
        await cluster.start_service(service.id, warn=print_warnings)
        echo(f"Started service {step.name}", err=True)
        return step
    if step.replaces_tasks or service.hold:
        return step
    tasks = await cluster.tasks(service_id=service.id)
    if not recreates and (
        spec.mode.kind.job or not (detail.desired and tasks and _have_ended(detail, tasks))
    ):
        return step
    print_warnings(await cluster.update_service(service.id, service.meta.version, spec, force=True))
    echo(f"Restarted service {step.name}", err=True)
    return replace(step, replaces_tasks=True, revision_before=detail.revision.number)


def _have_ended(detail: ServiceDetail, tasks: Sequence[Task]) -> bool:
    """Return whether no task of a service runs, and none will."""
    if detail.revision.spec.schedule is not None and not detail.service.stopped:
        return False
    if detail.revision.spec.mode.kind.job:
        return all(task.status.state.terminal for task in tasks)
    return all(task.status.state.terminal and not task.desired_state.wants_up for task in tasks)


async def _wait_ended(cluster: ClusterClient, service_id: str) -> None:
    """Wait until a service has ended or is removed. Single requests outlast an election, and a watch would not."""
    with suppress(NotFound):
        while True:
            if _have_ended(await cluster.get_service(service_id), await cluster.tasks(service_id=service_id)):
                return
            await asyncio.sleep(ENDED_POLL_S)


async def report_outcome(project: ComposeProject, cluster: ClusterClient, done: StackDeployment) -> bool:
    """Wait and report as `up -d` does, but without showing progress. Returns whether the deploy is good."""
    is_good = await report_stack(
        cluster, project.name, done.steps, Shows.SUMMARY, judges=True, release=done.release
    )
    if not is_good:
        await print_mixed_releases(cluster, project.name, done.release)
    print_urls(project.host, [step.name for step in done.steps])
    return is_good


def _attach(
    project: ComposeProject,
    done: StackDeployment,
    began_ns: int,
    looks: Mapping[str, bool],
    session: "WatchSession | None",
) -> None:
    """Show the logs until all tasks have ended. Ctrl-C stops the services, and another one ends the waiting for that."""
    # Nodes have their own clocks, so nothing is left out where nothing is old.
    wanted = {
        each.id: LogOptions(since_ns=0 if each.action is StackAction.CREATE else began_ns)
        for each in done.steps
    }

    async def own(cluster: ClusterClient) -> list[ServiceDetail]:
        return [each for each in await cluster.services() if each.service.id in wanted]

    async def until_ended(cluster: ClusterClient) -> bool:
        if session:
            await session.run(report_outcome(project, cluster, done))
        all_run = await report_outcome(project, cluster, done)
        for service_id in wanted:
            await _wait_ended(cluster, service_id)
        return all_run

    async def follow() -> bool:
        async with connect(project.host) as cluster:
            logs = StackLogs(cluster, project.name, await own(cluster), all_to_stdout=True, **looks)
            return await logs.follow_during(wanted, until_ended(cluster))

    async def present() -> list[ServiceDetail]:
        async with connect(project.host) as cluster:
            return await own(cluster)

    with sigterm_interrupts():
        with suppress(KeyboardInterrupt):
            if not run(follow):
                raise SomeFailedError
            return
        echo("\nStopping the services; press Ctrl-C again to stop waiting.", err=True)
        stop_in_order(project.host, dependents_first(run(present)))
    echo("Stopped. `covey compose up` starts them again, and `covey compose down` removes them.", err=True)
    if session:
        session.note_end()
    raise click.exceptions.Exit(INTERRUPTED)
