"""Reads what the managers store about volumes."""

from covey.model.objects import Binding, Object, Standby, Volume, VolumeLocation
from covey.model.objects_by_id import ObjectsById, rows_of
from covey.model.stored_objects import StoredObjects
from covey.model.volume_states import has_directory

from .cluster import ClusterClient


async def read_volumes(cluster: ClusterClient, name: str = "") -> StoredObjects:
    """Return all nodes, and the volumes and bindings that have this name, or all. Those of folders are among them.

    A manager of the last release has neither, so they are derived from its answers, which lack some folders.
    """
    nodes, found = await cluster.nodes(), await cluster.stored_volumes(name)
    if found is None:
        from covey.derived.migration.records import migrate  # here, because few commands ever need it

        result = migrate(ObjectsById(rows_of([*nodes, *await _old_records(cluster, name)])))
        derived: list[Volume | Binding] = [*result.volumes, *result.bindings]
        found = [each for each in derived if name in ("", each.name)]
    return ObjectsById(rows_of([*nodes, *found]))


async def volumes_named(cluster: ClusterClient, name: str) -> list[Volume]:
    """List the volumes of a name whose directories the nodes have, or are about to make."""
    return [each for each in (await read_volumes(cluster, name)).all(Volume) if has_directory(each)]


async def _old_records(cluster: ClusterClient, name: str) -> list[Object]:
    services = await cluster.services()
    return [
        await cluster.cluster(),
        *(each for detail in services for each in (detail.service, detail.revision, detail.stable)),
        *await cluster.tasks(),
        *await cluster.list_volume_locations(name),
        *(
            VolumeLocation(
                f"{each.source_node_id}.{each.volume}:standby",
                name=each.volume,
                node_id=each.node_id,
                standby=Standby(
                    each.source_node_id, each.equal_at_ns, each.is_late, each.fault, each.no_room
                ),
            )
            for each in await cluster.list_standbys()
        ),
    ]
