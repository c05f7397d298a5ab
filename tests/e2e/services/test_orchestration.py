"""Jobs, histories, rollbacks, stop and start, plans and explanations: the details that the docs' pages do not check."""

import pytest

from covey.model.states import TaskState
from tests.support.clusters.dev_cluster import SHORT_DELAYS, DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


def image(dev: DevCluster, name: str) -> str:
    (shown,) = dev.rows("service", "ls", "--filter", f"name={name}")
    return str(shown["image"])


def test_a_job_completes_just_what_was_asked_and_runs_again(dev: DevCluster) -> None:
    options = ("--mode", "replicated-job", "--replicas", "4", "--max-concurrent", "2")
    words = ("sh", "-c", "echo slot $SLOT")
    env = ("--env", "SLOT={{.Task.Slot}}")
    said = dev.covey("service", "create", "--name", "sums", *options, *env, dev.tools, *words)
    assert "Job sums is complete: 4 of 4 tasks" in said
    assert "0/0 (4/4 completed)" in dev.covey("service", "ls")

    def wrote() -> list[str]:
        lines = dev.covey("service", "logs", "sums").splitlines()
        return sorted(line.partition("| ")[2] for line in lines)

    dev.until("each slot's output once", lambda: wrote() == [f"slot {slot}" for slot in range(4)])
    assert "Job sums is complete" in dev.covey("service", "restart", "sums")
    dev.until("each slot's output twice", lambda: len(wrote()) == 8)


@pytest.mark.usefixtures("quick_commands")
def test_history_and_rollback(dev: DevCluster) -> None:
    dev.create(
        "hist", "--replicas", "3", "--update-parallelism", "0", "--rollback-parallelism", "0", f"{dev.web}:1"
    )
    dev.covey("service", "update", "--image", f"{dev.web}:2", "--env-add", "LEVEL=debug", "hist")
    dev.scale("hist", 2)
    found = dev.rows("service", "history", "hist")
    assert [(entry["revision"], entry["mark"]) for entry in found] == [
        (3, "current"),
        (2, ""),
        (1, "previous"),
    ]
    assert all(str(entry["author"]).startswith("root on m1") for entry in found)
    changes = found[1]["changes"]
    assert isinstance(changes, list)
    assert {change["path"] for change in changes} == {"image", "env LEVEL"}

    assert "hist rolls back to revision 1" in dev.covey("service", "rollback", "hist")
    assert image(dev, "hist") == f"{dev.web}:1"
    dev.until("two tasks, as many as there were", lambda: len(dev.running("hist")) == 2)
    dev.covey("service", "rollback", "--detach", "--to", "2", "hist")
    assert image(dev, "hist") == f"{dev.web}:2"
    assert [entry["restores"] for entry in dev.rows("service", "history", "hist")][:2] == [2, 1]
    assert "77 does not exist" in dev.refused("service", "rollback", "--to", "77", "hist")


@pytest.mark.usefixtures("quick_commands")
def test_stop_start_and_restart(dev: DevCluster) -> None:
    dev.create("life", "--replicas", "3", "--publish", "8081:80", "--update-parallelism", "0", f"{dev.web}:1")
    before = {task.id for task in dev.running("life")}
    assert "is stopped" in dev.covey("service", "stop", "life")
    assert not dev.running("life")
    assert "0/3 (stopped)" in dev.covey("service", "ls")
    dev.covey("service", "start", "--detach", "life")
    dev.until_ready("life")
    dev.until("the port to answer again", lambda: dev.answers("w1", 8081))
    between = {task.id for task in dev.running("life")}
    dev.covey("service", "restart", "life")
    after = {task.id for task in dev.running("life")}
    assert len(before) == len(between) == len(after) == 3
    assert not before & between
    assert not between & after


def test_a_plan_comes_true_and_changes_nothing_itself(dev: DevCluster) -> None:
    dev.create("plans", "--replicas", "2", f"{dev.web}:1")
    tasks = {task.id for task in dev.running("plans")}
    planned = dev.covey("service", "scale", "--plan", "plans=5")
    lines = [line.split() for line in planned.splitlines() if line.startswith("  create ")]
    assert [line[1] for line in lines] == ["plans.3", "plans.4", "plans.5"]
    assert {task.id for task in dev.running("plans")} == tasks
    dev.scale("plans", 5)
    new = [task for task in dev.running("plans") if task.id not in tasks]
    # Which of the three gets which node is open; which nodes get one is not.
    assert sorted(task.node for task in new) == sorted(line[3] for line in lines)

    planned = dev.covey("service", "update", "--plan", "--label-add", "a=b", "plans")
    assert "5 tasks would stay as they are." in planned
    planned = dev.covey("service", "update", "--plan", "--image", f"{dev.web}:2", "plans")
    assert planned.count("  create plans.") == planned.count("  stop   plans.") == 5
    assert image(dev, "plans") == f"{dev.web}:1"


def test_why_says_what_would_help_and_it_does(dev: DevCluster) -> None:
    dev.covey(
        "service",
        "create",
        "-d",
        "--name",
        "picky",
        *SHORT_DELAYS,
        "--constraint",
        "node.labels.disk==ssd",
        f"{dev.web}:1",
    )
    dev.until("an answer", lambda: "label a node disk=ssd" in dev.covey("service", "why", "picky"))
    dev.covey("node", "update", "--label-add", "disk=ssd", "w2")
    dev.until("it to run", lambda: dev.spread("picky") == {"w2": 1})
    assert "1 of 1 tasks of picky are running" in dev.covey("service", "why", "picky")
    (task,) = dev.running("picky")
    assert "runs on w2" in dev.covey("service", "why", task.id)
    dev.covey("node", "update", "--label-rm", "disk", "w2")


@pytest.mark.usefixtures("quick_commands")
def test_services_start_in_order(dev: DevCluster) -> None:
    dev.covey(
        "service",
        "create",
        "-d",
        "--name",
        "first",
        *SHORT_DELAYS,
        "--constraint",
        "node.labels.base==yes",
        f"{dev.web}:1",
    )
    job = ("--mode", "replicated-job", "--depends-on", "first:service_healthy", dev.tools, "true")
    dev.covey("service", "create", "-d", "--name", "once", *job)
    dev.covey(
        "service",
        "create",
        "-d",
        "--name",
        "last",
        *SHORT_DELAYS,
        "--depends-on",
        "first",
        "--depends-on",
        "once:service_completed_successfully",
        f"{dev.web}:1",
    )
    why = "waits for first to start and once to complete, at most 5m"

    def last() -> list[tuple[TaskState, str]]:
        return [(task.state, task.error) for task in dev.tasks("last")]

    dev.until("last to be ready, and to wait", lambda: last() == [(TaskState.READY, why)])
    assert why in dev.covey("service", "why", "last")
    assert why in dev.covey("service", "ps", "--no-trunc", "last")
    dev.covey("node", "update", "--label-add", "base=yes", "w2")
    dev.until("last to run", lambda: len(dev.running("last")) == 1)
    assert "(1/1 completed)" in dev.covey("service", "ls", "--filter", "name=once")
    dev.covey("node", "update", "--label-rm", "base", "w2")
    dev.until("first to find no node any more", lambda: not dev.running("first"))
    dev.covey("service", "restart", "last")
    assert len(dev.running("last")) == 1, "it does not wait again"


def test_the_clusters_settings_are_changed_and_impossible_ones_refused(dev: DevCluster) -> None:
    assert "Task history limit: 3" in dev.covey("cluster", "update", "--task-history-limit", "3")
    assert "is out of range; use 0.1s" in dev.refused("cluster", "update", "--dispatcher-heartbeat", "0s")
    assert "'1s' is out of range" in dev.refused("cluster", "update", "--cert-expiry", "1s")
    assert "Task history limit: 5" in dev.covey("cluster", "update", "--task-history-limit", "5")


@pytest.mark.usefixtures("quick_commands")
def test_dockers_spellings_and_aliases_work(dev: DevCluster) -> None:
    dev.covey("service", "create", "--name", "habit", "--detach=true", "--read-only=false", f"{dev.web}:1")
    dev.until("it to run", lambda: len(dev.running("habit")) == 1)
    assert "habit" in dev.covey("service", "list", "--filter", "mode=Replicated")
    assert "habit" in dev.covey("service", "update", "--publish-rm", "9999", "habit")
    assert "no service or task 'habit.1'" in dev.refused("service", "logs", "habit.1")
    assert dev.covey("service", "remove", "habit").split() == ["habit"]


def test_a_drained_node_says_when_it_is_empty(dev: DevCluster) -> None:
    dev.create("moves", "--replicas", "6", f"{dev.web}:1")
    dev.covey("node", "update", "--availability", "drain", "--drain-deadline", "30s", "w1")
    try:
        dev.until("its tasks to move", lambda: dev.spread("moves")["w1"] == 0)
        dev.until("six tasks elsewhere", lambda: sum(dev.spread("moves").values()) == 6)
        dev.until("it to be empty", lambda: " left" not in dev.covey("node", "ls"))
    finally:
        dev.covey("node", "update", "--availability", "active", "--drain-deadline", "1m", "w1")
