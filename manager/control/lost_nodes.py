"""Finds what a recovery is for: the lost node that people mean, and the slots that had data on it."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from covey.derived.known_copies import down_at_ns
from covey.derived.lost_data import data_on, is_restored, loss_of, services_needing
from covey.errors import FailedPrecondition, NotFound
from covey.model.missing_data import awaited_data
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import LostData, Node, Service, Task, VolumeLocation
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_sharing import SHARED
from manager.store.lookup import find_node, find_service
from manager.store.view import BY_NAME, BY_NODE, BY_SERVICE, View
from manager.volumes import copies


class LostSlot(NamedTuple):
    """A slot that lacks data. `waiting` are the copies that it claims on the lost node; none if it has gone on."""

    service: Service
    spec: ServiceSpec
    loss: LostData
    waiting: Sequence[VolumeLocation] = ()

    @property
    def name(self) -> str:
        """The name of the slot."""
        return f"{self.service.name}.{self.loss.slot}"

    @property
    def volumes(self) -> set[str]:
        """The names of the volumes that it lacks."""
        return {*self.loss.volumes, *(each.name for each in self.waiting)}

    @property
    def start_empty(self) -> str:
        """The command that lets it go on without its data."""
        is_shared = self.spec.task.placement.volume_sharing == SHARED  # its replicas go together
        return f"covey service start --empty {self.service.name if is_shared else self.name}"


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


def find_lost_node(view: View, text: str) -> LostNode:
    """Find the node that people mean, or refuse one that is up. Its replacement may have the same name."""
    down = [each for each in view.find(Node, BY_NAME, text) if each.status.state is NodeState.DOWN]
    losses = (each for service in view.all(Service) for each in service.lost_data)
    meant = (each for each in losses if text.casefold() in (each.node_id, each.node_name.casefold()))
    if not down and (removed := {each.node_id for each in meant if view.get(Node, each.node_id) is None}):
        return LostNode(text, removed)
    try:
        node = down[0] if len(down) == 1 else find_node(view, text)
    except NotFound:
        raise NotFound(
            f"there is no node {text!r}, and no backups are known of data on a removed node of that name; "
            "`covey node ls` lists the nodes, and `covey backup ls` all backups"
        ) from None
    name = NodeNames(view.all(Node)).typed(node.id)
    if node.status.state is not NodeState.DOWN:
        lacking = (e for e in view.find(VolumeLocation, BY_NODE, node.id) if e.lost or e.gone_back)
        if services := sorted({claim.service for each in lacking for claim in each.claims}):
            commands = "; ".join(f"covey service recover {each}" for each in services)
            raise FailedPrecondition(f"node {name} is not down, but lacks data; to get that back: {commands}")
        raise FailedPrecondition(
            f"node {name} is not down, and its data is newer than any copy; if it has just failed, wait until "
            f"`covey node ls` says Down. To retire it: covey node update --availability drain --move-volumes {name}"
        )
    if node.status.keeps_tasks:
        raise FailedPrecondition(
            f"most workers stopped responding at once, so {name} keeps its tasks for now; check the network, and try "
            "again when `covey cluster status` no longer says so, in a few minutes"
        )
    return LostNode(name, {node.id}, node)


def find_lost_service(view: View, text: str) -> LostNode:
    """Find the node that has lost the data of a service, or refuse a service that has it. It may have been removed."""
    is_removed = view.find(VolumeLocation, BY_SERVICE, text) and not view.find(Service, BY_NAME, text)
    service = Service(name=text) if is_removed else _writer_for(view, find_service(view, text))
    names = NodeNames(view.all(Node))
    claimed = {
        each.node_id: each
        for each in sorted(
            view.find(VolumeLocation, BY_SERVICE, service.name), key=lambda e: e.lost or e.gone_back
        )
    }
    nodes = [find_node(view, id) for id in claimed]
    lacking = {
        e.id
        for e in nodes
        if e.status.state is NodeState.DOWN or claimed[e.id].lost or claimed[e.id].gone_back
    }
    ids = sorted(lacking or {each.node_id for each in service.lost_data if each.volumes})
    if len(ids) > 1:
        raise FailedPrecondition(
            f"service {service.name} had data on {len(ids)} lost nodes; for each, run `covey node recover NODE`"
        )
    if not nodes and not ids:
        raise FailedPrecondition(
            f"service {service.name} has written to no volume; `covey volume ls` shows whose they are"
        )
    if not ids:
        raise FailedPrecondition(
            f"the data of service {service.name} is on node {listed([names.shown(e.id) for e in nodes])}, which is not "
            "down; if it has just failed, wait until `covey node ls` says Down. To leave it without a loss: "
            "covey volume move VOLUME --to NODE"
        )
    node = view.get(Node, ids[0])
    if node is not None and node.status.state is NodeState.READY and lacking:
        return LostNode(names.typed(node.id), ids, node, service.name)
    lost = find_lost_node(view, ids[0])
    removed = (each.node_name for each in service.lost_data if node is None and each.node_id == ids[0])
    return lost._replace(name=next(removed, lost.name), service=service.name)


def _writer_for(view: View, service: Service) -> Service:
    """Return the service whose volume a mere reader waits for; any other service stands for itself."""
    if not view.find(VolumeLocation, BY_SERVICE, service.name):
        for missing in filter(None, map(awaited_data, view.find(Task, BY_SERVICE, service.id))):
            copy = copies.get_or_new(view, missing.node_id, missing.volume)
            if writers := services_needing(view, copy):
                return find_service(view, writers[0])
    return service


def lost_slots(view: View, lost: LostNode) -> list[LostSlot]:
    """List the slots that wait for a node, and those that have left data with backups there."""
    found = dict[tuple[str, int], LostSlot]()
    for service in (each for each in view.all(Service) if each.lost_data and not each.pending_delete):
        for loss in (each for each in service.lost_data if each.node_id in lost.ids and each.volumes):
            found[service.name, loss.slot] = LostSlot(service, stable_revision(view, service).spec, loss)
    if (node := lost.node) is not None:
        for service, slot, claimed in data_on(view, node.id):
            if not all(is_restored(view, service, slot, each) for each in claimed):
                loss, earlier = loss_of(view, node, slot, claimed), found.get((service.name, slot))
                loss = loss if loss.series or earlier is None else earlier.loss
                found[service.name, slot] = LostSlot(
                    service, stable_revision(view, service).spec, loss, claimed
                )
    slots = [found[key] for key in sorted(found)]
    own = {name for each in slots if each.service.name == lost.service for name in each.volumes}
    return [each for each in slots if not lost.service or not own.isdisjoint(each.volumes)]
