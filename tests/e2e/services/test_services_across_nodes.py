"""Services across nodes: what the tutorial, which `test_sections.py` runs, does not show."""

import pytest

from devcluster import queries
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


def test_tasks_are_spread_and_their_port_opens_and_closes_on_all_nodes(dev: DevCluster) -> None:
    dev.create("web", "--replicas", "6", "--publish", "8080:80", "--update-parallelism", "0", f"{dev.web}:1")
    assert dev.spread("web") == {"m1": 2, "w1": 2, "w2": 2}
    dev.covey("service", "update", "--detach", "--image", f"{dev.web}:2", "web")
    dev.until("version 2", lambda: all("version=2" in dev.curl(node, 8080) for node in dev.config.nodes))
    dev.covey("service", "rm", "web")
    dev.until("port 8080 to close", lambda: not any(dev.curl(node, 8080) for node in dev.config.nodes))


def test_bad_input_is_refused_and_nothing_is_stored(dev: DevCluster) -> None:
    for words, arguments in (
        ("Not A Name", ["service", "create", "--name", "Not A Name", f"{dev.web}:1"]),
        ("70000", ["service", "create", "--name", "a", "--publish", "70000:80", f"{dev.web}:1"]),
        ("UPPER:1", ["service", "create", "--name", "a", "UPPER:1"]),
        ("none-such", ["service", "create", "--name", "a", "--network", "none-such", f"{dev.web}:1"]),
        (
            "node.nonsense",
            ["service", "create", "--name", "a", "--constraint", "node.nonsense==1", f"{dev.web}:1"],
        ),
        ("none-such", ["service", "rm", "none-such"]),
        ("none-such", ["node", "inspect", "none-such"]),
    ):
        assert words in dev.refused(*arguments)
    assert not queries.services(dev.paths)


def test_the_logs_of_several_nodes_come_in_the_order_of_time(dev: DevCluster) -> None:
    dev.create(
        "chatty", "--mode", "global", "--constraint", "node.role==worker",
        dev.tools, "sh", "-c", "trap exit TERM; while :; do echo and on; sleep 0.05; done",
    )  # fmt: skip
    recent = ("service", "logs", "--tail", "5", "chatty")
    dev.until("lines of both nodes", lambda: len(dev.covey(*recent).splitlines()) == 10)
    for tail in ("all", "30"):
        lines = dev.covey("service", "logs", "--timestamps", "--tail", tail, "chatty").splitlines()
        times = [line.split()[0] for line in lines]
        assert times == sorted(times)
        assert {line.split("@")[1].split()[0] for line in lines} == {"w1", "w2"}
