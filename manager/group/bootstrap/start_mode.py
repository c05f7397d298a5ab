"""How a manager starts, found out from what is on its disk."""

from msgspec import Struct

from covey.errors import FailedPrecondition
from covey.model.cluster import bootstrap, recovery
from covey.model.cluster.bootstrap import Bootstrap
from covey.model.cluster.recovery import RecoveryOrder
from covey.model.nodes.node_config import NodeConfig


class StartNewCluster(Struct, frozen=True):
    """Start a group of one, and write the initial content if the store has none yet."""

    content: Bootstrap


class ForceNewCluster(Struct, frozen=True):
    """Go on alone, with the state this manager has."""

    order: RecoveryOrder


class Restart(Struct, frozen=True):
    """Take part again in the group that the log belongs to."""


class Join(Struct, frozen=True):
    """Ask the other managers to join them."""

    managers: tuple[str, ...]


StartMode = StartNewCluster | ForceNewCluster | Restart | Join


def start_mode(config: NodeConfig, has_log: bool) -> StartMode:
    """Find out how a manager starts.

    `has_log`: there is a log on its disk. Raises `Corrupt` for a damaged file, `FailedPrecondition` for one
    of another cluster, or if there is nobody to join.
    """
    order = recovery.load(recovery.path_in(config.state))
    content = bootstrap.load(bootstrap.path_in(config.state))
    if content is not None:
        if content.cluster.id != config.cluster_id:
            raise FailedPrecondition(
                f"{bootstrap.path_in(config.state)} is for cluster {content.cluster.id}, but this node belongs to "
                f"{config.cluster_id}; run `covey leave --force`, then init or restore again"
            )
        return StartNewCluster(content)
    if order is not None:
        if (order.cluster_id, order.node_id) != (config.cluster_id, config.node_id) or not has_log:
            raise FailedPrecondition(
                f"{recovery.path_in(config.state)} is for node {order.node_id} of cluster {order.cluster_id}, whose "
                "state is not here; remove that file, or restore a backup on another host"
            )
        return ForceNewCluster(order)
    if has_log:
        return Restart()
    if not config.managers:
        raise FailedPrecondition(
            f"{config.state}/manager has no state of cluster {config.cluster_id}, and this node knows no other manager; "
            "restore a backup, or `covey leave --force` and join again"
        )
    return Join(config.managers)
