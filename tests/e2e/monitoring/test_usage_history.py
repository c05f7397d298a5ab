"""The usage history of real tasks, compared with the kernel's counters and the requests that were sent."""

import json
import re
import time
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from devcluster import cgroups, nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.monitoring.usage_week import (
    bad_night,
    give_history,
    history_file,
    stats_warnings,
    write_week,
)

if TYPE_CHECKING:
    from playwright.sync_api import Page

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

LOAD = """i=0; while [ $i -lt 300000 ]; do i=$((i+1)); done
dd if=/dev/zero of=/tmp/file bs=1M count=8 oflag=direct; dd if=/dev/zero of=/dev/shm/file bs=1M count=24
for i in $(seq 50); do wget -qO /dev/null http://asked/; done
echo loaded; trap 'exit 0' TERM; sleep 9999 & wait"""


def recorded(dev: DevCluster, service: str, figure: str = "total") -> Counter[str]:
    lines = dev.covey("stats", "--since", "1h", "--format", "json", service).splitlines()
    metrics: dict[str, Any] = json.loads(lines[0])["metrics"] if lines else {}
    return Counter({name: each.get(figure, 0) for name, each in metrics.items()})


def send(dev: DevCluster, node: str, host: str, count: int) -> None:
    dev.exec(node, "curl", "-s", "-o", "/dev/null", f"http://{host}/?[1-{count}]")


def test_the_history_has_the_requests_that_were_sent(dev: DevCluster) -> None:
    dev.create("counted", "--route=http://good.localhost", "--route=http://bad.localhost=81", f"{dev.web}:1")
    send(dev, "w1", "good.localhost", 7)
    send(dev, "w2", "bad.localhost", 1)
    dev.until("all requests", lambda: recorded(dev, "counted")["requests"] == 8)
    dev.until("the error", lambda: recorded(dev, "counted")["server_errors"] == 1)
    dev.covey("service", "rm", "counted")
    assert "server errors" in dev.covey("stats", "--since", "7d", "counted")
    assert "there is no service 'never'" in dev.refused("stats", "--since", "10m", "never")
    assert "is not a time" in dev.refused("stats", "--since", "yesterday")


def kernel_counters(dev: DevCluster, service: str) -> Counter[str]:
    """Those of the service's task on w1, once its load is over. This shares no code with the agent."""
    (task,) = dev.running(service)
    dev.until("the end of the load", lambda: "loaded" in dev.covey("service", "logs", task.id))
    roots = (tree.root / dev.paths.cgroup("w1") for tree in cgroups.cgroup_trees())
    files = {file.name: file for root in roots for file in root.glob(f"**/{task.id}*/*")}
    pid = files["cgroup.procs"].read_text().split()[0]
    rows = [line.split() for line in Path(f"/proc/{pid}/net/dev").read_text().splitlines() if "eth" in line]
    found: dict[str, Any] = {"received": sum(int(r[1]) for r in rows), "sent": sum(int(r[9]) for r in rows)}
    disks = (files.get("blkio.throttle.io_service_bytes") or files["io.stat"]).read_text()
    found["written"] = sum(map(int, re.findall(r"(?:Write |wbytes=)(\d+)", disks)))
    if "cpuacct.usage" in files:
        return Counter(found | {"cpu": int(files["cpuacct.usage"].read_text()) / 1e9})
    return Counter(found | {"cpu": int(files["cpu.stat"].read_text().split()[1]) / 1e6})


@pytest.mark.campaign
def test_figures_match_the_kernel_across_a_deploy_a_killed_agent_and_a_power_cut(dev: DevCluster) -> None:
    kernel = Counter[str]()

    def compare(when: str, tasks: int, requests: int) -> None:
        kernel.update(kernel_counters(dev, "load"))
        dev.until(f"all CPU time {when}", lambda: recorded(dev, "load")["cpu"] >= 0.995 * kernel["cpu"])
        dev.until(f"all requests {when}", lambda: recorded(dev, "asked")["requests"] >= requests)
        assert recorded(dev, "asked")["requests"] == requests
        stored = recorded(dev, "load")
        print(f"{when}: kernel {dict(kernel)}, stored {dict(stored)}")
        assert stored["cpu"] == pytest.approx(kernel["cpu"], rel=0.01)
        for name in ("received", "sent"):  # neighbour discovery goes on
            assert stored[name] == pytest.approx(kernel[name], abs=3_000 * tasks)
        assert stored["written"] == pytest.approx(kernel["written"], rel=0.1)

    def deploy(number: int, requests: int) -> None:
        dev.covey("service", "update", "--env-add", f"RELEASE={number}", "load")
        send(dev, "w1", "asked.localhost", requests)

    def counts_requests() -> bool:
        """A new agent counts from its first reading of the proxy that it has taken over."""
        send(dev, "w1", "probe.localhost", 1)
        return recorded(dev, "probe")["requests"] > 0

    network, here = "--network=measured", "--constraint=node.hostname==w1"
    dev.covey("network", "create", "measured")
    dev.create(
        "asked", network, "--route=http://asked.localhost", "--constraint=node.hostname==m1", f"{dev.web}:1"
    )
    dev.create("load", network, here, "--limit-memory=64M", "--limit-cpu=0.25", dev.tools, "sh", "-c", LOAD)
    send(dev, "w1", "asked.localhost", 100)
    compare("at first", 1, 100)
    peaks = recorded(dev, "load", "peak")
    assert 24 * 2**20 < peaks["memory"] < 32 * 2**20
    assert 0 < peaks["cpu"] < 26
    assert (peaks["memory_limit"], peaks["cpu_limit"]) == (64 * 2**20, 25)
    deploy(2, 50)
    compare("after a deploy", 2, 150)
    dev.create("probe", "--route=http://probe.localhost", "--constraint=node.hostname==m1", f"{dev.web}:1")
    dev.kill("w1", "agent")
    dev.until("the next agent", lambda: "w1" not in stats_warnings(dev) and counts_requests())
    deploy(3, 25)
    compare("after a killed agent", 3, 175)
    assert recorded(dev, "load")["restarts"] == 0
    nodes.power_loss(dev.paths, "w1")
    assert "no usage history from node w1" in stats_warnings(dev)
    dev.power_on()
    dev.until_ready("load")
    compare("after a power cut", 4, 175)
    assert recorded(dev, "load")["restarts"] == 1


@pytest.mark.campaign
def test_kills_for_memory_are_counted_also_after_the_file_was_damaged(dev: DevCluster) -> None:
    with dev.having("w1", usage_history="0"):
        dev.until("the removal of the history", lambda: not history_file(dev, "w1").exists())
        history_file(dev, "w1").write_bytes(b"not a database" * 1_000)
    dev.until("the damage", lambda: "was damaged, so the history begins again" in stats_warnings(dev))
    twice = ("--restart-max-attempts=1", "--limit-memory=16M", "--constraint=node.hostname==w1")
    dev.covey("service", "create", "-d", "--name=greedy", *twice, dev.tools, "tail", "/dev/zero")
    dev.until("both kills", lambda: recorded(dev, "greedy")["oom_kills"] == 2)
    assert not stats_warnings(dev)


@pytest.mark.campaign
def test_a_spike_and_its_cause_are_three_clicks_from_the_overview(
    dev: DevCluster, page: "Page", tmp_path: Path
) -> None:
    from playwright.sync_api import expect

    spike_s = (int(time.time()) - 7 * 3_600) // 600 * 600
    write_week(tmp_path / "week.db", ("db", "report", "shop"), int(time.time()), bad_night(spike_s))
    give_history(dev, "w1", tmp_path / "week.db")
    dev.create("report", f"{dev.web}:1")
    page.goto("")
    page.get_by_role("link", name="Usage").click()
    first = page.locator("#top-services tbody tr").first
    expect(first.get_by_role("link")).to_have_text("report")
    peak = f"180%{time.strftime('%m-%d %H:%M', time.gmtime(spike_s))}"
    expect(first.get_by_role("cell").nth(1)).to_have_text(peak)
    first.get_by_role("link").click()
    for text in ("CPU: mean", "peak 180% at", "memory limit of all tasks: 512MiB"):
        expect(page.locator("#plots")).to_contain_text(text)
    for text in ("1 process killed for memory", "1 restart", "revision 1 of report"):
        expect(page.locator("#marked")).to_contain_text(text)
    expect(page.locator("#plots .plot").first.locator(".gap")).to_contain_text(["no figures from w1"])
    page.get_by_role("link", name="7 days").click()
    expect(page.locator("#keys")).to_contain_text("Steps of 30 minutes")
    with dev.having("w1", usage_history="0"):  # the next tests get no made-up week
        expect(page.locator("main")).to_contain_text("report")
        page.get_by_role("link", name="1 hour").click()
        expect(page.locator("#history-problems")).to_contain_text(
            "from node w1: its setting usage-history is 0"
        )
