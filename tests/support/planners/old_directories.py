"""Puts an old disk back into a node of a cluster of the planners."""

from msgspec.structs import replace

from tests.support.planners.planner_cluster import PlannerCluster


def put_back_old_directory(cluster: PlannerCluster, node_id: str, name: str) -> None:
    """Let a directory go back to before its last reported write."""
    old = cluster.disks[node_id][name].mark
    cluster.volume(node_id, name, mark=replace(old, stamp=old.stamp + 1))
    cluster.volume(node_id, name, mark=old)
    cluster.run(2)
