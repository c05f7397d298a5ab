"""The first page: what is wrong now, what is under way, and what has changed last."""

# shell: asks the manager why services are as they are

import asyncio
from collections import Counter
from collections.abc import Sequence
from heapq import nlargest

from covey import limits
from covey.client.views import Explanation
from covey.model.objects import Revision
from covey.model.states import NodeState
from covey.problems.services import service_key
from covey.wording import history
from covey.wording.nodes import manager_word
from covey.wording.problems import with_consequences

from ..page import Html, Visit
from .explanations import explain
from .node_loads import node_loads, total_load
from .problems import problems_of
from .states import ShownService, detail_of, shown_services, task_tone, tasks_of

_CHANGES = 6
_PATIENCE_S = 0.15  # for explanations


async def overview(visit: Visit) -> Html:
    """Show the cluster at a glance."""
    tables = visit.tables
    services = shown_services(tables, visit.now_ns)
    busy = [each for each in services if each.standing.tone == "busy"]
    first = limits.dashboard_overview_services
    causes = with_consequences(problems_of(visit))
    shown = causes if visit.query.get("problems") == "all" else causes[:first]
    named = {problem.service for problem, _ in causes[:first] if problem.key == service_key(problem.service)}
    ids = {each.name: each.id for each in tables.service.values() if each.name in named}
    values = {
        "problems": shown,
        "more_problems": len(causes) - len(shown),
        "service_ids": ids,
        "busy": [(each, _updated(visit, each)) for each in busy[:first]],
        "more_busy": len(busy[first:]),
        "services": services,
        "service_tones": Counter(each.standing.tone for each in services),
        "ready": sum(node.status.state is NodeState.READY for node in tables.node.values()),
        "load": total_load(tables, node_loads(tables)),
        "managers": [(each, manager_word(each)) for each in visit.status.managers],
        "changes": _last_changes(visit),
    }
    return Html("overview.html", explanations=await _explanations(visit, list(ids.values())), **values)


def _updated(visit: Visit, service: ShownService) -> int:
    """Count the tasks that run as the current revision demands."""
    tables, current = visit.tables, service.detail.revision
    return sum(
        task_tone(task) == "ok"
        and tables.revision.get(task.revision_id, Revision()).restart_generation == current.restart_generation
        for task in tasks_of(tables, current.service_id)
    )


def _last_changes(visit: Visit) -> list[tuple[Revision, str]]:
    """Return the newest revisions of all services, each with the names of what it has changed. Values may be private."""
    tables = visit.tables
    kept = (r for r in tables.revision.values() if r.spec.one_off is None and r.service_id in tables.service)
    networks = {each.id: each.spec.name for each in tables.network.values()}
    found = list[tuple[Revision, str]]()
    for revision in nlargest(_CHANGES, kept, key=lambda each: (each.meta.created_at_ns, each.number)):
        own = (r for r in tables.revision.values() if r.service_id == revision.service_id)
        pair = [each for each in own if revision.number - 1 <= each.number <= revision.number]
        detail = detail_of(tables, tables.service[revision.service_id])
        lines = history.what_changed(history.entries(detail, pair, networks)[0])
        found.append((revision, ", ".join(line.partition(": ")[0] for line in lines)))
    return found


async def _explanations(visit: Visit, ids: Sequence[str]) -> dict[str, Explanation | str]:
    """Return the last explanation of each service that has one yet.

    In a large cluster they take a while, and the page must not wait. Those that come late are there when it is made next.
    """
    asked: dict[str, asyncio.Task[Explanation | str]] = visit.memory.get("asked", {})
    known: dict[str, Explanation | str] = visit.memory.get("known", {})
    known |= {id: task.result() for id, task in asked.items() if task.done()}
    new = {id: asyncio.create_task(explain(visit, id)) for id in ids if id not in asked or asked[id].done()}
    if new:
        await asyncio.wait(new.values(), timeout=_PATIENCE_S)
    asked = {id: new.get(id) or asked[id] for id in ids}
    known |= {id: task.result() for id, task in asked.items() if task.done()}
    for gone in visit.memory.keys() - ids:
        del visit.memory[gone]
    visit.memory.update(asked=asked, known={id: known[id] for id in ids if id in known})
    return known
