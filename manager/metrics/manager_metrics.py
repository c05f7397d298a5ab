"""What this manager does: Raft, the store, planning and sessions of agents."""

from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct, field

from covey import limits
from covey.metrics.family import MetricFamily, counter, gauge, histogram
from covey.metrics.timings import Timings
from covey.model.objects import ClusterVersion
from covey.model.standbys import StandbyStatus
from manager.dispatcher.sessions import Sessions
from manager.leader.planning_stats import PlanningStats
from manager.raft.ready import Status
from manager.raft.replica import Replica
from manager.store.log.log import LeaderStatus
from manager.store.store import Store
from manager.store.timings import StoreTimings

from .cluster_metrics import NO_OBJECTS, ObjectsByKind, cluster_families

TableVersions = Mapping[str, ClusterVersion]


class RaftFacts(Struct, frozen=True):
    """What is copied from this manager's Raft member. `members` has the node ids of the managers, by Raft id."""

    status: Status
    members: Mapping[int, str]
    disk_writes: Timings


class SessionFacts(Struct, frozen=True):
    """What is copied from the leader's sessions: the tables that each node was sent and has applied, by network.

    `silent_s` is how long the node has been silent that was heard least recently.
    """

    tables: Sequence[tuple[TableVersions, TableVersions]] = ()
    silent_s: float = 0.0


class ManagerFacts(Struct, frozen=True):
    """What is copied from a manager for one scrape. `raft` is None if the cluster's state is in etcd."""

    node_id: str = ""
    objects: ObjectsByKind = NO_OBJECTS
    applied_index: int = 0
    leader: LeaderStatus = LeaderStatus()
    store: StoreTimings = field(default_factory=StoreTimings)
    planning: PlanningStats = field(default_factory=PlanningStats)
    raft: RaftFacts | None = None
    sessions: SessionFacts = SessionFacts()
    standbys: Sequence[StandbyStatus] = ()


def read_raft(replica: Replica) -> RaftFacts:
    """Copy what metrics need of this manager's Raft member."""
    members = {member.id: member.node_id for member in replica.membership.members}
    return RaftFacts(replica.status(), members, replica.disk_writes)


def read_sessions(core: Sessions, now_ms: int) -> SessionFacts:
    """Copy what metrics need of the leader's sessions."""
    heard_ms = min(core.liveness.deadline_ms.values(), default=now_ms) - core.liveness.grace_ms
    return SessionFacts(
        [(dict(session.sent_tables), dict(session.applied_tables)) for session in core.sessions.values()],
        max(now_ms - heard_ms, 0) / 1000 if core.liveness.deadline_ms else 0.0,
    )


def read_manager(node_id: str, store: Store, planning: PlanningStats, group: Replica | None) -> ManagerFacts:
    """Copy what metrics need of a manager, apart from its sessions."""
    return ManagerFacts(
        node_id,
        store.objects()[1],
        store.index,
        store.leader_status,
        store.timings,
        planning,
        read_raft(group) if group is not None else None,
    )


def manager_families(facts: ManagerFacts) -> Iterator[MetricFamily]:
    """Return all metrics of a manager."""
    yield gauge("swarm_manager_leader", "Whether this manager is the leader.", facts.leader.leads)
    yield gauge("swarm_node_manager", "Always 1: this node is a manager.", 1)
    yield gauge("covey_manager_has_leader", "Whether this manager knows a leader.", bool(facts.leader.leader))
    yield from cluster_families(facts.objects, facts.node_id)
    yield from _planning_families(facts.planning)
    yield from _session_families(facts.sessions)
    yield from _standby_families(facts.standbys)
    yield from _store_families(facts)
    yield from _raft_families(facts)


def _standby_families(standbys: Sequence[StandbyStatus]) -> Iterator[MetricFamily]:
    labels = ("volume", "source_node_id", "standby_node_id")
    by_labels = {(each.volume, each.source_node_id, each.node_id): each for each in standbys}
    yield gauge(
        "covey_standby_lag_seconds",
        "Time since the standby of a volume was last known to be equal to it. Only the leader has it, and only for "
        "standbys that it has seen complete.",
        {
            key: each.lag_ns / 1e9
            for key, each in by_labels.items()
            if each.snapshot_id or (each.is_late and each.equal_at_ns)
        },
        labels,
    )
    yield gauge(
        "covey_standby_up_to_date",
        "1 if the standby of a volume is complete and not late; 0 also if it is missing. Only the leader has it.",
        {key: bool(each.equal_at_ns and not each.is_late) for key, each in by_labels.items()},
        labels,
    )


def _planning_families(planning: PlanningStats) -> Iterator[MetricFamily]:
    starts = {state.name.lower(): timings for state, timings in planning.starts.items()}
    yield histogram(
        "covey_task_start_seconds",
        "Time from the creation of a task until it reached a state on its way to running. Measured only by the leader.",
        starts,
        ("state",),
    )
    yield histogram(
        "swarm_dispatcher_scheduling_delay_seconds",
        "Time from the creation of a task until it ran. Measured only by the leader.",
        starts["running"],
    )
    yield counter(
        "covey_planner_placements_total",
        "Tasks that this manager, as the leader, has seen assigned to a node.",
        sum(starts["assigned"].counts),
    )
    yield counter(
        "covey_planner_passes_total",
        "Planning passes that changed something. A pass that conflicts with another change is retried.",
        {"committed": planning.committed, "refused": planning.refused},
        ("outcome",),
    )
    yield counter(
        "covey_rebalance_moves_total",
        "Finished rebalancing moves, counted while this manager is the leader.",
        planning.moves,
        ("outcome",),
    )
    yield histogram(
        "covey_planner_turn_seconds",
        "Duration of planner turns on the leader. Heartbeats wait for one turn at most.",
        planning.turns,
    )


def _session_families(sessions: SessionFacts) -> Iterator[MetricFamily]:
    behind = 0
    for sent, applied in sessions.tables:
        behind += sum(applied.get(network_id, _NEVER) < version for network_id, version in sent.items())
    yield gauge("covey_agent_sessions", "Agents connected to this manager.", len(sessions.tables))
    yield gauge(
        "covey_agent_silence_max_seconds",
        "How long ago the leader heard from the node that has been silent longest, and is not down yet.",
        sessions.silent_s,
    )
    yield gauge(
        "covey_network_tables_behind",
        "Network tables whose newest version a node was sent and has not applied yet, over all nodes and networks.",
        behind,
    )


_NEVER = ClusterVersion()


def _store_families(facts: ManagerFacts) -> Iterator[MetricFamily]:
    store = facts.store
    yield gauge("covey_store_applied_index", "Newest change that can be read here.", facts.applied_index)
    yield histogram(
        "swarm_store_write_tx_latency_seconds",
        "Duration of transactions of this manager, until they were applied or refused.",
        store.commits,
    )
    yield counter(
        "covey_store_refused_transactions_total",
        "Transactions rejected because of concurrent changes; most are retried.",
        store.refused,
    )
    yield histogram(
        "swarm_raft_transaction_latency_seconds",
        "Time until a transaction was on the disks of a majority of the managers.",
        store.appends,
    )
    yield histogram(
        "swarm_raft_snapshot_latency_seconds",
        "Duration of writing snapshots of the cluster's state.",
        store.snapshots,
    )


def _raft_families(facts: ManagerFacts) -> Iterator[MetricFamily]:
    raft = facts.raft.status if facts.raft else None
    members = facts.raft.members if facts.raft else {}
    yield gauge("covey_raft_term", "Raft's term; it rises with every election.", facts.leader.term)
    yield gauge(
        "covey_raft_last_index", "Newest entry in this manager's log.", raft.last_index if raft else 0
    )
    yield gauge(
        "covey_raft_commit_index",
        "Newest entry that a majority of the managers has.",
        raft.commit if raft else 0,
    )
    yield gauge(
        "covey_raft_disk_refuses_writes",
        "Whether this manager cannot write its log at the moment.",
        bool(raft and raft.write_error),
    )
    behind, silent_s = dict[str, float](), dict[str, float]()
    for peer in raft.peers if raft else ():
        node_id = members.get(peer.id, "")
        behind[node_id] = max(raft.last_index - peer.match, 0) if raft else 0
        silent_s[node_id] = peer.silent_ticks * limits.raft_tick_ms / 1000
    yield gauge(
        "covey_raft_member_behind_entries",
        "Entries that another manager does not have yet, according to the leader.",
        behind,
        ("node_id",),
    )
    yield gauge(
        "covey_raft_member_silent_seconds",
        "How long ago the leader last heard from another manager.",
        silent_s,
        ("node_id",),
    )
    yield histogram(
        "covey_raft_disk_write_seconds",
        "Duration of writing entries to this manager's log, with fsync.",
        facts.raft.disk_writes if facts.raft else Timings(),
    )
