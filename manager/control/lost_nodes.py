"""Finds what a recovery is for: the lost node that people mean, and the slots that had data on it."""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from covey.derived.doubts import unheard_nodes
from covey.derived.known_copies import down_at_ns
from covey.derived.lost_data import (
    VolumeBackups,
    backups_of,
    data_on,
    is_lost_node,
    is_member,
    left_by,
    services_needing,
    volumes_of_slot,
    writing_slots,
)
from covey.errors import FailedPrecondition, NotFound
from covey.model.binding_owners import is_of_node
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import Advice, Binding, Node, Service, Volume
from covey.model.specs import ServiceSpec
from covey.model.states import AdviceKind, NodeState, VolumeFault, VolumeState
from covey.model.updates.stable_revision import stable_revision
from covey.wording.advice import advice_command
from manager.store.lookup import find_node, find_service
from manager.store.view import BY_NAME, BY_NODE, BY_SERVICE, BY_STATE, View
from manager.volumes.restores import is_restoring


class LostSlot(NamedTuple):
    """A slot that lacks the data of some `volumes`. It `waits` for them, or has gone on with others."""

    service: Service
    spec: ServiceSpec
    number: int
    volumes: Sequence[Volume]
    backups: VolumeBackups
    waits: bool

    @property
    def name(self) -> str:
        """The name of the slot."""
        return f"{self.service.name}.{self.number}"


class LostNode(NamedTuple):
    """A node that is down. For a removed one, `node` is None, and `ids` are of all removed nodes with that name.

    With a `service`, only its data counts. The node may then be up, and have lost a volume.
    """

    name: str
    ids: Collection[str]
    node: Node | None = None
    service: str = ""

    @property
    def down_at_ns(self) -> int:
        """When the node was marked as down; 0 if it is up or removed."""
        return down_at_ns(self.node)

    @property
    def is_gone(self) -> bool:
        """Whether it is down or removed."""
        return self.node is None or self.node.status.state is NodeState.DOWN


def find_lost_node(view: View, text: str) -> LostNode:
    """Find the node that people mean, or refuse one that is up. Its replacement may have the same name."""
    down = [each for each in view.find(Node, BY_NAME, text) if each.status.state is NodeState.DOWN]
    gone = (each for each in view.all(Volume) if each.fault is VolumeFault.NODE_REMOVED)
    removed = {
        each.home: each.home_name
        for each in gone
        if text.casefold() in (each.home, each.home_name.casefold())
    }
    if removed and not down:
        return LostNode(removed.get(text) or text, set(removed))
    try:
        node = down[0] if len(down) == 1 else find_node(view, text)
    except NotFound:
        raise NotFound(
            f"there is no node {text!r}, and no data is missing from a removed node of that name; "
            "`covey node ls` lists the nodes, and `covey backup ls` all backups"
        ) from None
    name = NodeNames(view.all(Node)).typed(node.id)
    if node.status.state is not NodeState.DOWN:
        if node.id in unheard_nodes(view):
            raise FailedPrecondition(
                f"node {name} has not reported since the cluster was recovered, but does not count as down yet; "
                "wait until `covey node ls` says Down, and run this again"
            )
        lacking = (each for each in view.find(Volume, BY_NODE, node.id) if each.fault)
        if services := sorted({name for each in lacking for name in services_needing(view, each)}):
            recoveries = (Advice(AdviceKind.RECOVER, each) for each in services)
            commands = "; ".join(advice_command(each, NodeNames(())) for each in recoveries)
            raise FailedPrecondition(f"node {name} is not down, but lacks data; to get that back: {commands}")
        raise FailedPrecondition(
            f"node {name} is not down, and its data is newer than any copy; if it has just failed, wait until "
            f"`covey node ls` says Down. To retire it: covey node update --availability drain --move-volumes {name}"
        )
    return LostNode(name, {node.id}, node)


def find_lost_service(view: View, text: str) -> LostNode:
    """Find the node that has lost the data of a service, or refuse a service that has it. It may have been removed."""
    is_removed = view.find(Binding, BY_SERVICE, text) and not view.find(Service, BY_NAME, text)
    service = Service(name=text) if is_removed else find_service(view, text)
    volumes, names = _volumes_of(view, service), NodeNames(view.all(Node))
    lacking = [each for each in volumes if each.fault or is_lost_node(view, each.home)]
    if not lacking:
        left = (each for _, each in left_by(view, service) if is_lost_node(view, each.home))
        lacking = [*left, *(each for its, _, _, each in _unloaded(view) if its.id == service.id)]
    ids = sorted({each.home for each in lacking})
    if len(ids) > 1:
        raise FailedPrecondition(
            f"service {service.name} had data on {len(ids)} lost nodes; for each, run `covey node recover NODE`"
        )
    if not volumes and not ids:
        raise FailedPrecondition(
            f"service {service.name} has written to no volume; `covey volume ls` shows whose they are"
        )
    if not ids:
        raise FailedPrecondition(
            f"the data of service {service.name} is on node {listed(sorted({names.shown(e.home) for e in volumes}))}, "
            "which is not down; if it has just failed, wait until `covey node ls` says Down. To leave it without a "
            "loss: covey volume move VOLUME --to NODE"
        )
    writers = [name for each in lacking for name in services_needing(view, each)]
    name = writers[0] if writers and service.name not in writers else service.name  # it may only read them
    node = view.get(Node, ids[0])
    if node is not None and node.status.state is NodeState.READY:
        return LostNode(names.typed(node.id), ids, node, name)
    return find_lost_node(view, ids[0])._replace(service=name)


def _volumes_of(view: View, service: Service) -> list[Volume]:
    """List the volumes that the slots of a service are bound to, or were before its removal."""
    if not service.id:
        bindings = (each for each in view.find(Binding, BY_SERVICE, service.name) if not is_of_node(each))
        return list(filter(None, (view.get(Volume, each.volume_id) for each in bindings)))
    mode = stable_revision(view, service).spec.mode
    slots = () if mode.kind.everywhere else range(1, max(mode.replicas, 1) + 1)
    return [each for slot in slots for each in volumes_of_slot(view, service, slot)]


def recovered_slots(view: View) -> Iterator[tuple[Service, int, Volume, Volume]]:
    """Yield the slots whose volume has left a lost node, each with that volume and with what it has left there."""
    for left in view.find(Volume, BY_STATE, VolumeState.OLD):
        if is_lost_node(view, left.home) and (volume := view.get(Volume, left.origin)) is not None:
            yield from ((*each, volume, left) for each in writing_slots(view, volume))


def _unloaded(view: View) -> list[tuple[Service, int, Volume, Volume]]:
    """Select the `recovered_slots` whose dump is not loaded yet."""
    return [
        each for each in recovered_slots(view) if each[2].awaits_dump and str(each[1]) in each[0].unloaded
    ]


def lost_slots(view: View, lost: LostNode) -> list[LostSlot]:
    """List the slots that wait for a node, and those that have left data there."""
    found = dict[tuple[str, int], LostSlot]()

    def add(service: Service, number: int, volumes: Sequence[Volume], *, waits: bool) -> None:
        spec, known = stable_revision(view, service).spec, found.get((service.name, number))
        if known is None or not known.waits:
            volumes = [*(known.volumes if known else ()), *volumes]
            found[service.name, number] = LostSlot(
                service, spec, number, volumes, backups_of(view, volumes), waits
            )

    for id in sorted(lost.ids):
        for service, number, volumes in data_on(view, id):
            # An interrupted restore is repeated whole, also for the volumes that have arrived.
            begun = (e for e in volumes_of_slot(view, service, number) if is_restoring(e) and e.home != id)
            add(service, number, [*volumes, *begun], waits=True)
    for service, number, volume, left in _unloaded(view):
        if left.home in lost.ids:
            add(service, number, [volume], waits=False)
    for service in (each for each in view.all(Service) if not each.pending_delete):
        for number, left in left_by(view, service):
            if left.home in lost.ids and not is_member(stable_revision(view, service).spec):
                add(service, number, [left], waits=False)
    slots = [found[key] for key in sorted(found)]
    own = {volume.id for each in slots if each.service.name == lost.service for volume in each.volumes}
    return [each for each in slots if not lost.service or any(e.id in own for e in each.volumes)]


def start_empty_advice(view: View, slot: LostSlot) -> Advice:
    """Return what lets a slot go on without its data. Replicas that share a volume go together."""
    sharing = (other for each in slot.volumes for other in writing_slots(view, each))
    is_own = all(number == slot.number for service, number in sharing if service.id == slot.service.id)
    return Advice(AdviceKind.START_EMPTY, slot.service.name, str(slot.number) if is_own else "")
