"""Which standbys and backups there are of the data on a node that is down or removed, and how people get them back."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from covey.feature_level import NODE_RECOVERY, cluster_level
from covey.model.backups import moment_text
from covey.model.missing_data import REPLACE_MEMBER
from covey.model.names import node_name
from covey.model.objects import BackupSeries, Cluster, LostData, Node, Service, VolumeLocation, location_id
from covey.model.specs import ServiceSpec
from covey.model.standbys import is_complete, standby_id
from covey.model.states import NodeState
from covey.model.stored_objects import StoredObjects
from covey.model.volume_doubts import NodeNames
from covey.model.volumes import has_members, is_folder

from .stable_revision import stable_revision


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
    return [e for e in sources if (e.lost or _is_down(view, e.node_id)) and services_needing(view, e)]


def services_needing(view: StoredObjects, copy: VolumeLocation) -> list[str]:
    """Name the services that claim a copy, and have no restored backup in its place."""
    services = {each.name: each for each in view.all(Service) if not each.pending_delete}
    claims = (each for each in copy.claims if each.service in services)
    return [e.service for e in claims if not is_restored(view, services[e.service], e.slot, copy)]


def loss_of(view: StoredObjects, node: Node, slot: int, copies: Sequence[VolumeLocation]) -> LostData:
    """Describe those of a slot's copies on a node that have backups. Any service that mounts one may make them."""
    lineages = {each.lineage for each in copies} - {""}
    candidates = view.all(BackupSeries) if lineages else ()
    series = [each for each in candidates if not lineages.isdisjoint(each.source.lineage.split("+"))]
    saved = {lineage for each in series for lineage in each.source.lineage.split("+")}
    by_age = sorted(series, key=lambda each: each.good_at_ns)
    newest = {(each.source.lineage, each.source.volume): each.good_at_ns for each in by_age}
    return LostData(
        slot,
        node.id,
        node_name(node),
        tuple(each.name for each in copies if each.lineage and each.lineage in saved),
        tuple(sorted(each.id for each in series)),
        min(filter(None, newest.values()), default=0),
    )


def standby_node(view: StoredObjects, copy: VolumeLocation) -> str:
    """Name the node that has a complete standby of a copy; empty if none has."""
    row = view.get(VolumeLocation, standby_id(copy.node_id, copy.name))
    return NodeNames(view.all(Node)).shown(row.node_id) if row is not None and is_complete(row) else ""


def recover_command(view: StoredObjects, node_id: str, service: str = "SERVICE") -> str:
    """Return the command that brings back a node's data."""
    if cluster_level(view.all(Cluster)) < NODE_RECOVERY.level:
        return f"covey backup restore {service}"
    return f"covey node recover {NodeNames(view.all(Node)).typed(node_id)}"


def restore_advice(view: StoredObjects, spec: ServiceSpec, copy: VolumeLocation) -> str:
    """Say how a service gets its data back if the node of a copy is lost; empty if it has neither standby nor backups.

    The text may be stored in a task's status, so it has the time of the backup, not its age.
    """
    if standby := standby_node(view, copy):
        return f"switch to the standby on {standby} ({recover_command(view, copy.node_id)})"
    slot = next((each.slot for each in copy.claims if each.service == spec.name), 0)
    loss = loss_of(view, Node(id=copy.node_id), slot, [copy])
    if is_member(spec):
        return shard_advice(spec.name, loss) + REPLACE_MEMBER
    if not loss.series:
        return ""
    backup = (
        f"the backup of {moment_text(loss.backup_at_ns)}"
        if loss.backup_at_ns
        else "a backup, if one was made"
    )
    return f"restore {backup} ({recover_command(view, copy.node_id, spec.name)})"


def shard_advice(service: str, loss: LostData) -> str:
    """Begin the advice for a member that has a backup. Covey cannot tell whether the others have its data."""
    if not loss.backup_at_ns:
        return ""
    return (
        f"restore the backup of {moment_text(loss.backup_at_ns)} only if no other replica has its data "
        f"(covey backup restore {service}.{loss.slot}); otherwise "
    )


def open_losses(service: Service) -> list[LostData]:
    """List the losses of a service that have a good backup, that nobody has accepted, and that no restore is at."""
    losses = (each for each in service.lost_data if str(each.slot) not in service.unloaded)
    return [each for each in losses if each.volumes and each.backup_at_ns and not each.is_accepted]


def replace_command(view: StoredObjects, service: Service, loss: LostData) -> str:
    """Return the command that restores the backup of a loss, in place of what the service has written since."""
    is_there = view.get(Node, loss.node_id) is not None
    node = NodeNames(view.all(Node)).typed(loss.node_id) if is_there else loss.node_name
    return f"covey node recover --replace {service.name} {node}"


def left_backup_text(view: StoredObjects, service: Service, loss: LostData) -> str:
    """Name the backup of the data that a slot has gone on without."""
    return (
        f"the data that {service.name}.{loss.slot} had on node {loss.node_name} has a backup of "
        f"{moment_text(loss.backup_at_ns)}; to restore it in place of the present data: "
        f"{replace_command(view, service, loss)}"
    )
