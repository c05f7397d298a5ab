"""Records *rewinds*: a slot has got older data, or none, in place of what its clients have seen.

That is stored in the transaction that makes it so, whichever command or timer is the cause. The orchestrator then
restarts the service's dependents (`manager.orchestrator.dependents`).

`--no-restart` is stored before the change, because a node's report cannot carry it, and the rewind uses it up. If the
command is killed before it has changed anything, the flag may still apply to a later start after a data wait.
"""

from msgspec.structs import replace

from covey.derived.bindings import slots_of, written_mounts
from covey.model.objects import DataRewind, Node, Revision, Service, Task, Volume
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import local_mounts
from manager.store.draft import Draft
from manager.store.view import BY_VOLUME, View


def note_rewind(draft: Draft, service_id: str, slot: int) -> None:
    """Record that the data of a slot has gone back. Jobs and single containers have no clients."""
    if (service := draft.get(Service, service_id)) is None:
        return
    spec, rewind = stable_revision(draft, service).spec, service.rewind or DataRewind()
    if not (spec.mode.kind.job or spec.one_off or slot in rewind.slots):
        draft.put(replace(service, rewind=replace(rewind, slots=(*rewind.slots, slot))))


def note_rewound(draft: Draft, volume: Volume) -> None:
    """Record it for all slots that write to a volume, whose files were replaced or removed."""
    node = draft.get(Node, volume.home) or Node()
    for service, slot in list(slots_of(draft, volume)):
        task = Task(service_id=service.id, slot=slot)
        if written_mounts(stable_revision(draft, service).spec, task, node, volume.name):
            note_rewind(draft, service.id, slot)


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
