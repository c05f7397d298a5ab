"""Finds agents that have seen entries which this log does not have: a manager's old disk, a cut log, a restored etcd.

Comparing with the current index is not enough, because the log grows again, with other entries. But agents get versions
only from leaders. So an agent can have seen no more than the log had when this leader began, or when its last session
here ended. For one that has, that limit is stored (`NodeStatus.lost_after`), so later leaders know it too.

Such a node gets no session, so it stops nothing, and it is not marked down while it keeps asking, so its tasks are not
replaced. No other node is affected: a worker that lies shuts out only itself. A new epoch ends all this.
"""

from dataclasses import dataclass, field

from covey.model.nodes.refused_nodes import AHEAD, LOSS_REMEDIES
from covey.model.objects import ClusterVersion, Node
from covey.model.reasons import NodeReason
from covey.model.released_texts import node_reason
from covey.model.states import NodeState
from manager.dispatcher.events import Effect, EndSession, Registered, WriteNode


@dataclass(slots=True)
class LostLog:
    """The newest version that each node can have got from this log: `sent` by node id, else `began`."""

    began: ClusterVersion
    sent: dict[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])

    def refusal(self, event: Registered, node: Node, epoch: int) -> list[Effect]:
        """Refuse an agent that is ahead of the log; nothing if it is not. Its node must have no session."""
        limit = max(self.sent.get(node.id, self.began), ClusterVersion(epoch, 0))
        seen, stored = event.last_seen, node.status.lost_after
        if stored is not None and stored.epoch >= epoch:
            limit = min(limit, stored)
        if seen <= limit:
            return []
        reason = (
            f"this node has seen version {seen.epoch}.{seen.index}, but the log of this manager ended at "
            f"{limit.epoch}.{limit.index}"
        )
        # A leader that was deposed and does not know yet meets such agents too. But it cannot commit that.
        if node_reason(node.status) == NodeReason.AHEAD:
            reason += f": the managers have lost changes. This node's tasks keep running. {LOSS_REMEDIES}"
        write = WriteNode(
            node.id, NodeState.UNKNOWN, AHEAD, event.address, lost_after=limit, reason=NodeReason.AHEAD
        )
        return [write, EndSession(event.session_id, reason)]
