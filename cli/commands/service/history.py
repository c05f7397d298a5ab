"""`covey service history`, `rollback`, `promote` and `why`."""

import time

import click
from click import echo

from cli.app import for_each, print_warnings, run
from cli.last_output import LastOutput
from cli.options import BoundedInt, detach, example, output_format_of_one, stale
from cli.plan_option import plan_option, print_plan, show_values_option, shows_values
from cli.risk_option import accept_risk_option
from cli.show.jsonable import formatted
from cli.show.service_convergence import ConvergeGoal
from cli.show.templates import ListTemplate
from cli.wait_for import WaitTarget, run_and_wait, wait_for
from covey.client.actions import plan_promotion, promote_service
from covey.client.cluster import connect
from covey.client.explanations import explain_fully
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.wording.history import entries, history_json, history_table
from covey.wording.why import why_text


@click.command(epilog=example("covey service history web", "covey service history --format json web"))
@click.argument("service", metavar="SERVICE")
@output_format_of_one
@show_values_option
@stale
@click.pass_obj
def history(host: Host, service: str, form: str | ListTemplate) -> None:
    """List the revisions of a service, newest first.

    Each one says when the service was changed, by whom, and what. `covey service rollback --to REVISION`
    restores a revision.
    """

    async def work() -> None:
        async with connect(host) as cluster:
            detail = await cluster.get_service(service)
            revisions = await cluster.revisions(detail.service.id)
            networks = {network.id: network.spec.name for network in await cluster.networks()}
        found = entries(detail, revisions, networks, shows_values=shows_values())
        echo(formatted(form, list(history_json(found)), lambda: history_table(found, time.time_ns())))

    run(work)


@click.command(epilog=example("covey service rollback web", "covey service rollback --to 3 --plan web"))
@click.argument("service", metavar="SERVICE")
@click.option(
    "--to",
    "number",
    type=BoundedInt(1, 10**9),
    default=None,
    metavar="REVISION",
    help="Number of the revision to go back to, as shown by `service history`. [default: the previous one]",
)
@plan_option
@show_values_option
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@detach
@accept_risk_option
@click.pass_obj
def rollback(host: Host, service: str, number: int | None, planned: bool, quiet: bool, detach: bool) -> None:
    """Roll a service back to an earlier revision.

    The number of replicas does not change. Tasks are replaced a few at a time, as the --rollback-... options
    of the service say.
    """
    roll_back(host, service, number or 0, planned=planned, quiet=quiet, detach=detach)


def roll_back(host: Host, service: str, number: int, *, planned: bool, quiet: bool, detach: bool) -> None:
    """Roll a service back and wait for it, or print the plan."""

    async def plan() -> None:
        async with connect(host) as cluster:

            async def ask() -> None:
                detail = await cluster.get_service(service)
                version = detail.service.meta.version
                answer = await cluster.plan_rollback(detail.service.id, version, number)
                print_plan(answer, detail.revision.spec)

            await retry_on_conflict(ask)

    async def work() -> WaitTarget:
        async with connect(host) as cluster:

            async def act() -> WaitTarget:
                detail = await cluster.get_service(service)
                version = detail.service.meta.version
                restored = await cluster.roll_back_service(
                    detail.service.id, version, number, warn=print_warnings
                )
                echo(f"{detail.service.name} rolls back to revision {restored}")
                return WaitTarget(detail.service.id, detail.service.name, ConvergeGoal.ROLLBACK)

            return await retry_on_conflict(act)

    if planned:
        run(plan)
        return
    waited = run(work)
    if not detach:
        wait_for(host, [waited], quiet)


@click.command(epilog=example("covey service why web", "covey service why 4bf0k3j1q2c7"))
@click.argument("target", metavar="SERVICE|TASK")
@output_format_of_one
@stale
@click.pass_obj
def why(host: Host, target: str, form: str | ListTemplate) -> None:
    """Explain the state of a service or task.

    This says what it is waiting for, and what to do about it. If a task has failed, it shows the last lines of its log.
    """

    async def work() -> None:
        async with connect(host) as cluster:
            answer = await explain_fully(cluster, target, stale=host.stale is not None)
            echo(formatted(form, [answer], lambda: why_text(answer)))
            if (failed := answer.failed) is not None and form == "table":
                output = LastOutput(cluster, failed.task, failed.name, failed.node_name)
                await output.read()
                if output.text:
                    echo(f"\n{output.text}")

    run(work)


@click.command(epilog=example("covey service promote web"))
@click.argument("services", nargs=-1, required=True, metavar="SERVICE...")
@click.option("-f", "--force", is_flag=True, help="Promote even if not all canaries are running and healthy.")
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@plan_option
@detach
@click.pass_obj
def promote(
    host: Host, services: tuple[str, ...], force: bool, planned: bool, quiet: bool, detach: bool
) -> None:
    """Promote the canaries of one or more services.

    They take the place of old tasks, and the rest is updated as usual. See --update-canary of `covey service update`.
    """
    waited: list[WaitTarget] = []

    async def work() -> None:
        async with connect(host) as cluster:

            async def act(name: str) -> str | None:
                detail = await cluster.get_service(name)
                if planned:
                    print_plan(await plan_promotion(cluster, detail, force=force), detail.revision.spec)
                    return None
                await promote_service(cluster, detail, force=force)
                waited.append(WaitTarget(detail.service.id, detail.service.name, ConvergeGoal.UPDATE))
                return name

            await for_each(services, lambda name: retry_on_conflict(lambda: act(name)))

    run_and_wait(host, work, waited, quiet=quiet, detach=detach)
