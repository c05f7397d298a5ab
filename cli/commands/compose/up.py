"""`covey compose up`."""

import dataclasses
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

import click
from click import echo

from cli import option_headings
from cli.app import INTERRUPTED, SomeFailedError, as_usage_error, run
from cli.compose import DeployScope
from cli.deploy.build_scope import Builds
from cli.deploy.builds import with_pull_flag
from cli.deploy.grants import GrantChanges
from cli.deploy.reading import ReadStack
from cli.deploy.rollback import report_mixed_releases
from cli.deploy.wait import wait_for_stack
from cli.help_layout import SectionedCommand
from cli.interrupts import sigterm_interrupts
from cli.options import example
from cli.plan_option import show_values_option
from cli.projects.order import dependents_first, stop_in_order
from cli.projects.project import ComposeProject
from cli.projects.up import (
    bring_up,
    prepared,
    print_dry_run,
    read_project,
    report_outcome,
    resolution,
    scaled,
    wait_ended,
    with_only,
)
from cli.risk_option import accept_risk_option
from cli.service_urls import print_routes, print_urls
from cli.spec.apply_options import parse_scale_argument
from covey.client.cluster import ClusterClient, connect
from covey.client.views import (
    LogOptions,
    ServiceDetail,
    StackAction,
    StackDeployment,
)

from ..stack.logs import StackLogs
from ..stack.options import grant_options, take_over_option

if TYPE_CHECKING:
    from cli.projects.watch.session import WatchSession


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
    help="always: look for newer images of the same tags, also for the base images of builds. "
    "never: do not resolve digests.",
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
    read = scaled(with_only(read, chosen), replicas)
    read = dataclasses.replace(read, loaded=with_pull_flag(read.loaded, pull))
    session = _watch_session(project, read, detach=detach) if watch else None
    read = session.with_builds(read) if session and build is None else read
    builds = {None: Builds.MISSING, True: Builds.ALL, False: Builds.NONE}[build]
    resolve = resolution(read, pull)
    anew = {"recreates": force_recreate or renews, "renews": renews}
    if dry_run:
        print_dry_run(project, read, builds, resolve, removes=remove_orphans, **anew)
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


def _watch_session(project: ComposeProject, read: ReadStack, *, detach: bool) -> "WatchSession":
    if detach:
        raise click.UsageError(
            "--watch cannot run in the background; leave out -d, or use `covey compose watch`"
        )
    from cli.projects.watch.session import (
        WatchSession,  # here, because only it needs the library that watches files
    )

    return WatchSession(project, read.loaded)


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
            await wait_ended(cluster, service_id)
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
