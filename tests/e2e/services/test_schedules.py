"""Scheduled jobs on real nodes."""

from pathlib import Path

import pytest

from devcluster import nodes, queries
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


def runs(dev: DevCluster) -> list[dict]:
    return dev.rows("service", "runs", "s_job")[0]["runs"]


def deploy(dev: DevCluster, folder: Path, times: str, script: str) -> str:
    file = folder / "stack.yml"
    file.write_text(
        f"services:\n  job:\n    image: {dev.tools}\n    command: [sh, -c, '{script}']\n    x-schedule: '{times}'\n"
        "    deploy: {mode: replicated-job, restart_policy: {delay: 0s}}\n"
    )
    return dev.covey("stack", "deploy", "-c", str(file), "s")


def test_deploy_run_now_suspend_and_logs(dev: DevCluster, tmp_path: Path) -> None:
    print(deploy(dev, tmp_path, "@yearly zone=Asia/Tokyo", "echo first"))
    assert runs(dev) == dev.tasks("s_job") == []
    print(dev.covey("service", "restart", "s_job"))
    assert [run["state"] for run in runs(dev)] == ["complete"]

    deploy(dev, tmp_path, "@yearly zone=Asia/Tokyo", "echo second; exit 3")
    assert "run 2 has failed" in dev.refused("service", "restart", "s_job")
    deploy(dev, tmp_path, "@yearly zone=Asia/Tokyo", "echo second; exit 3")
    assert dev.covey("service", "logs", "--raw", "--run", "1", "s_job").split() == ["first"]
    assert dev.covey("service", "logs", "--raw", "--run", "2", "s_job").split() == ["second"] * 3
    assert "no tasks of a run 9" in dev.refused("service", "logs", "--run", "9", "s_job")
    for command in (("runs", "s_job"), ("why", "s_job"), ("history", "s_job"), ("ls",)):
        print(dev.covey("service", *command))
    assert "00:00:00 JST" in dev.covey("service", "update", "--plan", "--label-add", "a=b", "s_job")

    dev.covey("service", "suspend", "s_job")
    deploy(dev, tmp_path, "* * * * * *", "true")
    assert "suspended" in dev.covey("service", "runs", "s_job")
    dev.covey("service", "resume", "s_job")
    dev.until("runs by the schedule", lambda: sum(not run["requested_by"] for run in runs(dev)) >= 2)
    assert "service run s_job (run=1, state=complete)" in dev.covey(
        "events", "--since", "5m", "--until", "0s"
    )


@pytest.mark.campaign
def test_each_instant_runs_once_while_leaders_are_killed(tmp_path: Path) -> None:
    with several_managers("cron") as dev:
        deploy(dev, tmp_path, "*/4 * * * * * overlap=wait", "echo ran")
        seen: dict[int, str] = {}

        def has_run(count: int) -> bool:
            seen.update({run["run"]: run["due_at"] for run in runs(dev)})
            return len(seen) >= count

        for round in range(1, 4):
            dev.until("more runs", lambda round=round: has_run(2 * round))
            nodes.kill_process(dev.paths, dev.until("a leader", lambda: queries.leader(dev.paths)), "manager")
        dev.until("more runs", lambda: has_run(8))
        dev.covey("service", "suspend", "s_job")
        dev.until("the last run", lambda: has_run(8) and runs(dev)[0]["state"] == "complete")
        assert len(set(seen.values())) == len(seen) == max(seen)
        assert dev.covey("service", "logs", "--raw", "s_job").split() == ["ran"] * len(seen)


@pytest.mark.campaign
def test_a_schedule_recovers_from_a_constraint_that_no_node_meets(dev: DevCluster) -> None:
    nowhere = "node.hostname==w7"
    job = ("--name", "s_job", "--mode", "replicated-job", "--schedule", "*/5 * * * * *")
    dev.covey("service", "create", *job, "--constraint", nowhere, dev.tools, "sh", "-c", "echo ran $V")
    dev.until("a failed run", lambda: any(run["reason"] == "no-node" for run in runs(dev)))
    assert "still waiting for a node" in dev.covey("service", "runs", "s_job")
    dev.covey("service", "update", "--constraint-rm", nowhere, "--env-add", "V=good", "s_job")
    dev.until("complete runs", lambda: sum(run["state"] == "complete" for run in runs(dev)) >= 2)
    dev.covey("service", "update", "--schedule", "@yearly", "s_job")

    dev.covey("service", "update", "--env-add", "V=broken", "s_job")
    dev.covey("service", "restart", "s_job")
    dev.covey("service", "rollback", "s_job")
    dev.covey("service", "restart", "s_job")
    print(dev.covey("service", "runs", "s_job"))
    last = str(runs(dev)[0]["run"])
    assert dev.covey("service", "logs", "--raw", "--run", last, "s_job").split() == ["ran", "good"]


@pytest.mark.campaign
def test_time_limits_hold_while_the_leader_is_killed() -> None:
    with several_managers("limit") as dev:
        job = ("--mode", "replicated-job", "--stop-grace-period", "1s")
        hangs = (dev.tools, "sleep", "1000")
        said = dev.refused("service", "create", "--name", "once", *job, "--time-limit", "3s", *hangs)
        assert "once exceeded its time limit of 3s" in said
        assert "timed out" in dev.covey("service", "ls")
        assert "time limit of 3s" in dev.covey("service", "why", "once")

        dev.covey(
            "service",
            "create",
            "--name",
            "s_job",
            *job,
            "--schedule",
            "@yearly",
            "--time-limit",
            "15s",
            *hangs,
        )
        dev.covey("service", "restart", "--detach", "s_job")
        dev.until("its task", lambda: "1/1" in dev.covey("service", "ls", "--filter", "name=s_job"))
        nodes.kill_process(dev.paths, dev.until("a leader", lambda: queries.leader(dev.paths)), "manager")
        dev.until("the end of the run", lambda: runs(dev)[0]["state"] == "failed")
        assert runs(dev)[0]["reason"] == "time-limit"
        dev.covey("service", "update", "--time-limit", "2s", "s_job")
        assert "run 2 has failed: it exceeded its time limit of 2s" in dev.refused(
            "service", "restart", "s_job"
        )
        for command in ("runs", "ps", "why", "history"):
            print(dev.covey("service", command, "s_job"))
