"""Checks a draft, and records which files its services leave."""

from collections.abc import Collection, Iterable, Iterator, Sequence

from msgspec.structs import replace

from covey.derived.lost_data import data_on
from covey.model.objects import MountedStorage, Node, Revision, Service, Task, VolumeLocation, VolumeMove
from covey.model.risks import Risk
from covey.model.states import NodeState
from covey.model.storage import storage_at
from covey.model.updates.stable_revision import current_revision
from manager.store.draft import Draft
from manager.store.lookup import name_of_service
from manager.store.view import BY_NAME, BY_NODE, BY_SERVICE, View
from manager.volumes.lost_data import accept_loss

from .better_copies import empty_start_risks, gone_back_risks, removed_node_risks
from .data_directories import directory_risks
from .forecast import Forecast, compared, sides
from .old_copies import old_copy_risks
from .replicas import replica_risks
from .risks import warn_or_refuse
from .servers import server_risks
from .slot_files import slot_risks

LEFT_FILES_MAX = 16  # the newest ones are kept, for each service


def check_change(
    draft: Draft,
    *,
    accepted: bool,
    plan: bool = False,
    named: Collection[str] = (),
    others: Sequence[str] = (),
) -> list[str]:
    """Return the warnings for all that a draft does to data, or refuse it. Call it last in a request's transaction.

    A `plan` is not refused. Neither is one that is `accepted`, and what it leaves is no problem
    afterwards. It also accepts what the services that it has `named` have left before.

    `others` are the texts of its further risks, so that one refusal names all.
    """
    risks = find_risks(draft)
    texts = [*others, *(each.text for each in risks)]
    warnings = warn_or_refuse(draft, texts, accepted=accepted, plan=plan)
    if accepted:
        _accept_losses(draft, risks)
    settled = set(named if accepted else ())
    for name in sorted(settled.union(each.service for each in risks if each.left is not None)):
        own = [each for each in risks if each.service == name]
        _record_left_files(draft, name, () if accepted else own, forgets_earlier=name in settled)
    return warnings


def find_risks(draft: Draft) -> list[Risk]:
    """List what a draft does to data, compared with its base."""
    risks = list[Risk]()
    for service in _concerned(draft):
        without, forecast = compared(draft.base, draft, service)
        of_slots = list(slot_risks(draft.base, without, forecast))
        of_slots += list(old_copy_risks(draft.base, without, forecast, of_slots))
        of_slots += list(empty_start_risks(draft.base, draft, service, of_slots))
        risks += [*of_slots, *gone_back_risks(draft.base, draft, service)]
        risks += directory_risks(draft.base, draft, service, {each.path for each in of_slots})
        risks += _risks_of_replicas(draft.base, sides(without, forecast), {each.path for each in of_slots})
    return [*risks, *removed_node_risks(draft, risks)]


def _risks_of_replicas(
    before: View, pairs: Iterable[tuple[Forecast | None, Forecast]], reported: set[str]
) -> list[Risk]:
    """List the risks of a service's number of replicas. One that both sides of a trial have is listed once."""
    risks = list[Risk]()
    for without, forecast in pairs:
        known = {(each.kind, each.path) for each in risks}
        found = (*server_risks(without, forecast, reported), *replica_risks(before, without, forecast))
        risks += (each for each in found if (each.kind, each.path) not in known)
    return risks


def _concerned(draft: Draft) -> list[Service]:
    """List the services with mounts that the draft changes or starts, or that use a node that it changes.

    The move of a volume concerns those of its node that may use it: the tasks that go with it leave their folders.
    """
    ids = set[str]()
    for change in draft.changes():
        match change.before, change.after:
            case (_, Revision(service_id=id)) | (Service(stopped=True), Service(stopped=False, id=id)):
                ids.add(id)
            case (Service(pending_delete=False), Service(pending_delete=True, name=name)):
                ids.update(_sharing_with(draft, name))
            case (Node(id=id), _):
                ids.update(_on_node(draft.base, id))
            case (VolumeLocation(move=None), VolumeLocation(move=VolumeMove()) as copy):
                ids.update(id for id in {*_on_node(draft.base, copy.node_id)} if _may_use(draft, id, copy))
            case _:
                pass
    services = (each for id in ids if (each := draft.get(Service, id)) and not each.pending_delete)
    return sorted((each for each in services if _may_have_data(draft, each)), key=lambda each: each.name)


def _sharing_with(view: View, name: str) -> Iterator[str]:
    """Yield the services that claim a copy together with this one, which may have kept their replicas together."""
    names = {claim.service for copy in view.find(VolumeLocation, BY_SERVICE, name) for claim in copy.claims}
    yield from (service.id for each in names for service in view.find(Service, BY_NAME, each))


def _on_node(view: View, node_id: str) -> Iterator[str]:
    yield from (task.service_id for task in view.find(Task, BY_NODE, node_id))
    names = {claim.service for copy in view.find(VolumeLocation, BY_NODE, node_id) for claim in copy.claims}
    yield from (service.id for name in names for service in view.find(Service, BY_NAME, name))


def _may_use(view: View, service_id: str, copy: VolumeLocation) -> bool:
    """Tell whether a service claims a copy, or has a mount with its name or with a template."""
    revisions = view.find(Revision, BY_SERVICE, service_id)
    sources = (mount.source for each in revisions for mount in each.spec.task.container.mounts)
    is_claimed = any(claim.service == name_of_service(view, service_id) for claim in copy.claims)
    return is_claimed or any(each == copy.name or "{{" in each for each in sources)


def _may_have_data(draft: Draft, service: Service) -> bool:
    if current_revision(draft, service).spec.one_off is not None:
        return False
    has_mounts = any(each.spec.task.container.mounts for each in draft.find(Revision, BY_SERVICE, service.id))
    return has_mounts or bool(draft.find(VolumeLocation, BY_SERVICE, service.name))


def _accept_losses(draft: Draft, risks: Sequence[Risk]) -> None:
    """Accept the loss of the slots that leave a lost node by this change, which the scheduler may record only later."""
    leaving = {(each.service, slot) for each in risks if each.left is None for slot in each.slots}
    for node in draft.base.all(Node) if leaving else ():
        is_lost = node.status.state is NodeState.DOWN or draft.get(Node, node.id) is None
        for service, slot, copies in data_on(draft.base, node.id) if is_lost else ():
            if (service.name, slot) in leaving:
                accept_loss(draft, service.id, slot, node, copies)


def _record_left_files(draft: Draft, name: str, risks: Sequence[Risk], *, forgets_earlier: bool) -> None:
    """Add the files that a service no longer mounts. A return to files that it had left only removes their entry."""
    for service in draft.find(Service, BY_NAME, name):
        spec = current_revision(draft, service).spec
        kept = [each for each in service.left_files if storage_at(spec, each.path) != each.storage]
        returned = {each.path for each in service.left_files if each not in kept}
        new = (
            MountedStorage(each.path, each.left) for each in risks if each.left and each.path not in returned
        )
        left = tuple(dict.fromkeys((*(() if forgets_earlier else kept), *new)))[-LEFT_FILES_MAX:]
        lost = tuple(
            replace(each, is_accepted=each.is_accepted or forgets_earlier) for each in service.lost_data
        )
        draft.put(replace(service, left_files=left, lost_data=lost))
