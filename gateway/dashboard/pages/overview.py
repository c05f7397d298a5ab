"""The first page: what is wrong now, what is under way, and what has changed last."""

# shell: asks the manager why services are as they are

import asyncio
from collections import Counter
from collections.abc import Sequence
from heapq import nlargest

from covey import limits
from covey.client.views import Explanation
from covey.model.objects import Node, Revision
from covey.model.states import NodeState
from covey.problems.services import service_key
from covey.wording import history
from covey.wording.nodes import manager_word
from covey.wording.problems import with_consequences

from ..node_use import NodeUse
from ..page import Html, Visit
from .explanations import explain
from .node_loads import has_logs, up_to_date
from .states import detail_of, shown_services

_CHANGES = 6
_PATIENCE_S = 0.15  # for explanations


async def overview(visit: Visit) -> Html:
    """Show the cluster at a glance."""
    tables = visit.tables
    services = shown_services(tables, visit.now_ns)
    busy = [each for each in services if each.standing.tone == "busy"]
    first = limits.dashboard_overview_services
    causes = with_consequences(visit.status.problems)
    shown = causes if visit.query.get("problems") == "all" else causes[:first]
    named = {problem.service for problem, _ in causes[:first] if problem.key == service_key(problem.service)}
    ids = {each.name: each.id for each in tables.service.values() if each.name in named}
    values = {
        "problems": shown,
        "more_problems": len(causes) - len(shown),
        "service_ids": ids,
        "busy": [(each, up_to_date(tables, each.detail.revision)) for each in busy[:first]],
        "more_busy": len(busy[first:]),
        "services": services,
        "service_tones": Counter(each.standing.tone for each in services),
        "ready": sum(node.status.state is NodeState.READY for node in tables.node.values()),
        "managers": [(each, manager_word(each)) for each in visit.status.managers],
        "changes": _last_changes(visit),
    }
    failed = (tables.task.get(problem.task_id) for problem, _ in causes[:first])
    explanations, fullest, last_lines = await asyncio.gather(
        _explanations(visit, list(ids.values())),
        _fullest(visit),
        visit.readings.last_lines(visit.client, [task.id for task in failed if task and has_logs(task)]),
    )
    return Html("overview.html", explanations=explanations, fullest=fullest, last_lines=last_lines, **values)


async def _fullest(visit: Visit) -> dict[str, tuple[Node, NodeUse]] | None:
    """Find the node with the least room of each resource. None in a large cluster: this page is often left open."""
    nodes = dict(visit.tables.node)
    if len(nodes) > limits.dashboard_page_rows:
        return None
    uses, found = await visit.readings.use(visit.client, nodes.values()), dict[str, tuple[Node, NodeUse]]()
    for resource in ("cpu", "memory", "disk"):
        if known := [(share, id) for id, use in uses.items() if (share := use.percent(resource)) is not None]:
            found[resource] = nodes[max(known)[1]], uses[max(known)[1]]
    return found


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
