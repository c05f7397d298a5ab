"""Waits until a service has converged, for a limited time."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Collection
from contextlib import aclosing, asynccontextmanager
from functools import partial

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.views import Progress, ServiceDetail
from covey.errors import CoveyError, FailedPrecondition, NotFound, Unavailable
from covey.io.waiting import Poll, cancel_and_wait, within
from covey.model.containers.limits_hit import completion_warnings, starvation_texts
from covey.model.routing.closed_routes import closed_while_serving_text
from covey.model.services.failed_task import failed_task
from covey.model.states import HealthState
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.lingering import rollout_lingering_ns

from .app import print_warnings
from .last_output import LastOutput
from .show.concerned_tasks import ConcernedTasks
from .show.convergence import (
    Convergence,
    DataWaitWatch,
    ForcedStops,
    ServerWatch,
    UnhealthyWatch,
    allocation_text,
)
from .show.progress_display import ProgressDisplay
from .show.service_convergence import ConvergeGoal, assess_service, unconfirmed_stops


class _NotConvergedError(Exception):
    """Waiting has failed or timed out, with the service as in `moment`."""

    def __init__(self, text: str, moment: Progress | None) -> None:
        super().__init__(text)
        self.moment = moment


class RolledBackError(FailedPrecondition):
    """The update has failed, and the leader has rolled the service back, as `detail` shows."""

    def __init__(self, text: str, detail: ServiceDetail) -> None:
        super().__init__(text)
        self.detail = detail


async def converge(
    cluster: ClusterClient,
    service_id: str,
    goal: ConvergeGoal,
    screen: ProgressDisplay,
    timeout_s: float,
    revision_before: int = 0,
    stuck: Collection[str] = (),
    volumes: Collection[str] = (),
    restored: int = 0,
) -> Progress:
    """Wait until the service has reached its goal and kept it for a while. Return the last assessment.

    Raises FailedPrecondition if the update has failed or the time is up, NotFound if the service
    is removed, and Unavailable if the manager is lost. The operation continues in all cases.
    For `revision_before`, see `assess_service`; for `stuck`, `DataWaitWatch`; for the rest, `ConcernedTasks`.
    However it ends, it warns of data that the service went on without, and of forced stops.
    """
    loop = asyncio.get_running_loop()
    stops = ForcedStops(None if goal is ConvergeGoal.TASKS else revision_before)
    watching = _Watching(
        cluster,
        service_id,
        stops.note,
        ConcernedTasks(volumes, restored) if goal is ConvergeGoal.TASKS else None,
    )
    assess = partial(assess_service, goal=goal, revision_before=revision_before)
    reader = loop.create_task(watching.run())
    try:
        with screen:
            return await _until_steady(watching, assess, DataWaitWatch(stuck), screen, timeout_s)
    except _NotConvergedError as error:
        text = await _with_cause(cluster, str(error), error.moment)
        if error.moment is not None and error.moment.detail.revision.author == AUTOMATIC:
            raise RolledBackError(text, error.moment.detail) from None
        raise FailedPrecondition(text) from None
    finally:
        print_warnings(() if watching.newest is None else _last_warnings(watching.newest, stops))
        await cancel_and_wait(reader)


@asynccontextmanager
async def following(
    cluster: ClusterClient, service_id: str, revision_before: int | None, show: Callable[[Progress], None]
) -> AsyncIterator[None]:
    """Show each state of a service meanwhile, and judge none. It ends with the warnings of `converge`.

    For `revision_before`, see `ForcedStops`.
    """
    stops = ForcedStops(revision_before)

    def note(moment: Progress) -> None:
        stops.note(moment)
        show(moment)

    watching = _Watching(cluster, service_id, note)
    reader = asyncio.create_task(watching.run())
    try:
        yield
    finally:
        print_warnings(() if watching.newest is None else _last_warnings(watching.newest, stops))
        await cancel_and_wait(reader, reraise=True)


async def with_last_output(cluster: ClusterClient, service_id: str, failure: str) -> str:
    """Add to the failure of a service what its failed task has printed."""
    try:
        moment = await until_service(cluster, service_id, lambda _: True, limits.converge_reconnect_s)
    except NotFound:  # its output went with it
        return failure
    return await _with_cause(cluster, failure, moment)


async def until_service(
    cluster: ClusterClient, service_id: str, holds: Callable[[Progress], bool], timeout_s: float
) -> Progress | None:
    """Wait for a state of a service; None after the timeout. Raises NotFound and Unavailable like `converge`."""
    loop, watching = asyncio.get_running_loop(), _Watching(cluster, service_id, lambda _: None)
    reader, deadline = loop.create_task(watching.run()), loop.time() + timeout_s
    try:
        while (moment := watching.moment()) is None or not holds(moment):
            if loop.time() >= deadline:
                return None
            await watching.news(deadline - loop.time())
        return moment
    finally:
        await cancel_and_wait(reader)


def closed_route_of(moment: Progress) -> str:
    """Say which routed port is closed in a task that serves; empty if none is."""
    return closed_while_serving_text(moment.detail.stable.spec, moment.tasks)


async def require_open_routes(cluster: ClusterClient, service_id: str) -> None:
    """Raise FailedPrecondition unless the nodes soon find the routed ports of a service open."""
    await until_service(
        cluster, service_id, lambda now: not closed_route_of(now), limits.converge_route_wait_s
    )
    moment = await until_service(cluster, service_id, lambda _: True, limits.converge_reconnect_s)
    if moment is not None and (why := closed_route_of(moment)):
        raise FailedPrecondition(
            f"{why}; `covey service rollback {moment.detail.service.name}` undoes the change"
        )


async def _with_cause(cluster: ClusterClient, failure: str, moment: Progress | None) -> str:
    """Add the last lines of the task that failed, and name it by slot and node instead of by its id."""
    if moment is None or allocation_text(moment.detail):
        return failure
    spec = moment.detail.revision.spec
    task = failed_task(moment.detail.service, spec, moment.tasks)
    if task is None:
        return failure
    output = LastOutput(cluster, task)
    await output.read(spec)
    failure = failure.replace(f"task {task.id}", f"task {output.label}")
    deadlock = "" if task.status.health is HealthState.NONE else await _deadlock(cluster, task.service_id)
    return "\n    ".join(filter(None, (failure, output.text, *starvation_texts(task), deadlock)))


async def _deadlock(cluster: ClusterClient, service_id: str) -> str:
    try:
        return (await cluster.explain(service_id)).deadlock
    except CoveyError:  # it must not hide the failure that is being reported
        return ""


def _last_warnings(moment: Progress, stops: ForcedStops) -> list[str]:
    service, spec = moment.detail.service, moment.detail.revision.spec
    return [
        *moment.detail.left_data,
        *(unconfirmed_stops(moment) if service.stopped else stops.warnings(spec)),
        *completion_warnings(service, spec, moment.tasks),
    ]


async def _until_steady(
    watching: "_Watching",
    assess: Callable[[Progress], Convergence],
    data_waits: DataWaitWatch,
    screen: ProgressDisplay,
    timeout_s: float,
) -> Progress:
    loop = asyncio.get_running_loop()
    began = loop.time()
    steady_at: float | None = None
    unhealthy, servers = UnhealthyWatch(), ServerWatch()
    while True:
        moment = watching.moment()
        now = loop.time()
        if moment is not None:
            state = assess(moment)
            if failure := state.failure or unhealthy.failure(moment, state, now):
                print_warnings(moment.detail.awaited_data)
                raise _NotConvergedError(failure, moment)
            servers.check(moment, now)
            print_warnings(data_waits.check(moment, now))
            steady_at = (steady_at or now + state.steady_s(time.time_ns())) if state.converged else None
            screen.show(state, 0 if state.final else (steady_at or now) - now)
            if steady_at is not None and (state.final or now >= steady_at):
                return moment
        deadline = began + allowed_s(moment, timeout_s)
        if now >= deadline:
            raise _NotConvergedError(_too_late(moment, assess, deadline - began), moment)
        await watching.news(min(deadline, steady_at or deadline, now + 1) - now)


def allowed_s(moment: Progress | None, timeout_s: float) -> float:
    """Return how long to wait for a service: `timeout_s`, and what its tasks may spend as canaries and lingering."""
    if moment is None or moment.detail.service.stopped:
        return timeout_s
    spec = moment.detail.revision.spec
    trial_ns = spec.canary.promote_ns if spec.canary is not None else 0
    return timeout_s + (trial_ns + rollout_lingering_ns(spec, moment.detail.desired)) / 1e9


def _too_late(moment: Progress | None, assess: Callable[[Progress], Convergence], timeout_s: float) -> str:
    if moment is None:
        return f"no status update from the service for {timeout_s:.0f} s; the operation continues in the background"
    state = assess(moment)
    name = moment.detail.service.name
    return (
        f"not done after {timeout_s:.0f} s ({state.summary or 'not all tasks are running'}); the operation "
        f"continues in the background, and `covey service why {name}` shows what it is waiting for"
    )


class _Watching:
    """Keeps only the newest state from a watch. `note` is called with each one."""

    def __init__(
        self,
        cluster: ClusterClient,
        service_id: str,
        note: Callable[[Progress], None],
        concerned: ConcernedTasks | None = None,
    ) -> None:
        self._note, self._concerned = note, concerned
        self._cluster = cluster
        self._service_id = service_id
        self._news = asyncio.Event()
        self.newest: Progress | None = None
        self._ended: CoveyError | None = None

    async def run(self) -> None:
        """Watch the service. If the manager restarts, wait for it for a while."""
        lost: Poll | None = None
        while self._ended is None:
            try:
                async with aclosing(self._cluster.watch_service(self._service_id)) as moments:
                    async for moment in moments:
                        self.newest, lost = self._concerned.of(moment) if self._concerned else moment, None
                        self._note(self.newest)
                        self._news.set()
                self._ended = NotFound("the service was removed in the meantime")
            except Unavailable as error:
                lost = lost or Poll(limits.reconnect_backoff_ms_min / 1000, limits.converge_reconnect_s)
                if not await lost.again():
                    self._ended = Unavailable(f"{error}; the operation continues in the background")
            except CoveyError as error:
                self._ended = error
        self._news.set()

    def moment(self) -> Progress | None:
        if self._ended is not None:
            raise self._ended
        return self.newest

    async def news(self, timeout_s: float) -> None:
        if await within(timeout_s, self._news.wait()):
            self._news.clear()
