"""A service: why it is as it is, its tasks, and its history. One task."""

# shell: asks a manager for explanations

import asyncio
from collections import Counter
from collections.abc import Iterator

from covey import limits
from covey.client.explanations import explain_fully
from covey.client.views import Explanation
from covey.errors import NotFound, Unavailable
from covey.model.autoscaling import scaling_text
from covey.model.difference import flat
from covey.model.states import TaskState
from covey.wording import history, runs, why
from covey.wording.tasks import ports_of, replicas

from ..page import Html, Visit
from .service_view import ServiceView, visited_service, visited_task

_PAST_ROWS = 20


async def service(visit: Visit) -> Html:
    """Show the explanation of a service, its tasks and its settings."""
    explanation, unexplained = await _explain(visit, visited_service(visit).detail.service.id)
    view = visited_service(visit)
    spec = view.detail.revision.spec
    paged = visit.paged(sorted(view.current, key=lambda task: task.status.state is TaskState.RUNNING))
    in_order = paged.rows if paged.pages > 1 else view.current  # trouble comes first only if not all are seen
    return Html(
        "service/tasks.html",
        view=view,
        explanation=explanation,
        unexplained=unexplained,
        nodes=list(why.node_lines(explanation)) if explanation.nodes and _waits(view) else [],
        failures=view.shown(view.failures[:1]),
        replicas=replicas(view.detail),
        shares=list(_shares(view)),
        paged=paged,
        rows=view.shown(in_order),
        past=view.shown(view.past[:_PAST_ROWS], past=True),
        runs=runs.runs_rows(view.detail, spec.schedule) if spec.schedule else [],
        kept_runs={str(task.run) for task in (*view.current, *view.past)},
        ports=ports_of(view.detail),
        settings={name: value for name, value in flat(spec, network_names(visit)).items() if value},
    )


def _waits(view: ServiceView) -> bool:
    return any(task.status.state is TaskState.PENDING and task.status.err for task in view.current)


def _shares(view: ServiceView) -> Iterator[tuple[int, int, float, float]]:
    """Yield the number of each revision with running tasks, their count, and the place and width of its bar."""
    running = (task for task in view.current if task.status.state is TaskState.RUNNING and not task.silence)
    numbers = {each.id: each.number for each in view.revisions}
    counts = Counter(numbers.get(task.revision_id, 0) for task in running)
    whole, left = max(counts.total(), view.detail.desired), 0.0
    for number, count in sorted(counts.items(), reverse=True):
        width = 100 * count / whole
        yield number, count, round(left, 2), round(width, 2)
        left += width


async def task(visit: Visit) -> Html:
    """Show one task with its explanation."""
    explanation, unexplained = await _explain(visit, visited_task(visit).id)
    view, found = visited_service(visit), visited_task(visit)
    endpoints = visit.tables.endpoints_of.get(found.id, {}).values()
    names = network_names(visit)
    return Html(
        "service/task.html",
        view=view,
        task=view.visited_row(visit),
        explanation=explanation,
        unexplained=unexplained,
        nodes=list(why.node_lines(explanation)) if explanation.nodes and not found.node_id else [],
        addresses=sorted((names.get(each.network_id, each.network_id), each.addresses) for each in endpoints),
    )


async def _explain(visit: Visit, id: str) -> tuple[Explanation, str]:
    """Return an explanation, or why there is none: the rest of the page needs no manager."""
    if not visit.status.has_quorum:
        return Explanation(), "the managers have no quorum"
    try:
        async with asyncio.timeout(limits.dashboard_explain_s):
            return await explain_fully(visit.client(), id), ""
    except TimeoutError:
        return Explanation(), f"the manager has not answered within {limits.dashboard_explain_s:g} s"
    except (Unavailable, NotFound) as error:
        return Explanation(), str(error)


def service_history(visit: Visit) -> Html:
    """Show the revisions of a service with their differences."""
    view = visited_service(visit)
    entries = history.entries(view.detail, view.revisions, network_names(visit))
    return Html(
        "service/history.html",
        view=view,
        entries=[(entry, *history.changes_of(entry)) for entry in entries],
        scaling_text=scaling_text,
    )


def network_names(visit: Visit) -> dict[str, str]:
    """Return the names of networks by id."""
    return {network.id: network.spec.name for network in visit.tables.network.values()}
