"""`covey system audit` on a cluster: it finds nothing in normal use, and finds and repairs manual changes."""

import json
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from agent.mounts import mount
from devcluster import namespaces, nodes
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

GONE = "gone0gone0gone0gone0gone0"
FINDINGS = [
    (kind, "w1")
    for kind in ("DNS", "VIP", "address", "container", "container", "mount", "namespace", "route")
]


def audit(dev: DevCluster, *options: str) -> str:
    """What an audit that finds nothing prints."""
    return dev.covey("system", "audit", *options)


@pytest.fixture(autouse=True)
def _clean(dev: DevCluster) -> None:
    dev.until_audit_is_clean()


def kinds(dev: DevCluster, *options: str, node: str = "") -> list[tuple[str, str]]:
    """Which kinds of things are wrong, and on which node."""
    words = dev.refused("system", "audit", "--format", "json", *options, node=node)
    assert "exit code 1" in words
    (told,) = json.loads(words[words.index("[") :])
    found = [
        (each["kind"], node["hostname"]) for node in told["nodes"] for each in node["report"]["findings"]
    ]
    assert not (told["managers"] or {}).get("findings")
    return sorted(found)


def counts(dev: DevCluster, node: str) -> dict[str, int]:
    """What a node says of its last audit, by kind."""
    told = json.loads(dev.covey("node", "inspect", node))[0]["description"]["audit"]
    assert told["at"]
    return {each["kind"]: each["number"] for each in told["counts"]}


@pytest.mark.campaign
def test_normal_use_leaves_no_problems(dev: DevCluster) -> None:
    assert "No problems on 3 nodes" in audit(dev)
    dev.covey("network", "create", "shop")
    made = ("--replicas", "5", "--network", "shop", "--publish", "8086:80")
    dev.create("web", *made, f"{dev.web}:1")
    assert "No problems on 3 nodes" in audit(dev)
    dev.covey("service", "update", "--image", f"{dev.web}:2", "--update-parallelism", "0", "web")
    assert "No problems on 3 nodes" in audit(dev)
    dev.scale("web", 2)
    assert "No problems on 1 node" in audit(dev, "--node", "w1")
    dev.covey("service", "rm", "web")
    dev.until_none("remains of tasks", dev.remains)
    assert "No problems on 3 nodes" in audit(dev)


@pytest.mark.campaign
def test_changes_in_progress_are_no_findings(dev: DevCluster) -> None:
    dev.create("web", "--publish", "8087:80", f"{dev.web}:1")

    def scale() -> None:
        for number in (8, 1, 6, 2):
            dev.scale("web", number)

    with ThreadPoolExecutor(1) as pool:
        scaling = pool.submit(scale)
        while not scaling.done():
            assert "No problems on 3 nodes" in audit(dev)
        scaling.result()


def test_manual_changes_are_found_and_repaired(dev: DevCluster) -> None:
    dev.covey("network", "create", "shop")
    made = ("--replicas", "3", "--network", "shop", "--publish", "8088:80")
    dev.create("web", *made, f"{dev.web}:1")
    before = {task.id for task in dev.running("web")}
    damage(dev)
    assert kinds(dev) == FINDINGS
    assert kinds(dev) == FINDINGS, "an audit changes nothing"
    expected = dict(Counter(kind for kind, _ in FINDINGS))
    dev.until("the node's counts", lambda: counts(dev, "w1") == expected)

    assert f"{len(FINDINGS)} repaired, 0 problems left on 3 nodes" in audit(dev, "--repair")
    assert "No problems on 3 nodes" in audit(dev)
    dev.until("the node's counts", lambda: counts(dev, "w1") == {})
    assert {task.id for task in dev.running("web")} == before
    assert dev.answers("w1", 8088)


@pytest.mark.campaign
def test_a_node_without_managers_is_audited_and_repaired_locally(dev: DevCluster) -> None:
    dev.covey("network", "create", "shop")
    made = ("--replicas", "3", "--network", "shop", "--publish", "8089:80")
    dev.create("web", *made, f"{dev.web}:1")
    (before,) = (task.id for task in dev.running("web") if task.node == "w1")
    nodes.power_loss(dev.paths, "m1")
    assert "No problems on 1 node (" in local(dev)
    damage(dev)
    assert kinds(dev, "--local", node="w1") == FINDINGS
    assert kinds(dev, "--local", node="w1") == FINDINGS, "an audit changes nothing"
    assert f"{len(FINDINGS)} repaired, 0 problems left on 1 node" in local(dev, "--repair")
    assert "No problems on 1 node (" in local(dev)

    nodes.kill_process(dev.paths, "w1", "agent")  # the next one knows all of it from its disk
    dev.until("the agent to answer again", lambda: "No problems on 1 node (" in local(dev))
    nodes.boot(dev.paths, "m1")
    dev.until_audit_is_clean()
    dev.until_ready("web")  # the task of m1 is replaced
    assert before in {task.id for task in dev.running("web")}
    dev.until("the port of w1", lambda: dev.answers("w1", 8089))


def local(dev: DevCluster, *options: str) -> str:
    """The output of a local audit of w1 that finds nothing."""
    return dev.covey("system", "audit", "--local", *options, node="w1")


def damage(dev: DevCluster) -> None:
    run, state = dev.paths.run("w1"), dev.paths.state("w1")
    (task,) = traces.containers(dev.paths, "w1")
    inside = run / "netns" / task
    for command in (
        "ip addr add 10.9.9.9/24 dev eth0",
        "ip route del default",
        "nft delete table ip covey_vip",
        "nft delete table ip covey_dns",
    ):
        namespaces.run(inside, command.split())
    namespaces.create(run / "netns" / "nobody")
    rootfs: Path = state / "containers" / GONE / "rootfs"
    rootfs.mkdir(parents=True)
    mount("none", rootfs, "tmpfs")
    (run / "runtime" / GONE).mkdir()


@pytest.mark.campaign
def test_a_node_that_does_not_respond_is_named(dev: DevCluster) -> None:
    nodes.power_loss(dev.paths, "w2")
    words = dev.refused("system", "audit")
    assert "exit code 2" in words
    assert "No response: w2" in words
    assert "No problems on 2 nodes" in words
