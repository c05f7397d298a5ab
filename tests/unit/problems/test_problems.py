"""What the list of problems says of clusters that the real planners run."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from cli.show.problems import problem_lines
from covey import limits
from covey.model.nodes.conditions import DISK_FULL, EFFECT_EXCLUDE, PATH_BLOCKED
from covey.model.objects import (
    ChangedDependency,
    ClusterImage,
    Hold,
    JobRun,
    Node,
    NodeCondition,
    ScheduleState,
    Service,
    UpdateStatus,
)
from covey.model.problem import ClusterProblem, ProblemKind
from covey.model.reasons import TaskReason
from covey.model.specs import Dependency, Schedule
from covey.model.states import (
    Availability,
    HealthState,
    NodeRole,
    NodeState,
    RunState,
    TaskState,
    UpdateState,
)
from manager.control.nodes import remove_node
from tests.support.planners.data_cluster import DataCluster, mount
from tests.support.planners.problems import problems_of, summary
from tests.support.planners.scenario import FRESH, spec_with


def create(cluster: DataCluster, name: str, words: str = "") -> str:
    return cluster.create(spec_with(replace(FRESH, name=name), words.split()))


def moments(cluster: DataCluster, seconds: float) -> Iterator[list[ClusterProblem]]:
    """Run the cluster, and yield the list after each step."""
    for _ in range(int(seconds * 10)):
        cluster.run(0.1)
        yield problems_of(cluster)


def test_healthy_changes_are_never_a_problem() -> None:
    cluster = DataCluster()
    web, _ = create(cluster, "web", "replicas=3"), create(cluster, "agent", "mode=global")
    create(cluster, "once", "mode=replicated-job total=2")
    for change in (
        lambda: None,
        lambda: cluster.change(web, "image=web:2"),
        lambda: cluster.scale(web, 5),
        lambda: cluster.set_node("a", availability=Availability.DRAIN),
        lambda: cluster.roll_back(web),
        lambda: cluster.stop(web),
        lambda: cluster.stop(web, False),
        lambda: cluster.scale(web, 0),
        lambda: cluster.remove(web),
    ):
        change()
        assert not problems_of(cluster)
        assert not any(moments(cluster, 10))


def test_the_long_hint_for_the_data_on_a_node_is_given_once() -> None:
    cluster = DataCluster()
    for name in ("wiki", "db"):
        cluster.deploy_on_c(name, "", mount(name))
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(30)
    first, second = (each for each in problems_of(cluster) if each.kind == ProblemKind.SERVICE_AWAITS_DATA)
    assert "covey service start --empty db" in first.text
    assert second.text.endswith("wiki.1 waits for its data on node c; `covey service why wiki` explains it")


def test_a_lost_node_is_one_problem_with_consequences() -> None:
    cluster = DataCluster()
    cluster.deploy_on_c()
    create(cluster, "agent", "mode=global")
    create(cluster, "web", "replicas=3")
    cluster.run(2)
    cluster.set_node("c", NodeState.DOWN)
    for found in moments(cluster, 30):
        assert [each.key for each in found if not each.caused_by] == ["node-down:c"]
    assert summary(cluster) == [
        "node-down:c node-down critical",
        "service:db service-awaits-data critical node-down:c",
        "service:load-db service-pending critical node-down:c",
    ]
    lines = list(problem_lines(problems_of(cluster), 0, cluster.now_ns()))
    assert lines[1].startswith("- Node c is down (critical, for 3")
    assert lines[3].startswith("  - db: waits for data")
    assert "covey service start --empty db" in lines[4]
    cluster.set_node("c", NodeState.READY)
    cluster.run(5)
    assert not problems_of(cluster)


def test_a_drained_node_that_is_down_is_advice_unless_a_service_needs_it() -> None:
    cluster = DataCluster()
    db = cluster.deploy()
    (node,) = cluster.where(db)
    cluster.set_node(node, availability=Availability.DRAIN)
    cluster.run(5)
    assert summary(cluster) == ["service:db service-awaits-data critical"]
    cluster.set_node(node, NodeState.DOWN)
    cluster.run(1)
    assert summary(cluster)[0] == f"node-down:{node} node-down critical"
    cluster.stop(db)
    cluster.run(1)
    assert summary(cluster) == [f"node-down:{node} node-down advice"]


def test_a_lost_manager_is_to_be_demoted_before_its_removal() -> None:
    cluster = DataCluster()
    cluster.set_node("c", NodeState.DOWN)
    node = cluster.tables.get(Node, "c")
    cluster.write(lambda draft: draft.put(replace(node, spec=replace(node.spec, role=NodeRole.MANAGER))))
    assert problems_of(cluster)[0].remedy.endswith("`covey node demote c`, and only then `covey node rm c`")


def test_one_problem_stands_for_the_images_of_a_lost_node() -> None:
    cluster = DataCluster()
    for name in ("one", "two", "three"):
        image = ClusterImage(id=name, names=(f"{name}:1",), holders=("a", "c"))
        cluster.write(lambda draft, image=image: draft.put(image))
    cluster.set_node("c", NodeState.DOWN)
    (found,) = (each for each in problems_of(cluster) if each.kind == ProblemKind.IMAGE_COPIES)
    assert found.cause.endswith("on a, and three:1, two:1 also have only one")


def test_a_first_deploy_that_waits_for_a_failed_job_is_not_told_to_roll_back() -> None:
    cluster = DataCluster()
    job, web = create(cluster, "migrate", "restart-delay=1s"), create(cluster, "web")
    cluster.run(1)
    cluster.report(cluster.running(job)[0], TaskState.FAILED, "no table")
    hold = Hold((ChangedDependency(Dependency("migrate")),), first_revision=1)
    paused = replace(
        cluster.tables.get(Service, web), hold=hold, update_status=UpdateStatus(UpdateState.PAUSED)
    )
    cluster.write(lambda draft: draft.put(paused))
    (found,) = (each for each in problems_of(cluster) if each.service == "web")
    assert (found.caused_by, found.remedy) == ("service:migrate", "correct that service, and deploy again")


@pytest.mark.parametrize(("state", "reason"), [(TaskState.FAILED, TaskReason.LOST), (TaskState.ORPHANED, "")])
def test_a_container_that_is_lost_once_is_no_failure_of_its_service(state: TaskState, reason: str) -> None:
    cluster = DataCluster()
    web = create(cluster, "web", "restart-delay=1s")
    cluster.run(120)
    cluster.report(cluster.running(web)[0], state, "lost", reason=reason)
    assert not problems_of(cluster)
    assert not any(moments(cluster, 5))


def test_data_is_no_longer_missed_once_its_node_is_removed_and_no_copy_is_left() -> None:
    cluster = DataCluster()
    db = cluster.deploy_on_c()
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(5)
    cluster.start_empty(db)
    cluster.run(5)
    assert "data-left:db" in [each.key for each in problems_of(cluster)]
    cluster.write(lambda draft: remove_node(draft, "c", force=False))
    cluster.run(5)
    assert "data-left:db" not in [each.key for each in problems_of(cluster)]


def test_a_crash_loop_keeps_its_key_and_quotes_no_error() -> None:
    cluster = DataCluster()
    web = create(cluster, "web", "restart-delay=1s")
    cluster.run(1)
    cluster.report(cluster.running(web)[0], TaskState.FAILED, "output: hunter2")
    (first,) = problems_of(cluster)
    assert first.detail == "output: hunter2"
    assert "hunter2" not in first.title + first.text
    cluster.fails = lambda task: TaskState.FAILED if task.status.state is TaskState.RUNNING else None
    assert {tuple((p.key, p.severity) for p in each) for each in moments(cluster, 40)} == {
        (("service:web", "critical"),)
    }
    cluster.fails = lambda task: None
    cluster.run(80, 1_000)
    assert not problems_of(cluster)


def test_failures_after_longer_runs_are_a_problem_once_they_repeat() -> None:
    cluster = DataCluster()
    web = create(cluster, "web", "restart-delay=1s")
    for _ in range(limits.problem_restarts):
        cluster.run(30, 500)
        assert not problems_of(cluster)
        cluster.report(cluster.running(web)[0], TaskState.FAILED)
    cluster.run(30, 500)
    assert summary(cluster) == ["service:web service-restarting warning"]
    cluster.run(limits.problem_restarts_window_s, 60_000)
    assert not problems_of(cluster)


@pytest.mark.parametrize(("state", "reason"), [(TaskState.FAILED, TaskReason.LOST), (TaskState.ORPHANED, "")])
def test_tasks_that_were_lost_with_their_host_are_no_restarts(state: TaskState, reason: str) -> None:
    cluster = DataCluster()
    web = create(cluster, "web", "restart-delay=1s")
    for _ in range(limits.problem_restarts):
        cluster.run(30, 500)
        (task,) = cluster.running(web)
        lost = replace(task.status, state=state, reason=reason, at_ns=cluster.now_ns())
        cluster.write(lambda draft, task=task, lost=lost: draft.put(replace(task, status=lost)))
    cluster.run(30, 500)
    assert not problems_of(cluster)


def test_an_automatic_rollback_is_told_until_the_next_update() -> None:
    cluster = DataCluster()
    web = create(cluster, "web", "replicas=2 action=rollback")
    cluster.run(2)
    cluster.change(web, "image=bad")
    bad = cluster.revision(web).id
    cluster.fails = lambda task: TaskState.FAILED if task.revision_id == bad else None
    cluster.run(60, 500)
    assert summary(cluster) == ["rolled-back:web rolled-back warning"]
    cluster.change(web, "image=good")
    cluster.run(30, 500)
    assert not problems_of(cluster)


def test_a_failed_run_counts_until_a_later_one_has_completed() -> None:
    cluster = DataCluster()
    job = cluster.create(
        replace(spec_with(FRESH, ["mode=replicated-job"]), name="job", schedule=Schedule("@daily"))
    )
    for second, expected in ((RunState.RUNNING, [5]), (RunState.FAILED, [5]), (RunState.COMPLETE, [])):
        runs = (JobRun(1, ended_at_ns=5, state=RunState.FAILED), JobRun(2, ended_at_ns=9, state=second))
        after = replace(cluster.service(job), schedule=ScheduleState(runs=runs))
        cluster.write(lambda draft, after=after: draft.put(after))
        assert [each.began_at_ns for each in problems_of(cluster)] == expected


def test_the_worst_comes_first_and_a_path_is_broken_once() -> None:
    cluster = DataCluster()
    create(cluster, "some", "replicas=4 max-per-node=1")
    create(cluster, "none", "constraint=node.labels.gpu==yes")
    cluster.run(2)
    cluster.describe("a", conditions=(NodeCondition(PATH_BLOCKED, "cause", "remedy", "b"),))
    cluster.describe("b", conditions=(NodeCondition(PATH_BLOCKED, "cause", "remedy", "a"),))
    cluster.describe("c", conditions=(NodeCondition(DISK_FULL, "cause", "remedy", effect=EFFECT_EXCLUDE),))
    assert summary(cluster) == [
        "service:none service-pending critical",
        "disk-full:c node-condition critical",
        "path-blocked:a:b node-condition warning",
        "service:some service-degraded warning",
        "path-blocked:b:a node-condition warning path-blocked:a:b",
    ]


def test_the_reference_has_every_kind() -> None:
    page = (Path(__file__).parents[3] / "docs/how-to/answer-alerts.md").read_text()
    tables = page.partition("\n## Problems\n")[2].partition("\n## ")[0]
    assert set(re.findall(r"^\| `([a-z-]+)` ", tables, re.MULTILINE)) == set(ProblemKind)


def test_tasks_that_are_kept_unhealthy_are_a_problem_until_they_recover() -> None:
    cluster = DataCluster()
    web = create(cluster, "web", "replicas=2")
    cluster.run(60)

    def report(index: int, health: HealthState) -> None:
        task = cluster.live(web)[index]
        status = replace(task.status, health=health, kept_unhealthy=health is HealthState.UNHEALTHY)
        cluster.write(lambda draft: draft.put(replace(task, status=status)))
        cluster.run(1)

    report(0, HealthState.UNHEALTHY)
    assert summary(cluster) == ["service:web service-degraded warning"]
    report(1, HealthState.UNHEALTHY)
    assert summary(cluster) == ["service:web service-failing critical"]
    assert "2 tasks are unhealthy, and kept running" in problems_of(cluster)[0].cause
    report(0, HealthState.HEALTHY)
    report(1, HealthState.HEALTHY)
    assert not problems_of(cluster)
