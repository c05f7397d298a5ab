"""`covey compose watch`."""

from collections.abc import Sequence
from contextlib import suppress

import click

from cli.app import INTERRUPTED, run
from cli.compose import DeployScope
from cli.deploy.build_scope import Builds
from cli.deploy.grants import GrantChanges
from cli.interrupts import sigterm_interrupts
from cli.options import example
from cli.projects.project import ComposeProject
from cli.projects.up import bring_up, prepared, read_project, report_outcome, resolution, with_only
from cli.projects.watch.session import WatchSession
from cli.risk_option import accept_risk_option
from covey.client.cluster import connect
from covey.client.views import StackDeployment

from ..stack.options import allow_option, take_over_option


@click.command(epilog=example("covey compose watch", "covey compose watch --no-up web"))
@click.option("--no-up", is_flag=True, help="Do not build and start the services first.")
@click.option("--prune", is_flag=True, hidden=True, expose_value=False)  # the cluster prunes images itself
@allow_option
@take_over_option
@click.argument("keys", nargs=-1, metavar="[SERVICE]...")
@accept_risk_option
@click.pass_context
def watch(ctx: click.Context, no_up: bool, allow: Sequence[str], take_over: bool, keys: Sequence[str]) -> int:
    """Start the project, and sync, restart or rebuild its services when files change.

    The rules are in `develop.watch` of the services. Ctrl-C leaves them running; `up --watch` also shows their logs.
    """
    project = ComposeProject.of(ctx)
    read = read_project(project, keys, GrantChanges(allow, (), False), DeployScope(), take_over=take_over)
    read = with_only(read, read.loaded.stack.with_dependencies(keys))
    session, done = WatchSession(project, read.loaded, keys), StackDeployment()
    if no_up:
        project.to_change(list(session.changes), take_over=take_over)
    else:
        specs = prepared(project, session.with_builds(read), Builds.MISSING)
        done = bring_up(project, read, specs, resolution(read, "policy"))

    async def report() -> None:
        if done.steps:
            async with connect(project.host) as cluster:
                await report_outcome(project, cluster, done)

    with sigterm_interrupts(), suppress(KeyboardInterrupt):
        run(lambda: session.run(report()))
    click.echo("\nStopped watching. The services keep running; `covey compose stop` stops them.", err=True)
    session.note_end()
    return INTERRUPTED
