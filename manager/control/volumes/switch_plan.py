"""Plans the switches to standbys after a loss: which volumes go together, or why they cannot. Nothing is written."""

from collections.abc import Collection, Iterator, Mapping

from msgspec.structs import replace

from covey.derived.copy_advice import ways_among
from covey.derived.known_copies import CopyKind, KnownCopies, down_at_ns
from covey.derived.lost_data import is_scaled_away, services_needing
from covey.derived.recovery_plan import RecoverySwitch
from covey.errors import FailedPrecondition
from covey.model.names import listed, node_name
from covey.model.node_names import NodeNames
from covey.model.objects import Node, VolumeLocation, location_id
from covey.model.standbys import is_complete, late_after_ns
from covey.model.states import NodeState
from covey.model.volume_moves import PlannedMove
from covey.model.volumes import is_folder
from manager.store.lookup import find_node
from manager.store.view import BY_NODE, View
from manager.volumes.standby_records import standby_of

from .move_plan import (
    VolumeBundle,
    check_not_moving,
    check_retired,
    check_stoppable,
    find_bundles,
    left_folders,
    name_conflict,
)
from .users import Room, bound_slots


def plan_switches(
    view: View, node_id: str, equal_at: Mapping[str, int], without: Collection[str] = ()
) -> list[RecoverySwitch]:
    """Plan a switch for each set of a lost node's volumes that has complete standbys. The moves have no ids yet.

    `equal_at` has what the standbys' disks say, by the volumes' names. Without an entry, the switch is skipped: the
    stored time may be days earlier. The volumes `without` are left out, as their backups are newer.
    """
    room, found = Room(view), list[RecoverySwitch]()
    for bundle in _standby_bundles(view, node_id, without):
        rows = [row for each in bundle.sources if (row := standby_of(view, each))]
        target = find_node(view, rows[0].node_id)
        at_ns = min(equal_at.get(row.name, 0) for row in rows)
        move = replace(bundle.planned(view, target), equal_at_ns=at_ns)
        present = [e for e in bundle.slots if not is_scaled_away(view, e.group.service, e.number)]
        removed = {f"{claim.service}.{claim.slot}" for each in bundle.sources for claim in each.claims}
        slots = tuple(sorted([each.name for each in present or bundle.slots] or removed))
        warnings = tuple(_left_out(bundle, move, without))
        switch = RecoverySwitch(move, slots, NodeNames(view.all(Node)).typed(target.id), "", warnings)
        try:
            if not at_ns:
                raise FailedPrecondition(
                    f"cannot read its standby on node {switch.node_name}; start or check that node, and run this again. "
                    f"If it is lost too, {_without_standby(view, bundle)}"
                )
            _check(view, bundle, move, room)
        except FailedPrecondition as refusal:
            switch = replace(switch, skipped=str(refusal))
        else:
            room.reserve(bundle.slots, target)
            switch = replace(switch, late_ns=_late_ns(view, bundle, at_ns))
        found.append(switch)
    return found


def _late_ns(view: View, bundle: VolumeBundle, equal_at_ns: int) -> int:
    """Return how far standbys were behind at the loss, or 0 if they were not late. They all are some time after it."""
    down_ns = down_at_ns(view.get(Node, bundle.sources[0].node_id))
    lost_ns = down_ns or min((each.emptied_ns for each in bundle.sources if each.lost), default=0)
    intervals = filter(None, (slot.group.revision.spec.standby_ns for slot in bundle.slots))
    lag_ns = lost_ns - equal_at_ns
    return lag_ns if lag_ns > late_after_ns(min(intervals, default=0)) else 0


def _left_out(bundle: VolumeBundle, move: PlannedMove, restored: Collection[str]) -> Iterator[str]:
    """Name the data of the slots that a switch does not bring back."""
    for slot in bundle.slots:
        if folders := left_folders(slot):
            yield f"{slot.name} also writes to {listed(folders)}, which no standby has"
        names = {each.name for some in slot.copies for each in some if not is_folder(each.name)}
        if others := sorted(names.difference(move.volumes)):
            why = (
                "which gets its newer backup" if set(others) <= set(restored) else "which this standby lacks"
            )
            yield f"{slot.name} also uses volume {listed(others)}, {why}, so its volumes will be from different moments"


def _without_standby(view: View, bundle: VolumeBundle) -> str:
    """Say how each volume's slots go on without it: by the best other copy, or empty."""
    known, steps = KnownCopies(view), list[str]()
    for copy in bundle.sources:
        if others := ways_among([each for each in known.beside(copy) if each.kind != CopyKind.STANDBY]):
            steps.append(others)
        elif writers := " ".join(dict.fromkeys(services_needing(view, copy))):
            steps.append(
                f"give up volume {copy.name}, which has no known backup (covey service start --empty {writers})"
            )
    return (
        ", and ".join(sorted(set(steps), reverse=True)) or "no other copy is known"
    )  # the restores come first


def awaits_retirement(view: View, move: PlannedMove) -> bool:
    """Tell whether the target of a switch is up, and about to put an old copy of its volumes into the trash."""
    there = (view.get(VolumeLocation, location_id(move.to_node_id, name)) for name in move.volumes)
    is_up = find_node(view, move.to_node_id).status.state is NodeState.READY
    return is_up and any(each is not None and each.retirement is not None for each in there)


def check_switch(view: View, move: PlannedMove) -> None:
    """Refuse a switch after a loss, unless all that was checked when it was planned is still true."""
    others = {each.name for each in view.find(VolumeLocation, BY_NODE, move.from_node_id)} - set(move.volumes)
    for bundle in _standby_bundles(view, move.from_node_id, others):
        now = bundle.planned(view, find_node(view, move.to_node_id))
        if set(now.volumes) == set(now.standby_volumes) == set(move.volumes) == set(move.standby_volumes):
            _check(view, bundle, move, Room(view))
            return
    raise FailedPrecondition(
        f"the standby of volume {listed(move.volumes)} has changed; run the command again"
    )


def check_lost(view: View, move: PlannedMove) -> bool:
    """Refuse to give up the files of a source that is up and has them all. Returns whether its node is down."""
    node = find_node(view, move.from_node_id)
    if node.status.state is NodeState.DOWN:
        return True
    sources = (view.get(VolumeLocation, location_id(node.id, name)) for name in move.volumes)
    if node.status.state is NodeState.READY and any(
        each is not None and (each.lost or each.gone_back) for each in sources
    ):
        return False
    raise FailedPrecondition(
        f"node {node_name(node)} is not down, and its data is newer than the standby; to switch without a loss: "
        f"covey volume move {move.volumes[0]} --to {node_name(find_node(view, move.to_node_id))}"
    )


def _standby_bundles(view: View, node_id: str, without: Collection[str]) -> list[VolumeBundle]:
    """Group the claimed volumes of a node that have a usable standby. Their slots may need others, too.

    Those of removed services have no slots.
    """
    sources = [each for each in view.find(VolumeLocation, BY_NODE, node_id) if _standby_node(view, each)]
    found = list[VolumeBundle]()
    for bundle in find_bundles(view, sources, bound_slots(view) if sources else (), ""):
        target_id = _standby_node(view, bundle.sources[0])
        kept = [e for e in bundle.sources if _standby_node(view, e) == target_id and e.name not in without]
        if kept:
            found.append(VolumeBundle(kept, [slot for slot in bundle.slots if any(map(slot.follows, kept))]))
    return found


def _standby_node(view: View, source: VolumeLocation) -> str:
    """Return the node with a complete standby of a copy; empty if there is none, or a restored backup replaces it."""
    row = standby_of(view, source)
    is_replaced = source.restored_on or source.unfinished_restore or source.awaits_dump or not source.claims
    return row.node_id if row is not None and is_complete(row) and not is_replaced else ""


def _check(view: View, bundle: VolumeBundle, move: PlannedMove, room: Room) -> None:
    is_down, target = check_lost(view, move), find_node(view, move.to_node_id)
    for source in bundle.sources:
        check_not_moving(view, source.name)
        if not is_down:
            check_stoppable(view, source)
    check_retired(view, move)
    if obstacle := room.obstacle(bundle.slots, target) or name_conflict(view, bundle, target):
        raise FailedPrecondition(obstacle)
