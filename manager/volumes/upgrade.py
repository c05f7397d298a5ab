"""What volumes allow while hosts run the last release, and how they look to programs that were written for it.

Until `volumes_migrated`, the store only shows the function's result, and a new leader cancels open moves. A leader of
0.8.0 may return, so ids are not final, and no directory is marked. Bound tasks restart at their homes, and existing
backups and standbys go on, and store their progress. New bindings and empty starts wait. Moves, switches, restores and
`volume use` are refused, naming the managers to upgrade or `covey node demote`. Once all managers have level 9, the
leader stores the result in batches, sets the flag, deletes the old records, and has all nodes report again. Without the
flag, stored results are discarded. No worker holds that up.

A task without `volume_ids` has its node's directories, and an agent that is told only a name mounts that name. An old
agent confirms only unmarked volumes: `lost`, another `created_ns`, or the absence of one that is not `NEW` is a fault.
It retires nothing, and operations that need its answer are refused until it is upgraded.
"""

from collections.abc import Iterable

from covey.derived.bindings import bound_slots
from covey.feature_level import Feature
from covey.model.binding_owners import services_of
from covey.model.objects import (
    Binding,
    Node,
    UnfinishedRestore,
    Volume,
    VolumeClaim,
    VolumeLocation,
    VolumeMove,
    location_id,
)
from covey.model.states import OperationKind, VolumeFault, VolumeState
from covey.model.volume_states import has_directory
from covey.version_gate import older_managers, refusal, require_nodes
from manager.store.lookup import find_cluster
from manager.store.view import BY_BOUND, BY_REPLACED, View

from .homes import Indexed

VOLUMES_SINCE = 9
"""The first feature level with volumes and bindings."""


def is_migrated(view: View) -> bool:
    """Tell whether the store has volumes and bindings. Until then, they can be read, but not written."""
    cluster = find_cluster(view)
    return cluster is None or cluster.volumes_migrated


def require_migrated(view: View, what: str) -> None:
    """Raise `FailedPrecondition` unless volumes and bindings can be written. `what` is like `moving a volume`."""
    if not is_migrated(view):
        feature = Feature(VOLUMES_SINCE, what, instead="demote one that is lost (covey node demote NODE)")
        raise refusal(feature, older_managers(feature, view.all(Node)))


def require_upgraded_node(view: View, node_id: str, what: str) -> None:
    """Raise `FailedPrecondition` if the agent of a node knows no ids of volumes, as of its last session."""
    if (node := view.get(Node, node_id)) is not None:
        require_nodes(Feature(VOLUMES_SINCE, what), node)


def as_locations(view: View, volumes: Iterable[Volume]) -> list[VolumeLocation]:
    """Describe volumes for public answers, with one row for each node and name. One that is not old comes first."""
    ordered = sorted(volumes, key=lambda each: (each.state is not VolumeState.OLD, each.left_ns))
    rows = {location_id(each.home, each.name): each for each in ordered}
    indexed = Indexed(view)
    return [_location(view, indexed, id, rows[id]) for id in sorted(rows)]


def _location(view: View, indexed: Indexed, id: str, volume: Volume) -> VolumeLocation:
    work, is_old = volume.operation, volume.state is VolumeState.OLD
    is_moving = work is not None and work.kind is OperationKind.MOVE
    left_by = {name for each in view.find(Binding, BY_REPLACED, volume.id) for name in services_of(each)}
    slots = (slot for each in view.find(Binding, BY_BOUND, volume.id) for slot in bound_slots(indexed, each))
    writers = (each for each in slots if each.writes and not each.spec.mode.kind.everywhere)
    return VolumeLocation(
        id,
        volume.meta,
        name=volume.name,
        node_id=volume.home,
        claims=tuple(VolumeClaim(each.service.name, each.slot) for each in writers),
        reported=volume.state is not VolumeState.NEW and has_directory(volume),
        used=volume.is_written,
        shared=volume.is_remote,
        superseded=is_old,
        move=VolumeMove(work.id, work.to_node_id, work.renewals) if work and is_moving else None,
        left_by=tuple(sorted(left_by)),
        unconfirmed=volume.state is VolumeState.IN_DOUBT,
        lineage="" if is_old else volume.id,
        generation=volume.generation,
        awaits_dump=volume.awaits_dump,
        lost=not has_directory(volume),
        unfinished_restore=UnfinishedRestore() if work and work.finish else None,
        copied_from=volume.copied_from,
        retirement=volume.retirement,
        created_ns=volume.created_ns,
        left_ns=volume.left_ns,
        gone_back=volume.fault is VolumeFault.GONE_BACK,
    )
