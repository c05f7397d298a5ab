"""Which standbys and backups there are of the data on a node that is down or removed, and how people get them back."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from covey.model.backups import moment_text
from covey.model.chosen_backups import best_backup_ns
from covey.model.names import node_name
from covey.model.node_names import NodeNames
from covey.model.objects import BackupSeries, Cluster, LostData, Node, Service, VolumeLocation, location_id
from covey.model.specs import ServiceSpec
from covey.model.standbys import is_complete
from covey.model.states import NodeState
from covey.model.stored_objects import StoredObjects
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import has_members, is_folder


def is_member(spec: ServiceSpec) -> bool:
    """Tell whether a replica gets its data back from the others. Its old backup could harm them."""
    return has_members(spec) and spec.mode.replicas > 1


def is_scaled_away(view: StoredObjects, service: Service, slot: int) -> bool:
    """Tell whether a service has shrunk below a slot. The first slot always counts, and so do all of a job."""
    mode = stable_revision(view, service).spec.mode
    return not mode.kind.job and slot > max(mode.replicas, 1)


def data_on(view: StoredObjects, node_id: str) -> Iterator[tuple[Service, int, list[VolumeLocation]]]:
    """Yield each slot that claims data on a node, with those copies. Slots that were scaled away are left out."""
    slots = defaultdict[tuple[str, int], list[VolumeLocation]](list)
    for copy in view.all(VolumeLocation):
        if copy.node_id == node_id and (copy.used or is_folder(copy.name)):
            for claim in copy.claims:
                slots[claim.service, claim.slot].append(copy)
    services = {each.name: each for each in view.all(Service) if not each.pending_delete} if slots else {}
    for (name, slot), copies in sorted(slots.items(), key=lambda each: each[0]):
        if (service := services.get(name)) is not None and not is_scaled_away(view, service, slot):
            yield service, slot, sorted(copies, key=lambda each: each.name)


def is_restored(view: StoredObjects, service: Service, slot: int, copy: VolumeLocation) -> bool:
    """Tell whether a backup of a slot's copy is on another node, by a restore that is complete.

    It does not count if that node has failed too, before any slot claimed the restored copy.
    """
    there = view.get(VolumeLocation, location_id(copy.restored_on, copy.name))
    if there is None or (_is_down(view, there.node_id) and not there.claims):
        return False
    return there.unfinished_restore is None and str(slot) not in service.unloaded


def _is_down(view: StoredObjects, node_id: str) -> bool:
    node = view.get(Node, node_id)
    return node is not None and node.status.state is NodeState.DOWN


def last_standbys_on(view: StoredObjects, node_id: str) -> list[VolumeLocation]:
    """List the copies that services need and cannot reach, and whose standby is on this node."""
    rows = (e for e in view.all(VolumeLocation) if e.node_id == node_id and is_complete(e))
    ids = sorted(location_id(e.standby.source_node_id, e.name) for e in rows if e.standby)
    sources = filter(None, (view.get(VolumeLocation, id) for id in ids))
    return [
        e
        for e in sources
        if (e.lost or e.gone_back or _is_down(view, e.node_id)) and services_needing(view, e)
    ]


def services_needing(view: StoredObjects, copy: VolumeLocation) -> list[str]:
    """Name the services that claim a copy, and have no restored backup in its place."""
    services = {each.name: each for each in view.all(Service) if not each.pending_delete}
    claims = (
        e
        for e in copy.claims
        if e.service in services and not is_scaled_away(view, services[e.service], e.slot)
    )
    return [e.service for e in claims if not is_restored(view, services[e.service], e.slot, copy)]


def loss_of(view: StoredObjects, node: Node, slot: int, copies: Sequence[VolumeLocation]) -> LostData:
    """Describe those of a slot's copies on a node that have backups. Any service that mounts one may make them."""
    lineages = {each.lineage for each in copies} - {""}
    addresses = ("", *(each.backups.address for each in view.all(Cluster)))
    series = [
        each
        for each in (view.all(BackupSeries) if lineages else ())
        if not lineages.isdisjoint(each.source.lineages) and (each.address in addresses or not each.has_ended)
    ]
    newest = dict[str, int]()  # by lineage
    for each in series:
        for lineage in lineages.intersection(each.source.lineages):
            newest[lineage] = max(newest.get(lineage, 0), 0 if each.is_partial else best_backup_ns(each))
    return LostData(
        slot,
        node.id,
        node_name(node),
        tuple(each.name for each in copies if each.lineage in newest),
        tuple(sorted(each.id for each in series)),
        min(filter(None, newest.values()), default=0),
    )


def recover_command(view: StoredObjects, node_id: str) -> str:
    """Return the command that brings back a node's data."""
    return f"covey node recover {NodeNames(view.all(Node)).typed(node_id)}"


def shard_advice(service: str, loss: LostData) -> str:
    """Begin the advice for a member that has a backup. Covey cannot tell whether the others have its data."""
    if not loss.backup_at_ns:
        return ""
    return (
        f"restore the backup of {moment_text(loss.backup_at_ns)} only if no other replica has its data "
        f"(covey backup restore {service}.{loss.slot}); otherwise "
    )


def open_losses(view: StoredObjects, service: Service) -> list[LostData]:
    """List the losses of a service that have a good backup, that nobody has accepted, and that no restore is at."""
    slots = (each for each in service.lost_data if not is_scaled_away(view, service, each.slot))
    losses = (each for each in slots if str(each.slot) not in service.unloaded)
    return [each for each in losses if each.volumes and each.backup_at_ns and not each.is_accepted]


def is_given_up(view: StoredObjects, service: Service, slot: int, node_id: str) -> bool:
    """Tell whether somebody has accepted that a slot goes on without its data on a node, and that node is gone."""
    own = (each for each in service.lost_data if (each.slot, each.node_id) == (slot, node_id))
    return any(each.is_accepted for each in own) and view.get(Node, node_id) is None


def replace_command(view: StoredObjects, service: Service, loss: LostData) -> str:
    """Return the command that restores the backup of a loss, in place of what the service has written since."""
    is_there = view.get(Node, loss.node_id) is not None
    node = NodeNames(view.all(Node)).typed(loss.node_id) if is_there else loss.node_name
    return f"covey node recover --replace {service.name} {node}"
