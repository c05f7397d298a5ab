"""What one manager knows of all managers."""

from msgspec import Struct

from covey.client.views import Reachability


class ManagerInfo(Struct, frozen=True):
    """A manager, or a node that is to become one. `raft_id` is 0 until it has joined the Raft group."""

    node_id: str
    hostname: str = ""
    address: str = ""
    raft_id: int = 0
    leader: bool = False
    voter: bool = False
    reachability: Reachability = Reachability.UNKNOWN
    silent_ms: int = -1
    behind_entries: int = -1
    departs: bool = False
    round_trip_us: int = 0
    election_timeout_ms: int = 0

    def __str__(self) -> str:
        """Return its name and address, as people see them."""
        name = self.hostname or self.node_id
        return f"{name} ({self.address})" if self.address else name


class ClusterFacts(Struct, frozen=True):
    """What one manager knows of all of them. `answered_by` is its node id; `store` is "raft" or "etcd".

    `write_error` is why it cannot write its own log, `problem` why it knows no leader in etcd, and `join_error` why it
    could not join the others yet. `is_cut_off`: others hear the leader, but it does not answer this manager.
    """

    managers: tuple[ManagerInfo, ...]
    answered_by: str
    store: str = "raft"
    write_error: str = ""
    problem: str = ""
    join_error: str = ""
    is_cut_off: bool = False

    @property
    def voters(self) -> tuple[ManagerInfo, ...]:
        """The managers whose majority decides."""
        return tuple(manager for manager in self.managers if manager.voter)

    @property
    def leader(self) -> ManagerInfo | None:
        """The leader, if it is known."""
        return next((manager for manager in self.managers if manager.leader), None)

    @property
    def has_quorum(self) -> bool:
        """Tell whether a majority is known to answer."""
        if self.store != "raft" or self.is_cut_off:
            return self.leader is not None
        answering = [each for each in self.voters if each.reachability is Reachability.REACHABLE]
        return 2 * len(answering) > len(self.voters)
