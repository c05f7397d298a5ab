"""What `covey service why` says."""

from functools import partial

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument, NotFound
from covey.model.objects import Task
from covey.model.specs import (
    ContainerSpec,
    Dependency,
    Placement,
    ResourceRequirements,
    Resources,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import (
    Availability,
    DependencyCondition,
    HealthState,
    NodeState,
    RestartCondition,
    ServiceModeKind,
    TaskState,
)
from covey.v1.control_pb2 import ExplainServiceResponse
from manager.control.diagnostics.explainer import explain
from manager.store.draft import Draft
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.scenario import World

S, H = TaskState, HealthState


def cluster_of(nodes: str = "abc") -> PlannerCluster:
    cluster = PlannerCluster()
    for name in nodes:
        cluster.node(name, cpus=2, memory=1 << 30)
    return cluster


def web(replicas: int = 2, cpus: float = 0, constraints: tuple[str, ...] = (), **task: object) -> ServiceSpec:
    resources = ResourceRequirements(reservations=Resources(nano_cpus=int(cpus * 1e9)))
    placement = Placement(constraints=constraints)
    spec = TaskSpec(container=ContainerSpec(image="web:1"), resources=resources, placement=placement)
    return ServiceSpec(
        name="web", task=replace(spec, **task) if task else spec, mode=ServiceMode(replicas=replicas)
    )


def texts(explained: ExplainServiceResponse) -> dict[str, str]:
    return {task.name: task.text for task in explained.tasks}


def test_all_is_well() -> None:
    cluster = cluster_of()
    cluster.create(web(2))
    cluster.run(1)
    explained = explain(cluster.tables, "web")
    assert explained.summary == "2 of 2 tasks of web are running"
    assert (list(explained.advice), list(explained.ruled_out), list(explained.open), explained.nodes) == (
        [],
        [],
        ["a", "b", "c"],
        3,
    )
    assert texts(explained) == {"web.1": "runs on a", "web.2": "runs on b"}


def test_what_waits_for_other_services() -> None:
    cluster = cluster_of()
    cluster.holds = lambda task, state: task.service_id == "svc-db"
    cluster.create(replace(web(1), name="db"))
    cluster.create(replace(web(1), depends_on=(Dependency("db", DependencyCondition.SERVICE_HEALTHY),)))
    cluster.run(1)
    explained = explain(cluster.tables, "web")
    assert explained.summary == "0 of 1 tasks of web are running; it waits for db to be healthy, at most 5m"
    assert list(explained.advice) == [
        "`covey service why db` shows why it is not ready; `covey service update "
        "--depends-on-rm db web` starts web without it"
    ]
    assert texts(explained) == {"web.1": "is ready on b, and waits for db to be healthy, at most 5m"}


def test_what_finds_no_node_names_every_filter_and_what_would_help() -> None:
    cluster = cluster_of()
    cluster.set_node("a", availability=Availability.DRAIN)
    cluster.set_node("b", disk="ssd")
    cluster.create(web(2, cpus=1.5, constraints=("node.labels.disk==ssd",)))
    cluster.run(1)
    explained = explain(cluster.tables, "web")
    assert explained.summary.startswith(
        "1 of 2 tasks of web are running; 1 waits: no suitable node (3 checked)"
    )
    assert [(each.filter, list(each.nodes)) for each in explained.ruled_out] == [
        ("constraint", ["a", "c"]),
        ("resources", ["b"]),
    ]
    assert list(explained.advice) == [
        "constraint: label a node disk=ssd",
        "resources: free 1.0 cpus on b",
    ]
    assert explained.tasks[0].text.startswith(
        "no suitable node (3 checked)"
    )  # what is in trouble comes first
    assert list(explained.open) == []


def test_all_that_wait_are_counted_whatever_each_waits_for() -> None:
    cluster = cluster_of()
    cluster.node("d", cpus=8, memory=1 << 30)
    each = ServiceMode(kind=ServiceModeKind.GLOBAL)
    cluster.create(replace(web(cpus=3), mode=each))
    cluster.run(1)
    explained = explain(cluster.tables, "web")
    assert explained.summary.startswith(
        "1 of 4 tasks of web are running, one on each suitable node; 3 wait, 1 of them: "
    )


def test_what_fails_says_how_and_that_it_is_held_back() -> None:
    cluster = cluster_of("a")
    cluster.create(web(1))
    cluster.fails = lambda task: TaskState.FAILED if task.status.state is TaskState.RUNNING else None
    cluster.run(60)
    explained = explain(cluster.tables, "web")
    (task,) = explained.tasks
    assert "before it" in task.text
    assert "failed, the last one on a: failed" in task.text
    assert "restarting 40 s after it ended" in task.text
    assert "times in a row" in task.text
    assert "`covey service logs web` shows the output of its containers" in explained.advice


def test_a_rejected_task_has_no_output_to_look_at() -> None:
    cluster = cluster_of("a")
    cluster.create(web(1, restart=RestartPolicy(condition=RestartCondition.NONE)))
    cluster.run(1)
    (task,) = cluster.running("svc-web")
    cluster.report(task, TaskState.REJECTED, "no such directory")
    cluster.run(1)
    advice = explain(cluster.tables, "web").advice
    assert "`covey service ps --no-trunc web` shows why nodes rejected its tasks" in advice
    assert not any("logs" in each for each in advice)


def test_a_spent_place_says_that_nothing_follows() -> None:
    cluster = cluster_of("a")
    cluster.create(web(1, restart=RestartPolicy(condition=RestartCondition.NONE)))
    cluster.run(1)
    (task,) = cluster.running("svc-web")
    cluster.report(task, TaskState.FAILED, "exit code 3")
    cluster.run(1)
    assert texts(explain(cluster.tables, "web")) == {
        "web.1": "failed: exit code 3; it is not restarted, because the restart condition is none"
    }


def test_a_stopped_service_and_a_paused_update() -> None:
    cluster = cluster_of()
    cluster.create(web(2))
    cluster.run(1)
    cluster.stop("svc-web")
    cluster.run(1)
    explained = explain(cluster.tables, "web")
    assert explained.summary == "web is stopped, and keeps its settings"
    assert list(explained.advice) == ["`covey service start web` starts it again"]
    cluster.stop("svc-web", stopped=False)
    cluster.run(1)
    cluster.fails = lambda task: TaskState.REJECTED if cluster.generation(task) == 2 else None
    cluster.update("svc-web", lambda spec: spec, force=True)
    cluster.run(3)
    explained = explain(cluster.tables, "web")
    assert "update paused due to failure or early termination of task web." in explained.summary
    assert "`covey" not in explained.summary
    assert any(
        line.startswith("`covey service update web` continues the rollout") for line in explained.advice
    )


def test_nodes_that_are_drained_or_down_are_named() -> None:
    cluster = cluster_of()
    cluster.create(web(3))
    cluster.run(1)
    cluster.silent.add("a")
    cluster.set_node("a", state=NodeState.DOWN)
    cluster.run(1)
    (gone,) = [task for task in cluster.tasks("svc-web") if task.node_id == "a"]
    explained = explain(cluster.tables, gone.id)
    assert explained.summary.startswith("web.1 was replaced because its node a is down")
    assert [task.name for task in explained.tasks] == ["web.1", "web.1"]


def test_jobs_and_global_services() -> None:
    cluster = cluster_of()
    cluster.finishes = lambda task: task.slot < 2
    job = ServiceMode(kind=ServiceModeKind.REPLICATED_JOB, total_completions=4, max_concurrent=4)
    cluster.create(replace(web(), mode=job))
    cluster.run(2)
    explained = explain(cluster.tables, "web")
    assert explained.summary == "2 of 4 tasks of job web have completed, 2 are running"
    assert texts(explained)["web.0"] == "completed"
    unsaid = ServiceMode(kind=ServiceModeKind.REPLICATED_JOB, max_concurrent=3)  # as many as run at once
    cluster.create(replace(web(), name="some", mode=unsaid))
    cluster.run(1)
    assert explain(cluster.tables, "some").summary.startswith("2 of 3 tasks of job some have completed")
    cluster.create(replace(web(), name="all", mode=ServiceMode(kind=ServiceModeKind.GLOBAL)))
    cluster.run(1)
    explained = explain(cluster.tables, "all")
    assert explained.summary == "3 of 3 tasks of all are running, one on each suitable node"
    assert sorted(texts(explained)) == ["all.a", "all.b", "all.c"]


def test_a_place_of_a_job_that_completed_twice_is_done_once() -> None:
    cluster = cluster_of()
    cluster.finishes = lambda _: False
    cluster.create(replace(web(), mode=ServiceMode(kind=ServiceModeKind.REPLICATED_JOB, total_completions=3)))
    cluster.run(1)
    (lost,) = (task for task in cluster.running("svc-web") if task.node_id == "a")
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(1)
    (other,) = (task for task in cluster.running("svc-web") if task.slot == lost.slot and task.id != lost.id)
    cluster.set_node("a", NodeState.READY)
    cluster.report(lost, TaskState.COMPLETE)
    cluster.report(other, TaskState.COMPLETE)
    cluster.run(1)
    assert explain(cluster.tables, "web").summary == "1 of 3 tasks of job web have completed, 2 are running"


def test_a_task_is_found_by_its_id_the_beginning_of_it_and_its_place() -> None:
    cluster = cluster_of()
    cluster.create(web(2))
    cluster.run(1)
    task = cluster.running("svc-web")[1]
    for text in (task.id, task.id[:14], "web.2"):
        explained = explain(cluster.tables, text)
        assert explained.tasks[0].task.id == task.id
        assert explained.summary == "web.2 runs on b"


def test_what_is_not_there_and_what_may_be_several_is_refused() -> None:
    cluster = cluster_of()
    cluster.create(web(1))
    cluster.create(replace(web(1), name="web2"))
    with pytest.raises(NotFound, match=r"no service or task is called 'nothing'"):
        explain(cluster.tables, "nothing")
    with pytest.raises(InvalidArgument, match="matches several ids"):
        explain(cluster.tables, "svc-")


def test_every_state_of_a_task_has_words() -> None:
    cluster = cluster_of("a")
    cluster.create(web(1))
    cluster.run(1)
    (task,) = cluster.running("svc-web")
    for desired in (TaskState.READY, TaskState.RUNNING, TaskState.SHUTDOWN, TaskState.REMOVE):
        for state in TaskState:
            if state is TaskState.REMOVE:
                continue

            present = cluster.tables.get(Task, task.id)
            assert present is not None
            written = replace(present, desired_state=desired, status=replace(present.status, state=state))
            cluster.write(partial(_put, written))
            assert explain(cluster.tables, task.id).tasks[0].text


def test_unhealthy_ones_are_told_with_what_their_check_said() -> None:
    cluster = cluster_of("a")
    cluster.create(web(1))
    cluster.run(1)
    (task,) = cluster.running("svc-web")
    why, untried = "unhealthy: exit code 3: not well", "its health check cannot be run: disk full"
    for state, health, err, text in (
        (S.RUNNING, H.UNHEALTHY, why, f"runs on a, {why}; it gets no traffic and is being stopped"),
        (S.STARTING, H.UNHEALTHY, why, f"is unhealthy on a, and is being stopped: {why}"),
        (S.RUNNING, H.HEALTHY, untried, f"runs on a, healthy, last check: {untried}"),
        (S.RUNNING, H.HEALTHY, "", "runs on a, healthy"),
    ):
        present = cluster.tables.get(Task, task.id)
        assert present is not None
        status = replace(present.status, state=state, health=health, err=err)
        cluster.write(partial(_put, replace(present, status=status)))
        explained = explain(cluster.tables, "web")
        assert explained.tasks[0].text == text
        advice = "it has unhealthy tasks: `covey service inspect web` shows its health check, if any"
        assert (advice in explained.advice) is (health is H.UNHEALTHY)


def test_the_failure_of_a_rolled_back_revision_is_marked_and_gets_no_advice() -> None:
    world = World()
    world.play("nodes a\ncreate web action=rollback\nrun 1s\nbreak web:2\nupdate web image=web:2\nrun 12s")
    task = next(each for each in world.tasks("svc-web") if each.status.state is S.FAILED)
    world.write(partial(_put, replace(task, status=replace(task.status, health=H.UNHEALTHY))))
    explained = explain(world.tables, "web")
    assert explained.failed.name == "web.1 (revision 2, rolled back)"
    assert "unhealthy" not in "".join(explained.advice)


def _put(task: Task, draft: Draft) -> None:
    draft.put(task)
