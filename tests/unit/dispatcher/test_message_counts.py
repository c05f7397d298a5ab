"""What a cluster costs its leader in messages grows with its size, not with the square of it.

Heartbeats are counted, too. Every node needs every row of the ingress network, so the bytes do grow with the square; but
no node may get a row much more often than it changes, and the leader encodes it once.
"""

from collections import Counter
from functools import cache

import pytest

from agent.session.manager_session import CONFIRM_DELAY_MS
from covey import limits
from covey.model.objects import Endpoint
from covey.model.states import EndpointState
from tests.support.planners.many_sessions import STEP_MS, ManySessions

SMALL, LARGE = 60, 240
AT_ONCE = 3  # joins, or tasks, in one step of the clock
STOPPED = 3


@cache
def costs(nodes: int) -> dict[str, Counter[str]]:
    """Let nodes join, start a published task on each, stop some one by one, and change the leader."""
    cluster, found = ManySessions(), dict[str, Counter[str]]()

    def note(name: str) -> None:
        cluster.run_until(cluster.is_settled)
        table = cluster.leader.tables["ingress"]
        assert all(agent.tables["ingress"] == table for agent in cluster.agents.values())
        cluster.counts["rows encoded"] = len(cluster.encoder.rows)
        cluster.counts["bytes held"] = nodes * len(cluster.encoder.encode(table))
        found[name], cluster.counts = cluster.counts, Counter()

    for number in range(nodes):
        cluster.join()
        if number % AT_ONCE == 0:
            cluster.step()
    note("join")
    for number in range(nodes):
        cluster.start_task(f"t{number}", f"n{number}")
        if number % AT_ONCE == 0:
            cluster.step()
    cluster.run_until(
        lambda: sum(each.state is EndpointState.ACTIVE for each in cluster.store.all(Endpoint)) == nodes
    )
    note("deploy")
    began_ms = cluster.now_ms
    for number in range(STOPPED):
        cluster.stop_task(f"t{number}")
        cluster.run_until(lambda number=number: f"t{number}" in cluster.withdrawn)
    cluster.counts["steps"] = (cluster.now_ms - began_ms) // STEP_MS
    note("stop")
    cluster.change_leader()
    note("failover")
    assert not cluster.marked_down
    return found


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("step", "most"), [("join", 14), ("deploy", 14), ("stop", 3 * STOPPED), ("failover", 6)]
)
def test_the_messages_for_each_node_do_not_grow_with_the_cluster(step: str, most: int) -> None:
    assert limits.large_cluster_nodes <= SMALL
    small, large = (costs(nodes)[step]["messages"] / nodes for nodes in (SMALL, LARGE))
    assert large <= min(1.5 * small, most)


@pytest.mark.parametrize(
    ("step", "share"), [("join", 1.5), ("deploy", 1.5), ("stop", 0.05), ("failover", 0.05)]
)
def test_nodes_are_sent_little_more_than_the_rows_that_they_lack(step: str, share: float) -> None:
    cost = costs(LARGE)[step]
    assert cost["bytes"] <= share * cost["bytes held"]


def test_each_state_of_a_row_is_encoded_once() -> None:
    assert costs(LARGE)["stop"]["rows encoded"] <= 3 * LARGE + STOPPED


def test_a_withdrawal_waits_neither_for_turns_nor_for_heartbeats() -> None:
    assert costs(LARGE)["stop"]["steps"] <= (3 + CONFIRM_DELAY_MS // STEP_MS) * STOPPED
