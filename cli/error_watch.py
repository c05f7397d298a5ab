"""Waits until the leader has judged the errors after an update or a release, and says what it found."""

from collections.abc import Container, Iterable, Mapping, Sequence

from click import echo

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.views import Progress, ServiceDetail
from covey.errors import CoveyError, FailedPrecondition
from covey.model.objects import ErrorWatch, Task
from covey.model.quantity import duration_text
from covey.model.stacks import stack_of
from covey.model.states import TaskState
from covey.model.updates.error_limits import WatchOutcome, judged_revisions, open_watch, watch_text
from covey.model.updates.history import AUTOMATIC

from .app import print_notes
from .converge import converge, until_service
from .last_output import LastOutput
from .show.progress_display import ProgressDisplay
from .show.service_convergence import ConvergeGoal

_SHOWN_SERVICES_MAX = 5
_HANDED_OVER = (
    "handed-over"  # the outcome, which is never stored, of a watch that a later release has taken over
)


async def open_watches(cluster: ClusterClient, ids: Container[str]) -> dict[str, ErrorWatch]:
    """Return the open watches of these services, by their ids. Call it at once after a deploy."""
    services = (each.service for each in await cluster.services() if each.service.id in ids)
    return {each.id: watch for each in services if (watch := open_watch(each))}


async def judge_release(
    cluster: ClusterClient,
    watches: Mapping[str, ErrorWatch],
    services: Sequence[ServiceDetail],
    *,
    waits: bool,
    quiet: bool,
) -> bool:
    """Report how these `open_watches` of a stack end. Returns whether none has failed.

    Unless it `waits`, it reports only what is known. Nor does it wait for a promotion of canaries.
    """
    waits = waits and not any(each.service.trial or each.awaited_promotions for each in services)
    failures = [
        await _judge(cluster, each, watches[each.service.id], services, waits=waits, quiet=quiet)
        for each in services
        if each.service.id in watches
    ]
    for failure in filter(None, failures):
        echo(failure, err=True)
    return not any(failures)


def lasting_watches(watches: Mapping[str, ErrorWatch], services: Sequence[ServiceDetail]) -> list[str]:
    """Say which of these `open_watches` may still roll back a release that the command no longer waits for."""
    now = {e.service.name: _state_of(watches[e.service.id], e) for e in services if e.service.id in watches}
    return [watch_text(name, watch) for name, watch in now.items() if not watch.outcome]


async def judge_update(cluster: ClusterClient, detail: ServiceDetail, *, waits: bool, quiet: bool) -> None:
    """Report the watches of the update that a service has just had. Raises `FailedPrecondition` if one fails.

    A new image is also watched by the other services of its stack that have a limit.
    """
    service, stack = detail.service, stack_of(detail.revision.spec.labels)
    others = await cluster.services() if stack else []
    for routed in (detail, *(each for each in others if each.service.id != service.id)):
        if (watch := routed.service.error_watch) is None:
            continue
        is_undone = detail.revision.author == AUTOMATIC and service.id in watch.rolled_back
        if routed is detail:
            is_judged = is_undone or service.revision_id in judged_revisions(watch)
        else:
            updates = watch.other_revision_ids if watch.release else judged_revisions(watch)
            is_judged = (service.previous_revision_id if is_undone else service.revision_id) in updates
        if not is_judged:
            continue
        waits_now = (
            waits and service.trial is None and not watch.release
        )  # a release may wait for other canaries
        if failure := await _judge(cluster, routed, watch, [detail], waits=waits_now, quiet=quiet):
            raise FailedPrecondition(failure)


async def _judge(
    cluster: ClusterClient,
    detail: ServiceDetail,
    opened: ErrorWatch,
    services: Sequence[ServiceDetail],
    *,
    waits: bool,
    quiet: bool,
) -> str:
    """Print the outcome of a watch, but return that of a failure, once its rollback has ended."""
    name, watch, limit = detail.service.name, _state_of(opened, detail), detail.revision.spec.error_limit
    if waits and limit is not None and not watch.outcome:
        if not quiet:
            echo(f"Watching the routes of {name} for errors, for {duration_text(limit.watch_ns)}")
        watch = await _ended(cluster, detail, watch, limits.converge_timeout_s + limit.watch_ns / 1e9)
    if watch.outcome == _HANDED_OVER:
        print_notes(
            [f"{watch.reason} has followed release {watch.release}, and has taken over the watch of {name}"]
        )
        return ""
    text = watch_text(name, watch)
    if watch.outcome == WatchOutcome.FAILED:
        lines = await _last_lines(cluster, services, watch)
        return "\n".join(
            [_sentence(text), *lines, *await wait_for_rollbacks(cluster, watch.rolled_back), *watch.notes]
        )
    if waits and watch.outcome != WatchOutcome.PASSED:
        print_notes([text])
    elif not quiet and watch.outcome in ("", WatchOutcome.PASSED):
        echo(_sentence(text))
    return ""


async def _ended(
    cluster: ClusterClient, detail: ServiceDetail, watch: ErrorWatch, timeout_s: float
) -> ErrorWatch:
    def has_ended(moment: Progress) -> bool:
        return bool(_state_of(watch, moment.detail).outcome)

    name = detail.service.name
    moment = await until_service(cluster, detail.service.id, has_ended, timeout_s)
    if moment is None:
        raise FailedPrecondition(
            f"the errors of {name} were not judged within {timeout_s:.0f} s; the watch continues in the background, "
            f"and `covey service why {name}` shows its outcome"
        )
    return _state_of(watch, moment.detail)


def _state_of(opened: ErrorWatch, detail: ServiceDetail) -> ErrorWatch:
    """Return a watch as its service has it now."""
    watch = detail.service.error_watch
    if watch is not None and set(opened.revision_ids) <= set(judged_revisions(watch)):
        return watch
    if watch is not None and watch.release > opened.release > 0:
        return ErrorWatch(opened.release, outcome=_HANDED_OVER, reason=f"release {watch.release}")
    return ErrorWatch(opened.release, outcome=WatchOutcome.CANCELLED, reason="another change has replaced it")


async def _last_lines(
    cluster: ClusterClient, services: Sequence[ServiceDetail], watch: ErrorWatch
) -> list[str]:
    """Return the output of one new task of each changed service, but not of jobs, which answer no requests."""
    found = list[str]()
    for detail in services:
        if detail.revision.spec.mode.kind.job or len(found) == _SHOWN_SERVICES_MAX:
            continue
        tasks = await cluster.tasks(service_id=detail.service.id)
        if new := [task for task in tasks if task.revision_id in judged_revisions(watch) and task.node_id]:
            output = LastOutput(cluster, most_telling(new))
            await output.read(detail.revision.spec)
            found += filter(None, [output.text])
    return found


def most_telling(tasks: Iterable[Task]) -> Task:
    """Return the newest task that has failed, or else the newest. The successor of a crashed one has not said why yet."""
    return max(tasks, key=lambda task: (task.status.state is TaskState.FAILED, task.meta.created_at_ns))


async def wait_for_rollbacks(cluster: ClusterClient, ids: Container[str]) -> list[str]:
    """Wait for the services that the leader rolls back, and say how that has ended."""
    found = list[str]()
    for detail in await cluster.services():
        name = detail.service.name
        if detail.service.id not in ids:
            continue
        try:
            display = ProgressDisplay(quiet=True)
            await converge(
                cluster, detail.service.id, ConvergeGoal.ROLLBACK, display, limits.converge_timeout_s
            )
        except CoveyError as error:
            found.append(f"The rollback of {name} has failed: {error}")
        else:
            to = "" if stack_of(detail.revision.spec.labels) else f" to revision {detail.revision.restores}"
            found.append(f"Rolled back service {name}{to}")
    return found


def _sentence(text: str) -> str:
    return f"{text[0].upper()}{text[1:]}."
