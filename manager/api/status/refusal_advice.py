"""Says which hosts get no session, and what to do (see `covey.model.refused_nodes`)."""

from covey.model.names import listed, node_name
from covey.model.objects import Cluster, Node
from covey.model.refused_nodes import LOSS_REMEDIES, clone_text, nodes_ahead
from manager.store.view import View


def on_lost_log(view: View) -> tuple[str, ...]:
    """Say that nodes are ahead of the log, if any are."""
    epoch = max((cluster.epoch for cluster in view.all(Cluster)), default=0)
    names = sorted(node_name(node) for node in nodes_ahead(view.all(Node), epoch))
    if not names:
        return ()
    return (
        f"the managers have lost their latest changes, as after a start from an old disk or a restore of etcd: "
        f"{listed(names)} {'has' if len(names) == 1 else 'have'} seen newer ones. Services may be missing or outdated "
        f"here. Those nodes keep their tasks, and follow no changes. {LOSS_REMEDIES}",
    )


def on_clones(view: View) -> tuple[str, ...]:
    """Name the hosts that are refused as clones."""
    return tuple(
        clone_text(node_name(node), node.status.address, clone.address)
        for node in view.all(Node)
        for clone in node.status.clones
    )
