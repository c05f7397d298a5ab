"""Which versions of its tables a node has in force, and which of these the leader has yet to be told."""

from dataclasses import dataclass, field

from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import ClusterVersion
from covey.model.states import EndpointState

from .messages import TableVersion

_NEVER = ClusterVersion()


@dataclass(slots=True)
class AppliedTables:
    """Versions by network id. `in_force` are those that the kernel and the DNS server use.

    `awaited` are the versions in which endpoints began to drain, until they are in force: tasks wait for that report,
    so it `is_urgent`.
    """

    in_force: dict[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])
    unreported: dict[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])
    awaited: dict[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])
    is_urgent: bool = False

    def received(self, rows: NetworkTable | NetworkTableDelta) -> None:
        """Take note of a table or a delta that is to be put into force."""
        if EndpointState.DRAINING in [row.state for row in rows.endpoints]:
            self.awaited[rows.network_id] = rows.version

    def applied(self, network_id: str, version: ClusterVersion) -> None:
        """Take note that a version is in force, unless a newer one came into force earlier."""
        if version < self.in_force.get(network_id, _NEVER):
            return
        self.in_force[network_id] = self.unreported[network_id] = version
        if network_id in self.awaited:
            self.is_urgent = True  # also before the last awaited version: other tasks may wait for this one
            if version >= self.awaited[network_id]:
                del self.awaited[network_id]

    def drop(self, network_id: str) -> None:
        """Forget a network that the node has left."""
        for versions in (self.in_force, self.unreported, self.awaited):
            versions.pop(network_id, None)

    def session_started(self) -> None:
        """Report everything again, at once."""
        self.unreported, self.is_urgent = dict(self.in_force), True

    def take(self) -> tuple[TableVersion, ...]:
        """Return what has not been reported."""
        versions = tuple(TableVersion(id, self.unreported[id]) for id in sorted(self.unreported))
        self.unreported, self.is_urgent = {}, False
        return versions
