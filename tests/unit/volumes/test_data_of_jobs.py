"""Jobs own their data between their runs, and one-off tasks only borrow it."""

import pytest
from msgspec.structs import replace

from covey.derived.bindings import slots_of
from covey.errors import AlreadyExists, FailedPrecondition
from covey.model.data_waits import awaits_data
from covey.model.objects import Task
from covey.model.one_offs import as_one_off, newest_task
from covey.model.specs import RestartPolicy
from covey.model.states import Availability, NodeState, RestartCondition
from manager.control.nodes import remove_node
from manager.control.one_offs import changes
from manager.control.volumes.empty_start import start_empty
from manager.control.volumes.move_plan import plan_drain
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.scenario import FRESH, spec_with

JOB = "mode=replicated-job"
NEVER = RestartPolicy(RestartCondition.NONE)


def job_on_c(words: str = "", **options: int) -> tuple[MovingCluster, str]:
    cluster = MovingCluster(**options)
    cluster.only("c")
    id = cluster.deploy("job", f"{JOB} {words}")
    cluster.run(5)
    cluster.only("a", "b", "c")
    return cluster, id


def run_again(cluster: MovingCluster, id: str) -> set[str]:
    """Return the nodes of the next run."""
    cluster.update(id, lambda spec: spec, force=True)
    cluster.run(5)
    return {task.node_id for task in cluster.tasks(id) if task.revision_id == cluster.revision(id).id}


def one_off(cluster: MovingCluster, words: str = "", restart: RestartPolicy = NEVER) -> Task:
    name = f"once-{cluster.now_ms}"
    spec = with_mounts(spec_with(replace(FRESH, name=name), words.split()), mount("data"))
    spec = as_one_off(spec, restart=restart)
    task = cluster.call(
        lambda draft: changes.create(draft, spec, cluster.rng, cluster.now_ns(), leased=False)
    )
    cluster.write(lambda draft: changes.start(draft, task.id))
    cluster.run(2)
    return newest_task(cluster.tasks(task.service_id))


@pytest.mark.parametrize("restart", [NEVER, RestartPolicy(RestartCondition.ANY)])
def test_a_one_off_task_elsewhere_takes_no_data_from_a_job(restart: RestartPolicy) -> None:
    cluster, id = job_on_c()
    before = cluster.location("c")
    with pytest.raises(FailedPrecondition, match="volume data is on node c, which the constraints exclude"):
        one_off(cluster, "constraint=node.hostname==a", restart)
    assert (cluster.location("c"), cluster.nodes_with()) == (before, ["c"])
    assert [run_again(cluster, id) for _ in range(3)] == [{"c"}] * 3


def test_a_one_off_task_goes_to_the_data_and_binds_nothing() -> None:
    cluster, _ = job_on_c()
    assert one_off(cluster).node_id == "c"
    assert [each.service for each in cluster.binding().users] == ["job"]


def test_a_one_off_task_does_not_compete_with_data_that_is_not_bound() -> None:
    cluster = MovingCluster()
    cluster.volume("c", "data", used=True)
    assert awaits_data(one_off(cluster, "constraint=node.hostname==a"))
    assert (one_off(cluster).node_id, cluster.binding()) == ("c", None)
    assert cluster.where(cluster.deploy()) == ["c"]


def test_a_one_off_task_does_not_revive_an_old_copy() -> None:
    cluster, id = job_on_c()
    cluster.move("a")
    with pytest.raises(FailedPrecondition, match="volume data is on node a"):
        one_off(cluster, "constraint=node.hostname==c")
    assert run_again(cluster, id) == {"a"}


def test_a_service_elsewhere_takes_no_data_from_a_job() -> None:
    cluster, id = job_on_c()
    assert cluster.waiting(cluster.deploy("web", "constraint=node.hostname==a"))
    assert run_again(cluster, id) == {"c"}


def test_the_slots_of_a_job_share_one_binding() -> None:
    cluster, id = job_on_c("total=4 at-once=2")
    assert (run_again(cluster, id), cluster.homes()) == ({"c"}, {"": "c"})
    cluster.move("b")
    assert run_again(cluster, id) == {"b"}


@pytest.mark.parametrize("obstacle", ["down", "label"])
def test_a_run_waits_for_its_data_until_somebody_lets_it_start_empty(obstacle: str) -> None:
    cluster = MovingCluster()
    cluster.set_node("c", disk="yes")
    id = cluster.deploy("job", f"{JOB} constraint=node.labels.disk==yes")
    cluster.set_node("a", disk="yes")
    cluster.set_node("c", NodeState.DOWN) if obstacle == "down" else cluster.set_node("c", disk="no")
    assert run_again(cluster, id) == {""}
    cluster.write(lambda draft: start_empty(draft, id))
    cluster.run(2)
    cluster.set_node("c", NodeState.READY, disk="yes")
    assert (run_again(cluster, id), cluster.homes()) == ({"a"}, {"": "a"})
    cluster.use("c")
    assert run_again(cluster, id) == {"c"}


@pytest.mark.parametrize("first", ["db", "both", "job"])
def test_a_job_follows_the_service_that_it_shares_a_volume_with(first: str) -> None:
    cluster = MovingCluster()
    cluster.only("c")
    for name in ("db", "job") if first == "db" else ("job", "db"):
        cluster.create(spec_with(replace(FRESH, name=name), ["volume=data", *[JOB] * (name == "job")]))
        if first != "both":
            cluster.run(1)
    cluster.run(1)
    cluster.only("a", "b", "c")
    cluster.change("svc-db", "constraint=node.hostname==a")
    cluster.run(2)
    cluster.start_empty("svc-db")
    cluster.run(10)
    assert (cluster.where("svc-db"), run_again(cluster, "svc-job")) == (["a"], {"a"})


def test_a_drain_takes_the_volume_of_a_job_along_between_its_runs() -> None:
    cluster, id = job_on_c()
    (planned,) = plan_drain(cluster.tables, "c", {})
    cluster.complete(cluster.begin_planned(planned))
    cluster.set_node("c", availability=Availability.DRAIN)
    assert run_again(cluster, id) == {planned.to_node_id}


def test_a_move_respects_a_job_between_its_runs() -> None:
    cluster, _ = job_on_c("constraint=node.hostname!=a")
    with pytest.raises(FailedPrecondition, match=r"node a cannot run job\.0"):
        cluster.begin("a")
    cluster.deploy("web", "constraint=node.hostname==a")
    with pytest.raises(AlreadyExists, match="used by job"):
        cluster.begin("c", source="a")


def test_the_removal_of_a_node_names_the_job_that_loses_its_data() -> None:
    cluster, _ = job_on_c()
    (forgotten,) = cluster.call(lambda draft: remove_node(draft, "c", True))
    assert [service.name for service, _ in slots_of(cluster.tables, forgotten)] == ["job"]


def test_data_leaves_a_stopped_one_off_task_only_when_that_is_removed() -> None:
    cluster, _ = job_on_c()
    task = one_off(cluster, "", RestartPolicy(RestartCondition.ON_FAILURE))
    cluster.run(5)
    cluster.volume("b", "data", used=True)
    for leave in (
        lambda: cluster.begin("a"),
        lambda: cluster.use("b"),
        lambda: plan_drain(cluster.tables, "c", {}),
    ):
        with pytest.raises(FailedPrecondition, match="covey rm once-"):
            leave()
    cluster.remove(task.service_id)
    cluster.move("a")
