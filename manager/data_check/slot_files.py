"""Finds the slots that will have other, older or no files at a path where they have data."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from covey.model.objects import Node, Service, VolumeLocation, location_id
from covey.model.project_data import kept_volumes
from covey.model.risks import Risk, RiskKind
from covey.model.services.slot_key import SlotKey
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState
from covey.model.storage import mount_at, mounted_storage
from covey.model.volume_doubts import copies_to_follow
from covey.model.volumes import writable_volumes
from manager.store.view import BY_VOLUME, View
from manager.volumes.awaited_backups import awaited_backups
from manager.volumes.held_files import HeldFiles, SlotHistory
from manager.volumes.inventory import mounted_volumes
from manager.volumes.rejoined_hosts import rejoined_as

from . import texts
from .copied_folders import gets_copied_folder
from .forecast import Forecast, NextFiles


def slot_risks(before: View, without: Forecast | None, forecast: Forecast) -> Iterator[Risk]:
    """Yield the risks of a service's slots. Those with the same kind at one path share a risk."""
    after, service = forecast.view, forecast.service
    check = _SlotCheck(before, without, forecast)
    found = defaultdict[tuple[RiskKind, str, bool], list[tuple[SlotKey, HeldFiles, NextFiles]]](list)
    for kind, slot, held, outcome in check.changes():
        found[kind, held.path, outcome.leaves].append((slot, held, outcome))
    for (kind, path, leaves), alike in found.items():
        first, held, outcome = alike[0]
        slots = tuple(each.number for each, _, _ in alike)
        if leaves:
            text = texts.other_node(before, after, service.name, slots, held, outcome, kind)
            text += texts.WAIT_ENDS if first in forecast.newly_limited else ""
            text += (
                ""
                if held.storage.volume
                else texts.if_first([e.service.name for e in forecast.other_first_writers])
            )
            text += texts.following(_readers(after, service, held))
        else:
            text = texts.other_mount(before, service.name, slots, held, outcome, kind)
        yield Risk(kind, service.name, slots, path, text, None if leaves else held.named)


def _readers(view: View, service: Service, held: HeldFiles) -> list[str]:
    """Name the other services that only read a copy. They have no claims, so they follow the slot that has one."""
    if held.copy is None or all(claim.service != service.name for claim in held.copy.claims):
        return []
    found = set[str]()
    for name, task in mounted_volumes(view, view.get(Node, held.node_id) or Node()):
        other = view.get(Service, task.service_id)
        if other is None or other.pending_delete:
            continue
        if name == held.copy.name and all(each.service != other.name for each in held.copy.claims):
            found.add(other.name)
    return sorted(found)


class _SlotCheck:
    def __init__(self, before: View, without: Forecast | None, after: Forecast) -> None:
        self._before, self._without, self._after = before, without, after
        self.history = SlotHistory(before, after.service.name, None if without is None else without.service)

    def changes(self) -> Iterator[tuple[RiskKind, SlotKey, HeldFiles, NextFiles]]:
        without, history = self._without, self.history
        present = set[SlotKey]() if without is None else set(without.slots(history))
        for slot in self._after.slots(history):
            for held in self._held(slot):
                outcome = self._after.outcome(slot, held, history)
                if outcome == NextFiles(held.storage):
                    continue
                kind = self._kind(self._after, slot, held, outcome)
                if without and slot in present:
                    anyway = without.outcome(slot, held, history)
                    if anyway[:2] == outcome[:2] and self._kind(without, slot, held, anyway) is kind:
                        continue
                if kind is not None:
                    yield kind, slot, held, outcome

    def _kind(
        self, forecast: Forecast, slot: SlotKey, held: HeldFiles, outcome: NextFiles
    ) -> RiskKind | None:
        if outcome.leaves:
            return self._on_other_node(forecast, held, outcome)
        return self._in_other_mount(slot, held, outcome)

    def _held(self, slot: SlotKey) -> Iterator[HeldFiles]:
        """Yield the data of a slot, and the parts of it that a new mount will hide."""
        had, all_held = self.history.spec_of(slot), list(self.history.files(slot))
        yield from (each for each in all_held if not (had and self._is_renewed(had, each.path)))
        # A new bind mount may be of a file, or a folder that is meant to replace some: only volumes begin empty.
        for new in writable_volumes(self._after.spec):
            outer, inner = had and mount_at(had, new.target), mounted_storage(new)
            if had and outer and inner and not outer.read_only:
                around = (each for each in all_held if mount_at(had, each.path) == outer)
                yield from (each.below(inner.path) for each in around if each.path != inner.path)

    def _is_renewed(self, had: ServiceSpec, path: str) -> bool:
        """Tell whether `covey compose up --renew-anon-volumes` replaces an anonymous volume."""
        old, new = kept_volumes(had).get(path), kept_volumes(self._after.spec).get(path)
        return old is not None and new not in (None, old)

    def _in_other_mount(self, slot: SlotKey, held: HeldFiles, outcome: NextFiles) -> RiskKind | None:
        view, storage = self._after.view, outcome.storage
        if storage is None:
            return RiskKind.NO_FILES
        copies = view.find(VolumeLocation, BY_VOLUME, storage.volume)
        if not storage.volume or storage.volume == held.storage.volume or any(e.shared for e in copies):
            return RiskKind.OTHER_FILES
        if not (current := [each for each in copies_to_follow(copies) if each.used]):
            return RiskKind.NO_FILES
        if _is_restored(current) or gets_copied_folder(self._before, self._after, slot, held, storage):
            return None
        is_own = any(claim.service == self._after.service.name for each in current for claim in each.claims)
        return RiskKind.OLDER_FILES if is_own else RiskKind.OTHER_FILES

    def _on_other_node(self, forecast: Forecast, held: HeldFiles, outcome: NextFiles) -> RiskKind | None:
        view, copy = self._after.view, held.copy
        node = self._before.get(Node, held.node_id)
        restored = view.get(Node, copy.restored_on) if copy else None
        with_files = {node and rejoined_as(view, node, held.storage)}
        if restored is not None and restored.status.state is not NodeState.DOWN:  # else it may be lost too
            with_files.add(restored.id)
        awaited = {
            (each.service, each.volume) for each in awaited_backups(view) if each.node_id == held.node_id
        }
        if self._after.may_lose_node or (copy and (self._after.service.name, copy.name) in awaited):
            return None
        if outcome.nodes and outcome.nodes <= with_files:
            return None
        if not held.storage.volume:
            return RiskKind.OTHER_FILES
        there = (view.get(VolumeLocation, location_id(id, held.storage.volume)) for id in outcome.nodes)
        if not (filled := [each for each in there if each is not None and each.used]):
            return RiskKind.NO_FILES
        if any(each.superseded for each in filled):
            return RiskKind.OLDER_FILES
        if copy and copy.superseded:
            return None  # a reader returns to the current copy
        return None if _follows_writer(forecast, held, filled) else RiskKind.OTHER_FILES


def _follows_writer(forecast: Forecast, held: HeldFiles, copies: Sequence[VolumeLocation]) -> bool:
    """Tell whether a slot only reads, may stay on its node, and merely prefers the copies that writers claim."""
    mount, may_stay = mount_at(forecast.spec, held.path), held.node_id in forecast.sharing.allowed_nodes
    return mount is not None and mount.read_only and may_stay and all(each.claims for each in copies)


def _is_restored(copies: Sequence[VolumeLocation]) -> bool:
    """Tell whether a restore has filled a volume, and no service has used it since."""
    return any(each.restored_ns for each in copies) and not any(e.claims or e.former_claims for e in copies)
