"""Records *rewinds*: a slot has got older data, or none, in place of what its clients have seen.

That is stored in the transaction that makes it so, whichever command or timer is the cause. The orchestrator then
restarts the service's dependents (`manager.orchestrator.dependents`).
"""

from collections.abc import Iterable

from msgspec.structs import replace

from covey.derived.lost_data import is_scaled_away
from covey.model.objects import DataRewind, Node, Revision, Service, Task, VolumeClaim, VolumeLocation
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import local_mounts, volume_name
from manager.store.draft import Draft
from manager.store.view import BY_NAME, BY_SERVICE, BY_VOLUME, View


def note_rewind(draft: Draft, service_id: str, slot: int) -> None:
    """Record that the data of a slot has gone back. Jobs and single containers have no clients."""
    if (service := draft.get(Service, service_id)) is None or is_scaled_away(draft, service, slot):
        return
    spec, rewind = stable_revision(draft, service).spec, service.rewind or DataRewind()
    if not (spec.mode.kind.job or spec.one_off or slot in rewind.slots):
        draft.put(replace(service, rewind=replace(rewind, slots=(*rewind.slots, slot))))


def note_rewound_claims(draft: Draft, copy: VolumeLocation, claims: Iterable[VolumeClaim]) -> None:
    """Record it for the slots that have these claims to a copy. Some may claim a volume that they no longer mount."""
    node = draft.get(Node, copy.node_id) or Node()
    for claim in claims:
        for service in draft.find(Service, BY_NAME, claim.service):
            spec, task = stable_revision(draft, service).spec, Task(service_id=service.id, slot=claim.slot)
            if any(volume_name(each, spec, task, node) == copy.name for each in local_mounts(spec)):
                note_rewind(draft, service.id, claim.slot)


def note_rewound_copy(draft: Draft, copy: VolumeLocation) -> None:
    """Record that the files of a copy were replaced or removed. Global services have no claims, and only slot 0."""
    note_rewound_claims(draft, copy, copy.claims)
    for service in writers_of(draft, copy.name):
        is_global = stable_revision(draft, service).spec.mode.kind.everywhere
        if is_global and any(
            each.node_id == copy.node_id for each in draft.find(Task, BY_SERVICE, service.id)
        ):
            note_rewind(draft, service.id, 0)


def writers_of(view: View, volume: str) -> list[Service]:
    """List the services that write to a volume, and name it without a template."""
    ids = dict.fromkeys(each.service_id for each in view.find(Revision, BY_VOLUME, volume))
    return [
        service
        for service in filter(None, (view.get(Service, id) for id in ids))
        if any(
            e.source == volume and not e.read_only for e in local_mounts(stable_revision(view, service).spec)
        )
    ]
