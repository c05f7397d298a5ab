"""Hosts that the managers give no session, and what people are told of them.

* A node is *ahead* if its agent has seen entries that the managers' log does not have: the end of the log was lost.
* A *clone* is a second host with the identity of a node: its disk was copied.
"""

from collections.abc import Iterable

from covey.model.objects import Node, NodeStatus
from covey.model.reasons import NodeReason
from covey.model.released_texts import node_reason

AHEAD = "it has seen changes that the managers have lost; its tasks keep running (see `covey cluster status`)"
"""The message in the status of a node that is ahead."""

LOSS_REMEDIES = (
    "Restore a newer disk, etcd or backup. Or run `covey cluster accept-loss`: nodes then "
    "follow this state, and stop the tasks that it does not have"
)

CLONE_REMEDY = "On the refused host, run `covey leave --force`, then `covey join`"

CLONE_FILE = "clone"
"""In RUN, while the managers refuse this host as a clone: their reason. The agent writes it, and coveyd reads it.

coveyd writes it, too, when this node's manager answers on another host.
"""


def nodes_ahead(nodes: Iterable[Node], epoch: int) -> list[Node]:
    """Find the nodes that are ahead of a cluster in this epoch. Below feature level 3 only their message shows it."""
    return [node for node in nodes if _is_ahead(node.status, epoch)]


def _is_ahead(status: NodeStatus, epoch: int) -> bool:
    lost_after = status.lost_after
    return node_reason(status) == NodeReason.AHEAD if lost_after is None else lost_after.epoch >= epoch


def clone_cause(name: str, address: str, clone_address: str) -> str:
    """Say that two hosts claim to be the node `name`."""
    return (
        f"two hosts have the identity of node {name}, as after copying a disk: the one at {address} is the node, and "
        f"the one at {clone_address} is refused"
    )


def clone_text(name: str, address: str, clone_address: str) -> str:
    """Say the same, and what to do."""
    return f"{clone_cause(name, address, clone_address)}. {CLONE_REMEDY}"
