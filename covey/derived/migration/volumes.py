"""Makes a volume of each copy."""

from collections.abc import Mapping
from hashlib import sha256

from msgspec.structs import replace

from covey.derived.known_copies import PINNED_FOR_GOOD
from covey.ids import LENGTH
from covey.model.objects import (
    Advice,
    Cluster,
    Node,
    Standby,
    Volume,
    VolumeLocation,
    VolumeOperation,
    VolumeStandby,
)
from covey.model.stacks import stack_of
from covey.model.states import AdviceKind, OperationKind, VolumeFault, VolumeState
from covey.model.stored_objects import StoredObjects
from covey.model.volumes import is_folder

from .copies import Copies, Copy


def standby_row_id(node_id: str, name: str) -> str:
    """Return the id of the location that was the standby of a node's volume."""
    return f"{node_id}.{name}:standby"


def files_of(old: VolumeLocation) -> str:
    """Return how an old pin names the files of a copy. It changes when they are replaced or given up."""
    return f"{old.id} {old.created_ns} {old.restored_ns} {old.emptied_ns} {old.gone_back:d}"


def volumes_of(view: StoredObjects, copies: Copies) -> dict[str, Volume]:
    """Return the volumes by the ids of their locations."""
    is_unheard = any(each.unheard_nodes for each in view.all(Cluster))
    found, taken = dict[str, Volume](), set[str]()
    for copy in sorted(copies.by_id.values(), key=_right_to_lineage):
        old, id = copy.old, copy.old.lineage or copy.old.former_lineage
        if not id or id in taken:
            id = sha256(f"{old.id} {old.created_ns}".encode()).hexdigest()[:LENGTH]
        taken.add(id)
        found[old.id] = _with_standby(view, _volume(view, copy, id, is_unheard=is_unheard))
    for use in copies.uses:
        volume = found[use.copy.old.id]
        if not volume.stack and (stack := next(filter(None, (stack_of(e.labels) for e in use.mounts)), "")):
            found[use.copy.old.id] = replace(volume, stack=stack)
    for id, volume in found.items():
        if volume.retirement is not None:
            pin = new_pin(copies, found, volume.retirement.pinned_for)
            found[id] = replace(volume, retirement=replace(volume.retirement, pinned_for=pin))
    return found


def new_pin(copies: Copies, volumes: Mapping[str, Volume], pin: str) -> str:
    """Translate an old pin. If its files have been replaced since, their successor must not release it."""
    id, _, files = pin.partition(" ")
    if not files:
        return pin
    copy = copies.by_id.get(id)
    is_same = copy is not None and (files_of(copy.old) == pin or (copy.old.lost and not copy.old.reported))
    return volumes[id].id if is_same else PINNED_FOR_GOOD


def _right_to_lineage(copy: Copy) -> tuple[bool, bool, bool, int, str]:
    """A restored backup has the lineage of the copy that it was made of. That stays with the claimed or earlier one."""
    old = copy.old
    return not old.claims, old.superseded, not old.lineage, old.meta.created_at_ns, old.id


def _volume(view: StoredObjects, copy: Copy, id: str, *, is_unheard: bool) -> Volume:
    old, fault = copy.old, _fault(view, copy.old)
    state, operation = _state(copy, fault, is_unheard=is_unheard), None
    if (mark := old.unfinished_restore) is not None:
        finish, undo = (Advice(AdviceKind.STORED_COMMAND, source=each) for each in (mark.finish, mark.undo))
        before, state = VolumeState.READY if state is VolumeState.OLD else state, VolumeState.BUSY
        operation = VolumeOperation(
            id,
            OperationKind.RESTORE,
            old.node_id,
            before=before,
            finish=finish,
            undo=undo if mark.undo else None,
        )
    is_old = state is VolumeState.OLD
    return Volume(
        id,
        old.meta,
        name=old.name,
        home=old.node_id,
        home_name=copy.node_name,
        state=state,
        fault=fault,
        generation=max(old.generation, old.restored_ns),
        is_marked=old.gone_back,  # so that no directory matches it
        created_ns=old.created_ns,
        is_written=old.used or old.lost or old.gone_back or operation is not None,
        is_remote=old.shared,
        operation=operation,
        retirement=old.retirement if is_old and fault is not VolumeFault.NODE_REMOVED else None,
        left_ns=old.left_ns if is_old or not old.claims else 0,
        copied_from=old.copied_from,
        awaits_dump=old.awaits_dump,
    )


def _fault(view: StoredObjects, old: VolumeLocation) -> VolumeFault:
    if view.get(Node, old.node_id) is None:
        return VolumeFault.NODE_REMOVED
    if old.gone_back:
        return VolumeFault.GONE_BACK
    return VolumeFault.VANISHED if old.lost or (old.unconfirmed and old.claims) else VolumeFault.NONE


def _state(copy: Copy, fault: VolumeFault, *, is_unheard: bool) -> VolumeState:
    old = copy.old
    may_be_outdated = old.from_backup and is_unheard and not old.leftover
    if (old.unconfirmed or copy.is_awaited or may_be_outdated) and not (is_folder(old.name) or old.shared):
        return VolumeState.IN_DOUBT
    if old.superseded:
        return VolumeState.OLD
    if fault:
        return VolumeState.MISSING
    # A node may create the directory of a new volume. It takes one that is there already.
    is_certain = old.reported or (old.used and not copy.is_assumed) or is_folder(old.name)
    return VolumeState.READY if is_certain else VolumeState.NEW


def _with_standby(view: StoredObjects, volume: Volume) -> Volume:
    row = view.get(VolumeLocation, standby_row_id(volume.home, volume.name))
    if row is None or (old := row.standby) is None or volume.state is VolumeState.OLD:
        return volume
    standby = VolumeStandby(
        row.node_id,
        old.equal_at_ns,
        old.is_late,
        old.fault,
        old.no_room,
        old.has_restarted,
        old.leaves_at_ns,
        old.replaced_ns,
    )
    if row.node_id and view.get(Node, row.node_id) is None:
        standby = VolumeStandby()
    meta = replace(volume.meta, version=max(volume.meta.version, row.meta.version))
    return replace(volume, meta=meta, standby=standby, stamp=old.sent_ns)


def standby_row(volume: Volume, known: VolumeLocation | None) -> VolumeLocation | None:
    """Return the location in which the last release keeps the standby of a volume, and its stamp."""
    if (new := volume.standby) is None:
        return None
    standby = Standby(
        volume.home,
        new.equal_at_ns,
        new.is_late,
        new.fault,
        new.no_room,
        new.has_restarted,
        sent_ns=volume.stamp,
        leaves_at_ns=new.leaves_at_ns,
        replaced_ns=new.replaced_ns,
    )
    row = known or VolumeLocation(standby_row_id(volume.home, volume.name), name=volume.name)
    return replace(row, node_id=new.node_id, standby=standby)
