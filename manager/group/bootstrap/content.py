"""What a restored or forced new cluster holds. Pure.

All other managers are gone, or will be. So their nodes become workers, which their agents learn when they connect; they
keep their availability and their tasks. The cluster begins a new epoch (see `epoch`).
"""

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from covey import limits
from covey.derived.migration.records import migrated
from covey.feature_level import FEATURE_LEVEL
from covey.model.cluster.bootstrap import ClusterContent, content_of
from covey.model.cluster.recovery import FORMER_MANAGER
from covey.model.objects import Cluster, Meta, Node, NodeDescription, NodeStatus, Object
from covey.model.reasons import NodeReason
from covey.model.specs import NodeSpec
from covey.model.states import Availability, NodeRole
from manager.backups.cluster_restore import with_restored_backups
from manager.store.draft import Draft
from manager.store.entry import encode_object
from manager.store.kinds import T
from manager.store.lookup import get_cluster
from manager.volumes.doubts import mark_restored

from .epoch import next_epoch


def sole_manager(node: Node, node_id: str) -> Node:
    """Give a node as it is once `node_id` is the only manager."""
    role = NodeRole.MANAGER if node.id == node_id else NodeRole.WORKER
    given_up = node.role is NodeRole.MANAGER and role is NodeRole.WORKER
    status = node.status
    if given_up:
        status = replace(status, message=FORMER_MANAGER, reason=NodeReason.FORMER_MANAGER)
    return replace(node, role=role, status=status, spec=replace(node.spec, role=role))


def make_sole_manager(draft: Draft, node_id: str, epoch: int) -> bool:
    """Begin the epoch `epoch`, with the node `node_id` as the only manager; false if that was done before."""
    cluster = get_cluster(draft)
    if cluster.epoch >= epoch:
        return False
    draft.put(replace(cluster, epoch=epoch))
    for node in draft.all(Node):
        draft.put(sole_manager(node, node_id))
    return True


def restored_content(
    cluster: Cluster, objects: Iterable[Object], node_id: str, node_name: str, now_ns: int
) -> ClusterContent:
    """Give the content of a cluster restored on the host that is its node `node_id`, new or known from the backup.

    Objects keep the time they were created at. They lose their versions, which are indexes of the old log. The cluster
    is paused (`covey.model.cluster.pause`), and has the feature level of its only manager. So the records of
    volumes of an earlier release are migrated first.
    """
    upgraded = migrated([*(item for item in objects if not isinstance(item, Cluster)), cluster])
    cluster = next(item for item in upgraded if isinstance(item, Cluster))
    kept = with_restored_backups(cluster, [item for item in upgraded if item is not cluster])
    nodes = [sole_manager(item, node_id) for item in kept if isinstance(item, Node)]
    if node_id not in {node.id for node in nodes}:
        nodes.append(
            Node(
                id=node_id,
                spec=NodeSpec(role=NodeRole.MANAGER, availability=Availability.ACTIVE),
                description=NodeDescription(hostname=node_name),
                status=NodeStatus(),
                role=NodeRole.MANAGER,
            )
        )
    others = [item for item in kept if not isinstance(item, Node)]
    renewed = replace(cluster, epoch=next_epoch(cluster.epoch, now_ns))
    renewed, marked = mark_restored(renewed, [*nodes, *others], next(n for n in nodes if n.id == node_id))
    renewed = replace(renewed, feature_level=FEATURE_LEVEL, is_paused=True)
    return content_of(_without_version(renewed), [_without_version(item) for item in marked])


def _without_version(item: T) -> T:
    return replace(item, meta=Meta(created_at_ns=item.meta.created_at_ns))


def batches(
    objects: Iterable[Object], bytes_max: int = limits.entry_bytes_max // 2
) -> Iterator[Sequence[Object]]:
    """Cut objects into batches that fit a log entry each, in their order.

    Half an entry leaves room for what else it holds: an id and a version for each object.
    """
    batch: list[Object] = []
    size = 0
    for item in objects:
        more = len(memoryview(encode_object(item)[1]))
        if batch and size + more > bytes_max:
            yield batch
            batch, size = [], 0
        batch.append(item)
        size += more
    if batch:
        yield batch
