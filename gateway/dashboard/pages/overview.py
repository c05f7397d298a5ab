"""The first page: what is wrong now, what is under way, and what has changed last."""

# shell: asks the manager why services are as they are

import asyncio
from collections import Counter
from collections.abc import Iterator, Sequence
from heapq import nlargest
from typing import NamedTuple

from covey import limits
from covey.client.views import Explanation
from covey.model.names import node_name
from covey.model.objects import AuditSummary, Revision
from covey.model.states import NodeState
from covey.wording import history
from covey.wording.nodes import expired_warnings, manager_word
from covey.wording.text import first_few

from ..page import Html, Visit, url
from .explanations import explain
from .node_loads import node_loads, total_load
from .states import TONES, ShownService, Tone, detail_of, shown_services, task_tone, tasks_of

_CHANGES = 6
_PATIENCE_S = 0.15  # for explanations


class Alert(NamedTuple):
    """Something that is wrong, other than a service. `text` has reason and remedy."""

    tone: Tone
    title: str
    text: str
    link: str = ""


async def overview(visit: Visit) -> Html:
    """Show the cluster at a glance."""
    tables = visit.tables
    services = shown_services(tables, visit.now_ns)
    wrong = sorted(
        (each for each in services if each.standing.tone in ("bad", "warn")),
        key=lambda each: TONES.index(each.standing.tone),
    )
    busy = [each for each in services if each.standing.tone == "busy"]
    first = limits.dashboard_overview_services
    values = {
        "alerts": list(_alerts(visit)),
        "wrong": wrong[:first],
        "more_wrong": len(wrong[first:]),
        "busy": [(each, _updated(visit, each)) for each in busy[:first]],
        "more_busy": len(busy[first:]),
        "services": services,
        "service_tones": Counter(each.standing.tone for each in services),
        "ready": sum(node.status.state is NodeState.READY for node in tables.node.values()),
        "load": total_load(tables, node_loads(tables)),
        "managers": [(each, manager_word(each)) for each in visit.status.managers],
        "changes": _last_changes(visit),
    }
    return Html("overview.html", explanations=await _explanations(visit, wrong[:first]), **values)


def _alerts(visit: Visit) -> Iterator[Alert]:
    status, nodes = visit.status, visit.tables.node.values()
    for advice in status.advice:
        urgent = not status.has_quorum or advice in status.warnings
        yield Alert("bad" if urgent else "warn", "Cluster", advice, url("nodes"))
    if down := [node for node in nodes if node.status.state is NodeState.DOWN]:
        names, reason = first_few(sorted(map(node_name, down))), down[0].status.message
        remedy = "Check that coveyd runs there. `covey node rm NODE` removes a node that is gone for good."
        if len(down) == 1:
            text = f"{reason[:1].upper()}{reason[1:]}. {remedy}".removeprefix(". ")
            yield Alert("bad", f"Node {names} is down", text, url("nodes", down[0].id))
        else:
            yield Alert("bad", f"{len(down)} nodes are down", f"{names}. {remedy}", url("nodes", q="down"))
    for warning in expired_warnings(nodes, visit.now_ns):
        yield Alert("bad", "Certificates", warning, url("nodes"))
    ready = (node for node in nodes if node.status.state is NodeState.READY)
    audited = sorted(node_name(node) for node in ready if _has_findings(node.description.audit))
    if places := ["the managers"] * _has_findings(status.audit) + audited:
        text = f"The last audit found problems on {first_few(places)}; `covey system audit` lists them."
        yield Alert("warn", "Audit", text)
    blocked = [each for each in visit.tables.network.values() if each.allocation_error]
    for network in blocked[: limits.dashboard_overview_services]:
        name = network.spec.name
        yield Alert("bad", f"Network {name}", network.allocation_error, url("networks", name))


def _has_findings(audit: AuditSummary) -> bool:
    return any(each.number for each in audit.counts)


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


async def _explanations(visit: Visit, services: Sequence[ShownService]) -> dict[str, Explanation | str]:
    """Return the last explanation of each service that has one yet.

    In a large cluster they take a while, and the page must not wait. Those that come late are there when it is made next.
    """
    ids = [each.detail.service.id for each in services]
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
