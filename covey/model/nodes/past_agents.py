"""What the agent that a node last connected with has done with its data. Pure.

These are no gates, and stay when a level is no longer supported. A node that is down keeps the level of its last agent,
however old, and that level is the only record of what lies on its disks.
"""

from covey.model.objects import Node


def has_reported_volumes(node: Node) -> bool:
    """Tell whether the store knows the node's volumes. If not, it may have data that no location shows."""
    return node.description.feature_level >= 3


def has_kept_files(node: Node) -> bool:
    """Tell whether the node keeps the files of one-off tasks that have ended. If not, nothing binds them to it."""
    return node.description.feature_level >= 5


def has_detected_databases(node: Node) -> bool:
    """Tell whether its tasks have `TaskStatus.database`. If not, any of them may be a database."""
    return node.description.feature_level >= 6
