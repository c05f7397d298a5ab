"""A service: why it is as it is, its tasks, and its history. One task."""

# shell: asks a manager for explanations

import asyncio
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from msgspec.structs import replace

from covey import limits
from covey.client.backups import BackupClient
from covey.client.views import Explanation
from covey.derived.default_backups import has_data_to_save
from covey.errors import CoveyError
from covey.model.backup_schedules import with_schedule
from covey.model.backups import is_overdue, policy_text, source_text
from covey.model.difference import flat
from covey.model.names import node_name, place_name
from covey.model.objects import BackupSeries, Cluster, Task
from covey.model.routing.access import access_in_force
from covey.model.services.autoscaling import scaling_text
from covey.model.specs import ServiceMode, ServiceSpec
from covey.model.states import TaskState
from covey.wording import history, why
from covey.wording.tasks import ports_and_routes, replicas

from ..page import Html, Visit
from .explanations import explain
from .node_loads import has_logs, up_to_date
from .schedules import shown_schedule
from .service_view import ServiceView, visited_service, visited_task
from .states import TONES, by_name, task_tone

_PAST_ROWS = 20
_SERIES_AGE_NS = 5_000_000_000


async def service(visit: Visit) -> Html:
    """Show the explanation of a service, its tasks and its settings."""
    explanation, last_lines, series = await asyncio.gather(
        explain(visit, (view := visited_service(visit)).detail.service.id),
        _last_lines(visit, view.failures[:1]),
        _backup_series(visit, view),
    )
    view = visited_service(visit)
    detail, paged = view.detail, visit.paged(_ordered(visit, view))
    return Html(
        "service/tasks.html",
        view=view,
        explanation=explanation,
        nodes=_node_lines(explanation, view.current),
        failures=view.shown(view.failures[:1]),
        last_lines=last_lines,
        replicas=replicas(detail),
        shares=list(_shares(view)),
        up_to_date=up_to_date(visit.tables, detail.revision),
        paged=paged,
        rows=view.shown(paged.rows),
        past=view.shown(view.past[:_PAST_ROWS], past=True),
        schedule=shown_schedule(visit.tables, detail),
        ports=ports_and_routes(detail),
        access=access_in_force(detail.service, visit.tables.revision.get),
        backup=_schedule_of_backups(visit, view),
        series=[(each, source_text(each.source), is_overdue(each, visit.now_ns)) for each in series],
        destination=next((each.backups.address for each in visit.tables.cluster.values()), ""),
        settings=_settings(detail.revision.spec, network_names(visit)),
    )


def _ordered(visit: Visit, view: ServiceView) -> Sequence[Task]:
    """Unless a column is chosen, trouble comes first if not all tasks are seen."""
    tasks = view.current
    if len(tasks) > limits.dashboard_page_rows:
        tasks = sorted(tasks, key=lambda task: task.status.state is TaskState.RUNNING)
    return visit.ordered(
        tasks,
        name=lambda task: by_name(view.task_name(task)),
        state=lambda task: TONES.index(task_tone(task)),
        since=lambda task: -task.status.at_ns,
        revision=lambda task: view.counted.of(task).number,
        node=lambda task: (node := visit.tables.node.get(task.node_id)) and by_name(node_name(node)),
    )


async def _last_lines(visit: Visit, tasks: Iterable[Task]) -> dict[str, Sequence[str]]:
    return await visit.readings.last_lines(visit.client, [task.id for task in tasks if has_logs(task)])


def _schedule_of_backups(visit: Visit, view: ServiceView) -> str:
    """Return the service's own schedule, or else the default if that has anything to save; otherwise nothing."""
    spec, cluster = view.detail.stable.spec, next(iter(visit.tables.cluster.values()), Cluster())
    policy = with_schedule(cluster, spec).backup
    return policy_text(policy) if policy and (spec.backup or has_data_to_save(spec, view.current)) else ""


async def _backup_series(visit: Visit, view: ServiceView) -> Sequence[BackupSeries]:
    """Return the last results of its backups, failures first. The change feed has none, so they are kept a while."""
    series: Sequence[BackupSeries]
    at_ns, series = visit.memory.get("series", (0, ()))
    if _schedule_of_backups(visit, view) and visit.now_ns - at_ns > _SERIES_AGE_NS:
        with suppress(CoveyError, TimeoutError):  # the explanation says that the manager does not answer
            async with asyncio.timeout(limits.dashboard_explain_s):
                found = await BackupClient(visit.client().channel).series()
            own = (each for each in found if each.source.service == view.name)
            series = sorted(own, key=lambda each: (not each.error, by_name(each.id)))[:_PAST_ROWS]
            visit.memory["series"] = visit.now_ns, series
    return series


def _node_lines(explanation: Explanation | str, tasks: Iterable[Task]) -> list[str]:
    """Say what rules out nodes, if one of these tasks finds none. Remedies that are advice already are left out."""
    waits = any(task.status.state is TaskState.PENDING and task.status.err for task in tasks)
    if not waits or isinstance(explanation, str):
        return []
    said = " ".join((explanation.summary, *explanation.advice))
    ruled_out = tuple(
        replace(each, remedy="") if each.remedy in said else each for each in explanation.ruled_out
    )
    return list(why.node_lines(replace(explanation, ruled_out=ruled_out)))


def _settings(spec: ServiceSpec, networks: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that are not the default."""
    default = flat(ServiceSpec(mode=ServiceMode(kind=spec.mode.kind)))
    return {name: value for name, value in flat(spec, networks).items() if value != default.get(name, "")}


def _shares(view: ServiceView) -> Iterator[tuple[int, int, float, float]]:
    """Yield the number of each revision with running tasks, their count, and the place and width of its bar."""
    running = (task for task in view.current if task_tone(task) == "ok")
    counts = Counter(view.counted.of(task).number for task in running)
    whole, left = max(counts.total(), view.detail.desired), 0.0
    for number, count in sorted(counts.items(), reverse=True):
        width = 100 * count / whole
        yield number, count, round(left, 2), round(width, 2)
        left += width


async def task(visit: Visit) -> Html:
    """Show one task with its explanation."""
    explanation = await explain(visit, visited_task(visit).service_id, visit.match["task"])
    last_lines = await _last_lines(visit, visited_service(visit).failures[:1])
    view, found = visited_service(visit), visited_task(visit)
    endpoints = visit.tables.endpoints_of.get(found.id, {}).values()
    names, kind = network_names(visit), view.detail.revision.spec.mode.kind
    return Html(
        "service/task.html",
        view=view,
        task=view.visited_row(visit),
        explanation=explanation,
        nodes=_node_lines(explanation, [found]),
        last_lines=last_lines,
        failures=view.shown(
            [each for each in view.failures if place_name(kind, each) == place_name(kind, found)][:1]
        ),
        addresses=sorted((names.get(each.network_id, each.network_id), each.addresses) for each in endpoints),
    )


def service_history(visit: Visit) -> Html:
    """Show the revisions of a service with their differences."""
    view = visited_service(visit)
    entries = history.entries(
        view.detail, view.revisions, network_names(visit), shows_values=True
    )  # behind a click
    return Html(
        "service/history.html",
        view=view,
        entries=[(entry, *history.changes_of(entry)) for entry in entries],
        scaling_text=scaling_text,
    )


def network_names(visit: Visit) -> dict[str, str]:
    """Return the names of networks by id."""
    return {network.id: network.spec.name for network in visit.tables.network.values()}
