"""Makes, moves and drops the claims of slots to volumes."""

from collections.abc import Iterable

from msgspec.structs import replace

from covey.model.constraint import parse_all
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
from covey.model.reasons import with_error
from covey.model.states import DataState, SilenceState, TaskState
from covey.model.volume_doubts import is_gone
from covey.model.volumes import is_folder
from manager.store.draft import Draft
from manager.store.view import BY_NAME, BY_NODE, BY_SERVICE, BY_VOLUME, View

from .cluster_restore import note_heard, settle
from .service_volumes import ServiceVolumes, SlotData


def assign(
    draft: Draft, volumes: ServiceVolumes, task: Task, node: Node, data: SlotData
) -> MissingData | None:
    """Claim a task's volumes on the node that it gets. `data` is where its data is. Returns the data that it lacks."""
    left, writes = data.left_behind(node.id), volumes.names(task)
    missing = volumes.missing(left[0]) if left else task.missing_data
    if missing is not None and (left or draft.get(Node, missing.node_id) is None):
        here = draft.get(VolumeLocation, location_id(node.id, missing.volume))
        missing = replace(missing, state=DataState.OTHER_COPY if here and here.used else DataState.EMPTY)
        missing = replace(missing, is_restored=bool(left) and all(e.restored_on == node.id for e in left))
    else:
        missing = None
    is_one_off, found_elsewhere = volumes.spec.one_off is not None, set[str]()
    for copy in left:
        present = draft.get(VolumeLocation, copy.id)
        if not writes.get(copy.name) or present is None:
            continue
        is_own = volumes.holding_claim(present, task) is not None
        if is_one_off and not is_own:
            found_elsewhere.add(copy.name)
        elif (is_own or not present.claims) and not is_folder(copy.name):  # nobody could end the notes on one
            draft.put(_left_by(present, volumes.service.name))
    claim(draft, volumes, task, node)
    for location in volumes.locations(task, node):
        borrowed = location.borrowed or (
            location.name in found_elsewhere and not _is_others(location, volumes)
        )
        # Written in any case: a move that was decided without knowing this task must conflict.
        draft.touch(replace(location, restored_on="", borrowed=borrowed))
    if not volumes.borrows:
        missing = _go_on_in_doubt(draft, volumes, task, node, data) or missing
    volumes.forget()
    return missing


def _is_others(location: VolumeLocation, volumes: ServiceVolumes) -> bool:
    """Tell whether a copy had data or an owner before a task of this service came."""
    return location.used or any(each.service != volumes.service.name for each in location.claims)


def _left_by(location: VolumeLocation, service: str) -> VolumeLocation:
    return replace(location, left_by=tuple(dict.fromkeys((*location.left_by, service))))


def _go_on_in_doubt(
    draft: Draft, volumes: ServiceVolumes, task: Task, node: Node, data: SlotData
) -> MissingData | None:
    """Settle the doubts of a restore for a task that waits no longer. Returns a rival that it goes on without."""
    missing, writes = None, volumes.names(task, node)
    for followed in data.copies:
        name, gone = followed[0].name, [each.id for each in followed if is_gone(each)]
        is_doubted = bool(volumes.rivals(SlotData([followed], ())))
        if writes.get(name) and (
            is_doubted or any(each.from_backup or each.unconfirmed for each in followed)
        ):
            here = draft.get(VolumeLocation, location_id(node.id, name))
            is_empty = here is None or not here.used or here.id in gone
            for rival in settle(draft, name, node.id, gone, rivals_too=is_doubted):
                draft.put(_left_by(rival, volumes.service.name))
                missing = volumes.missing(rival, DataState.EMPTY if is_empty else DataState.OTHER_COPY)
    return missing


def claim(draft: Draft, volumes: ServiceVolumes, task: Task, node: Node) -> None:
    """Claim the volumes that a task writes to on a node, and release its slot's claims to copies on other nodes."""
    for location in volumes.claimed(task):
        if location.node_id != node.id and (own := volumes.claim_of(location, task)) is not None:
            draft.put(vacated(draft, location, (own, *_jobs_that_follow(draft, location, own))))
            volumes.forget()
    for name, writes in volumes.names(task, node).items():
        id = location_id(node.id, name)
        known = draft.get(VolumeLocation, id)
        location = known or VolumeLocation(id=id, name=name, node_id=node.id)
        if writes and volumes.borrows:
            location = replace(location, leftover=False)  # no move may overwrite what it writes
        elif writes and not location.shared and volumes.holding_claim(location, task) is None:
            location = taken_by(location, volumes.service.name)
            accepted = satisfied(volumes.spec.task.placement.constraints, node)
            made = VolumeClaim(volumes.service.name, task.slot, accepted)
            location = replace(location, claims=(*of_present_services(draft, location.claims), made))
        if location != known:
            draft.put(location)
            volumes.forget()


def _jobs_that_follow(view: View, location: VolumeLocation, leaving: VolumeClaim) -> list[VolumeClaim]:
    """Select the claims of the jobs that came to a service's data, once that leaves: a migration follows its database."""
    if any(each != leaving and not _is_of_job(view, each) for each in location.claims):
        return []
    return [] if _is_of_job(view, leaving) else list(location.claims[location.claims.index(leaving) + 1 :])


def _is_of_job(view: View, claim: VolumeClaim) -> bool:
    revisions = (view.get(Revision, each.revision_id) for each in view.find(Service, BY_NAME, claim.service))
    return claim.slot == 0 or any(each is not None and each.spec.mode.kind.job for each in revisions)


def vacated(view: View, location: VolumeLocation, leaving: Iterable[VolumeClaim]) -> VolumeLocation:
    """Return a copy with the claims `leaving` released. It is superseded if no claim is left."""
    gone = tuple(leaving)
    rest = tuple(each for each in location.claims if each not in gone)
    former = (*of_present_services(view, location.former_claims), *gone)
    # Should a task fall back to old data, its backups must not push out those of the newer.
    lineage = location.lineage if rest else ""
    after = replace(location, claims=rest, superseded=not rest, former_claims=former, lineage=lineage)
    return replace(after, unconfirmed=False, used=False) if is_gone(location) and not rest else after


def taken_by(location: VolumeLocation, service: str) -> VolumeLocation:
    """Return a copy that a service now writes to: it is current, and the service's former claims are dropped."""
    former = tuple(each for each in location.former_claims if each.service != service)
    left_by = tuple(each for each in location.left_by if each != service)
    current = replace(location, superseded=False, leftover=False, borrowed=False)
    return replace(current, unconfirmed=is_gone(location), former_claims=former, left_by=left_by)


def claim_restored(draft: Draft, awaited: AwaitedBackup, target: VolumeLocation) -> None:
    """Send the slot that has waited for a backup to the copy that has the data now, and those that shared the old one."""
    node, own = draft.get(Node, target.node_id), VolumeClaim(awaited.service, int(awaited.place))
    assert node is not None, "it has the copy"
    coming = [own]
    for name in dict.fromkeys((awaited.volume, target.name)):
        for old in (each for each in draft.find(VolumeLocation, BY_VOLUME, name) if each.id != target.id):
            leaving = [each for each in old.claims if (each.service, each.slot) == (own.service, own.slot)]
            sharing = [each for each in old.claims if leaving and each.service != own.service]
            coming += sharing
            left = vacated(draft, old, (*leaving, *sharing)) if leaving else old
            # The copy is no backup of the other slots.
            draft.put(replace(left, restored_on="") if left.restored_on == node.id else left)
    slots = {(each.service, each.slot) for each in coming}
    stay = [each for each in target.claims if (each.service, each.slot) not in slots]
    claims = (*stay, *(accepted_on(draft, each, node) for each in coming))
    current = taken_by(target, awaited.service)
    draft.put(replace(current, claims=claims, from_backup=False, unconfirmed=False, restored_on=""))
    for name, slot in sorted(slots):
        for service in draft.find(Service, BY_NAME, name):
            for task in draft.find(Task, BY_SERVICE, service.id):
                if task.slot == slot:
                    draft.put(_sent_to(task, node))


def _sent_to(task: Task, node: Node) -> Task:
    """Return a task that waits no longer. One that is elsewhere stops, or it would claim the old copy again."""
    if task.missing_data is not None:
        task = replace(task, missing_data=None)
        task = task if task.status.state.terminal else with_error(task, "")
    is_elsewhere = task.node_id not in ("", node.id) and task.desired_state.wants_up
    return (
        replace(task, desired_state=TaskState.SHUTDOWN, silence=SilenceState.NONE) if is_elsewhere else task
    )


def drop(draft: Draft, volumes: ServiceVolumes, task: Task, location: VolumeLocation) -> None:
    """Drop the claim of a task's slot to a volume that it never used."""
    rest = _without(location, volumes.claim_of(location, task))
    if rest.claims or rest.reported:
        draft.put(rest)
    else:
        draft.delete(VolumeLocation, location.id)
    volumes.forget()


def accept_constraints(draft: Draft, service: Service, constraints: tuple[str, ...]) -> None:
    """Note which of a service's constraints the nodes of its data satisfy now. See `VolumeClaim`."""
    for location in draft.find(VolumeLocation, BY_SERVICE, service.name) if constraints else ():
        node = draft.get(Node, location.node_id)
        now = () if node is None else satisfied(constraints, node)
        claims = tuple(
            replace(each, constraints=tuple(dict.fromkeys((*each.constraints, *now))))
            if each.service == service.name
            else each
            for each in location.claims
        )
        draft.put(replace(location, claims=claims))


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
    """Forget the volumes of a node that is removed, and return them. Their slots go on elsewhere, and say so."""
    note_heard(draft, node_id)
    locations = list(draft.find(VolumeLocation, BY_NODE, node_id))
    for location in locations:
        draft.delete(VolumeLocation, location.id)
        missing = MissingData(location.name, node_id, name, DataState.RELEASED)
        for task in _last_tasks(draft, location):
            draft.put(replace(task, missing_data=missing))
    return locations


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


def _without(location: VolumeLocation, dropped: VolumeClaim | None) -> VolumeLocation:
    return replace(location, claims=tuple(each for each in location.claims if each != dropped))


def of_present_services(view: View, claims: Iterable[VolumeClaim]) -> list[VolumeClaim]:
    """Leave out the claims of removed services. They are pruned when a new claim is made, which bounds their number."""
    present = {name for name in {each.service for each in claims} if view.find(Service, BY_NAME, name)}
    return [each for each in claims if each.service in present]
