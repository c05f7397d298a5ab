"""`covey service stop`, `start` and `restart`."""

from collections.abc import Awaitable, Callable

import click

from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import ServiceDetail
from covey.errors import FailedPrecondition

from ..app import for_each
from ..options import detach, example
from ..show.service_convergence import ConvergeGoal
from .wait_for import WaitTarget, run_and_wait, stop_target

ServiceAction = Callable[[ClusterClient, ServiceDetail], Awaitable[WaitTarget]]

_services = click.argument("services", nargs=-1, required=True, metavar="SERVICE...")
_quiet = click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")


@click.command(epilog=example("covey service stop web", "covey service stop -d web worker"))
@_services
@_quiet
@detach
@click.pass_obj
def stop(host: Host, services: tuple[str, ...], quiet: bool, detach: bool) -> None:
    """Stop all tasks of one or more services. Their settings, addresses, ports and history are kept."""

    async def act(cluster: ClusterClient, detail: ServiceDetail) -> WaitTarget:
        await cluster.stop_service(detail.service.id)
        return stop_target(detail)

    _act_on(host, services, act, quiet=quiet, detach=detach)


@click.command(epilog=example("covey service start web"))
@_services
@_quiet
@detach
@click.pass_obj
def start(host: Host, services: tuple[str, ...], quiet: bool, detach: bool) -> None:
    """Start one or more stopped services."""

    async def act(cluster: ClusterClient, detail: ServiceDetail) -> WaitTarget:
        await cluster.start_service(detail.service.id)
        return WaitTarget(detail.service.id, detail.service.name)

    _act_on(host, services, act, quiet=quiet, detach=detach)


@click.command(epilog=example("covey service restart web"))
@_services
@_quiet
@detach
@click.pass_obj
def restart(host: Host, services: tuple[str, ...], quiet: bool, detach: bool) -> None:
    """Restart one or more services. Their tasks are replaced a few at a time; a job runs again."""

    async def act(cluster: ClusterClient, detail: ServiceDetail) -> WaitTarget:
        service = detail.service
        if service.stopped:
            raise FailedPrecondition(
                f"service {service.name} is stopped; start it with covey service start {service.name}"
            )
        await cluster.update_service(service.id, service.meta.version, detail.revision.spec, force=True)
        return WaitTarget(service.id, service.name, ConvergeGoal.UPDATE)

    _act_on(host, services, act, quiet=quiet, detach=detach)


def _act_on(host: Host, services: tuple[str, ...], act: ServiceAction, *, quiet: bool, detach: bool) -> None:
    """Run the action for each service, then wait for those where it was accepted."""
    waited: list[WaitTarget] = []

    async def work() -> None:
        async with connect(host) as cluster:

            async def one(name: str) -> str:
                waited.append(await retry_on_conflict(lambda: _found(cluster, name)))
                return name

            async def _found(cluster: ClusterClient, name: str) -> WaitTarget:
                return await act(cluster, await cluster.get_service(name))

            await for_each(services, one)

    run_and_wait(host, work, waited, quiet=quiet, detach=detach)
