"""A drain stops the tasks that will wait for their data after the others have moved, or at its deadline."""

import pytest
from msgspec.structs import replace

from covey.model.states import Availability, TaskState
from tests.support.planners.data_cluster import DataCluster, mount
from tests.support.planners.scenario import FRESH, spec_with

DEADLINE_S = 50


def drained_with(words: str) -> tuple[DataCluster, list[str], str]:
    """Drain node c, which has two databases and a client. No task of the client starts until `holds` is reset."""
    cluster = DataCluster()
    cluster.only("c")
    databases = [cluster.deploy(name, "", mount(name)) for name in ("db", "queue")]
    cluster.finishes = lambda task: False
    client = cluster.create(spec_with(replace(FRESH, name="client"), words.split()))
    cluster.run(1)
    cluster.only("a", "b", "c")
    cluster.holds = lambda task, state: task.service_id == client and state is TaskState.RUNNING
    cluster.set_node("c", availability=Availability.DRAIN, deadline_s=DEADLINE_S)
    cluster.run(5)
    return cluster, databases, client


@pytest.mark.parametrize("order", ["start-first", "stop-first"])
def test_databases_serve_until_the_replacement_of_their_client_runs(order: str) -> None:
    cluster, databases, client = drained_with(f"order={order}")
    assert [cluster.where(id) for id in databases] == [["c"], ["c"]]
    cluster.holds = lambda task, state: False
    cluster.run(2)
    assert cluster.where(client) in (["a"], ["b"])
    assert [(cluster.where(id), len(cluster.waiting(id))) for id in databases] == [([], 1), ([], 1)]


@pytest.mark.parametrize("words", ["", "constraint=node.hostname==c"])
def test_they_stop_at_the_deadline_if_another_task_does_not_move(words: str) -> None:
    cluster, (database, _), _ = drained_with(words)
    cluster.run(DEADLINE_S - 7, step_ms=1_000)
    assert cluster.where(database) == ["c"]
    cluster.run(3)
    assert cluster.where(database) == []


@pytest.mark.parametrize("mode", ["global", "replicated-job"])
def test_tasks_that_get_no_replacement_do_not_hold_them_back(mode: str) -> None:
    cluster, databases, _ = drained_with(f"mode={mode}")
    assert [cluster.where(id) for id in databases] == [[], []]


def test_a_drain_that_is_cancelled_meanwhile_has_not_touched_them() -> None:
    cluster, (database, _), _ = drained_with("order=start-first")
    tasks = cluster.running(database)
    cluster.set_node("c", availability=Availability.ACTIVE)
    cluster.run(DEADLINE_S + 5, step_ms=1_000)
    assert [each.id for each in cluster.live(database)] == [each.id for each in tasks]
