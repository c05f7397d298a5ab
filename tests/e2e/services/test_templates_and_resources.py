"""Templates, generic resources and refusals, as people meet them on a cluster."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import takewhile

import pytest

from devcluster import queries
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

SHOW = ("sh", "-c", "hostname; env; exec idle")


def logged(dev: DevCluster, service: str) -> set[str]:
    """The lines that the tasks of a service wrote."""
    return set(dev.covey("service", "logs", "--raw", service).splitlines())


def set_zones(dev: DevCluster, **nodes: str) -> None:
    for node, zone in nodes.items():
        dev.covey("node", "update", "--label-add", f"zone={zone}", node)


def test_templates_are_filled_in_on_each_node_and_names_lead_to_their_tasks(dev: DevCluster) -> None:
    dev.covey("network", "create", "shop")
    set_zones(dev, m1="a", w1="b", w2="c")
    dev.create(
        "db", "--replicas", "3", "--network", "shop", "--label", "com.team=red",
        "--hostname", "db-{{.Task.Slot}}", "--env", "ZONE={{.Node.Labels.zone}}@{{.Node.Hostname}}",
        "--env", 'WHO={{.Service.Name}}/{{index .Service.Labels "com.team"}}',
        "--mount", "type=volume,source=db-{{.Task.Slot}},target=/data", dev.tools, *SHOW,
    )  # fmt: skip
    places = {task.node for task in dev.running("db")}
    zone_of = {"m1": "a", "w1": "b", "w2": "c"}
    lines = {"db-1", "db-2", "db-3", "WHO=db/red", *(f"ZONE={zone_of[node]}@{node}" for node in places)}
    dev.until("what they show", lambda: logged(dev, "db") >= lines)
    assert sum(line.startswith("ZONE=") for line in logged(dev, "db")) == len(places)
    ask = "for n in 1 2 3; do nslookup db-$n >/dev/null && echo found db-$n; done"
    once = ("--restart-condition", "none", "--network", "shop")
    dev.covey("service", "create", "-d", "--name", "client", *once, dev.tools, "sh", "-c", ask)
    found = {f"found db-{number}" for number in (1, 2, 3)}
    dev.until("all names", lambda: logged(dev, "client") >= found)


@pytest.mark.campaign
def test_a_label_that_changes_is_in_containers_made_later(dev: DevCluster) -> None:
    set_zones(dev, m1="old", w1="old", w2="old")
    dev.create("db", "--hostname", "db-{{.Node.Labels.zone}}", dev.tools, *SHOW)
    dev.until("the old name", lambda: "db-old" in logged(dev, "db"))
    set_zones(dev, m1="new", w1="new", w2="new")
    dev.covey("service", "update", "--force", "--detach", "db")
    dev.until("the new name", lambda: "db-new" in logged(dev, "db"))


def test_a_template_with_an_invalid_result_rejects_the_task(dev: DevCluster) -> None:
    dev.covey(
        "service", "create", "-d", "--name", "web", "--restart-condition", "none",
        "--hostname", "web-{{.Node.Labels.nowhere}}", f"{dev.web}:1",
    )  # fmt: skip
    said = "hostname: 'web-{{.Node.Labels.nowhere}}' becomes 'web-', which is not a host name"
    dev.until("the reason", lambda: any(said in task.error for task in dev.tasks("web")))


REFUSED = {
    "hostname: '{{.Task.Slt}}' names .Task.Slt": ("--hostname", "{{.Task.Slt}}"),
    "update-order: 'start-first' needs more nodes than replicas (1), as each node has port 9000 only once": (
        "--publish", "mode=host,published=9000,target=80", "--update-order", "start-first",
        "--constraint", "node.hostname==w1",
    ),
    "replicas: 7 are more than the 6 that replicas-max-per-node 2 allows on 3 nodes": (
        "--replicas", "7", "--replicas-max-per-node", "2",
    ),
    "max-concurrent: 3 is more than the 2 tasks that must complete": (
        "--mode", "replicated-job", "--replicas", "2", "--max-concurrent", "3",
    ),
    "--update-order: an update restarts a replicated-job as a whole": (
        "--mode", "replicated-job", "--update-order", "start-first",
    ),
    "health-interval: '1us' is below the minimum of 1ms": ("--health-interval", "1us"),
    "--limit-memory 1m: the minimum is 4m": ("--limit-memory", "1m"),
    "'-1' is not a whole number from 0": ("--update-parallelism", "-1"),
    "'--update-max-failure-ratio': 1.1 is not": ("--update-max-failure-ratio", "1.1"),
}  # fmt: skip


def test_impossible_services_are_refused_and_not_stored(dev: DevCluster) -> None:
    for sentence, options in REFUSED.items():
        said = dev.refused("service", "create", "-d", "--name", "bad", *options, f"{dev.web}:1")
        assert sentence in said
    assert "bad" not in queries.services(dev.paths)


@contextmanager
def offering(dev: DevCluster, node: str, *resources: str) -> Iterator[None]:
    """Have a node offer other resources: its settings are changed and read again."""
    before = (dev.paths.home(node) / "coveyd.toml").read_text()
    lines = [line for line in before.splitlines() if not line.startswith("generic-resource")]
    dev.restart_with(node, "\n".join([*lines, f"generic-resource = {json.dumps(resources)}"]) + "\n")
    try:
        yield
    finally:
        dev.restart_with(node, before)
        dev.until("the node to offer nothing again", lambda: not offered(dev, node))


def offered(dev: DevCluster, node: str) -> list[str]:
    lines = [line.strip() for line in dev.covey("node", "inspect", "--pretty", node).splitlines()]
    below = lines[lines.index("Generic:") + 1 :] if "Generic:" in lines else []
    return [line.removeprefix("- ") for line in takewhile(lambda line: line.startswith("- "), below)]


def test_generic_resources_change_with_a_reload_and_are_given_to_tasks(dev: DevCluster) -> None:
    with offering(dev, "w1", "gpu=A", "ssd=3"):
        dev.until("the node's resources", lambda: offered(dev, "w1") == ["gpu=A", "ssd=3"])
        dev.create("train", "--generic-resource", "gpu=1", "--generic-resource", "ssd=1", dev.tools, *SHOW)
        given = {"DOCKER_RESOURCE_GPU=A", "DOCKER_RESOURCE_SSD=1"}
        dev.until("what it was given", lambda: logged(dev, "train") >= given)
        dev.covey("service", "scale", "-d", "train=2")
        dev.until("the second to say why", lambda: any("gpu" in task.error for task in dev.tasks("train")))
        dev.covey("service", "rm", "train")
