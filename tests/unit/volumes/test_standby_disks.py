"""When snapshots give way, the advice where that may be too late, and the time that a standby's node loses in a crash."""

from collections.abc import Sequence
from copy import deepcopy

import pytest

from agent.volumes.disk_forecast import DiskForecast
from agent.volumes.second_copy import unfit_volume
from covey.errors import Unavailable
from covey.model.states import NodeState
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from tests.support.planners.problems import problems_of
from tests.support.planners.standby_cluster import StandbyCluster

MB = 10**6
MINUTE_NS = 60 * 10**9


def forecast(free: Sequence[int], received: int = 0) -> DiskForecast:
    """The disk had so many megabytes free, second by second."""
    made = DiskForecast()
    for second, each in enumerate(free):
        made.note_received(received * MB)
        made.note_free(each * MB, second)
    return made


@pytest.mark.parametrize(
    ("free", "received", "reserve"),
    [
        ((900, 900, 900), 0, 100),
        ((900, 890, 880), 0, 100),
        ((900, 800, 700), 0, 500),
        ((900, 800, 700, 700), 0, 100),
        ((900, 900, 400), 0, 100),  # one step
        ((900, 800, 700), 100, 100),  # a stream
        ((500, 700, 900), 0, 100),
    ],
)
def test_the_reserve_grows_with_steady_writes_of_tasks(
    free: Sequence[int], received: int, reserve: int
) -> None:
    assert forecast(free, received).reserve(1000 * MB) == reserve * MB


def test_only_a_disk_that_may_soon_be_full_is_checked_more_often() -> None:
    assert forecast((900, 800)).pause_s() < forecast((900, 899)).pause_s() == forecast(()).pause_s()


def test_the_named_volume_does_not_change_with_small_changes() -> None:
    sizes, named = {"a": 100, "b": 101}, [""]
    for free in (101, 99, 102, 99, 126, 127, 102):
        named.append(unfit_volume(sizes, free, named[-1]))
    assert named[1:] == ["", "b", "b", "b", "b", "", ""]
    assert unfit_volume(sizes, 50, "a") == "a"
    assert unfit_volume(sizes, 50, "removed") == "b"


def test_a_small_disk_is_advice_while_the_volume_has_a_standby() -> None:
    cluster = StandbyCluster()
    id = cluster.add()
    cluster.describe("c", no_room_to_rewrite="data")
    cluster.describe("b", no_room_to_rewrite="unknown")
    (problem,) = problems_of(cluster)
    assert (problem.kind, problem.is_trouble) == ("standby-disk-small", False)
    assert "the disk of c lacks room for a second copy of volume data" in problem.cause
    cluster.set_standby(id, 0)
    cluster.keep(4)
    assert problems_of(cluster) == []


@pytest.mark.parametrize("leader", ["same", "new"])
def test_a_node_is_told_the_time_that_it_has_lost_by_the_leader_that_saw_it(leader: str) -> None:
    """A new leader cannot tell to which snapshot the stored time belongs, so it takes the node's earlier one."""
    cluster = StandbyCluster()
    cluster.add()
    cluster.keep(600, step_s=10)
    exact, node = cluster.status().equal_at_ns, cluster.nodes[cluster.status().node_id]
    if leader == "new":
        cluster.set_node("c", NodeState.DOWN)
        cluster.keep(2)
        cluster.new_leader()
    else:
        cluster.errors["take_snapshot"] = Unavailable("no answer")
    node.standbys["data"] = node.standbys["data"]._replace(equal_at_ns=exact - 9 * MINUTE_NS)
    cluster.keep(12)
    status = cluster.status()
    at_ns = exact if leader == "same" else exact - 9 * MINUTE_NS
    assert (status.equal_at_ns, node.standbys["data"].equal_at_ns) == (at_ns, at_ns)
    assert status.is_late is (leader == "new")


@pytest.mark.parametrize("leader", ["same", "new"])
def test_an_older_snapshot_does_not_get_the_time_of_a_newer_one(leader: str) -> None:
    cluster = StandbyCluster()
    cluster.add()
    node = cluster.nodes[cluster.status().node_id]
    old = deepcopy((node.standbys, node.snapshots))
    cluster.add_row("new")
    cluster.keep(30)
    if leader == "new":
        cluster.set_node("c", NodeState.DOWN)
        cluster.keep(2)
        cluster.new_leader()
    else:
        cluster.errors["take_snapshot"] = Unavailable("no answer")
    node.standbys, node.snapshots = deepcopy(old)
    cluster.keep(12)
    assert cluster.status().equal_at_ns == old[0]["data"].equal_at_ns


def test_only_reads_outside_passes_make_the_node_write(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, durable = StandbyCluster(), list[bool]()
    cluster.add()
    node = cluster.nodes[cluster.status().node_id]
    answer = node.answer

    def noting(request: NodeCallRequest) -> NodeCallResponse:
        if request.HasField("read_standbys"):
            durable.append(request.read_standbys.durable)
        return answer(request)

    monkeypatch.setattr(node, "answer", noting)
    cluster.keep(120, step_s=10)
    assert set(durable) == {False}
    cluster.set_node("c", NodeState.DOWN)
    cluster.new_leader()
    cluster.keep(2)
    assert True in durable
