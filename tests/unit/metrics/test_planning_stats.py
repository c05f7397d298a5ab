"""How long tasks take to start, read off the commits that the leader sees."""

from msgspec.structs import replace

from covey.model.objects import Meta, Task
from covey.model.states import TaskState
from manager.leader.planning_stats import PlanningStats
from manager.store.transaction import Change, Commit
from tests.support.planners.cluster_objects import task


def test_each_state_on_the_way_counts_once() -> None:
    stats, now_ns = PlanningStats(), 1_000_000_000
    created = replace(task("t1", "", TaskState.PENDING), meta=Meta(created_at_ns=now_ns))
    states = (TaskState.ASSIGNED, TaskState.STARTING, TaskState.RUNNING, TaskState.RUNNING, TaskState.FAILED)
    stats.observe(Commit(1, now_ns, (Change(Task, None, created),)))
    before = created
    for number, state in enumerate(states, 1):
        after = replace(before, status=replace(before.status, state=state))
        stats.observe(Commit(1 + number, now_ns + number * 1_000_000_000, (Change(Task, before, after),)))
        before = after
    stats.observe(Commit(9, now_ns, (Change(Task, before, None),)))
    assert {state.name: (sum(each.counts), each.sum_s) for state, each in stats.starts.items()} == {
        "ASSIGNED": (1, 1.0),
        "PREPARING": (1, 2.0),  # it was not reported, so it counts with the next one
        "READY": (1, 2.0),
        "STARTING": (1, 2.0),
        "RUNNING": (1, 3.0),
    }
