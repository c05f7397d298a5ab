"""Containers' output reaches a real rsyslog, by flags, stack files, Docker's API and the default of a node."""

import json
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker
from tests.support.monitoring.metrics_pages import whole_page
from tests.support.monitoring.rsyslog import Rsyslog

pytestmark = pytest.mark.root
COUNT = "trap 'echo bye; exit' TERM; n=0; while :; do n=$((n+1)); printf '%0300d\\n' $n; sleep 0.02; done"
ON_W1 = ("--constraint", "node.hostname==w1")


@pytest.fixture
def rsyslog() -> Iterator[Rsyslog]:
    with tempfile.TemporaryDirectory(prefix="covey-rsyslog-") as folder:
        server = Rsyslog(Path(folder))
        try:
            server.start()
            yield server
        finally:
            server.stop()


def sent_to(rsyslog: Rsyslog, tag: str) -> tuple[str, ...]:
    address = f"syslog-address=unix://{rsyslog.socket}"
    return ("--log-driver", "syslog", "--log-opt", address, "--log-opt", f"tag={tag}")


def test_a_task_that_is_removed_at_once_has_its_lines_sent(dev: DevCluster, rsyslog: Rsyslog) -> None:
    options = ("--rm", "--name", "once", *sent_to(rsyslog, "{{.Name}}"))
    assert dev.covey("run", *options, dev.tools, "printf", "a\\nno end").startswith("a\nno end")
    dev.until("both lines", lambda: rsyslog.texts("once") == ["a", "no end"])


@pytest.mark.campaign
def test_no_line_is_lost_by_rotations_a_killed_agent_or_a_stopped_collector(
    dev: DevCluster, rsyslog: Rsyslog
) -> None:
    def until_more(lines: int) -> None:
        wanted = len(rsyslog.texts("count")) + lines
        dev.until(f"{wanted} lines", lambda: len(rsyslog.texts("count")) >= wanted)

    limits = ("--log-opt", "cache-max-size=64k", "--log-opt", "cache-max-file=50")
    dev.create("count", *ON_W1, *sent_to(rsyslog, "count"), *limits, dev.tools, "sh", "-c", COUNT)
    for _ in range(3):
        until_more(100)
        dev.kill("w1", "agent")
    until_more(100)
    dev.kill("w1", "agent", signal.SIGSTOP)  # what rsyslog has received and not read ends with it
    rsyslog.catch_up()
    rsyslog.stop()
    dev.kill("w1", "agent", signal.SIGCONT)
    dev.until(
        "the condition", lambda: "logs cannot be sent to syslog at unix://" in dev.covey("cluster", "status")
    )
    assert whole_page(dev, "w1")["covey_log_unsent_bytes", "driver=syslog", "process=agent"] > 0
    dev.kill("w1", "agent")
    dev.until("the logs on the node", lambda: f"{1:0300d}" in dev.covey("service", "logs", "count"))
    rsyslog.start()
    dev.covey("service", "rm", "count")
    dev.until("the last line", lambda: "bye" in rsyslog.texts("count"))
    numbers = [int(each) for each in rsyslog.texts("count") if each.isdigit()]
    assert sorted(set(numbers)) == list(range(1, max(numbers) + 1))
    assert len(numbers) - max(numbers) < 300, "a restart repeats at most what was on its way"
    dev.until_none("condition", lambda: "logs cannot be sent" in dev.covey("cluster", "status"))
    counted = whole_page(dev, "w1")
    assert counted["covey_log_lines_sent_total", "driver=syslog", "process=agent"] > 0
    assert not any(
        value
        for key, value in counted.items()
        if key[0] in ("covey_log_gaps_total", "covey_log_lines_dropped_total")
    )


@pytest.mark.campaign
def test_stack_files_and_dockers_clients_name_drivers(
    dev: DevCluster, rsyslog: Rsyslog, tmp_path: Path
) -> None:
    options = {
        "syslog-address": f"unix://{rsyslog.socket}",
        "tag": '{{index .ContainerLabels "com.docker.swarm.service.name"}}',
    }
    command = ["sh", "-c", "trap exit TERM; echo hello; sleep 3600 & wait"]
    web = {"image": dev.tools, "command": command, "logging": {"driver": "syslog", "options": options}}
    (file := tmp_path / "stack.yml").write_text(json.dumps({"services": {"web": web}}))
    dev.covey("stack", "deploy", "--detach", "-c", str(file), "shop")
    api = dev.paths.docker_socket("m1")
    for words, tag in (
        (("service", "create", "-d", "--name", "api"), "api"),
        (("run", "-d", "--name", "one"), "one"),
    ):
        done = docker(api, *words, *sent_to(rsyslog, tag), dev.tools, *command)
        assert done.returncode == 0, done.stderr
    dev.until("all lines", lambda: all(rsyslog.texts(tag) == ["hello"] for tag in ("shop_web", "api", "one")))
    assert json.loads(docker(api, "inspect", "one").stdout)[0]["HostConfig"]["LogConfig"]["Type"] == "syslog"
    assert docker(api, "logs", "one").stdout == "hello\n"
    assert (
        "not an option of syslog"
        in docker(api, "service", "update", "-d", "--log-driver", "syslog", "--log-opt", "x=y", "api").stderr
    )

    before = {each.id for each in dev.running("shop_web")}
    assert "not an option of syslog" in dev.refused("service", "update", "--log-opt", "x=y", "shop_web")
    tls = (
        "--log-opt",
        "syslog-address=tcp+tls://127.0.0.1:6514",
        "--log-opt",
        f"syslog-tls-ca-cert={tmp_path}/ca",
    )
    assert f"this node has no file {tmp_path}/ca" in dev.refused("service", "update", *tls, "shop_web")
    assert {each.id for each in dev.running("shop_web")} == before


@pytest.mark.campaign
def test_a_node_has_a_default_that_services_can_override(dev: DevCluster, rsyslog: Rsyslog) -> None:
    settings = (dev.paths.home("w1") / "coveyd.toml").read_text()
    options = json.dumps([f"syslog-address=unix://{rsyslog.socket}", "tag=node"])
    dev.restart_with("w1", f'{settings}log-driver = "syslog"\nlog-opt = {options}\n')
    try:
        dev.covey("run", "--rm", *ON_W1, "--log-driver", "json-file", dev.tools, "echo", "private")
        dev.covey("run", "--rm", *ON_W1, dev.tools, "echo", "public")
        assert dev.until("the line", lambda: rsyslog.texts("node")) == ["public"]
        dev.until_gateways_answer()
        assert docker(dev.paths.docker_socket("w1"), "info", "-f", "{{.LoggingDriver}}").stdout == "syslog\n"
    finally:
        dev.restart_with("w1", settings)
