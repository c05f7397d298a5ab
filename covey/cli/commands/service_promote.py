"""`covey service promote`."""

import click

from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.retry import change_once
from covey.v1.control_pb2 import PromoteServiceRequest
from covey.wire.services import ControlService

from ..app import for_each
from ..options import detach, example
from ..show.service_convergence import ConvergeGoal
from .wait_for import WaitTarget, run_and_wait


@click.command(epilog=example("covey service promote web"))
@click.argument("services", nargs=-1, required=True, metavar="SERVICE...")
@click.option("-f", "--force", is_flag=True, help="Promote even if not all canaries are running and healthy.")
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@detach
@click.pass_obj
def promote(host: Host, services: tuple[str, ...], force: bool, quiet: bool, detach: bool) -> None:
    """Promote the canaries of one or more services.

    They take the place of old tasks, and the rest is updated as usual. See --update-canary of `covey service update`.
    """
    waited: list[WaitTarget] = []

    async def work() -> None:
        async with connect(host) as cluster:

            async def act(name: str) -> str:
                service = (await cluster.get_service(name)).service
                request = PromoteServiceRequest(service_id=service.id, force=force)
                await change_once(lambda: cluster.channel.call(ControlService.promote_service, request))
                waited.append(WaitTarget(service.id, service.name, ConvergeGoal.UPDATE))
                return name

            await for_each(services, act)

    run_and_wait(host, work, waited, quiet=quiet, detach=detach)
