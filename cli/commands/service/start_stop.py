"""`covey service scale`, `stop`, `start` and `restart`."""

from collections.abc import Awaitable, Callable
from functools import partial

import click
from click import echo

from cli.app import as_usage_error, for_each, print_notes, print_warnings
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.options import detach, example
from cli.plan_option import plan_option, print_plan
from cli.risk_option import accept_risk_option
from cli.show.service_convergence import ConvergeGoal
from cli.spec.apply_options import parse_scale_argument
from cli.wait_for import WaitTarget, run_and_wait, stop_target
from covey.client.actions import plan_restart, plan_scaling, restart_service, scale_service
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.errors import InvalidArgument

ServiceAction = Callable[[ClusterClient, str], Awaitable[WaitTarget | None]]
"""Returns what to wait for; None if it has only printed a plan."""

_services = click.argument("services", nargs=-1, required=True, metavar="SERVICE...")
_quiet = click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")


@click.command(epilog=example("covey service stop web", "covey service stop -d web worker"))
@_services
@_quiet
@detach
@click.pass_obj
def stop(host: Host, services: tuple[str, ...], quiet: bool, detach: bool) -> None:
    """Stop all tasks of one or more services. Their settings, addresses, ports and history are kept."""

    async def act(cluster: ClusterClient, name: str) -> WaitTarget:
        detail = await cluster.get_service(name)
        await cluster.stop_service(detail.service.id)
        return stop_target(detail)

    _act_on(host, services, act, quiet=quiet, detach=detach)


@click.command(
    epilog=example(
        "covey service start web", "covey service start --empty db", "covey service start --empty db.2"
    )
)
@_services
@click.option(
    "--empty",
    is_flag=True,
    help="Start the tasks that wait for the node of their volume on another node, without their data. SERVICE.SLOT "
    "chooses one task. The data stays on its node. A task whose volume has vanished gets an empty one. After a "
    "failed or interrupted restore, accept the data as it is.",
)
@_quiet
@detach
@accept_risk_option
@no_restart_option
@click.pass_obj
def start(
    host: Host, services: tuple[str, ...], empty: bool, quiet: bool, detach: bool, no_restart: bool
) -> None:
    """Start one or more stopped services.

    If one starts empty or with restored data, the running services that depend on it are restarted once it serves.
    """
    restarts = DependentRestarts(host, spared=no_restart, waits=not detach)

    async def act(cluster: ClusterClient, name: str) -> WaitTarget:
        service = (await cluster.get_service(name)).service
        await restarts.begin(cluster, [service.name], rewinds=False)
        await cluster.start_service(service.id, warn=print_warnings)
        return WaitTarget(service.id, service.name)

    action = partial(_start_empty, restarts=restarts, detach=detach) if empty else act
    with restarts.reporting():
        _act_on(host, services, action, quiet=quiet, detach=detach)


async def _start_empty(
    cluster: ClusterClient, target: str, *, restarts: DependentRestarts, detach: bool
) -> WaitTarget | None:
    name, dot, slot = target.partition(".")
    if dot and not (slot.isascii() and slot.isdecimal() and len(slot) < 19):
        raise InvalidArgument(f"{target!r} is neither a service nor SERVICE.SLOT, such as db or db.2")
    detail = await cluster.get_service(name)
    service, is_one_off = detail.service, detail.revision.spec.one_off is not None
    await restarts.begin(cluster, [service.name])
    released = await cluster.start_service_empty(service.id, int(slot) if dot else None)
    if detach or is_one_off:  # else the wait says so, once the tasks have their nodes
        print_notes(
            f"{service.name}.{task.slot} no longer waits for volume {missing.volume}: it starts empty"
            for task in released
            if (missing := task.missing_data) is not None
        )
    return None if is_one_off else WaitTarget(service.id, service.name)


@click.command(epilog=example("covey service restart web"))
@_services
@plan_option
@_quiet
@detach
@click.pass_obj
def restart(host: Host, services: tuple[str, ...], planned: bool, quiet: bool, detach: bool) -> None:
    """Restart one or more services. Their tasks are replaced a few at a time; a job runs now."""

    async def act(cluster: ClusterClient, name: str) -> WaitTarget | None:
        detail = await cluster.get_service(name)
        if planned:
            print_plan(await plan_restart(cluster, detail), detail.revision.spec)
            return None
        await restart_service(cluster, detail, warn=print_warnings)
        return WaitTarget(detail.service.id, detail.service.name, ConvergeGoal.UPDATE)

    _act_on(host, services, act, quiet=quiet, detach=detach)


def _act_on(host: Host, services: tuple[str, ...], act: ServiceAction, *, quiet: bool, detach: bool) -> None:
    """Run the action for each service, then wait for those where it was accepted."""
    waited: list[WaitTarget] = []

    async def work() -> None:
        async with connect(host) as cluster:

            async def one(name: str) -> str | None:
                if (target := await retry_on_conflict(lambda: act(cluster, name))) is None:
                    return None
                waited.append(target)
                return name

            await for_each(services, one)

    run_and_wait(host, work, waited, quiet=quiet, detach=detach)


@click.command(epilog=example("covey service scale web=5", "covey service scale --plan web=5 worker=0"))
@click.argument("targets", nargs=-1, required=True, metavar="SERVICE=REPLICAS...")
@plan_option
@detach
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@accept_risk_option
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
                await scale_service(cluster, detail, wanted[name], warn=print_warnings)
                # A scale neither waits for a deploy's hold, nor continues a paused update.
                held = detail.service.hold is not None or detail.service.update_status.state.paused
                before = 0 if held else detail.revision.number
                waited.append(WaitTarget(detail.service.id, detail.service.name, revision_before=before))
                echo(f"{name} scaled to {wanted[name]}")

            await for_each(wanted, lambda name: retry_on_conflict(lambda: act(name)))

    run_and_wait(host, work, waited, quiet=quiet, detach=detach)
