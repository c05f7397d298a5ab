"""Reads what the managers store about volumes."""

from collections.abc import Iterable

from covey.errors import Unsupported
from covey.model.objects import Object, Standby, VolumeLocation
from covey.model.objects_by_id import ObjectsById
from covey.model.stored_objects import StoredObjects

from .cluster import ClusterClient


async def read_volumes(cluster: ClusterClient, name: str = "") -> StoredObjects:
    """Return all nodes, and the volumes and bindings that have this name, or all. Those of folders are among them.

    A manager of the last release has neither, so they are derived from its answers, without folders.
    """
    nodes = await cluster.nodes()
    try:
        return _by_id([*nodes, *await cluster.stored_volumes(name)])
    except Unsupported:
        from covey.derived.migration.records import migrate  # here, because few commands ever need it

        result = migrate(_by_id([*nodes, *await _old_records(cluster, name)]))
        return _by_id(
            [*nodes, *(each for each in (*result.volumes, *result.bindings) if name in ("", each.name))]
        )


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


def _by_id(objects: Iterable[Object]) -> ObjectsById:
    rows = dict[type, dict[str, Object]]()
    for each in objects:
        rows.setdefault(type(each), {})[each.id] = each
    return ObjectsById(rows)
