"""Completes an export and the swarm's current state with what earlier imports have seen, and updates the record."""

import dataclasses

from msgspec.structs import replace

from .exported import SwarmExport, SwarmService
from .history import before_stop, history_of
from .record import ImportRecord
from .start_rule import SwarmActivity


def with_first_times(export: SwarmExport, record: ImportRecord) -> SwarmExport:
    """Give each node of an export the earliest `read_at` that any import has seen, and note that in the record."""
    for node in (each for each in export.nodes if each.read_at):
        record.read_at[node.id] = min(node.read_at, record.read_at.get(node.id, node.read_at))
    nodes = (
        replace(each, read_at=record.read_at[each.id]) if each.read_at else each for each in export.nodes
    )
    return replace(export, nodes=tuple(nodes))


def with_histories(
    export: SwarmExport, swarm: SwarmActivity, record: ImportRecord
) -> tuple[SwarmExport, SwarmActivity]:
    """Return `export` and `swarm` with their services as they were before the stop.

    The record's history completes the exported service, which in turn completes the live one. The result becomes the
    record's new history.
    """
    services, live = list[SwarmService](), dict(swarm.services or {})
    for exported in export.services:
        name, earlier = exported.name, record.histories.get(exported.name)
        service = last = before_stop(exported, earlier)
        if name in live:
            last = live[name] = before_stop(live[name], history_of(service))
        services.append(service)
        record.histories[name] = history_of(last)
    now = swarm if swarm.services is None else dataclasses.replace(swarm, services=live)
    return replace(export, services=tuple(services)), now
