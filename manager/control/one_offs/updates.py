"""Changes a one-off task in a draft, without a new task: its name, networks, restart policy and limits.

Its revisions, one for each start, are changed in place. The allocator and its agent follow that, and nothing restarts.
"""

from msgspec.structs import replace

from covey.errors import Conflict, FailedPrecondition, InvalidArgument
from covey.model.binding_owners import owning_service
from covey.model.networks import predefined
from covey.model.objects import Binding, Revision, Task, Volume
from covey.model.one_offs import is_over, starts_once
from covey.model.specs import ServiceSpec
from manager.allocator.address_claims import claim_addresses
from manager.control.services.changes import check_no_container_named, with_networks, with_wording
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE
from manager.volumes import records
from manager.volumes.upgrade import require_migrated

from .changes import get_one_off, mark_handled


def changed_spec(spec: ServiceSpec, wanted: ServiceSpec) -> ServiceSpec:
    """Return `spec` with the changes of `wanted`. Raises `InvalidArgument` if that has others than are possible."""
    task = replace(
        spec.task,
        networks=wanted.task.networks,
        restart=wanted.task.restart,
        resources=replace(spec.task.resources, limits=wanted.task.resources.limits),
    )
    changed = replace(spec, name=wanted.name, task=task)
    # Callers cannot read the credentials.
    container = replace(wanted.task.container, registry_auth=task.container.registry_auth)
    if changed != replace(wanted, task=replace(wanted.task, container=container)):
        raise InvalidArgument(
            f"only the name, networks, restart policy and limits of {spec.name} can change; for other settings, "
            "remove it and run it again"
        )
    return changed


def change(draft: Draft, service_id: str, version: int, wanted: ServiceSpec, wording: str = "") -> None:
    """Give a one-off task a validated spec. Raises `Conflict` unless its revision still has this `version`."""
    service, revision = get_one_off(draft, service_id)
    if revision.meta.version != version:
        raise Conflict(f"{service.name} was changed by somebody else in the meantime; repeat the command")
    before, tasks = revision.spec, draft.find(Task, BY_SERVICE, service.id)
    spec = with_networks(draft, changed_spec(before, wanted))
    check_no_container_named(draft, spec.name, service.id)
    kinds = {predefined.kind_of(each.task.networks) for each in (before, spec)}
    if predefined.HOST in kinds and len(kinds) > 1:
        raise InvalidArgument(
            f"{service.name} cannot join or leave the network host; run it again with another --network"
        )
    if (
        starts_once(before)
        and not starts_once(spec)
        and any(t.silence and not t.status.state.terminal for t in tasks)
    ):
        raise FailedPrecondition(
            f"the node of {service.name} is down, so a restart policy could run it twice; try "
            "again when the node is back"
        )
    for each in draft.find(Revision, BY_SERVICE, service.id):
        if each.id == revision.id or any(task.revision_id == each.id for task in tasks):
            draft.put(with_wording(replace(each, spec=spec), wording))
    # A new policy must not start what has ended, and a plan that still goes by the old one must be refused.
    ended = service.ended or is_over(service, before, tasks)
    if not (ended or service.unstarted):
        claim_addresses(draft, replace(spec, name=service.name), before)
    draft.touch(replace(service, name=spec.name, ended=ended))
    mark_handled(draft, tasks if ended else ())
    if spec.name != service.name:
        _rename_bindings(draft, service.name, spec.name)


def _rename_bindings(draft: Draft, old: str, new: str) -> None:
    """Bindings know a container by its name."""
    for binding in draft.find(Binding, BY_SERVICE, old):
        require_migrated(draft, "renaming a container that has a volume")
        users = (replace(each, service=new) if each.service == old else each for each in binding.users)
        renamed = replace(binding, users=tuple(dict.fromkeys(users)))
        if owning_service(binding) == old and (volume := draft.get(Volume, binding.volume_id)) is not None:
            own = records.bind(draft, new + binding.owner.removeprefix(old), volume)
            records.unbind(draft, binding)
            renamed = replace(renamed, id=own.id, meta=own.meta, owner=own.owner)
        draft.put(renamed)
