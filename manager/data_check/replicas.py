"""Finds the services whose files get split among replicas, and the copies that scaling down leaves behind."""

from collections.abc import Iterator

from covey.derived.replica_copies import common_mounts, replica_copies, written_copies
from covey.model.objects import Node, VolumeLocation
from covey.model.risks import Risk, RiskKind
from covey.model.services.slot_key import SlotKey
from covey.model.specs import Mount, ServiceSpec
from covey.model.volume_sharing import SEPARATE, most_replicas, spreading_rule
from covey.model.volumes import volume_name
from manager.store.view import View
from manager.volumes.held_files import SlotHistory

from . import texts
from .forecast import Forecast


def replica_risks(before: View, without: Forecast | None, forecast: Forecast) -> Iterator[Risk]:
    """Yield what more or fewer replicas do to the volumes that a service has written."""
    service = forecast.service
    if forecast.spec.mode.kind.job or forecast.sharing.mode == SEPARATE or not common_mounts(forecast.spec):
        return
    history = SlotHistory(before, service.name, None if without is None else without.service)
    had = None if without is None else history.spec_before_zero or without.spec
    for mount in common_mounts(forecast.spec):
        if mount.read_only or not _splits(forecast, mount, history):
            continue
        copies = _copies(forecast, mount)
        if without is None or not without.all_slots(history):  # it goes on as before its removal or pause
            is_known = len(copies) > 1 and (had is None or most_replicas(had) > 1)
        else:
            is_first = len(copies) < 2 and without.spec.mode.replicas < 2 <= forecast.spec.mode.replicas
            is_known = _splits(without, mount, history) and not is_first
        if not is_known:
            text = texts.files_split(forecast, mount.target, copies)
            yield Risk(RiskKind.SPLIT_VOLUME, service.name, (), mount.target, text)
    if without is not None and had is not None and forecast.spec.mode.replicas:
        known = {
            each.id
            for _, left in _left_copies(without, forecast.spec, had.mode.replicas, history)
            for each in left
        }
        for mount, left in _left_copies(forecast, forecast.spec, forecast.spec.mode.replicas, history):
            if new := [each for each in left if each.id not in known]:
                text = texts.copies_left(forecast.view, service.name, new)
                yield Risk(RiskKind.LEFT_COPY, service.name, (), mount.target, text)


def _name(forecast: Forecast, mount: Mount) -> str:
    return volume_name(mount, forecast.spec, forecast.task(SlotKey(1)), Node())


def _copies(forecast: Forecast, mount: Mount) -> list[VolumeLocation]:
    return written_copies(forecast.service.name, forecast.sharing.copies(_name(forecast, mount)))


def _splits(forecast: Forecast, mount: Mount, history: SlotHistory) -> bool:
    """Tell whether one slot keeps a copy that the service has written, and another slot gets a different one."""
    holders = {each.node_id for each in _copies(forecast, mount)}
    if not holders or forecast.sharing.server:  # `servers` reports those
        return False
    slots = forecast.all_slots(history)
    homes = [forecast.nodes_of(slot, is_first=slot == slots[0]) for slot in slots]
    kept = next((each for each in homes if each and each <= holders), None)
    if kept is None:
        return False
    # The autoscaler, and a slot that cannot run beside the first, also take nodes that become available later.
    is_patient = forecast.spec.autoscale is not None or spreading_rule(forecast.spec)
    others = (forecast.nodes if is_patient else forecast.ready_nodes) - kept
    is_spread = _name(forecast, mount) not in forecast.sharing.gathered and bool(others)
    return any(is_spread if each is None else bool(each) and each.isdisjoint(kept) for each in homes)


def _left_copies(
    forecast: Forecast, spec: ServiceSpec, replicas: int, history: SlotHistory
) -> Iterator[tuple[Mount, list[VolumeLocation]]]:
    """Yield the copies of the volumes of `spec` that no slot has, if the service runs so many `replicas`."""
    volumes = {each.source: _copies(forecast, each) for each in common_mounts(spec)}
    numbers = [each.number for each in forecast.slots(history)][:replicas]
    slots = {*numbers, *range(1, replicas + 1)}
    found = replica_copies(forecast.view, spec, volumes, slots)
    return ((each.mount, list(each.left)) for each in found)
