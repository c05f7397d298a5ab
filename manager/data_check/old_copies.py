"""Finds the slots that come to a volume, and get an old copy of it: one that a move or another slot has left."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from covey.model.objects import Node, VolumeLocation
from covey.model.risks import Risk, RiskKind
from covey.model.services.slot_key import SlotKey
from covey.model.volumes import depends_on_node, local_mounts, volume_name
from manager.store.view import BY_VOLUME, View
from manager.volumes.held_files import SlotHistory

from . import texts
from .forecast import Forecast


class _OldCopy(NamedTuple):
    path: str
    volume: str
    node_id: str


def old_copy_risks(
    before: View, without: Forecast | None, forecast: Forecast, reported: Sequence[Risk]
) -> Iterator[Risk]:
    """Yield the old copies that a change brings into use, except where the slot's own loss is `reported`."""
    after, service = forecast.view, forecast.service
    if not _has_old_copies(forecast) or forecast.may_lose_node:
        return
    history = SlotHistory(before, service.name, None if without is None else without.service)
    known = {} if without is None else _arrivals(without, history)
    for copy, slots in _arrivals(forecast, history).items():
        told = {number for risk in reported if risk.path == copy.path for number in risk.slots}
        # A new slot may get that copy in place of one that stops waiting.
        untold = (each for each in slots if each.number not in told or each in forecast.newly_limited)
        if copy not in known and not all(_has_already(history, each, copy) for each in untold):
            text = texts.old_copy(after, service.name, *copy)
            yield Risk(RiskKind.OLDER_FILES, service.name, (), copy.path, text)


def _has_already(history: SlotHistory, slot: SlotKey, copy: _OldCopy) -> bool:
    """Tell whether a slot runs on an old copy now. A reader does until its task is replaced."""
    return any(_OldCopy(each.path, each.storage.volume, each.node_id) == copy for each in history.files(slot))


def _has_old_copies(forecast: Forecast) -> bool:
    """Spare the forecast for each slot where there is nothing to find."""
    mounts = local_mounts(forecast.spec)
    if any("{{" in each.source for each in mounts):
        return any(each.superseded for each in forecast.view.all(VolumeLocation))
    return any(_old_nodes(forecast.view, each.source) for each in mounts)


def _old_nodes(view: View, volume: str) -> frozenset[str]:
    copies = view.find(VolumeLocation, BY_VOLUME, volume)
    return frozenset(each.node_id for each in copies if each.superseded and each.used)


def _arrivals(forecast: Forecast, history: SlotHistory) -> dict[_OldCopy, list[SlotKey]]:
    """Find the old copies that slots will have, with those slots. New slots may get their nodes in another order."""
    found = defaultdict[_OldCopy, list[SlotKey]](list)
    spec, slots = forecast.spec, forecast.all_slots(history)
    nodes = {slot: forecast.nodes_of(slot, is_first=slot == slots[0]) for slot in slots}
    for mount in (each for each in local_mounts(spec) if not depends_on_node(each)):
        free = forecast.ready_nodes.difference(*(each for each in nodes.values() if each and len(each) == 1))
        for slot, possible in nodes.items():
            volume = volume_name(mount, spec, forecast.task(slot), Node())
            old = _old_nodes(forecast.view, volume)
            if possible is None or slot in forecast.newly_limited:
                # Replicas are spread, first to the nodes without an old copy.
                possible = frozenset(sorted(free - old or free)[:1])
                free -= possible
            if possible and possible <= old:
                found[_OldCopy(mount.target, volume, min(possible))].append(slot)
    return found
