"""Keeps the bindings of a service in line with its spec. Nothing here changes which volume a slot has."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from covey.derived.bindings import bound_slots, is_separate, is_split, may_name, placed, uses_own_node
from covey.derived.related import Related
from covey.model.binding_owners import CLUSTER, is_of_node, owning_service, owning_slot, slot_owner
from covey.model.objects import Binding, BindingUser, Revision, Service, Task, Volume, binding_id
from covey.model.specs import ServiceSpec
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import depends_on_node, is_folder, local_mounts
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE

from . import records
from .homes import Indexed
from .upgrade import is_migrated


def align_bindings(draft: Draft, service: Service) -> None:
    """Give the slots of a `separate` or split service bindings of their own, or merge those that name one volume."""
    bindings = [each for each in draft.find(Binding, BY_SERVICE, service.name) if not is_folder(each.name)]
    spec, view = stable_revision(draft, service).spec, Indexed(draft)
    if not bindings or uses_own_node(spec) or spec.mode.kind.job or not is_migrated(draft):
        return
    by_name, mounts = defaultdict[str, list[Binding]](list), local_mounts(spec)
    for each in bindings:
        if any(may_name(mount, each.name) and not depends_on_node(mount) for mount in mounts):
            by_name[each.name] += [each] if owning_service(each) == spec.name or each.owner == CLUSTER else []
    has_own_volumes = is_separate(spec) or is_split(view, spec)
    for found in filter(None, by_name.values()):
        if has_own_volumes:
            _separate(draft, view, service, found)
        else:
            _merge(draft, spec, [each for each in found if each.owner != CLUSTER])


def _separate(draft: Draft, view: Related, service: Service, bindings: Sequence[Binding]) -> None:
    """Bind the slots that have had the service's volume, or else the first, to that volume."""
    for shared in (each for each in bindings if owning_slot(each) is None):
        slots = list(bound_slots(view, shared))
        own = [each for each in slots if each.service.id == service.id]
        volume = draft.get(Volume, shared.volume_id)
        if volume is None or not any(each.writes for each in own):
            continue
        assigned = {each.slot for each in view.tasks_of(service.id) if each.node_id}
        users = tuple(each for each in shared.users if each.service == service.name)
        for slot in [each.slot for each in own if each.slot in assigned] or [own[0].slot]:
            made = records.bind(draft, slot_owner(service.name, slot), volume)
            draft.put(replace(shared, id=made.id, meta=made.meta, owner=made.owner, users=users))
        if shared.owner == CLUSTER and any(each.writes and each.service.id != service.id for each in slots):
            draft.put(replace(shared, users=tuple(each for each in shared.users if each not in users)))
        else:
            records.unbind(draft, shared)


def _merge(draft: Draft, spec: ServiceSpec, own: Sequence[Binding]) -> None:
    """Replace a service's own bindings of one name by the cluster's, or else by one of the service."""
    volume = draft.get(Volume, own[0].volume_id) if len({each.volume_id for each in own}) == 1 else None
    if volume is None:
        return
    cluster = draft.get(Binding, binding_id(CLUSTER, volume.name))
    has_slots = any(owning_slot(each) is not None for each in own)
    owner = CLUSTER if (has_slots if cluster is None else cluster.volume_id == volume.id) else spec.name
    if owner != CLUSTER and not has_slots:
        return
    merged = records.bind(draft, owner, volume)
    for each in (each for each in own if each.id != merged.id):
        merged = replace(
            merged,
            users=tuple(dict.fromkeys((*merged.users, *each.users))),
            replaced_id=merged.replaced_id or each.replaced_id,
            addresses=merged.addresses or each.addresses,
        )
        records.unbind(draft, each)
    draft.put(merged)


def note_dropped_mounts(draft: Draft, service: Service, tasks: Iterable[Task]) -> None:
    """Empty the targets of the mounts that neither the spec of a service has, nor any of its live `tasks`."""
    if not (bindings := draft.find(Binding, BY_SERVICE, service.name)) or not is_migrated(draft):
        return
    revisions = (draft.get(Revision, id) for id in {each.revision_id for each in placed(tasks)})
    specs = (stable_revision(draft, service).spec, *(each.spec for each in revisions if each is not None))
    mounts = [each for spec in specs for each in spec.task.container.mounts]
    for binding in bindings:
        in_scope = is_of_node(binding) == uses_own_node(specs[0])
        targets = {each.target for each in mounts if in_scope and may_name(each, binding.name)}
        users = (
            each if each.service != service.name or each.target in targets else BindingUser(service.name)
            for each in binding.users
        )
        if (kept := tuple(dict.fromkeys(users))) != binding.users:
            draft.put(replace(binding, users=kept))


def slots_with_data(view: Related, service: Service) -> list[int]:
    """List the numbers of a service's slots that have a written volume of their own, the lowest first."""
    own = (each for each in view.bindings_of(service.name) if owning_service(each) == service.name)
    volumes = ((owning_slot(each), view.get(Volume, each.volume_id)) for each in own)
    return sorted({slot for slot, volume in volumes if slot is not None and volume and volume.is_written})
