"""What one agent was sent, and what it has applied of that."""

from collections.abc import Callable
from dataclasses import dataclass, field

from covey.model.assignments import AssignmentSet, KeptVolumes
from covey.model.objects import ClusterVersion, NodeDescription, NodeHost
from covey.v1.dispatcher_pb2 import ManagerMessage
from manager.dispatcher.assignments import SentForms

_NEVER = ClusterVersion()
_NOTHING = AssignmentSet()

SessionIdOf = Callable[[str], str | None]
"""Return the id of the session that a node has with this manager, or None."""

SendToNode = Callable[[str, ManagerMessage], bool]
"""Send a message to a node's agent; False if it has no session here."""


@dataclass(slots=True)
class AgentSession:
    """One agent's stream.

    `description` and `volumes` are its latest. `version` is that of the assignments it was sent last.
    Table versions are kept by network: `sent_tables` are those it was sent, and `applied_tables` those its kernel and
    DNS server follow. `outdated_tables` have changed since they were sent; `turn` is its place among those that wait.
    """

    id: str
    node_id: str
    host: NodeHost
    description: NodeDescription
    is_backlogged: bool = False
    updated_at_ms: int = 0
    version: ClusterVersion = _NEVER
    assigned: AssignmentSet = _NOTHING
    forms: SentForms = field(default_factory=SentForms)
    has_route_keys: bool = False  # it was sent them all, and gets their changes
    kept_volumes: KeptVolumes | None = None  # as it was told
    sent_tables: dict[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])
    applied_tables: dict[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])
    outdated_tables: set[str] = field(default_factory=set[str])
    turn: int | None = None
    unacknowledged: list[int] = field(default_factory=list[int])
    acknowledged_at_once: int = 0  # the last report whose acknowledgement did not wait for another message
    paced_for: int = 0  # the size of the cluster, as it was told by `SendPace`

    def applied_version(self, network_id: str) -> ClusterVersion:
        """Return which version of a network's table the node follows."""
        return self.applied_tables.get(network_id, _NEVER)
