"""RabbitMQ gets a warning unless its host name outlasts its tasks."""

from typing import Any

import pytest

from covey.model.specs import ContainerSpec, Mount, ServiceSpec, TaskSpec
from covey.model.states import MountKind
from covey.validation.validate import doubts_about

DATA = Mount(MountKind.VOLUME, "queues", target="/var/lib/rabbitmq")


@pytest.mark.parametrize(
    ("settings", "warns"),
    [
        ({}, True),
        ({"hostname": "mq-{{.Task.ID}}"}, True),
        ({"env": ("RABBITMQ_NODENAME=bunny",)}, True),
        ({"hostname": "mq-{{.Task.Slot}}"}, False),
        ({"env": ("RABBITMQ_NODENAME=bunny@localhost",)}, False),
        ({"mounts": ()}, False),
        ({"image": "postgres:17"}, False),
    ],
)
def test_a_changing_host_name_is_warned_of(settings: dict[str, Any], warns: bool) -> None:
    container = ContainerSpec(**{"image": "rabbitmq:4-management", "mounts": (DATA,), **settings})
    doubts = doubts_about(ServiceSpec(name="mq", task=TaskSpec(container=container)))
    assert [option for option, _ in doubts] == ["hostname"] * warns
