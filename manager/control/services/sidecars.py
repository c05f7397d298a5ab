"""Checks that sidecars and their owners fit together, and says what people should know of them. Pure."""

from collections.abc import Container

from msgspec.structs import replace

from covey.errors import FailedPrecondition, NotFound
from covey.model.names import container_id, listed, place_name
from covey.model.objects import Revision, Task
from covey.model.placement.sidecars import dns_fault, left_network_text, owner_fault, with_owner
from covey.model.specs import JoinedTask, ServiceSpec
from covey.model.states import TaskState
from covey.model.updates.stable_revision import current_revision
from manager.scheduler.sidecars import owner_service, owner_tasks, sidecar_services
from manager.store.draft import Draft
from manager.store.lookup import find_service
from manager.store.view import View

_DNS = "--dns-add or `dns:`"


def check_pair(draft: Draft, spec: ServiceSpec, before: ServiceSpec | None, together: Container[str]) -> None:
    """Refuse a service that does not fit its owner or its sidecars. Those that change `together` are left out."""
    sidecars = [each.name for each in sidecar_services(draft, spec.name) if each.name not in together]
    if sidecars and (fault := owner_fault(spec, "it then")):
        raise FailedPrecondition(f"{spec.name} shares its network with {listed(sidecars)}, and {fault}")
    had_leak = before is not None and dns_fault(before, spec.name, _DNS)  # from an earlier release
    if sidecars and not had_leak and (fault := dns_fault(spec, spec.name, _DNS)):
        raise FailedPrecondition(fault)
    name = spec.task.network_of
    if (
        not name
        or name in together
        or spec.one_off is not None
        or (before and before.task.network_of == name)
    ):
        return
    if (owner := owner_service(draft, spec)) is None:
        raise NotFound(f"network-of: there is no service {name!r}; create it first, or correct the name")
    of_owner = current_revision(draft, owner).spec
    if fault := owner_fault(of_owner, name) or dns_fault(of_owner, name, _DNS):
        raise FailedPrecondition(f"network-of: {fault}")
    draft.require(owner)  # so that it cannot change at the same time


def with_joined_task(view: View, spec: ServiceSpec) -> ServiceSpec:
    """Return the spec of a new one-off task with the task that its `network_of` names: by its id, or by its service."""
    one_off, name = spec.one_off, spec.task.network_of
    if one_off is None or not name:
        return replace(spec, one_off=one_off and replace(one_off, joined=None))
    if (task := view.get(Task, name)) is None:
        task = require_owner(
            view, replace(spec, one_off=replace(one_off, joined=JoinedTask(find_service(view, name).id)))
        )
    revision = view.get(Revision, task.revision_id)
    assert revision is not None, "a revision is kept as long as something refers to it"
    joined = JoinedTask(task.service_id, place_name(revision.spec.mode.kind, task), task.id)
    spec = with_owner(
        replace(spec, one_off=replace(one_off, joined=joined)), container_id(revision.spec, task)
    )
    if require_owner(view, spec).id != task.id:
        raise FailedPrecondition(
            f"cannot join the network of task {task.id}, which is stopping or has stopped; "
            f"`covey service ps {revision.spec.name}` lists those that run"
        )
    return spec


def require_owner(view: View, spec: ServiceSpec, desired: TaskState = TaskState.READY) -> Task:
    """Return the task that a one-off task would join now. It must have a node, and at least this `desired` state."""
    if (owner := owner_service(view, spec)) is None:
        raise FailedPrecondition(
            f"cannot join the network of container {spec.task.network_of}, which has been removed; remove {spec.name}, "
            "and run it again"
        )
    for task in owner_tasks(view, spec)[:1]:
        if task.status.state >= TaskState.ASSIGNED and task.desired_state >= desired:
            return task
    raise FailedPrecondition(
        f"cannot join the network of {owner.name}, which is not running; start that first"
    )


def sidecar_warnings(view: View, spec: ServiceSpec, before: ServiceSpec | None) -> list[str]:
    """Warn of traffic that does not take an owner's tunnel. Only pairs that an earlier release made can lack `dns`."""
    if spec.one_off is not None:
        return []
    if (owner := owner_service(view, spec)) is not None:
        leak = dns_fault(current_revision(view, owner).spec, owner.name, _DNS)
    else:
        leak = dns_fault(spec, spec.name, _DNS) if sidecar_services(view, spec.name) else ""
    return [text for text in (left_network_text(spec, before), leak) if text]


def sidecar_note(view: View, spec: ServiceSpec) -> str:
    """Say with which other services the task of a service is placed; empty if with none."""
    if spec.task.network_of:
        owner = owner_service(view, spec)
        return (
            f"it runs in the network of {owner.name if owner else spec.task.network_of}, and "
            "only while that service is running"
        )
    names = listed([each.name for each in sidecar_services(view, spec.name)])
    return (
        names
        and f"its node must also satisfy the constraints, reservations and data of its sidecars: {names}"
    )
