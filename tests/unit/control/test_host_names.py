"""RabbitMQ finds its data in each new task, because its host name outlasts them."""

from dataclasses import dataclass
from typing import Any

import pytest

from covey.model.objects import Node
from covey.model.specs import ContainerSpec, Mount, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import MountKind
from covey.model.templates.expansion import hostname_of
from covey.validation.validate import doubts_about
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.requests import request

DATA = Mount(MountKind.VOLUME, "queues-{{.Task.Slot}}", target="/var/lib/rabbitmq")


def rabbit(replicas: int = 1, **settings: Any) -> ServiceSpec:
    container = ContainerSpec(**{"image": "rabbitmq:4-management", "mounts": (DATA,), **settings})
    return ServiceSpec("shop_mq", mode=ServiceMode(replicas=replicas), task=TaskSpec(container=container))


@dataclass
class Broker:
    cluster: PlannerCluster
    id: str

    def names(self) -> list[str]:
        self.cluster.run(30)
        spec = self.cluster.revision(self.id).spec
        return sorted(
            hostname_of(spec, each, Node(id=each.node_id)) for each in self.cluster.running(self.id)
        )


def start(spec: ServiceSpec, *, by_older_release: bool = False) -> Broker:
    cluster = PlannerCluster()
    cluster.node("a")
    return Broker(cluster, cluster.create(spec) if by_older_release else request(cluster, spec))


def test_each_slot_keeps_its_name() -> None:
    broker = start(rabbit(2))
    assert broker.names() == ["shop-mq-1", "shop-mq-2"]
    first = broker.cluster.revision(broker.id)
    request(broker.cluster, rabbit(2))
    assert broker.cluster.revision(broker.id) == first
    request(broker.cluster, rabbit(2, env=("A=1",)))
    assert broker.names() == ["shop-mq-1", "shop-mq-2"]


def test_the_name_of_a_running_task_is_kept() -> None:
    broker = start(rabbit(), by_older_release=True)
    names = broker.names()
    assert names != ["shop-mq-1"]
    for value in "12":
        request(broker.cluster, rabbit(env=(f"A={value}",)))
        assert broker.names() == names


def test_several_running_tasks_are_not_replaced_for_their_names() -> None:
    broker = start(rabbit(2), by_older_release=True)
    names = broker.names()
    request(broker.cluster, rabbit(2))
    assert broker.names() == names
    request(broker.cluster, rabbit(2, env=("A=1",)))
    assert broker.names() == ["shop-mq-1", "shop-mq-2"]


@pytest.mark.parametrize(
    ("settings", "name", "warns"),
    [
        ({"env": ("RABBITMQ_NODENAME=bunny",)}, "shop-mq-{{.Task.Slot}}", False),
        ({"hostname": "mq-{{.Task.ID}}"}, "mq-{{.Task.ID}}", True),
        ({"hostname": "mq"}, "mq", False),
        ({"env": ("RABBITMQ_NODENAME=bunny@localhost",)}, "", False),
        ({"mounts": ()}, "", False),
        ({"image": "postgres:17"}, "", False),
    ],
)
def test_only_a_missing_name_is_filled_in(settings: dict[str, Any], name: str, warns: bool) -> None:
    broker = start(spec := rabbit(**settings))
    assert broker.cluster.revision(broker.id).spec.task.container.hostname == name
    assert [option for option, _ in doubts_about(spec)] == ["hostname"] * warns
