"""What is stored of a `covey restore` (`Service.restore`), and how it ends. Pure.

The record is stored before anything else changes. The transaction after which the slot may serve the restored data also
ends the record. Until then, the restore *holds* the slot: its volumes are busy, or it awaits the dump. So no client can
have written what an undo takes away. If a person ends that hold, nothing is undone.
"""

from collections.abc import Collection, Mapping

from msgspec.structs import replace

from covey.derived.lost_data import is_lost_node
from covey.errors import FailedPrecondition
from covey.model.objects import (
    EarlierFiles,
    Fork,
    Node,
    Retirement,
    Service,
    ServiceRestore,
    Volume,
    VolumeMark,
    VolumeOperation,
)
from covey.model.states import OperationKind, VolumeState
from covey.model.volume_states import has_directory
from manager.backups.restore_progress import open_slot
from manager.backups.restore_target import is_bound
from manager.control.services.changes import start_service, stop_service
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.view import BY_STATE, BY_VOLUME, View
from manager.volumes import records
from manager.volumes.moves import call_off
from manager.volumes.restores import end_restore, is_restoring

from .restore_stops import open_restores, start_after
from .slot_copies import slot_data

OUTCOME_CHARS_MAX = 2_000


def check_no_other(view: View, service: Service, running: Collection[str]) -> None:
    """Refuse a second restore of a service. One whose undo waits for a lost node may be given up."""
    if (record := service.restore) is None or record.has_ended:
        return
    if record.id in running:
        raise FailedPrecondition(f"another restore of {service.name} is under way; wait for its end")
    if not is_lost_node(view, record.node_id):
        raise FailedPrecondition(
            f"node {name_of_node(view, record.node_id)} is still undoing an earlier restore of {service.name}; try "
            "again in a moment"
        )


def begin_record(draft: Draft, service_id: str, record: ServiceRestore, running: Collection[str]) -> None:
    """Store the record of a restore that is about to begin."""
    if (service := draft.get(Service, service_id)) is None or service.pending_delete:
        raise FailedPrecondition("the service was removed; create it again")
    check_no_other(draft, service, running)
    was_closed = slot_data(draft, service, record.place).is_closed
    record = replace(record, was_stopped=service.stopped and not service.stopped_for, was_closed=was_closed)
    draft.put(replace(service, restore=replace(record, dumps_loaded=service.dumps_loaded)))
    if service.restore is not None:  # its undo is given up, and its volumes stay busy
        start_after(draft, [service.restore.id])


def record_of(view: View, id: str) -> tuple[Service, ServiceRestore]:
    """Return a restore that has not ended, with its service."""
    if (service := open_restores(view).get(id)) is None or service.restore is None:
        raise FailedPrecondition("the service was removed, or another command has ended its restore")
    return service, service.restore


def amend_record(draft: Draft, id: str, **fields: object) -> None:
    """Change some fields of a restore that has not ended."""
    service, record = record_of(draft, id)
    draft.put(replace(service, restore=replace(record, **fields)))


def end_record(draft: Draft, id: str, outcome: str = "") -> None:
    """End a restore, and start what it stopped. Without an `outcome` it is done, and also starts a stopped service."""
    service, record = record_of(draft, id)
    ended = ServiceRestore(id, record.place, has_ended=True, is_done=not outcome)
    draft.put(replace(service, restore=replace(ended, outcome=outcome[:OUTCOME_CHARS_MAX])))
    start_after(draft, [id])
    if record.was_stopped and not (outcome or service.one_off or service.pending_delete):
        start_service(draft, service.id)


def retire_unused(draft: Draft, node_id: str, name: str, *, is_pinned: bool) -> None:
    """Send a node's directory to its trash, unless a binding names it."""
    retirement = records.PINNED if is_pinned else Retirement()
    for each in draft.find(Volume, BY_VOLUME, name):
        if each.home != node_id or not has_directory(each) or each.operation or is_bound(draft, each):
            continue
        if each.state is VolumeState.OLD:
            records.amend(
                draft, replace(each, retirement=retirement, left_ns=each.left_ns if is_pinned else 0)
            )
        else:
            records.supersede(draft, each, retirement, left_ns=each.left_ns if is_pinned else 0)


# --- the undo ---


def _busy(view: View, id: str) -> list[Volume]:
    return [e for e in view.find(Volume, BY_STATE, VolumeState.BUSY) if e.operation and e.operation.id == id]


def volume_of(view: View, earlier: EarlierFiles) -> Volume | None:
    """Return a volume as it is now. One that did not exist before is found by its place."""
    return (
        view.get(Volume, earlier.volume_id)
        if earlier.volume_id
        else records.at_place(view, earlier.home, earlier.name)
    )


def _awaits_its_dump(service: Service, record: ServiceRestore) -> bool:
    return record.place in service.unloaded and service.dumps_loaded == record.dumps_loaded + 1


def holds_slot(view: View, id: str) -> bool:
    """Tell whether a restore holds its slot, and no other command has taken a volume of it."""
    service, record = record_of(view, id)
    volumes = filter(None, (volume_of(view, each) for each in record.volumes))
    is_taken = any(each.operation and each.operation.id != id for each in volumes)
    return not (is_taken or service.pending_delete) and bool(
        _busy(view, id) or _awaits_its_dump(service, record)
    )


def call_off_switch(draft: Draft, id: str) -> None:
    """Cancel the switch of a restore, if it has begun one. What an earlier restore had left half done is held again."""
    moving = [each for each in _busy(draft, id) if not is_restoring(each)]
    for each in moving:
        call_off(draft, each)
    if moving and record_of(draft, id)[1].was_closed:
        _make_busy(draft, id)


def _make_busy(draft: Draft, id: str) -> None:
    _, record = record_of(draft, id)
    for each in filter(None, (volume_of(draft, each) for each in record.volumes)):
        if each.operation is None and each.state is not VolumeState.OLD:
            records.begin(
                draft, each, VolumeOperation(id, OperationKind.RESTORE, each.home, finish=record.again)
            )


def begin_revert(draft: Draft, id: str, generations: Mapping[str, int]) -> None:
    """Take the slot's volumes from its task, and store the `generations` of those that get their earlier files."""
    if not holds_slot(draft, id):
        raise FailedPrecondition("another command has taken over")
    _, record = record_of(draft, id)
    volumes = (replace(e, reverted_from=generations.get(e.name, e.reverted_from)) for e in record.volumes)
    amend_record(draft, id, volumes=tuple(volumes))
    _make_busy(draft, id)


def go_back(draft: Draft, id: str, marks: Mapping[str, VolumeMark], now_ns: int) -> None:
    """Release a slot that has its earlier files. `marks` are those of the directories that have got them back."""
    service, record = record_of(draft, id)
    for each in _busy(draft, id):
        node = draft.get(Node, each.home)
        if node is not None and (mark := marks.get(each.name)) is not None:
            back = replace(each, generation=max(each.generation, mark.generation), awaits_dump=False)
            back = replace(back, stamp=max(each.stamp, mark.stamp))
            earlier = next(e for e in record.volumes if e.name == each.name)
            # It has all writes of its earlier branch again.
            parent = VolumeMark(each.id, earlier.generation, back.stamp)
            back = records.forked(back, each, Fork(parent=parent, discards=not earlier.pins_copy))
            records.finish(draft, back, node)
        else:
            end_restore(draft, each, now_ns)
    if _awaits_its_dump(service, record):
        open_slot(draft, service.id, record.place)


def end_undone(draft: Draft, id: str, why: str = "") -> None:
    """End a restore that has failed, and store what its slot has now. `why` that is not what it had."""
    service, record = record_of(draft, id)
    slot = slot_data(draft, service, record.place)
    shown = slot.target.shown
    if slot.is_closed or (slot.lacks and any(slot.volumes.values())):
        text = f"{shown} stays closed: {why or 'it has no files to go back to'}"
        text += f"; `covey service why {service.name}` shows how to go on"
    else:
        text = f"{shown} {'is stopped, and has' if record.was_stopped else 'runs on'} the files that it had"
        text = f"{shown} goes on: {why}" if why else text
    end_record(draft, id, text)
    if record.was_stopped and not (service.pending_delete or service.one_off):
        stop_service(draft, service.id)
