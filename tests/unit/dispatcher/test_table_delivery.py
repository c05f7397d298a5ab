"""Who gets the changes of tables when: in small clusters, behind a backlog, and from a new leader."""

import pytest
from msgspec.structs import replace

from covey import limits
from covey.model.networks.tables import NetworkTable, NetworkTableDelta, table_digest
from covey.model.objects import ClusterVersion, Endpoint, Network, NodeDescription
from covey.model.states import EndpointState
from covey.statemachine import Tick
from manager.dispatcher import events
from manager.dispatcher.sessions import Sessions
from manager.dispatcher.versioned_table import CHANGED_ROWS_KEPT_MIN
from tests.support.planners.cluster_objects import change, endpoint, two_nodes_one_service
from tests.support.planners.many_sessions import STEP_MS, ManySessions


class OneAgent:
    """The leader, and the session of `n1`."""

    def __init__(self) -> None:
        self.store = two_nodes_one_service()
        self.leader = Sessions(self.store)
        (self.first,) = self.register()

    def feed(self, *happened: events.Event) -> list[NetworkTable | NetworkTableDelta]:
        effects = [e for each in (*happened, Tick(self.leader.now_ms + 50)) for e in self.leader.step(each)]
        sent = (each.message for each in effects if isinstance(each, events.SendUpdate))
        return [each for each in sent if isinstance(each, NetworkTable | NetworkTableDelta)]

    def register(self, *held: NetworkTable) -> list[NetworkTable | NetworkTableDelta]:
        versions = tuple(("net", each.version) for each in held)
        digests = tuple(("net", table_digest(each)) for each in held)
        return self.feed(
            events.Registered("s", "n1", "", NodeDescription(), ClusterVersion(), versions, digests)
        )

    def add(self, *ids: str) -> list[NetworkTable | NetworkTableDelta]:
        done = change(self.store, *(endpoint(id, "", "n2", "10.0.0.9") for id in ids))
        return self.feed(events.CommitApplied(done))


def test_a_backlogged_stream_gets_one_delta_when_it_has_caught_up() -> None:
    agent = OneAgent()
    agent.feed(events.BacklogChanged("s", is_backlogged=True))
    assert agent.add("e2") == agent.add("e3") == []
    (delta,) = agent.feed(events.BacklogChanged("s", is_backlogged=False))
    assert [row.endpoint_id for row in delta.endpoints] == ["e2", "e3"]


def test_a_stream_that_lacks_more_changes_than_are_kept_gets_the_whole_table() -> None:
    agent = OneAgent()
    agent.feed(events.BacklogChanged("s", is_backlogged=True))
    agent.add(*(f"x{n}" for n in range(CHANGED_ROWS_KEPT_MIN)))
    rows = (replace(each, state=EndpointState.DRAINING) for each in agent.store.all(Endpoint))
    agent.feed(events.CommitApplied(change(agent.store, *rows)))
    assert agent.feed(events.BacklogChanged("s", is_backlogged=False)) == [agent.leader.tables["net"]]


def test_a_new_leader_knows_a_table_by_its_digest() -> None:
    agent = OneAgent()
    held = agent.first
    assert isinstance(held, NetworkTable)
    change(agent.store, Network(id="other"))
    agent.leader = Sessions(agent.store)
    assert agent.register(held) == [
        NetworkTableDelta("net", held.version, ClusterVersion(1, agent.store.index))
    ]
    agent.add("e2")
    (delta,) = agent.register(held)
    assert isinstance(delta, NetworkTableDelta)
    assert (delta.applies_to, [row.endpoint_id for row in delta.endpoints]) == (held.version, ["e2"])
    assert agent.register(replace(held, endpoints=())) == [agent.leader.tables["net"]]


def test_a_table_has_all_changes_up_to_its_version_also_if_the_store_is_ahead() -> None:
    """Or a task would be withdrawn by a table in which it does not drain yet."""
    agent = OneAgent()
    added = change(agent.store, endpoint("e2", "", "n2", "10.0.0.9"))
    change(agent.store, replace(agent.store.all(Endpoint)[0], state=EndpointState.DRAINING))
    (delta,) = agent.feed(events.CommitApplied(added))
    assert delta.version.index == agent.store.index
    assert [row.state for row in delta.endpoints] == [EndpointState.DRAINING, EndpointState.ACTIVE]


def test_in_a_small_cluster_each_change_is_sent_and_confirmed_at_once() -> None:
    cluster = ManySessions()
    for _ in range(5):
        cluster.join()
    cluster.run_until(cluster.is_settled)
    for number in range(limits.table_turns_per_s_max):
        cluster.put(Endpoint(id=f"e{number}", network_id="ingress", node_id="n0"))
        cluster.step()
        cluster.step()
        assert cluster.is_settled()


def test_a_leader_that_lags_for_long_lets_changes_merge() -> None:
    agent = OneAgent()
    agent.add("e2")
    agent.feed(events.LoopLagged(1_125))
    assert agent.add("e3") == []
    (delta,) = agent.add("e4")
    assert [row.endpoint_id for row in delta.endpoints] == ["e3", "e4"]


@pytest.mark.parametrize(("state", "per_s"), [(EndpointState.ACTIVE, 40), (EndpointState.DRAINING, 100)])
def test_changes_merge_when_there_are_more_than_the_leader_may_send(
    state: EndpointState, per_s: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "table_turns_per_s_max", 40)
    monkeypatch.setattr(limits, "urgent_deltas_per_s_max", 60)
    cluster = ManySessions()
    for _ in range(10):
        cluster.join()
    cluster.run_until(cluster.is_settled)
    cluster.counts.clear()
    for number in range(2_000 // STEP_MS):
        cluster.put(Endpoint(id=f"e{number}", network_id="ingress", node_id="n0", state=state))
        cluster.step()
    # Two seconds and the burst; besides, each node gets two answers to heartbeats, and `n0` its assignments.
    assert 2 * per_s < cluster.counts["deltas"] <= 3 * per_s + 2 * 10 + 2_000 // STEP_MS
    cluster.run_until(cluster.is_settled)
