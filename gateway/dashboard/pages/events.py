"""What has happened in the cluster, as `covey events` tells it."""

# shell: asks a manager for the changes that it has kept

import asyncio
from collections import deque
from contextlib import aclosing
from dataclasses import dataclass, field

from covey.errors import Unavailable
from covey.model.names import node_name
from covey.model.objects import ClusterVersion
from covey.wording.events import KINDS, ClusterEvent, EventReader

from ...read_model import StateTables
from ..page import Html, Visit, url

_EVENTS_KEPT = 2_000
_READ_S = 10.0  # for each response; there is one for each commit that the manager has kept
_TONES = {
    **dict.fromkeys(("failed", "rejected", "orphaned"), "bad"),
    **dict.fromkeys(("waiting-for-data", "started-without-data"), "warn"),
    **dict.fromkeys(("running", "complete", "create"), "ok"),
    **dict.fromkeys(("update", "run", "autoscale", "rebalance"), "busy"),
}
# Each start has these steps; time lines show them.
_STEPS = ("new", "assigned", "accepted", "preparing", "ready", "starting")


@dataclass(slots=True)
class _Seen:
    reader: EventReader
    version: ClusterVersion | None = None
    events: deque[ClusterEvent] = field(default_factory=lambda: deque(maxlen=_EVENTS_KEPT))


async def events(visit: Visit) -> Html:
    """List the last events, the newest first. An open page asks only for those that are new."""
    tables, kind = visit.tables, visit.query.get("type", "")
    if "seen" not in visit.memory:
        services = {id: each.name for id, each in tables.service.items()}
        visit.memory["seen"] = _Seen(
            EventReader(services, {id: node_name(n) for id, n in tables.node.items()})
        )
    seen: _Seen = visit.memory["seen"]
    if seen.version is None or seen.version < tables.version:
        await _read(visit, seen)
    found = [
        each
        for each in reversed(seen.events)
        if kind in ("", each.kind) and visit.wants(each.name, each.action, *each.attributes.values())
    ]
    paged = visit.paged(found)
    rows = [(each, _tone(each), _link(tables, each)) for each in paged.rows]
    return Html("events.html", paged=paged, rows=rows, kinds=KINDS, kind=kind)


async def _read(visit: Visit, seen: _Seen) -> None:
    wanted, pending = visit.tables.version, list[ClusterEvent]()
    changes = visit.client().watch_changes(seen.version, since_ns=0 if seen.version else 1)
    try:
        async with asyncio.timeout(_READ_S) as silence, aclosing(changes):
            async for change in changes:
                silence.reschedule(asyncio.get_running_loop().time() + _READ_S)
                pending += (
                    e for e in seen.reader.read(change) if e.action not in _STEPS or "error" in e.attributes
                )
                if change.version is not None:
                    seen.events += pending
                    seen.version, pending = change.version, []
                    if change.version >= wanted:
                        return
    except TimeoutError:
        raise Unavailable(f"the manager has sent no events for {_READ_S:g} s") from None


def _tone(event: ClusterEvent) -> str:
    """Of a run or a node, the new state says more than the action."""
    return "bad" if event.attributes.get("state") in ("failed", "down") else _TONES.get(event.action, "idle")


def _link(tables: StateTables, event: ClusterEvent) -> str:
    """Return the address of the object, if it still exists."""
    if event.id not in getattr(tables, "file" if event.kind in ("secret", "config") else event.kind):
        return ""
    if event.kind in ("secret", "config"):
        return url("secrets", q=event.name)
    return url(f"{event.kind}s", event.id if event.kind in ("task", "node") else event.name)
