"""Sends slots to another copy of their volume: `covey volume use`. Nothing is copied.

The copy that the user names is the *target*. Unless `--from` chooses the slots, these switch to it:

* If slots have left the target earlier, those slots return. If their services are all gone, as after a rename, the
  next rules apply too.
* If its host has joined again, the slots that had the copy there.
* Otherwise, the slots of all services that do not claim the target. Each of these services must have only one other copy.
* Other services that claim the old copy of such a slot switch too, unless another slot of the slot's service stays there.
  Gathered replicas never stay.

The choice also ends the doubts after a restore of the cluster (`manager.volumes.cluster_restore`).

A slot that mounts the target needs all of its volumes on that node, so the rules are applied again for the others.
"""

from collections.abc import Sequence
from random import Random
from typing import NamedTuple

from covey.derived.copy_state import INCOMPLETE, CopyState, copy_state
from covey.derived.known_copies import is_out_of_reach
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.names import listed, node_name
from covey.model.objects import AwaitedBackup, Node, Service, Task, VolumeClaim, VolumeLocation, location_id
from covey.model.services.slot_key import is_global_place, slot_number
from covey.model.states import NodeState, TaskState
from covey.model.volume_doubts import is_gone
from manager.orchestrator.plan_context import PlanContext
from manager.store.draft import Draft
from manager.store.lookup import find_node, name_of_node
from manager.store.view import BY_NAME, BY_SLOT, BY_VOLUME, View
from manager.volumes.awaited_backups import awaited_backups, end_waits
from manager.volumes.claims import accepted_on, claim_restored, idle_claims, vacate
from manager.volumes.cluster_restore import settle
from manager.volumes.copies import chosen, superseded, with_restored_on
from manager.volumes.lost_data import note_chosen
from manager.volumes.rejoined_hosts import earlier_records
from manager.volumes.rewinds import note_rewound_claims
from manager.volumes.sharing import VolumeSharing
from manager.volumes.spares import keep_survivors

from .move_plan import check_not_moving, check_stoppable, no_such_volume
from .users import BoundSlot, Room, bound_slots

SlotName = tuple[str, int]


class Switched(NamedTuple):
    """The services whose tasks go to the node, and the copies that they leave."""

    service_ids: Sequence[str]
    left: Sequence[VolumeLocation]


def use_volume(
    draft: Draft, name: str, node_id: str, from_node_id: str, rng: Random, now_ns: int
) -> Switched:
    """Make the copy of a volume on a node the current one, and stop the tasks that have to move there.

    With `from_node_id`, the slots that switch are those that claim the copy on that node.
    """
    node = find_node(draft, node_id)
    target = draft.get(VolumeLocation, location_id(node.id, name))
    if target is None or not (target.reported or target.claims):
        raise no_such_volume(draft, name, node.id)
    _check_target(draft, target)
    before = {slot.key: slot for slot in bound_slots(draft)}
    left, targets = dict[str, VolumeLocation](), list[str]()
    todo = [(target.id, _choose_slots(draft, target, from_node_id))]
    while todo:
        id, slots = todo.pop(0)
        switched, sources = _move_claims(draft, id, slots, node, now_ns)
        left |= {each.id: each for each in sources}
        targets.append(id)
        copy = draft.get(VolumeLocation, id) or target
        for slot in (before[key] for key in sorted(switched & before.keys())):
            if _mounts(slot, copy, node) or any(map(slot.follows, sources)):
                todo += [(other, {slot.key}) for other in _other_volumes(draft, slot, node)]
    if not left and not target.claims:
        left = {each.id: each for each in _supersede_unclaimed(draft, target)}
    lost = [id for id, each in left.items() if is_gone(each)]
    for copy in filter(None, [draft.get(VolumeLocation, id) for id in targets]):
        left |= {each.id: each for each in settle(draft, copy.name, node.id, lost)}
    for id in targets:
        _end_backup_waits(draft, id, from_node_id)
        note_chosen(draft, draft.get(VolumeLocation, id) or target)
    for each in left.values():
        check_stoppable(draft, each)
    going = [slot for slot in bound_slots(draft) if _has_to_go(slot, before.get(slot.key), node)]
    if going and (obstacle := Room(draft).obstacle(going, node)):
        raise FailedPrecondition(obstacle)
    plan = PlanContext(draft, rng, now_ms=0, now_ns=now_ns, objects_left=0, history_per_slot=0)
    for task in (task for slot in going for task in slot.live if task.node_id not in ("", node.id)):
        plan.set_desired(
            task, TaskState.SHUTDOWN, f"stopped: it is to use volume {name} on node {node_name(node)}"
        )
    services = dict.fromkeys(slot.group.service.id for slot in going if slot.live)
    return Switched(list(services), [draft.get(VolumeLocation, id) or each for id, each in left.items()])


def _end_backup_waits(draft: Draft, target_id: str, from_node_id: str) -> None:
    """End the waits for a backup (`manager.volumes.awaited_backups`) of the slots that claim the target now.

    A slot whose node was removed has no claim that could have been moved. Such slots get the target if the choice is
    unambiguous: no slot claims the target, `--from` is not given, and all waiting slots had their data on the same
    node.
    """
    target = draft.get(VolumeLocation, target_id)
    assert target is not None, "it was checked"
    waiting = [
        each
        for each in awaited_backups(draft)
        if each.volume == target.name and not is_global_place(each.place)
    ]
    slots = set(map(_slot_name, target.claims))
    unambiguous = not (slots or from_node_id) and len({each.node_id for each in waiting}) == 1

    def gets_target(each: AwaitedBackup) -> bool:
        return each in waiting and (unambiguous or (each.service, slot_number(each.place)) in slots)

    for each in end_waits(draft, gets_target, target.node_id):
        if unambiguous:
            claim_restored(draft, each, draft.get(VolumeLocation, target_id) or target)


def _check_target(view: View, target: VolumeLocation) -> None:
    """Refuse a copy that slots cannot switch to: one that is being moved, shared, gone, a leftover or empty."""
    name, node = target.name, name_of_node(view, target.node_id)
    check_not_moving(view, name)
    if target.shared:
        raise FailedPrecondition(
            f"volume {name} is on a file server or in memory, so no node has a copy of its own; use a constraint to "
            "choose the node of a task"
        )
    if (state := copy_state(target)) is CopyState.GONE:
        raise FailedPrecondition(
            f"volume {name} has been removed from node {node} since the cluster's backup; choose another "
            f"copy, or continue without data: covey service start --empty {target.claims[0].service}"
        )
    if target.retirement is not None:
        raise FailedPrecondition(
            f"the standby of volume {name} has taken the place of the copy on node {node}, whose files go to its "
            "trash once it is up; restore them from there: see `covey trash ls`"
        )
    if state in INCOMPLETE:
        raise FailedPrecondition(
            f"volume {name} on node {node} is left over from a cancelled move; move it again: "
            f"covey volume move {name} --to {node}"
        )
    if not (target.used or target.claims or target.former_claims):
        raise FailedPrecondition(
            f"volume {name} on node {node} is empty; to bring the data there: covey volume move {name} --to {node}"
        )


def _slot_name(claim: VolumeClaim) -> SlotName:
    return claim.service, claim.slot


def _other_copies(view: View, target: VolumeLocation) -> list[VolumeLocation]:
    return [each for each in view.find(VolumeLocation, BY_VOLUME, target.name) if each.id != target.id]


def _choose_slots(view: View, target: VolumeLocation, from_node_id: str) -> set[SlotName]:
    """Choose the slots that switch to the target, by `--from` or by the first three rules above."""
    others = _other_copies(view, target)
    if from_node_id:
        source = next((each for each in others if each.node_id == from_node_id and each.claims), None)
        if source is None:
            raise InvalidArgument(
                f"--from: no task has another copy of volume {target.name} on node {name_of_node(view, from_node_id)}; "
                "`covey volume ls` lists the copies"
            )
        return set(map(_slot_name, source.claims))
    former = set(map(_slot_name, target.former_claims))
    if any(not each.pending_delete for name, _ in former for each in view.find(Service, BY_NAME, name)):
        return former
    earlier = (
        each
        for each in earlier_records(view, target)
        if find_node(view, each.node_id).status.state is not NodeState.READY
    )
    if returning := {_slot_name(claim) for each in earlier for claim in each.claims}:
        return former | returning
    present = {claim.service for claim in (*target.claims, *target.former_claims)}
    claims = [(claim, each) for each in others for claim in each.claims if claim.service not in present]
    for service in sorted({claim.service for claim, _ in claims}):
        nodes = sorted(
            {name_of_node(view, each.node_id) for claim, each in claims if claim.service == service}
        )
        if len(nodes) > 1:
            raise InvalidArgument(
                f"service {service} has a volume {target.name} on each of {listed(nodes)}; use "
                "--from to choose which node's task switches to this copy"
            )
    return former | {_slot_name(claim) for claim, _ in claims}


def _move_claims(
    draft: Draft, target_id: str, slots: set[SlotName], node: Node, now_ns: int
) -> tuple[set[SlotName], list[VolumeLocation]]:
    """Move the claims of `slots` to the target, with the claims of other services that have to follow them.

    Returns all slots that have switched, and their old copies as they were before.
    """
    target = draft.get(VolumeLocation, target_id)
    assert target is not None, "it was checked"
    coming = {_slot_name(claim): claim for claim in target.former_claims if _slot_name(claim) in slots}
    sources = [each for each in _other_copies(draft, target) if slots & set(map(_slot_name, each.claims))]
    for source in sources:
        apart = {service for service, _ in slots if not _is_gathered(draft, service, source.name)}
        stays = any(claim.service in apart and _slot_name(claim) not in slots for claim in source.claims)
        leaving = [claim for claim in source.claims if _slot_name(claim) in slots or not stays]
        coming |= {_slot_name(claim): claim for claim in leaving}
        idle = idle_claims(draft, source, leaving)
        # Files that the user turns down may have begun empty or old, so the present moment says nothing of them.
        left = vacate(draft, source, (*leaving, *idle), now_ns if is_out_of_reach(draft, source) else 0)
        draft.put(with_restored_on(left, ""))
    if target.gone_back and not target.superseded:  # the user goes on with the older files
        keep_survivors(draft, target)
        note_rewound_claims(draft, target, target.claims)
    for claim in target.claims:
        coming.pop(_slot_name(claim), None)
    draft.put(chosen(target, [accepted_on(draft, claim, node) for claim in coming.values()]))
    note_rewound_claims(draft, target, coming.values())
    return set(coming), sources


def _is_gathered(view: View, service: str, volume: str) -> bool:
    return any(volume in VolumeSharing(view, each).gathered for each in view.find(Service, BY_NAME, service))


def _mounts(slot: BoundSlot, copy: VolumeLocation, node: Node) -> bool:
    """Tell whether the next task of a slot has a volume. The slot keeps its claim to one that it has dropped."""
    group = slot.group
    task = Task(service_id=group.service.id, slot=slot.number)
    return group.volumes is not None and copy.name in group.volumes.names(task, node)


def _other_volumes(view: View, slot: BoundSlot, node: Node) -> list[str]:
    """Return the ids of the copies on `node` of those volumes that a slot still claims on other nodes.

    Raises `FailedPrecondition` if `node` has no usable copy of one of them.
    """
    found = list[str]()
    for source in view.find(VolumeLocation, BY_SLOT, slot.key):
        if source.node_id == node.id or not slot.follows(source):
            continue
        there = view.get(VolumeLocation, location_id(node.id, source.name))
        name, to = source.name, node_name(node)
        if there is None or copy_state(there) in INCOMPLETE or not (there.used or there.former_claims):
            raise FailedPrecondition(
                f"{slot.name} also needs volume {name}, and node {to} has no copy of it; make one: covey volume backup "
                f"--node {name_of_node(view, source.node_id)} {name} | covey volume restore --node {to} {name}"
            )
        _check_target(view, there)
        found.append(there.id)
    return found


def _supersede_unclaimed(draft: Draft, target: VolumeLocation) -> list[VolumeLocation]:
    """Supersede the other unclaimed copies, so that readers and future services use the target."""
    others = [
        each
        for each in _other_copies(draft, target)
        if each.used and not (each.claims or each.superseded or each.shared)
    ]
    for each in others:
        draft.put(superseded(each))
    return others


def _has_to_go(slot: BoundSlot, before: BoundSlot | None, node: Node) -> bool:
    """Tell whether a slot follows other copies than `before`, and one of its volumes now binds it to `node`."""

    def copy_ids(each: BoundSlot | None) -> set[str]:
        return {copy.id for copies in (each.copies if each else ()) for copy in copies}

    is_there = any(all(copy.node_id == node.id for copy in copies) for copies in slot.copies)
    return is_there and copy_ids(slot) != copy_ids(before)
