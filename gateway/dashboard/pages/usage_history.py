"""What the cluster, a node or a service has used in a range of time."""

# shell: asks the nodes for their history, and a manager for releases

import asyncio
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from covey import limits
from covey import usage_metrics as metrics
from covey.client.cluster import ClusterClient
from covey.client.usage_history import Usage, UsageHistory, UsagePoint, read_history
from covey.errors import CoveyError, InvalidArgument, NotFound
from covey.model.names import node_name
from covey.model.objects import Node, Release, Revision
from covey.model.quantity import first_few
from covey.model.stacks import stack_of
from covey.model.states import NodeState, ReleaseKind
from covey.wording.usage_history import SUM_NOTE, gap_text, minute_text, total_text, value_text

from ..charts import TimeAxis
from ..history_plots import HistoryPlot, UsageEvent, event_marks, history_plots, task_events
from ..page import Html, Visit
from .nodes import visited_node
from .service_view import visited_service
from .states import by_name, ordered_nodes

RANGES = {
    "5m": (300, 60),
    "1h": (3_600, 60),
    "6h": (21_600, 60),
    "24h": (86_400, 300),
    "7d": (604_800, 1_800),
}
"""The seconds of each range, and of one step in its plots."""
_DEFAULT = "24h"
_ROWS = 15  # of services, nodes and events
_GAPS = 200
# Restarts that follow each other so soon are one row, so that a crash loop hides no release.
_LOOP_PAUSE_S = 600
_SECOND = 10**9
_COLUMNS = {
    "cpu": (metrics.CPU,),
    "memory": (metrics.MEMORY,),
    "network": (metrics.RECEIVED, metrics.SENT),
    "disk": (metrics.READ, metrics.WRITTEN),
    "restarts": (metrics.RESTARTS,),
    "kills": (metrics.OOM_KILLS,),
}
_NOTHING = UsagePoint(0, 0, 0, 0)


class UsageRow(NamedTuple):
    """A service or a node in a table. `cells` has the figures as text, and `sizes` by what columns are sorted."""

    id: str
    name: str
    cells: Mapping[str, str]
    sizes: Mapping[str, float]


class ShownHistory(NamedTuple):
    """What the template needs. `gaps` are the place, the width and the text of each time that a node lacks.

    Without plots, `absence` has a title and a hint that say why. `stored_step_s` is the step of the times in tables.
    """

    problems: Sequence[str] = ()
    absence: tuple[str, str] = ("", "")
    step_s: int = 0
    plots: Sequence[HistoryPlot] = ()
    marks: Sequence[tuple[float, str, str]] = ()
    gaps: Sequence[tuple[float, float, str]] = ()
    events: Sequence[tuple[str, UsageEvent]] = ()
    services: Sequence[UsageRow] = ()
    nodes: Sequence[UsageRow] = ()
    stored_step_s: int = 0
    note: str = ""


async def cluster_usage(visit: Visit) -> Html:
    """Show the sums of all nodes, and the services and nodes that used most."""
    return Html("usage.html", removed="", **await _values(visit, ordered_nodes(visit.tables)))


async def node_usage(visit: Visit) -> Html:
    """Show a node, and the services that used most on it."""
    node = visited_node(visit)
    return Html("node_usage.html", node=node, **await _values(visit, [node]))


async def service_usage(visit: Visit) -> Html:
    """Show the sums of a service's tasks. Any node may have had some."""
    try:
        name = visited_service(visit).name
    except NotFound:  # the history outlasts its service
        name = visit.match["name"]
        return Html("usage.html", removed=name, **await _values(visit, ordered_nodes(visit.tables), name))
    values = await _values(visit, ordered_nodes(visit.tables), name)
    return Html("service/usage_history.html", view=visited_service(visit), **values)


async def _values(visit: Visit, nodes: Sequence[Node], service: str = "") -> dict[str, object]:
    if (chosen := visit.query.get("range") or _DEFAULT) not in RANGES:
        raise InvalidArgument(f"range: {chosen!r} is not one of {', '.join(RANGES)}")
    revisions = [each for each in visit.tables.revision.values() if service in ("", each.spec.name)]
    shown: ShownHistory | None
    if len(nodes) > limits.dashboard_page_rows:
        hint = f"The history of more than {limits.dashboard_page_rows} nodes is only shown node by node."
        shown = ShownHistory(absence=("Choose a node", hint))
    else:
        client, period_s = visit.client(), min(RANGES[chosen][1], 240) / 4
        down = frozenset(node.id for node in nodes if node.status.state is NodeState.DOWN)
        key = (visit.match.get("id"), service, chosen, down)
        shown = await visit.history.read(
            key, period_s, lambda: _read(client, nodes, service, revisions, visit.now_ns, *RANGES[chosen])
        )

    def most(rows: Sequence[UsageRow]) -> Sequence[UsageRow]:
        by_peak = sorted(rows, key=lambda row: (-row.sizes["cpu"], by_name(row.name)))
        columns = {name: lambda row, name=name: row.sizes[name] for name in (*_COLUMNS, "time")}
        return visit.ordered(by_peak, **columns)[:_ROWS]

    return {
        "chosen": chosen,
        "history": shown,
        "services": most(shown.services if shown else ()),
        "nodes": most(shown.nodes if shown else ()),
        "existing": {each.name for each in visit.tables.service.values() if not each.pending_delete},
    }


async def _read(
    client: ClusterClient,
    nodes: Sequence[Node],
    service: str,
    revisions: Sequence[Revision],
    now_ns: int,
    range_s: int,
    step_s: int,
) -> ShownHistory:
    until_s = now_ns // _SECOND
    since_s, axis = until_s - range_s, TimeAxis(now_ns - range_s * _SECOND, now_ns)
    own, (releases, unread) = await asyncio.gather(
        read_history(client.channel, nodes, since_s, until_s, [service] if service else None),
        _releases(client, revisions),
    )
    usage, others = (own.services.get(service), {}) if service else (own.total, own.services)
    if usage is None or usage.summary(metrics.REQUESTS) is None:
        return ShownHistory(own.problems, _absence(own))
    marked = {service} if service else {name for name, ids in own.hosts.items() if ids}
    changes = [each for each in _release_events(releases, revisions, marked) if each.at_s >= usage.start_s]
    listed = [*changes, *task_events(usage, others, max(_LOOP_PAUSE_S, usage.step_s))]
    # A restart has the time of its step, but may be the result of a release in that.
    listed.sort(key=lambda e: (e.at_s + (e.kind != "release") * (usage.step_s - 1), e), reverse=True)
    names, step_s = {node.id: node_name(node) for node in nodes}, max(step_s, usage.step_s)
    return ShownHistory(
        [*own.problems, *unread],
        ("", ""),
        step_s,
        list(history_plots(usage, axis, step_s)),
        event_marks(sorted([*changes, *task_events(usage, others)], reverse=True), axis),
        list(_gaps(own, own.hosts[service] if service else own.nodes, nodes, axis))[-_GAPS:],
        [(minute_text(each.at_s), each) for each in listed[:_ROWS]],
        [_row(name, name, each) for name, each in others.items()],
        [_row(id, names[id], each) for id, each in own.nodes.items() if len(nodes) > 1 and not service],
        usage.step_s,
        SUM_NOTE if usage.is_sum else "",
    )


def _absence(history: UsageHistory) -> tuple[str, str]:
    if not history.unread:
        return "Nothing is recorded in this range", "Nodes take a sample every 15 seconds."
    others = " The other nodes have nothing in this range." if history.nodes else ""
    return f"The history on {first_few(history.unread)} cannot be read", f"Each node keeps its own.{others}"


async def _releases(client: ClusterClient, revisions: Sequence[Revision]) -> tuple[list[Release], list[str]]:
    """Return those of the stacks of these revisions, and why some are missing."""
    found = list[Release]()
    try:
        async with asyncio.timeout(limits.usage_history_answer_s):
            for stack in sorted({stack_of(each.spec.labels) for each in revisions} - {""}):
                found += await client.stack_history(stack)
    except (CoveyError, TimeoutError) as error:
        return found, [f"releases are not marked: {str(error) or 'no manager has answered in time'}"]
    return found, []


def _release_events(
    releases: Sequence[Release], revisions: Sequence[Revision], services: Collection[str]
) -> Iterator[UsageEvent]:
    """Yield the releases that have changed these services, and their revisions that no release has made."""
    released = set[tuple[str, int]]()
    for release in (each for each in releases if each.kind is not ReleaseKind.IMAGE_CHANGE):
        if changed := [each for each in release.services if each.changed and each.name in services]:
            released.update((each.service_id, each.revision) for each in changed)
            kind = "rollback, " if release.kind is ReleaseKind.ROLLBACK else ""
            what = f"{kind}release {release.number} of {release.stack}"
            text = f"{what}: {first_few([each.name for each in changed])}"
            yield UsageEvent(release.started_at_ns // _SECOND, "release", text)
    for each in revisions:
        is_marked = each.spec.name in services and each.spec.one_off is None
        if is_marked and (each.service_id, each.number) not in released:
            text = f"revision {each.number} of {each.spec.name}"
            yield UsageEvent(each.meta.created_at_ns // _SECOND, "release", text)


def _gaps(
    history: UsageHistory, ids: Collection[str], nodes: Sequence[Node], axis: TimeAxis
) -> Iterator[tuple[float, float, str]]:
    gaps = (
        (*gap, node_name(node), gap_text(history.nodes[node.id], *gap))
        for node in nodes
        if node.id in ids
        for gap in history.nodes[node.id].gaps(node.meta.created_at_ns // _SECOND)
    )
    for begin_s, end_s, name, times in sorted(gaps):
        yield *axis.bar(begin_s * _SECOND, end_s * _SECOND), f"no figures from {name} {times}"


def _row(id: str, name: str, usage: Usage) -> UsageRow:
    cells, sizes = dict[str, str](), dict[str, float]()
    for column, (metric, *more) in _COLUMNS.items():
        points = [usage.summary(each) or _NOTHING for each in (metric, *more) if usage.has(each)] or [
            _NOTHING
        ]
        if column in ("cpu", "memory"):
            sizes[column], cells[column] = points[0].peak, value_text(metric, points[0].peak)
            cells[f"{column}_at"] = minute_text(points[0].at_s)[5:] if points[0].peak else ""
        else:
            sizes[column] = sum(each.total for each in points)
            cells[column] = total_text(metric, sizes[column])
        if column == "cpu":
            sizes["time"], cells["time"] = points[0].total, total_text(metric, points[0].total)
    return UsageRow(id, name, cells, sizes)
