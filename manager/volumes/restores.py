"""Volumes that are busy with the restore of a backup (`manager.backups.restore_progress`).

A node replaces one volume at a time. So a restore keeps all of them busy until it has written the last. If it is
interrupted, they stay so, and no task starts on them until the leader undoes it (`covey restore`), or a person finishes
it, or accepts what there is.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.derived.bindings import slots_of
from covey.errors import FailedPrecondition
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import Advice, Binding, Node, Retirement, Service, Task, Volume
from covey.model.states import AdviceKind, OperationKind, VolumeFault, VolumeState
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import local_mounts, volume_name
from covey.wording.advice import advice_command, undo_command
from manager.store.draft import Draft
from manager.store.view import BY_BOUND, BY_NAME, BY_STATE, BY_VOLUME, View

from . import records
from .homes import Indexed


def is_restoring(volume: Volume) -> bool:
    """Tell whether the restore of a volume is running, or was interrupted."""
    return volume.operation is not None and volume.operation.kind is OperationKind.RESTORE


def restoring_volumes(view: View, service: Service, slot: int | None = None) -> list[Volume]:
    """List those that hold up a service, or one slot: its own, and those of its names that nothing is bound to."""
    spec, found = stable_revision(view, service).spec, list[Volume]()
    for volume in filter(is_restoring, view.find(Volume, BY_STATE, VolumeState.BUSY)):
        slots = [number for each, number in slots_of(Indexed(view), volume) if each.id == service.id]
        if spec.mode.kind.everywhere or not view.find(Binding, BY_VOLUME, volume.name):
            node, mounts = view.get(Node, volume.home) or Node(), local_mounts(spec)
            tasks = (
                Task(service_id=service.id, slot=n, node_id=node.id) for n in range(spec.mode.replicas + 1)
            )
            slots += (
                t.slot for t in tasks if any(volume_name(e, spec, t, node) == volume.name for e in mounts)
            )
        if slots and slot in (None, *slots):
            found.append(volume)
    return sorted(found, key=lambda each: (each.name, each.id))


def check_not_restoring(view: View, service: Service) -> None:
    """Refuse to start a service on the volumes of an unfinished restore."""
    if found := restoring_volumes(view, service):
        raise FailedPrecondition(restoring_text(view, service.name, found))


def restoring_text(view: View, service: str, volumes: Sequence[Volume]) -> str:
    """Say that the restore of these volumes has not finished, and how to finish or undo it."""
    names, operations = NodeNames(view.all(Node)), [each.operation for each in volumes if each.operation]
    nodes = listed(sorted({names.shown(each.to_node_id) for each in operations}))
    restores = (each.restore for each in view.find(Service, BY_NAME, service))
    if any(e and not e.has_ended and e.id in {each.id for each in operations} for e in restores):
        return (
            f"service {service} cannot start on node {nodes} yet: `covey restore` is still running, or is being undone; "
            f"wait for its end. If that node is lost: `covey restore {service}`"
        )
    finish = dict.fromkeys(advice_command(each.finish, names) for each in operations if each.finish)
    undo = [each.undo for each in operations if each.undo]
    accept = advice_command(Advice(AdviceKind.START_EMPTY, service), names)
    then = "" if all(each.service for each in undo) else f" && {accept}"
    return (
        f"service {service} cannot start on node {nodes}: the restore of its volumes is still running, or was "
        f"interrupted. To finish it: `{' && '.join(finish)}`. "
        + (f"To undo it: `{undo_command(undo, names)}{then}`. " if undo else "")
        + f"To accept the volumes as they are: `{accept}`, which deletes nothing"
    )


def end_restore(draft: Draft, volume: Volume, now_ns: int, *, is_untouched: bool = False) -> None:
    """End the restore of a volume, which stays as it is. What another node may have got of it goes to the trash.

    `is_untouched`: that node has certainly written nothing.
    """
    assert volume.operation is not None, "it is being restored"
    to_node_id = volume.operation.to_node_id
    if volume.operation.before is VolumeState.NEW:
        if not draft.find(Binding, BY_BOUND, volume.id):
            records.remove(draft, volume)  # the restore has made the record
            return
        if volume.fault is VolumeFault.VANISHED:  # it has never had a directory
            volume = replace(volume, fault=VolumeFault.NONE)
    volume = records.cancel(draft, volume)
    if volume.state is VolumeState.MISSING and not volume.fault:
        records.confirm(draft, volume)
    if to_node_id != volume.home and not is_untouched and draft.get(Node, to_node_id) is not None:
        records.leave(draft, volume, to_node_id, Retirement(), now_ns)


def accept_restores(draft: Draft, service: Service, slot: int | None, now_ns: int) -> bool:
    """Accept what unfinished restores have left of the volumes of a service or slot. Tell whether there were any."""
    ids = {each.operation.id for each in restoring_volumes(draft, service, slot) if each.operation}
    for volume in draft.find(Volume, BY_STATE, VolumeState.BUSY):
        if volume.operation is not None and volume.operation.id in ids and is_restoring(volume):
            end_restore(draft, volume, now_ns)
    return bool(ids)
