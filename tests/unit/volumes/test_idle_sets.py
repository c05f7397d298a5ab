"""Standbys at rest share their calls and are not planned again, but none misses a write or advances without proof."""

import pytest

from covey.errors import Unavailable
from covey.feature_level import OLDEST_LEVEL
from manager.standbys.planner import StandbyPlanner
from manager.store.draft import Draft
from tests.support.planners.counted_lines import counted_lines
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.standby_cluster import INTERVAL_NS, StandbyCluster


def resting(sets: int = 3) -> StandbyCluster:
    """The service `sN` has the volumes `aN` and `bN` on node c, and their standbys on b."""
    cluster = StandbyCluster("bc")
    for number in range(sets):
        cluster.add(f"s{number}", "", mount(f"a{number}"), mount(f"b{number}"))
    cluster.keep(30)
    cluster.calls.clear()
    return cluster


def lagging(cluster: StandbyCluster) -> list[str]:
    return [each.volume for each in cluster.statuses() if each.lag_ns > INTERVAL_NS]


def test_idle_sets_share_two_calls_in_each_interval() -> None:
    cluster = resting()
    index = cluster.tables.index
    for _ in range(50):
        cluster.keep(1)
        assert lagging(cluster) == []
    assert (cluster.calls, cluster.tables.index) == ({"compare_snapshots": 5, "confirm_standbys": 5}, index)


def test_a_write_gets_its_whole_set_a_pass_and_the_others_none() -> None:
    cluster = resting()
    before = {each.volume: each for each in cluster.statuses()}
    cluster.add_row("new", name="b1")
    while not cluster.calls:
        cluster.keep(1)
    assert [e.volume for e in cluster.statuses() if e.equal_at_ns == before[e.volume].equal_at_ns] == [
        "a1",
        "b1",
    ]
    cluster.plan_and_send()
    assert (cluster.nodes["b"].standby_rows("b1"), cluster.calls["take_snapshot"]) == ({"new"}, 1)
    assert [e.volume for e in cluster.statuses() if e.snapshot_id != before[e.volume].snapshot_id] == [
        "a1",
        "b1",
    ]


def test_a_standby_that_has_gone_back_is_sent_again() -> None:
    cluster = resting()
    old = cluster.nodes["b"].image()
    cluster.add_row("new", name="a0")
    cluster.keep(30)
    cluster.nodes["b"].put_back(old)
    cluster.keep(12)
    assert (cluster.nodes["b"].standby_rows("a0"), lagging(cluster)) == ({"new"}, [])


def test_sets_that_become_one_get_one_snapshot() -> None:
    cluster = resting(2)
    id = cluster.add("both", "", mount("a0"), standby=False)
    cluster.update(id, lambda spec: with_mounts(spec, mount("a0"), mount("a1")))
    cluster.keep(30)
    assert len({each.snapshot_id for each in cluster.statuses()}) == 1


def test_a_set_whose_name_is_locked_holds_up_no_other() -> None:
    cluster = resting()
    cluster.now_ms += INTERVAL_NS // 10**6
    (chore,) = cluster.chores.due({"a1"}.isdisjoint)
    assert sorted(chore.locks) == ["a0", "a2", "b0", "b2"]


def test_an_idle_standby_gets_its_image_again() -> None:
    cluster = resting()
    cluster.nodes["b"].images.clear()
    cluster.keep(12)
    assert (len(cluster.nodes["b"].images), cluster.calls["take_snapshot"]) == (1, 0)


@pytest.mark.parametrize("node", ["b", "c"])
def test_an_agent_of_the_last_release_gets_a_pass_for_each_set(node: str) -> None:
    cluster = resting()
    cluster.describe(node, feature_level=OLDEST_LEVEL)
    cluster.keep(20)
    assert (cluster.calls["compare_snapshots"], cluster.calls["take_snapshot"], lagging(cluster)) == (
        0,
        6,
        [],
    )


def test_sets_get_passes_if_their_shared_call_fails() -> None:
    cluster = resting()
    cluster.errors["confirm_standbys"] = Unavailable("no answer")
    cluster.keep(100)
    assert max(each.lag_ns for each in cluster.statuses()) <= INTERVAL_NS + 10**9


def test_a_standby_becomes_late_without_any_commit_or_failure() -> None:
    cluster = resting(1)
    cluster.now_ms += 61_000
    cluster.write(lambda draft: cluster.chores.planner.plan(draft, cluster.now_ms, cluster.now_ns()))
    assert [each.is_late for each in cluster.statuses()] == [True, True]


def lines_of_plans(sets: int) -> list[float]:
    """Count the lines for each set, of a first plan and of the next one."""
    cluster, planner, found = resting(sets), StandbyPlanner(), list[float]()
    for _ in range(2):
        with counted_lines() as count:
            planner.plan(Draft(cluster.tables), cluster.now_ms, cluster.now_ns())
        found.append(count.lines / sets)
    return found


def test_a_plan_grows_with_the_sets_and_is_not_repeated_at_rest() -> None:
    (few, _), (many, at_rest) = lines_of_plans(3), lines_of_plans(18)
    assert many <= few
    assert at_rest < many / 10
