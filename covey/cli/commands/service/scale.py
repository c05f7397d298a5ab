"""`covey service scale`."""

import click
from click import echo

from covey.cli.app import as_usage_error, for_each
from covey.cli.options import detach, example
from covey.cli.plan_option import plan_option, print_plan
from covey.cli.spec.apply_options import parse_scale_argument
from covey.cli.wait_for import WaitTarget, run_and_wait
from covey.client.actions import plan_scaling, scale_service
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict


@click.command(epilog=example("covey service scale web=5", "covey service scale --plan web=5 worker=0"))
@click.argument("targets", nargs=-1, required=True, metavar="SERVICE=REPLICAS...")
@plan_option
@detach
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@click.pass_obj
def scale(host: Host, targets: tuple[str, ...], planned: bool, detach: bool, quiet: bool) -> None:
    """Change the number of replicas of one or more services. For a job: how many tasks must complete."""
    wanted = as_usage_error(lambda: dict(parse_scale_argument(target) for target in targets))
    waited: list[WaitTarget] = []

    async def work() -> None:
        async with connect(host) as cluster:

            async def act(name: str) -> None:
                detail = await cluster.get_service(name)
                if planned:
                    print_plan(await plan_scaling(cluster, detail, wanted[name]), detail.revision.spec)
                    return
                await scale_service(cluster, detail, wanted[name])
                held = detail.service.hold is not None  # a scale does not wait for a deploy's hold
                before = 0 if held else detail.revision.number
                waited.append(WaitTarget(detail.service.id, detail.service.name, revision_before=before))
                echo(f"{name} scaled to {wanted[name]}")

            await for_each(wanted, lambda name: retry_on_conflict(lambda: act(name)))

    run_and_wait(host, work, waited, quiet=quiet, detach=detach)
