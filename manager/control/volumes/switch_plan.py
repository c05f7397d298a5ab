"""Plans the switches to standbys after a loss: which volumes go together, or why they cannot. Nothing is written."""

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey.derived.known_copies import CopyKind, KnownCopies, down_at_ns
from covey.derived.lost_data import services_needing
from covey.derived.recovery_plan import RecoverySwitch
from covey.errors import FailedPrecondition
from covey.model.binding_owners import is_of_node, owning_slot, services_of
from covey.model.names import listed, node_name
from covey.model.node_names import NodeNames
from covey.model.objects import Advice, Binding, Node, Volume
from covey.model.standbys import is_complete, late_after_ns, standby_node
from covey.model.states import AdviceKind, NodeState, OperationKind
from covey.model.volume_moves import PlannedMove
from covey.model.volumes import is_folder
from covey.wording.advice import advice_command
from covey.wording.ways_back import unconfirmed_text, ways_among
from manager.store.lookup import find_node, name_of_node
from manager.store.view import BY_BOUND, BY_NODE, View
from manager.volumes import records
from manager.volumes.upgrade import require_migrated, require_upgraded_node

from .move_plan import (
    VolumeBundle,
    check_not_busy,
    check_stoppable,
    directories_at,
    find_bundles,
    left_folders,
    name_conflict,
)
from .users import Room, bound_slots

SWITCHING = "switching to a standby"


def plan_switches(
    view: View,
    node_id: str,
    equal_at: Mapping[str, int],
    without: Collection[str] = (),
    *,
    is_chosen: bool = False,
) -> list[RecoverySwitch]:
    """Plan a switch for each set of a lost node's volumes that has complete standbys. The moves have no ids yet.

    `equal_at` has what the standbys' disks say, by the volumes' names. Without an entry, the switch is skipped: the
    stored time may be days earlier. The volumes `without` are left out, as their backups are newer.
    """
    room, found = Room(view), list[RecoverySwitch]()
    for bundle in _standby_bundles(view, node_id, without):
        target = find_node(view, standby_node(bundle.sources[0]))
        at_ns = min(equal_at.get(each.name, 0) for each in bundle.sources)
        move = replace(bundle.planned(target), equal_at_ns=at_ns, is_chosen=is_chosen)
        present = [each for each in bundle.slots if each.tasks]
        slots = tuple(sorted([each.name for each in present or bundle.slots] or _former_slots(view, bundle)))
        warnings = (*_left_out(bundle, move, without), *_silence_warning(view, node_id, slots))
        switch = RecoverySwitch(move, slots, NodeNames(view.all(Node)).typed(target.id), "", warnings)
        try:
            if not at_ns:
                raise FailedPrecondition(
                    f"cannot read its standby on node {switch.node_name}; start or check that node, and run this again. "
                    f"If it is lost too, {without_standby(view, bundle.sources)}"
                )
            _check(view, bundle, move, room)
        except FailedPrecondition as refusal:
            switch = replace(switch, skipped=str(refusal))
        else:
            room.reserve(bundle.slots, target)
            switch = replace(switch, late_ns=_late_ns(view, bundle, at_ns))
        found.append(switch)
    return found


def _silence_warning(view: View, node_id: str, slots: Sequence[str]) -> Iterator[str]:
    if (node := view.get(Node, node_id)) is not None and node.status.keeps_tasks:
        yield (
            f"most workers stopped responding at once, so the network may have failed, and {listed(slots)} may still "
            f"run on {node_name(node)}"
        )


def _former_slots(view: View, bundle: VolumeBundle) -> set[str]:
    """Name the slots of removed services that had these volumes."""
    bindings = (each for source in bundle.sources for each in view.find(Binding, BY_BOUND, source.id))
    return {f"{name}.{owning_slot(each) or 1}" for each in bindings for name in services_of(each)}


def _late_ns(view: View, bundle: VolumeBundle, equal_at_ns: int) -> int:
    """Return how far standbys were behind when their source went down, or 0 if they were not late then."""
    down_ns = down_at_ns(view.get(Node, bundle.sources[0].home))
    intervals = filter(None, (slot.group.revision.spec.standby_ns for slot in bundle.slots))
    lag_ns = down_ns - equal_at_ns
    return lag_ns if lag_ns > late_after_ns(min(intervals, default=0)) else 0


def _left_out(bundle: VolumeBundle, move: PlannedMove, restored: Collection[str]) -> Iterator[str]:
    """Name the data of the slots that a switch does not bring back."""
    for slot in bundle.slots:
        if folders := left_folders(slot):
            yield f"{slot.name} also writes to {listed(folders)}, which no standby has"
        names = {each.name for each in slot.volumes if not is_folder(each.name)}
        if others := sorted(names.difference(move.volumes)):
            why = (
                "which gets its newer backup" if set(others) <= set(restored) else "which this standby lacks"
            )
            yield f"{slot.name} also uses volume {listed(others)}, {why}, so its volumes will be from different moments"


def without_standby(view: View, sources: Sequence[Volume]) -> str:
    """Say how each volume's slots go on without it: by the best other copy, or empty."""
    known, names, steps = KnownCopies(view), NodeNames(view.all(Node)), list[str]()
    for source in sources:
        found = [*known.beside(source), *(e for e in known.of_volume(source.name) if e.id == source.id)]
        others = [
            e for e in found if e.kind != CopyKind.STANDBY and not (e.node_id == source.home and e.obstacle)
        ]
        if ways := ways_among(known, others):
            steps.append(ways)
        elif writers := " ".join(dict.fromkeys(services_needing(view, source))):
            empty = advice_command(Advice(AdviceKind.START_EMPTY, writers), names)
            if restore := unconfirmed_text(known, source):
                steps.append(f"{restore}, or else give up volume {source.name} ({empty})")
            else:
                steps.append(f"give up volume {source.name}, which has no known backup ({empty})")
    return ", and ".join(sorted(set(steps), reverse=True)) or "no other copy is known"  # restores come first


def awaits_retirement(view: View, move: PlannedMove) -> bool:
    """Tell whether the target of a move is up, and about to put an old copy of its volumes into the trash."""
    there = (each for name in move.volumes for each in directories_at(view, move.to_node_id, name))
    is_up = find_node(view, move.to_node_id).status.state is NodeState.READY
    return is_up and any(each.retirement is not None for each in there)


def check_retired(view: View, move: PlannedMove) -> None:
    """Refuse a target that still has an old copy. That may have unsent writes."""
    if awaits_retirement(view, move):
        node, names = name_of_node(view, move.to_node_id), listed(move.volumes)
        raise FailedPrecondition(f"node {node} still has the old copy of {names}; run the command again")


def check_switch(view: View, move: PlannedMove) -> None:
    """Refuse a switch after a loss, unless all that was checked when it was planned is still true."""
    others = {each.name for each in view.find(Volume, BY_NODE, move.from_node_id)} - set(move.volumes)
    for bundle in _standby_bundles(view, move.from_node_id, others):
        now = bundle.planned(find_node(view, move.to_node_id))
        if set(now.volumes) == set(now.standby_volumes) == set(move.volumes) == set(move.standby_volumes):
            _check(view, bundle, move, Room(view))
            return
    raise FailedPrecondition(
        f"the standby of volume {listed(move.volumes)} has changed; run the command again"
    )


def check_lost(view: View, move: PlannedMove) -> bool:
    """Refuse to give up the files of a source that is up and has them all. Returns whether its node is away."""
    node = view.get(Node, move.from_node_id)
    if node is None or node.status.state is NodeState.DOWN:
        return True
    sources = filter(None, (records.at_place(view, node.id, name) for name in move.volumes))
    if node.status.state is NodeState.READY and (move.is_chosen or any(each.fault for each in sources)):
        return False
    raise FailedPrecondition(
        f"node {node_name(node)} is not down, and its data is newer than the standby; to switch without a loss: "
        f"covey volume move {move.volumes[0]} --to {name_of_node(view, move.to_node_id)}"
    )


def _standby_bundles(view: View, node_id: str, without: Collection[str]) -> list[VolumeBundle]:
    """Group the bound volumes of a node that have a usable standby. Their slots may need others, too.

    Those of removed services have no slots.
    """
    sources = [each for each in view.find(Volume, BY_NODE, node_id) if _usable_standby(view, each)]
    sources.sort(key=lambda each: each.name)
    found = list[VolumeBundle]()
    for bundle in find_bundles(view, sources, bound_slots(view) if sources else ()):
        # While a set's standbys are changing their node, its volumes may have them on two.
        for target_id in dict.fromkeys(
            filter(None, (_usable_standby(view, each) for each in bundle.sources))
        ):
            kept = [
                e for e in bundle.sources if _usable_standby(view, e) == target_id and e.name not in without
            ]
            if kept:
                found.append(
                    VolumeBundle(kept, [slot for slot in bundle.slots if any(map(slot.follows, kept))])
                )
    return found


def _usable_standby(view: View, source: Volume) -> str:
    """Return the node with a complete standby of a bound volume; empty if there is none, or a backup replaces it."""
    is_replaced = source.awaits_dump or (source.operation and source.operation.kind is OperationKind.RESTORE)
    is_bound = not all(map(is_of_node, view.find(Binding, BY_BOUND, source.id)))
    node_id = standby_node(source)
    return node_id if is_complete(source) and is_bound and not is_replaced and node_id != source.home else ""


def _check(view: View, bundle: VolumeBundle, move: PlannedMove, room: Room) -> None:
    require_migrated(view, SWITCHING)
    is_down, target = check_lost(view, move), find_node(view, move.to_node_id)
    require_upgraded_node(view, target.id, SWITCHING)
    for source in bundle.sources:
        check_not_busy(view, source)
        if not is_down:
            check_stoppable(view, source)
    check_retired(view, move)
    if obstacle := room.obstacle(bundle.slots, target) or name_conflict(view, bundle.sources, target.id):
        raise FailedPrecondition(obstacle)
