"""Keeps `Service.lost_data`: which backups have the data that a slot has left on a lost node.

The claims and series that say so are deleted as soon as the slot goes on elsewhere, or the node is removed.
"""

from collections.abc import Collection, Iterable, Sequence

from msgspec.structs import replace

from covey.derived.lost_data import is_member, is_restored, loss_of
from covey.model.objects import Node, Service, VolumeLocation
from covey.model.updates.stable_revision import stable_revision
from manager.store.draft import Draft
from manager.store.view import BY_NAME


def note_loss(draft: Draft, service_id: str, slot: int, node: Node, copies: Sequence[VolumeLocation]) -> None:
    """Record that a slot goes on without its copies on a lost node, if they have backups that are not restored yet."""
    service = draft.get(Service, service_id)
    if service is None or is_member(stable_revision(draft, service).spec):
        return
    loss = loss_of(
        draft, node, slot, [each for each in copies if not is_restored(draft, service, slot, each)]
    )
    if loss.volumes:
        same = (each for each in service.lost_data if (each.slot, each.node_id) == (slot, node.id))
        loss = replace(loss, is_accepted=any(each.volumes and each.is_accepted for each in same))
        # Entries that are dealt with stay only until their slot's next loss, which bounds their number.
        kept = (
            each
            for each in service.lost_data
            if each.slot != slot or (each.volumes and not each.is_accepted and each.node_id != node.id)
        )
        draft.put(replace(service, lost_data=(*kept, loss)))


def accept_loss(
    draft: Draft, service_id: str, slot: int, node: Node, copies: Sequence[VolumeLocation]
) -> None:
    """Record that a user has chosen to let a slot go on without its copies on a lost node."""
    if draft.get(Node, node.id) is not None:  # the removal of a node has noted it
        note_loss(draft, service_id, slot, node, copies)
    if service := draft.get(Service, service_id):
        entries = (
            replace(each, is_accepted=True) if (each.slot, each.node_id) == (slot, node.id) else each
            for each in service.lost_data
        )
        draft.put(replace(service, lost_data=tuple(entries)))


def note_recovered(
    draft: Draft, service: Service, place: str, volumes: Collection[str], series: Collection[str]
) -> None:
    """Record that a slot has a restored backup of these `series`. So have the other slots that shared its volumes."""
    nodes = {each.node_id for each in service.lost_data if str(each.slot) == place and each.volumes}
    for other in [each for each in draft.all(Service) if each.lost_data]:
        entries = list(other.lost_data)
        for number, each in enumerate(entries):
            if other.id == service.id and str(each.slot) == place:
                entries[number] = replace(each, volumes=())
            elif each.node_id in nodes or not {*each.series}.isdisjoint(series):
                entries[number] = replace(each, volumes=tuple(e for e in each.volumes if e not in volumes))
        draft.put(replace(other, lost_data=tuple(entries)))


def note_chosen(draft: Draft, copy: VolumeLocation) -> None:
    """Record that a user has chosen or restored the files of a copy, so that its slots no longer lack that volume.

    A slot whose dump is yet to be loaded still does.
    """
    for claim in copy.claims:
        for service in draft.find(Service, BY_NAME, claim.service):
            if service.lost_data and str(claim.slot) not in service.unloaded:
                entries = (
                    replace(each, volumes=tuple(name for name in each.volumes if name != copy.name))
                    if each.slot == claim.slot
                    else each
                    for each in service.lost_data
                )
                draft.put(replace(service, lost_data=tuple(entries)))


def note_node_returned(draft: Draft, node_id: str, copies: Iterable[VolumeLocation]) -> None:
    """Forget the losses of a node that reports its `copies` again. They are newer than any backup of them."""
    names = {claim.service for copy in copies for claim in (*copy.claims, *copy.former_claims)}
    for service in (each for name in sorted(names) for each in draft.find(Service, BY_NAME, name)):
        if (kept := tuple(e for e in service.lost_data if e.node_id != node_id)) != service.lost_data:
            draft.put(replace(service, lost_data=kept))
