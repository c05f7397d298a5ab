"""What one agent was sent, and what it has applied of that."""

from collections.abc import Callable
from dataclasses import dataclass, field

from covey.model.assignments import AssignmentSet, KeptVolumes, VolumeReport
from covey.model.objects import ClusterVersion, NodeDescription, NodeHost
from covey.v1.dispatcher_pb2 import ManagerMessage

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
    Table versions are kept by network: `reported_tables` are those the agent had when it registered (dropped once the
    session has started), `sent_tables` those it was sent, and `applied_tables` those its kernel and DNS server follow.
    """

    id: str
    node_id: str
    host: NodeHost
    description: NodeDescription
    volumes: VolumeReport | None = None
    updated_at_ms: int = 0
    version: ClusterVersion = _NEVER
    assigned: AssignmentSet = _NOTHING
    kept_volumes: KeptVolumes | None = None  # as it was told
    sent_tables: dict[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])
    applied_tables: dict[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])
    # Until it has started.
    reported_tables: dict[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])
    unacknowledged: list[int] = field(default_factory=list[int])

    @property
    def networks(self) -> set[str]:
        """The ids of the networks that the node's tasks are on."""
        return {network.id for network in self.assigned.networks}

    def applied_version(self, network_id: str) -> ClusterVersion:
        """Return which version of a network's table the node follows."""
        return self.applied_tables.get(network_id, _NEVER)

    def assign(self, assigned: AssignmentSet) -> None:
        """Record what the node is told to run, and forget the tables of networks that it leaves."""
        self.assigned = assigned
        for network_id in self.sent_tables.keys() - self.networks:
            del self.sent_tables[network_id]
            self.applied_tables.pop(network_id, None)
