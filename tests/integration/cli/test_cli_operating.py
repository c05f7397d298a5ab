"""Tests jobs, histories, rollbacks, stopping and starting with the `covey` command and a real control API."""

import json
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.commands.cli_command import SHORT_MONITOR, covey, listed
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix


@pytest.fixture(scope="module")
def fake_cluster() -> Iterator[FakeCluster]:
    with TemporaryDirectory(prefix=f"{prefix()}-op-") as folder, FakeCluster(Path(folder)) as made:
        yield made


def wanted(fake_cluster: FakeCluster, service: str) -> set[str]:
    tasks = listed(fake_cluster, "service", "ps", service, "--filter", "desired-state=running")
    return {task["task"]["id"] for task in tasks}


def test_creating_a_job_waits_until_it_is_complete(fake_cluster: FakeCluster) -> None:
    words = ("--mode", "replicated-job", "--replicas", "5", "--max-concurrent", "2", "--name", "sums", "img")
    out, _ = covey(fake_cluster, "service", "create", *words)
    assert "job progress: 5 out of 5 complete" in out
    assert "verify: Job sums is complete: 5 of 5 tasks" in out
    assert "0/0 (5/5 completed)" in covey(fake_cluster, "service", "ls")[0]
    rows = covey(fake_cluster, "service", "ps", "sums")[0].splitlines()[1:]
    assert [row.split()[1] for row in rows] == [f"sums.{slot}" for slot in range(5)]
    assert all("Complete" in row for row in rows)
    out, _ = covey(fake_cluster, "service", "update", "--force", "sums")
    assert "verify: Job sums is complete" in out
    covey(fake_cluster, "service", "rm", "sums")


def test_a_global_job_runs_once_on_every_node(fake_cluster: FakeCluster) -> None:
    out, _ = covey(fake_cluster, "service", "create", "--mode", "global-job", "--name", "each", "img")
    assert "verify: Job each is complete: 2 of 2 tasks" in out
    covey(fake_cluster, "service", "rm", "each")


def test_the_history_shows_changes_and_a_rollback_undoes_them(fake_cluster: FakeCluster) -> None:
    covey(
        fake_cluster,
        "service",
        "create",
        "-d",
        *SHORT_MONITOR,
        "--name",
        "hist",
        "--update-parallelism",
        "0",
        "img:1",
    )
    covey(
        fake_cluster, "service", "update", "-d", "--image", "img:2", "--env-add", "LEVEL=debug", "hist",
        SUDO_USER="alice",
    )  # fmt: skip
    covey(fake_cluster, "service", "scale", "-d", "hist=3")
    found = listed(fake_cluster, "service", "history", "hist")
    assert [(entry["revision"], entry["mark"]) for entry in found] == [
        (3, "current"),
        (2, ""),
        (1, "previous"),
    ]
    assert found[1]["author"] == "root on m1 (alice)"
    assert {change["path"]: change["after"] for change in found[1]["changes"]} == {
        "image": "img:2",
        "env LEVEL": "(hidden)",
    }
    out, _ = covey(fake_cluster, "service", "update", "--rollback", "hist")
    assert "hist rolls back to revision 1" in out
    assert "Service hist converged" in out
    (shown,) = json.loads(covey(fake_cluster, "service", "inspect", "hist")[0])
    assert shown["revision"]["spec"]["task"]["container"]["image"] == "img:1"
    assert shown["revision"]["spec"]["mode"]["replicas"] == 3
    newest = listed(fake_cluster, "service", "history", "hist")[0]
    assert (newest["revision"], newest["restores"], newest["mark"]) == (4, 1, "current")
    assert (
        "hist rolls back to revision 2"
        in covey(fake_cluster, "service", "rollback", "-d", "--to", "2", "hist")[0]
    )
    _, err = covey(fake_cluster, "service", "rollback", "--to", "77", "hist", code=1)
    assert "77" in err
    covey(fake_cluster, "service", "rm", "hist")


def test_a_service_stops_starts_and_restarts(fake_cluster: FakeCluster) -> None:
    covey(fake_cluster, "service", "create", *SHORT_MONITOR, "--name", "life", "--replicas", "2", "img")
    out, _ = covey(fake_cluster, "service", "stop", "life")
    assert "Service life is stopped" in out
    assert "0/2 (stopped)" in covey(fake_cluster, "service", "ls", "--filter", "name=life")[0]
    _, err = covey(fake_cluster, "service", "restart", "life", code=1)
    assert "covey service start life" in err
    assert "is stopped" in covey(fake_cluster, "service", "scale", "life=3")[0]
    assert "Service life converged" in covey(fake_cluster, "service", "start", "life")[0]
    assert "3/3" in covey(fake_cluster, "service", "ls", "--filter", "name=life")[0]
    before = wanted(fake_cluster, "life")
    assert "Service life converged" in covey(fake_cluster, "service", "restart", "life")[0]
    after = wanted(fake_cluster, "life")
    assert len(after) == 3
    assert not before & after
    _, err = covey(fake_cluster, "service", "stop", "life", "nosuch", code=1)
    assert "nosuch" in err
    covey(fake_cluster, "service", "rm", "life")


def test_an_update_without_changes_prints_that(fake_cluster: FakeCluster) -> None:
    covey(fake_cluster, "service", "create", "-d", "--name", "same", "img")
    _, err = covey(fake_cluster, "service", "update", "-d", "--replicas", "1", "same")
    assert "No changes" in err
    covey(fake_cluster, "service", "rm", "same")


def test_a_paused_update_says_how_to_continue_and_continues(fake_cluster: FakeCluster) -> None:
    create = ("--name", "pause", "--restart-condition", "none", "--update-monitor", "100ms")
    covey(fake_cluster, "service", "create", *create, "img")
    _, err = covey(fake_cluster, "service", "update", "--image", "broken", "pause", code=1)
    assert "the update is paused" in err
    assert "(update paused)" in covey(fake_cluster, "service", "ls", "--filter", "name=pause")[0]
    _, err = covey(fake_cluster, "service", "update", "-d", "pause")
    assert "the paused update of pause continues" in err
    covey(fake_cluster, "service", "rm", "pause")


def test_a_drain_has_a_deadline(fake_cluster: FakeCluster) -> None:
    covey(fake_cluster, "node", "update", "--availability", "drain", "--drain-deadline", "10m", "w1")
    (shown,) = json.loads(covey(fake_cluster, "node", "inspect", "w1")[0])
    assert shown["spec"]["drain_deadline_ns"] == 600 * 10**9
    covey(fake_cluster, "node", "update", "--availability", "active", "w1")


@pytest.mark.parametrize(
    ("words", "says"),
    [
        ("service update --rollback --replicas 2 web", "--rollback and --replicas"),
        ("service create --mode replicated-job --update-order start-first img", "--update-order"),
        ("service create --max-concurrent 2 img", "--max-concurrent 2"),
        ("service create --no-healthcheck --health-cmd true img", "--no-healthcheck and --health-cmd"),
        ("service create --generic-resource gpu img", "KIND=COUNT"),
        ("service rollback --to 0 web", "--to"),
        ("node update --drain-deadline soon w1", "'soon' is not a duration"),
    ],
)
def test_the_error_for_conflicting_flags_names_them(fake_cluster: FakeCluster, words: str, says: str) -> None:
    assert says in covey(fake_cluster, *words.split(), code=2)[1]


def test_a_plan_changes_nothing(fake_cluster: FakeCluster) -> None:
    out, _ = covey(fake_cluster, "service", "create", "--plan", "--name", "plans", "--replicas", "2", "img:1")
    assert "create plans.1 on " in out
    assert "create plans.2 on " in out
    assert "This is only a plan for plans. Nothing was changed." in out
    assert "plans" not in covey(fake_cluster, "service", "ls", "--format", "{{.Name}}")[0]

    covey(fake_cluster, "service", "create", *SHORT_MONITOR, "--name", "plans", "--replicas", "2", "img:1")
    before = (
        covey(fake_cluster, "service", "inspect", "plans")[0],
        covey(fake_cluster, "service", "ps", "-q", "plans")[0],
    )
    out, _ = covey(fake_cluster, "service", "update", "--plan", "--image", "img:2", "plans")
    assert "image: img:1 → img:2" in out
    assert out.count("stop   plans.") == out.count("create plans.") == 2
    assert "2 tasks replaced, 1 at a time, old tasks stop first" in out
    out, _ = covey(fake_cluster, "service", "scale", "--plan", "plans=3")
    assert "replicas: 2 → 3" in out
    assert "create plans.3 on " in out
    assert "2 tasks would stay as they are." in out
    out, _ = covey(fake_cluster, "service", "update", "--plan", "--label-add", "a=b", "plans")
    assert "label a: b (new)" in out
    assert "create" not in out
    out, _ = covey(fake_cluster, "service", "update", "--plan", "--force", "plans")
    assert "force: 0 → 1" in out
    _, err = covey(fake_cluster, "service", "update", "--plan", "--limit-memory", "1k", "plans", code=2)
    assert "--limit-memory 1k" in err
    after = (
        covey(fake_cluster, "service", "inspect", "plans")[0],
        covey(fake_cluster, "service", "ps", "-q", "plans")[0],
    )
    assert before == after

    covey(fake_cluster, "service", "update", "--update-parallelism", "0", "--image", "img:2", "plans")
    out, _ = covey(fake_cluster, "service", "rollback", "--plan", "plans")
    assert "image: img:2 → img:1" in out
    assert "1 at a time" in out, "by the rules of rollbacks, which were left as they are"
    _, err = covey(fake_cluster, "service", "rollback", "--plan", "--to", "9", "plans", code=1)
    assert "revision: 9 does not exist" in err
    covey(fake_cluster, "service", "rm", "plans")


def test_events_tell_what_has_happened(fake_cluster: FakeCluster) -> None:
    covey(fake_cluster, "service", "create", *SHORT_MONITOR, "--name", "told", "img:1")
    covey(fake_cluster, "service", "update", "--env-add", "A=1", "told")
    covey(fake_cluster, "service", "rm", "told")
    past = ("events", "--since", "1h", "--until", "0s", "--filter", "name=told")
    out, _ = covey(fake_cluster, *past, "--filter", "type=service")
    lines = [line.partition(" ")[2] for line in out.splitlines()]
    assert lines[0] == "service create told"
    assert any(line.startswith("service update told (revision=2") for line in lines)
    out, _ = covey(fake_cluster, *past, "--format", "json", "--filter", "event=running")
    events = [json.loads(line) for line in out.splitlines()]
    assert {(event["type"], event["name"]) for event in events} == {("task", "told.1")}
    _, err = covey(fake_cluster, "events", "--filter", "colour=red", code=2)
    assert "'colour=red' is not a filter" in err
