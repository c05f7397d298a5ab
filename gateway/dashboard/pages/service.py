"""A service: why it is as it is, its tasks, and its history. One task."""

# shell: asks a manager for explanations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping

from covey.client.views import Explanation
from covey.model.autoscaling import scaling_text
from covey.model.difference import flat
from covey.model.names import place_name
from covey.model.objects import Task
from covey.model.specs import ServiceMode, ServiceSpec
from covey.model.states import TaskState
from covey.wording import history, runs, why
from covey.wording.tasks import ports_and_routes, replicas

from ..page import Html, Visit
from .explanations import explain
from .service_view import ServiceView, visited_service, visited_task
from .states import task_tone

_PAST_ROWS = 20


async def service(visit: Visit) -> Html:
    """Show the explanation of a service, its tasks and its settings."""
    explanation = await explain(visit, visited_service(visit).detail.service.id)
    view = visited_service(visit)
    spec = view.detail.revision.spec
    paged = visit.paged(sorted(view.current, key=lambda task: task.status.state is TaskState.RUNNING))
    in_order = paged.rows if paged.pages > 1 else view.current  # trouble comes first only if not all are seen
    return Html(
        "service/tasks.html",
        view=view,
        explanation=explanation,
        nodes=_node_lines(explanation, view.current),
        failures=view.shown(view.failures[:1]),
        replicas=replicas(view.detail),
        shares=list(_shares(view)),
        paged=paged,
        rows=view.shown(in_order),
        past=view.shown(view.past[:_PAST_ROWS], past=True),
        runs=runs.runs_rows(view.detail, spec.schedule) if spec.schedule else [],
        kept_runs={str(task.run) for task in (*view.current, *view.past)},
        ports=ports_and_routes(view.detail),
        settings=_settings(spec, network_names(visit)),
    )


def _node_lines(explanation: Explanation | str, tasks: Iterable[Task]) -> list[str]:
    """Say what rules out nodes, if one of these tasks finds none."""
    waits = any(task.status.state is TaskState.PENDING and task.status.err for task in tasks)
    return list(why.node_lines(explanation)) if waits and not isinstance(explanation, str) else []


def _settings(spec: ServiceSpec, networks: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that are not the default."""
    default = flat(ServiceSpec(mode=ServiceMode(kind=spec.mode.kind)))
    return {name: value for name, value in flat(spec, networks).items() if value != default.get(name, "")}


def _shares(view: ServiceView) -> Iterator[tuple[int, int, float, float]]:
    """Yield the number of each revision with running tasks, their count, and the place and width of its bar."""
    running = (task for task in view.current if task_tone(task) == "ok")
    numbers = {each.id: each.number for each in view.revisions}
    counts = Counter(numbers.get(task.revision_id, 0) for task in running)
    whole, left = max(counts.total(), view.detail.desired), 0.0
    for number, count in sorted(counts.items(), reverse=True):
        width = 100 * count / whole
        yield number, count, round(left, 2), round(width, 2)
        left += width


async def task(visit: Visit) -> Html:
    """Show one task with its explanation."""
    explanation = await explain(visit, visited_task(visit).service_id, visit.match["task"])
    view, found = visited_service(visit), visited_task(visit)
    endpoints = visit.tables.endpoints_of.get(found.id, {}).values()
    names, kind = network_names(visit), view.detail.revision.spec.mode.kind
    return Html(
        "service/task.html",
        view=view,
        task=view.visited_row(visit),
        explanation=explanation,
        nodes=_node_lines(explanation, [found]),
        failures=view.shown(
            [each for each in view.failures if place_name(kind, each) == place_name(kind, found)][:1]
        ),
        addresses=sorted((names.get(each.network_id, each.network_id), each.addresses) for each in endpoints),
    )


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
