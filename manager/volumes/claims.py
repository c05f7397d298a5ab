"""Makes, moves and drops the claims of slots to volumes."""

from collections.abc import Collection, Iterable

from msgspec.structs import replace

from covey.derived.copy_state import CopyState, copy_state
from covey.derived.known_copies import down_at_ns, is_out_of_reach
from covey.derived.lost_data import data_on, is_restored, is_scaled_away
from covey.model.objects import (
    AwaitedBackup,
    MissingData,
    Node,
    Revision,
    Service,
    Task,
    VolumeClaim,
    VolumeLocation,
    location_id,
)
from covey.model.placement.constraint import parse_all
from covey.model.reasons import with_error
from covey.model.services.slot_key import slot_number
from covey.model.specs import ServiceSpec
from covey.model.states import DataState, NodeState, SilenceState, TaskState
from covey.model.volume_doubts import is_gone
from covey.model.volumes import is_folder, volume_name
from manager.store.draft import Draft
from manager.store.view import BY_NAME, BY_NODE, BY_RESTORED, BY_SERVICE, BY_SLOT, BY_VOLUME, View

from . import copies
from .cluster_restore import note_heard, settle
from .lost_data import note_loss
from .rewinds import note_rewind, note_rewound_claims
from .service_volumes import ServiceVolumes, SlotData
from .spares import current_copies, forget_spares, keep_survivors
from .standby_records import drop_standbys_on


def assign(
    draft: Draft, volumes: ServiceVolumes, task: Task, node: Node, data: SlotData, now_ns: int
) -> MissingData | None:
    """Claim a task's volumes on the node that the scheduler has chosen, and mark the copies that it leaves behind.

    `data` says where the task's data is. Returns the value for `Task.missing_data`: a volume whose data the task starts
    without, or None.
    """
    left, writes = data.left_behind(node.id), volumes.names(task)
    left.sort(key=lambda each: each.restored_on == node.id)  # name one that it really lacks
    missing = volumes.missing(left[0]) if left else task.missing_data
    is_new_member = task.missing_data is not None and task.missing_data.is_new_member
    # The task lacks data if a copy stays behind, or if the node that had its data has been removed.
    if missing is not None and (left or draft.get(Node, missing.node_id) is None):
        here = draft.get(VolumeLocation, location_id(node.id, missing.volume))
        missing = replace(missing, state=DataState.OTHER_COPY if here and here.used else DataState.EMPTY)
        missing = replace(missing, is_restored=bool(left) and all(e.restored_on == node.id for e in left))
        is_new_member = is_new_member and missing.state is DataState.EMPTY
        missing = replace(missing, is_new_member=is_new_member)
    else:
        missing = _given_up(volumes, task, node, data)
    is_one_off, found_elsewhere = volumes.spec.one_off is not None, set[str]()
    for copy in left:
        present = draft.get(VolumeLocation, copy.id)
        if not writes.get(copy.name) or present is None:
            continue
        is_own = volumes.binding_claim(present, task) is not None
        if is_one_off and not is_own:
            found_elsewhere.add(copy.name)
        elif (is_own or not present.claims) and not (is_folder(copy.name) or is_new_member):
            # `left_by` causes a note to users (`data_notes`). Folders get none, as no command could clear it.
            draft.put(copies.with_left_by(present, volumes.service.name))
    _note_losses(draft, volumes, task, node)
    claim(draft, volumes, task, node, now_ns)
    note_mounts(draft, volumes.service, task, volumes)
    for location in volumes.locations(task, node):
        begins_copy = location.name in found_elsewhere and not _has_data_or_other_claims(location, volumes)
        used = copies.borrowed(location, begins_copy=True) if begins_copy else location
        # Write the location even if it is unchanged. Then a concurrent transaction that begins a move without knowing
        # this task conflicts, and is refused.
        draft.touch(copies.with_restored_on(used, ""))
    if not volumes.borrows:
        missing = _end_doubts(draft, volumes, task, node, data) or missing
    if missing is not None and not (missing.is_new_member or task.canary):
        note_rewind(draft, volumes.service.id, task.slot)
    volumes.forget()
    return missing


def note_mounts(draft: Draft, service: Service, task: Task, volumes: ServiceVolumes | None) -> None:
    """Record in each claim of a task's slot where the task mounts that copy, if at all. It may have no `volumes`."""
    slot = service.name, task.slot
    for location in draft.find(VolumeLocation, BY_SLOT, slot):
        own = next(each for each in location.claims if (each.service, each.slot) == slot)
        if own.mounts != (mounts := () if volumes is None else volumes.mounts_of(location, task)):
            claims = tuple(replace(each, mounts=mounts) if each == own else each for each in location.claims)
            draft.put(copies.with_claims_amended(location, claims))


def _note_losses(draft: Draft, volumes: ServiceVolumes, task: Task, node: Node) -> None:
    """Record the copies on nodes that are down, whose claims a slot is about to give up for those on `node`."""
    left = [each for each in volumes.claimed(task) if each.node_id != node.id]
    for old in filter(None, (draft.get(Node, id) for id in sorted({each.node_id for each in left}))):
        if old.status.state is NodeState.DOWN:
            # A backup that was restored on a third node does not help the slot.
            there = (
                each if each.restored_on == node.id else copies.with_restored_on(each, "")
                for each in left
                if each.node_id == old.id
            )
            note_loss(draft, volumes.service.id, task.slot, old, list(there))


def _given_up(volumes: ServiceVolumes, task: Task, node: Node, data: SlotData) -> MissingData | None:
    """Return the volume that `node` has lost, if the task was released from waiting for that node."""
    before = task.missing_data
    if before is None or before.state is not DataState.RELEASED or before.node_id != node.id:
        return None
    lost = (volumes.missing(copy, DataState.EMPTY) for copy in data.lost if copy.node_id == node.id)
    return next((replace(each, is_lost=True) for each in lost), None)


def _has_data_or_other_claims(location: VolumeLocation, volumes: ServiceVolumes) -> bool:
    """Tell whether a copy has files already, or another service claims it."""
    return location.used or any(each.service != volumes.service.name for each in location.claims)


def _end_doubts(
    draft: Draft, volumes: ServiceVolumes, task: Task, node: Node, data: SlotData
) -> MissingData | None:
    """Make the copies on `node` the current ones, for a task that starts there after a restore of the cluster.

    This ends the doubt about each volume that the task writes to. Returns an unconfirmed copy on another node that is
    superseded by this, or None.
    """
    missing, writes = None, volumes.names(task, node)
    for followed in data.copies:
        name, gone = followed[0].name, [each.id for each in followed if is_gone(each)]
        is_doubted = bool(volumes.copies_in_doubt(SlotData([followed], ())))
        if writes.get(name) and (
            is_doubted or any(each.from_backup or each.unconfirmed for each in followed)
        ):
            here = draft.get(VolumeLocation, location_id(node.id, name))
            is_empty = here is None or not here.used or here.id in gone
            for other in settle(draft, name, node.id, gone, supersede=is_doubted):
                draft.put(copies.with_left_by(other, volumes.service.name))
                missing = volumes.missing(other, DataState.EMPTY if is_empty else DataState.OTHER_COPY)
    return missing


def claim(draft: Draft, volumes: ServiceVolumes, task: Task, node: Node, now_ns: int) -> None:
    """Claim the volumes that a task writes to on a node, and release its slot's claims to copies on other nodes."""
    for location in volumes.claimed(task):
        if location.node_id != node.id and (own := volumes.claim_of(location, task)) is not None:
            if _stays_current(volumes, task, location):
                draft.put(copies.dropped(location, own))
            else:
                replicas = _replicas_that_follow(draft, volumes, location, own, node)
                rest = [e for e in location.claims if e == own or not (e in replicas or _is_idle(draft, e))]
                leaving = (own, *replicas, *_jobs_that_follow(draft, rest, own))
                draft.put(vacate(draft, location, (*leaving, *idle_claims(draft, location, leaving)), now_ns))
            volumes.forget()
    for name, writes in volumes.names(task, node).items():
        known = draft.get(VolumeLocation, location_id(node.id, name))
        location = known or copies.get_or_new(draft, node.id, name)
        if writes and volumes.borrows:
            location = copies.borrowed(location, begins_copy=False)
        elif writes and not location.shared and volumes.binding_claim(location, task) is None:
            accepted = satisfied(volumes.spec.task.placement.constraints, node)
            made = VolumeClaim(volumes.service.name, task.slot, accepted)
            location = copies.claimed(
                location, made.service, (*of_present_services(draft, location.claims), made)
            )
        if location != known:
            draft.put(location)
            volumes.forget()


def _stays_current(volumes: ServiceVolumes, task: Task, location: VolumeLocation) -> bool:
    """Tell whether other services keep a copy that a slot leaves. One that only reads by now begins no newer copy."""
    if volumes.names(task, volumes.node_of(location))[location.name] or location.restored_on:
        return False
    return copy_state(location) is CopyState.CURRENT and any(volumes.sharing.other_users(location.name))


def _replicas_that_follow(
    view: View, volumes: ServiceVolumes, location: VolumeLocation, leaving: VolumeClaim, node: Node
) -> list[VolumeClaim]:
    """List the claims of gathered replicas that leave a copy together with `leaving`, so that none returns to it alone.

    These are of the slots that were scaled away, or whose tasks are free to go to `node` too.
    """
    if location.name not in volumes.sharing.gathered:
        return []
    staying = {leaving.slot}
    for task in volumes.sharing.tasks:
        is_released = waits_no_longer(view, task.missing_data)
        if task.desired_state.wants_up and not (is_released or location.restored_on == node.id):
            staying.add(task.slot)
    return [each for each in location.claims if each.service == leaving.service and each.slot not in staying]


def _jobs_that_follow(view: View, claims: list[VolumeClaim], leaving: VolumeClaim) -> list[VolumeClaim]:
    """List the claims of jobs that leave a copy together with the claim `leaving`: a migration follows its database.

    These are the claims that were made after `leaving`. There are none if `leaving` is itself the claim of a job, or if
    any other claim to the copy is not that of a job.
    """
    if any(each != leaving and not _is_of_job(view, each) for each in claims):
        return []
    return [] if _is_of_job(view, leaving) else claims[claims.index(leaving) + 1 :]


def _is_of_job(view: View, claim: VolumeClaim) -> bool:
    revisions = (view.get(Revision, each.revision_id) for each in view.find(Service, BY_NAME, claim.service))
    return claim.slot == 0 or any(each is not None and each.spec.mode.kind.job for each in revisions)


def _is_idle(view: View, claim: VolumeClaim) -> bool:
    """Tell whether the service of a claim was removed, or has shrunk below its slot."""
    return all(is_scaled_away(view, each, claim.slot) for each in view.find(Service, BY_NAME, claim.service))


def idle_claims(view: View, location: VolumeLocation, leaving: Collection[VolumeClaim]) -> list[VolumeClaim]:
    """List the claims that stay after `leaving`, if all are idle. Such claims do not keep an outdated copy current."""
    rest = [each for each in location.claims if each not in leaving]
    return rest if all(_is_idle(view, each) for each in rest) else []


def inherit(draft: Draft, volumes: ServiceVolumes, task: Task, data: SlotData) -> None:
    """Give a waiting slot the copies on a lost node that only idle slots claim, as after the renaming of its service.

    It would claim them if the node were up. Without that, no recovery would know whose data they are.
    """
    writes = {} if volumes.borrows else volumes.names(task)
    for copy in (found[0] for found in data.copies if len(found) == 1):
        node = volumes.node_of(copy)
        is_orphan = copy.used and idle_claims(draft, copy, ()) and not (copy.unconfirmed or copy.from_backup)
        if is_orphan and writes.get(copy.name) and down_at_ns(node) and not volumes.binding_claim(copy, task):
            made = VolumeClaim(
                volumes.service.name, task.slot, satisfied(volumes.spec.task.placement.constraints, node)
            )
            draft.put(copies.claimed(copy, made.service, (*of_present_services(draft, copy.claims), made)))
            volumes.forget()


def release_outdated(draft: Draft) -> None:
    """Supersede the copies that only idle slots claim, and whose other slots have gone on with a restored backup."""
    for copy in draft.find(VolumeLocation, BY_RESTORED, True):
        there = copies.get_or_new(draft, copy.restored_on, copy.name)
        is_its_data = copy.former_claims or copy.lineage == there.lineage != ""
        has_gone_on = is_its_data and there.claims and not (copy.move or copy.unconfirmed)
        if has_gone_on and (idle := idle_claims(draft, copy, ())):
            draft.put(vacate(draft, copy, idle, 0))


def vacate(
    draft: Draft, location: VolumeLocation, leaving: Iterable[VolumeClaim], now_ns: int
) -> VolumeLocation:
    """Return a copy with the claims `leaving` released, for the caller to put. It is superseded if no claim is left."""
    at_ns = down_at_ns(draft.get(Node, location.node_id)) or now_ns
    after = copies.vacated(
        location, tuple(leaving), of_present_services(draft, location.former_claims), at_ns
    )
    if after.superseded and location.used and is_out_of_reach(draft, location):
        keep_survivors(draft, location)
    return after


def claim_restored(draft: Draft, awaited: AwaitedBackup, target: VolumeLocation) -> None:
    """Move the claim of a slot that has waited for a backup to `target`, the copy that has the data now.

    The claims of other services to the slot's old copy move with it. The tasks of all these slots stop waiting.
    """
    node, own = draft.get(Node, target.node_id), VolumeClaim(awaited.service, slot_number(awaited.place))
    assert node is not None, "it has the copy"
    coming = [own]
    for name in dict.fromkeys((awaited.volume, target.name)):
        for old in (each for each in draft.find(VolumeLocation, BY_VOLUME, name) if each.id != target.id):
            leaving = [each for each in old.claims if (each.service, each.slot) == (own.service, own.slot)]
            sharing = [each for each in old.claims if leaving and each.service != own.service]
            coming += sharing
            left = vacate(draft, old, (*leaving, *sharing), 0) if leaving else old
            # `target` has the data of this slot only. Other slots must not take it for a restored backup of their
            # copies.
            draft.put(copies.with_restored_on(left, "") if left.restored_on == node.id else left)
    slots = {(each.service, each.slot) for each in coming}
    stay = [each for each in target.claims if (each.service, each.slot) not in slots]
    claims = (*stay, *(accepted_on(draft, each, node) for each in coming))
    draft.put(copies.claimed_after_wait(target, awaited.service, claims))
    note_rewound_claims(draft, target, coming)
    for name, slot in sorted(slots):
        for service in draft.find(Service, BY_NAME, name):
            for task in draft.find(Task, BY_SERVICE, service.id):
                if task.slot == slot:
                    draft.put(_sent_to(task, node))


def _sent_to(task: Task, node: Node) -> Task:
    """Return a task that no longer waits for its data, which is on `node` now.

    A task on another node is told to stop. Otherwise it would claim the old copy again.
    """
    if task.missing_data is not None:
        task = replace(task, missing_data=None)
        task = task if task.status.state.terminal else with_error(task, "")
    is_elsewhere = task.node_id not in ("", node.id) and task.desired_state.wants_up
    return (
        replace(task, desired_state=TaskState.SHUTDOWN, silence=SilenceState.NONE) if is_elsewhere else task
    )


def drop(draft: Draft, volumes: ServiceVolumes, task: Task, location: VolumeLocation) -> None:
    """Drop the claim of a task's slot to a volume that it never used."""
    rest = copies.dropped(location, volumes.claim_of(location, task))
    if rest.claims or rest.reported:
        draft.put(rest)
    else:
        copies.delete(draft, location)
    volumes.forget()


def accept_constraints(draft: Draft, service: Service, constraints: tuple[str, ...]) -> None:
    """Add to each claim of a service those `constraints` that the node of the copy satisfies now.

    If such a constraint fails later, the node has changed, and the slot waits for it. See `VolumeClaim`.
    """
    if not constraints:
        return
    for location in draft.find(VolumeLocation, BY_SERVICE, service.name):
        node = draft.get(Node, location.node_id)
        now = () if node is None else satisfied(constraints, node)
        claims = tuple(
            replace(each, constraints=tuple(dict.fromkeys((*each.constraints, *now))))
            if each.service == service.name
            else each
            for each in location.claims
        )
        draft.put(copies.with_claims_amended(location, claims))


def accepted_on(view: View, claim: VolumeClaim, node: Node) -> VolumeClaim:
    """Return a claim for the node to which a user has moved its slot, with the constraints that this node satisfies."""
    revisions = (view.get(Revision, each.revision_id) for each in view.find(Service, BY_NAME, claim.service))
    current = [text for each in revisions if each for text in each.spec.task.placement.constraints]
    return replace(claim, constraints=satisfied(tuple(dict.fromkeys((*claim.constraints, *current))), node))


def satisfied(constraints: tuple[str, ...], node: Node) -> tuple[str, ...]:
    """Select the constraints that a node satisfies."""
    return tuple(
        text for text, each in zip(constraints, parse_all(constraints), strict=True) if each.holds(node)
    )


def claimed_slots(view: View, service: Service) -> list[int]:
    """List the numbers of a service's slots that have data somewhere, the lowest first."""
    claims = (
        each for location in view.find(VolumeLocation, BY_SERVICE, service.name) for each in location.claims
    )
    return sorted({each.slot for each in claims if each.service == service.name})


def forget_node(draft: Draft, node_id: str, name: str) -> list[VolumeLocation]:
    """Delete the locations of a node that is removed, and return them. `name` is the node's name.

    The newest task of each slot that claimed one is marked as released, so that its next task says what it lacks.
    """
    note_heard(draft, node_id)
    drop_standbys_on(draft, node_id)
    forget_spares(draft, node_id)
    node = draft.get(Node, node_id) or Node(id=node_id)
    restored = set[tuple[str, str, int]]()
    for service, slot, claimed in list(data_on(draft, node_id)):
        note_loss(draft, service.id, slot, node, claimed)
        for each in (each for each in claimed if is_restored(draft, service, slot, each)):
            restored.add((each.id, service.id, slot))
            claim_before_start(draft, VolumeClaim(service.name, slot), each.restored_on, each.name)
    locations = list(draft.find(VolumeLocation, BY_NODE, node_id))
    for location in locations:
        if location.used and location in current_copies(draft, location.name):
            keep_survivors(draft, location)
        copies.delete(draft, location)
        missing = MissingData(location.name, node_id, name, DataState.RELEASED)
        for task in (each for each in _last_tasks(draft, location) if has_mounted(draft, each, location)):
            if task.desired_state.wants_up or (location.id, task.service_id, task.slot) not in restored:
                draft.put(replace(task, missing_data=missing))
    return locations


def claim_before_start(draft: Draft, own: VolumeClaim, node_id: str, name: str) -> None:
    """Give a slot of a removed node its restored copy. Otherwise nothing says whose data that is, until it starts."""
    node, copy = draft.get(Node, node_id), copies.get_or_new(draft, node_id, name)
    has_it = any((each.service, each.slot) == (own.service, own.slot) for each in copy.claims)
    if node is not None and not has_it and not copy.shared:
        claims = (*of_present_services(draft, copy.claims), accepted_on(draft, own, node))
        draft.put(copies.claimed(copy, own.service, claims))


def has_mounted(view: View, task: Task, location: VolumeLocation) -> bool:
    """Tell whether a task has a volume or folder. Its slot may still claim one that it has given up."""
    revision, node = view.get(Revision, task.revision_id), view.get(Node, location.node_id) or Node()
    return revision is None or location.name in _volume_names(revision.spec, task, node)


def _volume_names(spec: ServiceSpec, task: Task, node: Node) -> set[str]:
    return {volume_name(each, spec, task, node) for each in spec.task.container.mounts}


def _last_tasks(view: View, location: VolumeLocation) -> list[Task]:
    """Find the newest task of each slot that claims a volume."""
    last = dict[tuple[str, int], Task]()
    claimed = {(each.service, each.slot) for each in location.claims}
    for name in sorted({name for name, _ in claimed}):
        for service in view.find(Service, BY_NAME, name):
            for task in sorted(view.find(Task, BY_SERVICE, service.id), key=lambda t: t.meta.created_at_ns):
                if (name, task.slot) in claimed:
                    last[name, task.slot] = task
    return list(last.values())


def waits_no_longer(view: View, missing: MissingData | None) -> bool:
    """Tell whether a task with this `missing_data` may start without the data that it has on nodes.

    The removal of a node gives up only the data on that node. Its release merely lets the next task say what it lacks.
    """
    if missing is None or missing.state is not DataState.RELEASED:
        return False
    return view.get(Node, missing.node_id) is not None


def passed_on_release(view: View, last: Task, volumes: ServiceVolumes | None) -> MissingData | None:
    """Return the release of a slot's last task from its wait, if a successor with these `volumes` gets it too.

    It ends if the successor drops the volume that was awaited, or has further data to follow: nobody has given that up.
    """
    missing = last.missing_data
    if volumes is None or missing is None or missing.state is not DataState.RELEASED:
        return None
    own, node = view.get(Revision, last.revision_id), view.get(Node, missing.node_id) or Node()
    if own is None or missing.volume not in _volume_names(own.spec, last, node):
        return missing  # a stopped slot was released for the mounts that it has got since
    if missing.volume not in _volume_names(volumes.spec, last, node):
        return None
    has_more = any(not has_mounted(view, last, copy) for each in volumes.find(last).copies for copy in each)
    return None if has_more and waits_no_longer(view, missing) else missing


def of_present_services(view: View, claims: Iterable[VolumeClaim]) -> list[VolumeClaim]:
    """Return the claims of services that still exist.

    Claims outlive their services. Callers prune them with this whenever they add a claim, which bounds their number.
    """
    present = {name for name in {each.service for each in claims} if view.find(Service, BY_NAME, name)}
    return [each for each in claims if each.service in present]
