"""Waits for services at the end of a command that changes them, and shows the progress."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

import click
from click import echo

from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import Progress, ServiceDetail
from covey.errors import FailedPrecondition, Refused
from covey.io.waiting import all_of
from covey.model.names import listed
from covey.model.updates.lingering import linger_of
from covey.wording.tasks import wanted_completions

from .app import INTERRUPTED, SomeFailedError, print_error, run
from .show.service_convergence import ConvergeGoal


@dataclass(frozen=True, slots=True)
class WaitTarget:
    """A service to wait for, and the goal. `revision_before` is the number of the revision that an update found."""

    service_id: str
    name: str
    goal: ConvergeGoal = ConvergeGoal.TASKS
    timeout_s: float = limits.converge_timeout_s
    revision_before: int = 0
    image: str = ""  # that the command has asked for, as `image_of` gives it
    volumes: tuple[str, ...] = ()  # only the tasks that mount one of these are waited for
    restored: int = 0  # a slot; the others are not waited for while they lack their data
    checks_routes: bool = False  # a route has got another port, and no rollout looks at that


def image_of(detail: ServiceDetail) -> str:
    """Name the newest image of a service by its digest, or without one by its tag."""
    container = detail.revision.spec.task.container
    return container.image_digest or container.image


def stop_target(detail: ServiceDetail) -> WaitTarget:
    """Wait for a service to stop, a little longer than its grace period, drain time and lingering."""
    specs = (detail.revision.spec, detail.stable.spec)
    own_s = (
        max(each.task.container.stop_grace_ns + each.endpoint.drain_ns + linger_of(each).ns for each in specs)
        / 1e9
    )
    timeout_s = own_s + limits.converge_stop_margin_s
    return WaitTarget(detail.service.id, detail.service.name, timeout_s=timeout_s)


def wait_for(host: Host, services: Sequence[WaitTarget], quiet: bool) -> None:
    """Wait for each service in turn. Ctrl-C ends only the waiting, and prints that."""
    left = list(services)

    # All in one event loop: gRPC ends a cancelled watch a moment later, and prints a traceback if its loop is closed.
    async def work() -> None:
        for service in services:
            async with connect(host) as cluster:
                moment = await _converge_and_judge(cluster, service, quiet)
            if service.image not in ("", image_of(moment.detail)):
                raise FailedPrecondition(
                    f"another change has replaced this image of {service.name} meanwhile; "
                    f"`covey service history {service.name}` shows by whom"
                )
            if not quiet:
                echo(f"verify: {_reached(moment.detail)}")
            left.remove(service)

    _run_waiting(work, left)


def wait_side_by_side(host: Host, services: Sequence[WaitTarget]) -> None:
    """Wait for all services at once, also after one has failed. Ctrl-C ends only the waiting, and prints that."""
    left = list(services)

    async def work() -> None:
        if await failures_among(host, services, left.remove):
            raise SomeFailedError

    _run_waiting(work, left)


async def failures_among(
    host: Host, services: Sequence[WaitTarget], on_end: Callable[[WaitTarget], None] = lambda _: None
) -> dict[str, str]:
    """Wait for all services at once, and print a line as each ends. Returns the errors, by the names of services."""
    failures = dict[str, str]()

    async def wait(cluster: ClusterClient, service: WaitTarget) -> None:
        try:
            echo(f"verify: {_reached((await _converge_and_judge(cluster, service, True)).detail)}")
        except Refused as error:
            failures[service.name] = str(error)
            print_error(f"{service.name}: {error}")
        on_end(service)

    if services:
        echo(f"Waiting for {listed([each.name for each in services])}")
        async with connect(host) as cluster:
            await all_of([wait(cluster, each) for each in services])
    return failures


def _run_waiting(work: Callable[[], Awaitable[None]], left: Sequence[WaitTarget]) -> None:
    try:
        run(work)
    except KeyboardInterrupt:
        if left:
            echo(
                f"\nThe operation continues in the background; `covey service ps {left[0].name}` shows the progress.",
                err=True,
            )
        raise click.exceptions.Exit(INTERRUPTED) from None


async def _converge_and_judge(cluster: ClusterClient, service: WaitTarget, quiet: bool) -> Progress:
    """Wait for a service, and after an update also for the watch of its errors."""
    from .converge import RolledBackError, converge, require_open_routes
    from .error_watch import judge_update
    from .show.progress_display import ProgressDisplay

    id, goal, before = service.service_id, service.goal, service.revision_before
    is_update = goal is ConvergeGoal.UPDATE or before > 0
    try:
        moment = await converge(
            cluster,
            id,
            goal,
            ProgressDisplay(quiet),
            service.timeout_s,
            before,
            volumes=service.volumes,
            restored=service.restored,
        )
    except RolledBackError as error:
        await judge_update(cluster, error.detail, waits=False, quiet=quiet)  # it may know why
        raise
    if is_update:
        await judge_update(cluster, moment.detail, waits=True, quiet=quiet)
    if service.checks_routes:
        await require_open_routes(cluster, id)
    return moment


def run_and_wait(
    host: Host,
    work: Callable[[], Awaitable[object]],
    waited: Sequence[WaitTarget],
    *,
    quiet: bool,
    detach: bool,
) -> None:
    """Run `work`, which adds services to `waited`, then wait for these, even if some changes were refused."""
    try:
        run(work)
    except SomeFailedError:
        if not detach:
            wait_for(host, waited, quiet)
        raise
    if not detach:
        wait_for(host, waited, quiet)


def _reached(detail: ServiceDetail) -> str:
    name = detail.service.name
    if detail.service.stopped:
        return f"Service {name} is stopped; `covey service start {name}` starts it again"
    if detail.awaited_promotions:
        return f"Service {name} {detail.service.update_status.message}"
    if detail.service.trial is not None:
        return f"Service {name} is running canaries: {detail.service.update_status.message}"
    if detail.revision.spec.schedule is not None:
        return f"Job {name} is scheduled; `covey service runs {name}` lists the next and the last runs"
    if detail.revision.spec.mode.kind.job:
        return f"Job {name} is complete: {detail.completed} of {wanted_completions(detail)} tasks"
    return f"Service {name} converged"
