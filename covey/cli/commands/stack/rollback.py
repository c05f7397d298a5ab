"""`covey stack rollback`, and the advice to use it after a failed deploy."""

import click
from click import echo

from covey.cli.app import SomeFailedError, print_warnings, run
from covey.cli.options import detach, example
from covey.cli.plan_option import plan_option
from covey.cli.risk_option import accept_risk_option
from covey.cli.show.stack_rollbacks import mixed_releases_text, rollback_lines, rollback_plan_text
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import StackRollback

from .wait import wait_for_stack


@click.command(epilog=example("covey stack rollback --plan shop", "covey stack rollback shop"))
@click.argument("name", metavar="STACK")
@plan_option
@detach
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@accept_risk_option
@click.pass_obj
def rollback(host: Host, name: str, planned: bool, detach: bool, quiet: bool) -> None:
    """Roll back the services that the last deploy changed.

    Failed deploys directly before it are undone too.

    Nothing is removed, and data stays as it is. Jobs without a schedule, services that were changed after the deploy,
    and databases whose image would change are skipped. A second call changes nothing. STACK can also be a project of
    `covey compose`.
    """

    async def work() -> StackRollback:
        async with connect(host) as cluster:
            done = await cluster.roll_back_stack(name, plan=planned)
            print_warnings(done.warnings)
            if planned:
                echo(rollback_plan_text(name, done, await cluster.services()))
            elif lines := done.notes if quiet else rollback_lines(name, done):
                echo("\n".join(lines), err=quiet)
            return done

    steps = run(work).steps
    if steps and not (planned or detach) and not wait_for_stack(host, name, steps, quiet=quiet):
        raise SomeFailedError


def report_mixed_releases(host: Host, name: str) -> None:
    """Say so if a failed deploy has left the services of a stack on different releases."""

    async def work() -> None:
        async with connect(host) as cluster:
            await print_mixed_releases(cluster, name)

    run(work)


async def print_mixed_releases(cluster: ClusterClient, name: str) -> None:
    """Like `report_mixed_releases`, for a caller that is connected."""
    if text := mixed_releases_text(name, await cluster.services()):
        echo(text, err=True)
