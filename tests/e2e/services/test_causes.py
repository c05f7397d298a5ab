"""The output of a command is enough to tell why a release has failed, or what a task lacks."""

import os
import re
import signal
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey

pytestmark = [pytest.mark.root, pytest.mark.timeout(300), pytest.mark.usefixtures("quick_commands")]

HERE = ("--constraint", "node.hostname==w1", "--stop-grace-period", "100ms")
CRASHES = r"seq 20; printf 'no module %s\033[2J\n' $RELEASE; exit 3"
APP = ("sh", "-c", f'[ -z "$RELEASE" ] && exec sleep 1000; {CRASHES}')
WATCHED = ("--update-monitor", "60s")


@pytest.fixture(autouse=True)
def patient_commands(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, a node may need more than two seconds to send the lines."""
    monkeypatch.setenv(warm_covey.OUTPUT_WAIT_S, "30")


def quoted(text: str) -> list[str]:
    return [line.partition("| ")[2] for line in text.splitlines() if line.startswith("    | ")]


def last_lines(release: str) -> list[str]:
    return [*map(str, range(12, 21)), rf"no module {release}\x1b[2J"]


def test_a_failed_update_and_why_show_the_last_lines_of_the_task(dev: DevCluster) -> None:
    dev.create("web", *HERE, dev.tools, *APP)
    said = dev.refused("service", "update", *WATCHED, "--env-add=RELEASE=b", "--restart-delay=1h", "web")
    assert "task web.1 on node w1 (exit code 3)" in said
    assert said.count("paused") == 1
    assert quoted(said) == last_lines("b")
    assert quoted(dev.covey("service", "why", "web")) == last_lines("b")
    assert "no module b" not in dev.covey("service", "why", "--format=json", "web")


@pytest.mark.campaign
@pytest.mark.parametrize(
    "how", ["--update-order=stop-first", "--update-order=start-first", "--update-canary=1"]
)
def test_each_rolled_back_release_shows_its_own_lines(dev: DevCluster, how: str) -> None:
    check = ("--health-cmd=true", "--health-interval=1s")
    dev.create("web", *HERE, how, *check, "--update-failure-action=rollback", dev.tools, *APP)
    for release in "bc":
        said = dev.refused("service", "update", *WATCHED, f"--env-add=RELEASE={release}", "web")
        assert "was rolled back" in said
        assert quoted(said) == last_lines(release)
        assert quoted(dev.covey("service", "why", "web")) == last_lines(release)
    dev.covey("service", "update", "--env-add=GOOD=1", "web")
    assert not quoted(dev.covey("service", "why", "web"))


@pytest.mark.campaign
@pytest.mark.parametrize("action", ["pause", "rollback"])
def test_a_release_that_never_gets_healthy_shows_its_check_and_its_lines(
    dev: DevCluster, action: str
) -> None:
    dev.create("web", *HERE, dev.tools, "sh", "-c", "echo release $RELEASE; exec sleep 1000")
    said = dev.refused(
        "service", "update", "--env-add=RELEASE=b", "--health-cmd=seq 5000; false", "--health-start-period=1h",
        "--health-start-interval=300ms", "--update-start-deadline=10s", f"--update-failure-action={action}", "web",
    )  # fmt: skip
    assert "4999 5000" in said
    assert quoted(said) == ["release b"]


@pytest.mark.campaign
def test_a_failed_create_job_deploy_and_compose_up_show_the_last_lines(
    dev: DevCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    create = ("service", "create", *HERE, "--restart-condition=none")
    for mode in ("replicated", "global", "replicated-job"):
        check = ("--health-cmd=true", f"--name={mode}", f"--mode={mode}", "--env=RELEASE=a")
        said = dev.refused(*create, *check, dev.tools, *APP)
        assert quoted(said) == last_lines("a"), said
    slow = (
        "--name=slow",
        "--mode=replicated-job",
        "--time-limit=8s",
        dev.tools,
        "sh",
        "-c",
        "echo lock; sleep 99",
    )
    assert quoted(dev.refused(*create, *slow)) == ["lock"]
    file = tmp_path / "compose.yaml"
    file.write_text(f"""
services:
  migrate:
    image: {dev.tools}
    command: [sh, -c, "echo no such column; exit 1"]
    deploy: {{mode: replicated-job, restart_policy: {{condition: none}}}}
""")
    assert quoted(dev.refused("stack", "deploy", "-q", "-c", str(file), "shop")) == ["no such column"]
    assert quoted(dev.refused("compose", "-f", str(file), "-p", "blog", "up")) == ["no such column"]
    monkeypatch.delenv(warm_covey.OUTPUT_WAIT_S)
    dev.kill("w1", "agent", signal.SIGSTOP)
    try:
        assert "Cannot show the output of task replicated.1 on node w1" in dev.covey(
            "service", "why", "replicated"
        )
    finally:
        dev.kill("w1", "agent", signal.SIGCONT)


def run(dev: DevCluster, *arguments: str) -> tuple[int, str]:
    """The exit code of a command, and all that it prints."""
    done = warm_covey.run(arguments, os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}, 120)
    return done.returncode, done.stdout + done.stderr


def test_a_task_that_lacks_memory_or_cpu_time_says_so(dev: DevCluster) -> None:
    worker = "dd if=/dev/zero of=/dev/null bs=200M count=1; while :; do :; done"
    dev.create("web", *HERE, "--limit-memory=16M", "--limit-cpu=0.05", dev.tools, "sh", "-c", worker)
    both = re.compile(r"killed 1 process for lack of memory \(limit 16.*throttled by its CPU limit of 0.05")
    dev.until("`why` to tell both", lambda: both.search(dev.covey("service", "why", "web")))
    assert "task oom web.1 (node=w1, killed-processes=1)" in dev.covey("events", "--since=5m", "--until=0s")
    assert "web: out of memory" in run(dev, "cluster", "status")[1]
    metric = re.compile(r'covey_task_oom_kills_total\{.*service="web".*\} 1\b')
    dev.until(
        "the metric", lambda: metric.search(dev.exec("w1", "curl", "-s", "http://127.0.0.1:9323/metrics"))
    )


def test_a_job_that_completes_after_an_oom_kill_says_so(dev: DevCluster) -> None:
    job = ("--name=dump", "--mode=replicated-job", "--limit-memory=16M", dev.tools)
    code, said = run(
        dev, "service", "create", *HERE, *job, "sh", "-c", "dd if=/dev/zero bs=200M count=1 | wc -c"
    )
    assert (code, "dump exited with code 0, but the kernel killed 1 process" in said) == (0, True), said
    assert "raise --limit-memory" in dev.covey("service", "why", "dump")
    assert "task oom dump." in dev.covey("events", "--since=5m", "--until=0s")
    assert "dump: out of memory" in run(dev, "cluster", "status")[1]


def test_an_update_says_that_it_has_cut_connections_and_killed_a_task(dev: DevCluster) -> None:
    dev.covey("network", "create", "net1")
    server = "trap '' TERM; exec httpd -f -p 80"
    dev.create("web", *HERE, "--network=net1", "--drain-time=200ms", dev.tools, "sh", "-c", server)
    client = "until nc web 80 -e sh -c 'echo hello >/proc/1/fd/1; sleep 1000'; do sleep 0.2; done"
    dev.create("client", *HERE, "--network=net1", dev.tools, "sh", "-c", client)
    dev.until("the connection", lambda: "hello" in dev.covey("service", "logs", "client"))
    code, said = run(
        dev, "service", "update", "--args=sleep 1000", "--stop-signal=KILL", "--stop-grace-period=1m", "web"
    )
    assert code == 0
    assert re.search(r"Warning: 1 task of web still had open connections .* 200ms.* --drain-time", said)
    assert re.search(r"Warning: 1 task of web had to be killed 100ms .* --stop-grace-period", said)
    assert "(connections cut, killed)" in dev.covey("service", "ps", "web")
    code, said = run(dev, "service", "update", "--force", "--drain-time=1m", "web")
    assert (code, "Warning" in said) == (0, False), said
