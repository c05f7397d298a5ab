"""Tasks go only to nodes whose agents know all their options, in a cluster with agents of four releases."""

from collections.abc import Iterator
from typing import Any

import pytest

from covey.feature_level import OLDEST_LEVEL
from covey.model.objects import Task
from covey.model.specs import (
    ContainerSpec,
    NetworkAttachmentSpec,
    NetworkSpec,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.option import Option
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.releases.later_release import redeclared


@pytest.fixture
def cluster() -> Iterator[PlannerCluster]:
    """Node `nN` has the Nth level from the oldest one on."""
    with redeclared(
        (ContainerSpec, "tty", Option(since=OLDEST_LEVEL + 1)),
        (ContainerSpec, "init", Option(since=OLDEST_LEVEL + 2)),
        (ContainerSpec, "read_only", Option(since=OLDEST_LEVEL + 3)),
        (ContainerSpec, "user", Option(since=OLDEST_LEVEL + 4)),
        (NetworkSpec, "internal", Option(since=OLDEST_LEVEL + 2)),
        (ServiceSpec, "labels", Option(since=OLDEST_LEVEL + 3, managers_only=True)),
    ):
        cluster = PlannerCluster(feature_level=OLDEST_LEVEL + 4)
        for level in (1, 2, 3, 4):
            cluster.node(f"n{level}")
            cluster.describe(f"n{level}", feature_level=OLDEST_LEVEL + level - 1)
        yield cluster


def create(cluster: PlannerCluster, name: str, *networks: str, **container: Any) -> str:
    attachments = tuple(map(NetworkAttachmentSpec, networks))
    task = TaskSpec(ContainerSpec(image="img", **container), networks=attachments)
    return cluster.create(ServiceSpec(name, {"a": "b"}, task, ServiceMode(replicas=40)))


def nodes_of(cluster: PlannerCluster, service_id: str) -> str:
    return " ".join(sorted({task.node_id for task in cluster.running(service_id)}))


def test_each_service_runs_on_the_nodes_that_know_its_newest_option(cluster: PlannerCluster) -> None:
    expected = {
        create(cluster, "plain"): "n1 n2 n3 n4",
        create(cluster, "second", tty=True): "n2 n3 n4",
        create(cluster, "third", tty=True, init=True): "n3 n4",
        create(cluster, "fourth", read_only=True, init=True): "n4",
    }
    cluster.run(1)
    assert {service_id: nodes_of(cluster, service_id) for service_id in expected} == expected


def test_the_options_of_networks_count(cluster: PlannerCluster) -> None:
    service_id = create(cluster, "web", cluster.network("back", internal=True), tty=True)
    cluster.run(1)
    assert nodes_of(cluster, service_id) == "n3 n4"


def test_tasks_wait_with_the_reason_until_a_node_is_upgraded(cluster: PlannerCluster) -> None:
    service_id = create(cluster, "web", tty=True, user="app")
    cluster.run(1)
    (reason,) = {task.status.err for task in cluster.tables.all(Task)}
    assert "an older release of Covey, without user" in reason
    cluster.describe("n1", feature_level=OLDEST_LEVEL + 4)
    cluster.run(1)
    assert nodes_of(cluster, service_id) == "n1"
