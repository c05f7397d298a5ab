"""`covey service promote`."""

import click

from covey.cli.app import for_each
from covey.cli.options import detach, example
from covey.cli.plan_option import plan_option, print_plan
from covey.cli.show.service_convergence import ConvergeGoal
from covey.cli.wait_for import WaitTarget, run_and_wait
from covey.client.actions import plan_promotion, promote_service
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict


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
