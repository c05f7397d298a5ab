"""Notifications from real managers, to an SMTP server and a webhook on a host outside the cluster."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from devcluster import nodes
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import READY_AT_ONCE, DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.monitoring.inbox import inbox_of
from tests.support.monitoring.receivers import TOKEN
from tests.support.routes.node_proxies import SHOP
from tests.support.routes.route_clients import RouteClient

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("quick_commands")]

OWN_KINDS = ("paused", "notifications-failing", "apprise-missing")


def written(file: Path, *lines: str) -> str:
    file.write_text("\n".join(lines))
    return str(file)


def own_problems(dev: DevCluster, node: str = "") -> list[str]:
    (status,) = json.loads(dev.covey("cluster", "status", "--format", "json", node=node))
    return [each["cause"] for each in status["problems"] if each["kind"] in OWN_KINDS]


def assert_no_url_is_logged(dev: DevCluster) -> None:
    assert not [node for node in dev.config.nodes if TOKEN in dev.paths.log(node).read_text(errors="replace")]


def test_a_secret_is_named_tested_and_protected(dev: DevCluster, tmp_path: Path) -> None:
    file = tmp_path / "urls"
    with inbox_of(dev, tmp_path) as inbox:
        dev.covey("secret", "create", "alerts", written(file, inbox.hook, f"heartbeat={inbox.heartbeat}"))
        try:
            assert "to the URLs in secret alerts" in dev.covey("cluster", "update", "--notify", "alerts")
            tested = dev.covey("cluster", "test-notifications")
            assert tested.splitlines() == ["line 1 (json): delivered", "line 2 (heartbeat): delivered"]
            assert inbox.titles("POST") == ["Test"]
            refusal = dev.refused("secret", "update", "alerts", written(file, f"nothing://{TOKEN}"))
            assert "line 1 (nothing): Apprise does not support" in refusal
            assert TOKEN not in refusal
            assert "--notify none" in dev.refused("secret", "rm", "alerts")
        finally:
            assert "Notifications: off" in dev.covey("cluster", "update", "--notify", "none")
    assert_no_url_is_logged(dev)


@pytest.mark.campaign
@pytest.mark.timeout(600)
def test_every_door_checks_the_urls_and_a_restored_cluster_is_silent(tmp_path: Path) -> None:
    file, backup = tmp_path / "urls", str(tmp_path / "backup")
    with several_managers("notify", managers=1, workers=0) as dev, inbox_of(dev, tmp_path) as inbox:
        assert "notifications are off" in dev.refused("cluster", "test-notifications")
        idle = {"image": f"{dev.web}:1", "secrets": ["urls"], "deploy": {"replicas": 0}}
        stack = json.dumps({"services": {"idle": idle}, "secrets": {"urls": {"file": str(file)}}})
        deploy = ("stack", "deploy", "--detach", "-c", written(tmp_path / "stack.yml", stack), "ops")
        written(file, "syslog://")
        dev.covey(*deploy)
        assert "only receivers on the network" in dev.refused("cluster", "update", "--notify", "ops_urls")
        written(file, f"{inbox.hook}/status/500", f"heartbeat={inbox.heartbeat}")
        dev.covey(*deploy)
        dev.covey("cluster", "update", "--notify", "ops_urls", "--notify-after", "10s")
        dev.refused("cluster", "test-notifications")
        assert own_problems(dev) == [
            "the URL in line 1 (json) of secret ops_urls cannot be notified: it answers with HTTP status 500"
        ]
        written(file, f"nothing://{TOKEN}")
        assert "Apprise does not support" in dev.refused(*deploy)
        written(file, inbox.hook, f"heartbeat={inbox.heartbeat}")
        dev.covey(*deploy)
        dev.until_none("problems", lambda: own_problems(dev))

        dev.covey("cluster", "backup", "--unencrypted", backup)
        dev.covey("leave", "--force", node="m1")
        calls = len(inbox.got("GET"))
        assert "`covey cluster resume`" in dev.covey("cluster", "restore", backup, node="m1")
        assert own_problems(dev)[0].startswith("notifications are paused")
        assert "covey cluster resume" in dev.refused("cluster", "test-notifications")
        dev.until_agents_answer()
        assert (len(inbox.got("GET")), inbox.got("POST")) == (calls, [])
        assert dev.covey("cluster", "resume").strip() == "Resumed: notifications."
        dev.until("the heartbeat", lambda: len(inbox.got("GET")) > calls)
        assert own_problems(dev) == []
        assert_no_url_is_logged(dev)


@pytest.mark.campaign
@pytest.mark.timeout(1_200)
def test_a_night_gives_the_expected_messages_and_no_others(tmp_path: Path) -> None:
    with several_managers("notify") as dev, inbox_of(dev, tmp_path) as inbox:
        urls = written(tmp_path / "urls", inbox.hook, inbox.mail, f"heartbeat={inbox.heartbeat}")
        dev.covey("secret", "create", "alerts", urls)
        # Longer than a new leader waits before it marks the old one as down.
        dev.covey("cluster", "update", "--notify", "alerts", "--notify-after", "30s")
        create, manager = ("service", "create", "--detach", "--name"), ("--constraint", "node.role==manager")
        dev.create(
            "db", "--constraint", "node.hostname==w1", "--mount", "source=rows,target=/d", f"{dev.web}:1"
        )
        dev.create("shop", *manager, *READY_AT_ONCE, "--route", "shop.test=81", f"{dev.web}:1")
        root = written(tmp_path / "root.pem", dev.until("the root", lambda: dev.covey("route", "ca")))
        expected, client = list[str](), RouteClient(dev.paths.netns(OUTSIDE), address_of("m1"), Path(root))

        def expect(title: str, meanwhile: Callable[[], object] = list) -> None:
            def has_arrived() -> bool:
                meanwhile()
                return min(len(inbox.got(way)) for way in ("POST", "mail")) >= len(expected)

            expected.append(title)
            dev.until(title, has_arrived, 180)
            assert inbox.titles("POST") == inbox.titles("mail") == expected

        expect("Route shop.test fails", lambda: client.get(SHOP))
        dev.covey("service", "update", "--detach", "--route-add", "shop.test=80", "shop")
        expect("Resolved: Route shop.test fails")
        crash = (dev.tools, "sh", "-c", "echo $KEY; exit 3")
        dev.covey(*create, "api", *manager, "--env", "KEY=hush-hush", *crash)
        expect("api: failing")
        dev.covey(
            *create,
            "report",
            *manager,
            "--mode",
            "replicated-job",
            "--schedule",
            "0 0 1 1 *",
            "--restart-condition",
            "none",
            *crash,
        )
        dev.covey("service", "restart", "--detach", "report")
        expect("report: run failed")
        nodes.power_loss(dev.paths, "w1")
        expect("Node w1 is down")
        assert "As a result: db: waits for data" in inbox.got("mail")[-1]["message"]

        leader = dev.leader()
        dev.until(
            "the message to be logged",
            lambda: dev.paths.log(leader).read_text().count(": Node w1 is down") == 2,
        )
        dev.covey("cluster", "update", "--task-history-limit", "4")  # committed after what was sent
        nodes.power_loss(dev.paths, leader)
        expect(f"Node {leader} is down")
        dev.power_on()
        dev.until("both to be resolved", lambda: str(inbox.got("POST")).count("Resolved: Node") >= 3, 120)
        ended = [
            line for each in inbox.got("POST")[len(expected) :] for line in each["message"].split("\n\n")
        ]
        assert sorted(ended) == [f"Resolved: Node {each} is down" for each in (leader, "w1")]
        assert len({each["peer"] for each in inbox.got("GET")}) >= 2, "each leader has called the heartbeat"
        assert "hush-hush" not in inbox.file.read_text()
        assert_no_url_is_logged(dev)
