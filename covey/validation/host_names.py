"""Warns of a server that finds its data by its host name, which is another one in each task."""

import re
from pathlib import PurePosixPath

from covey.derived.database_servers import writable_mounts
from covey.derived.server_programs import SERVER_PROGRAMS, database_of_image
from covey.model import predefined
from covey.model.specs import ServiceSpec

_RABBITMQ = SERVER_PROGRAMS["RabbitMQ"]
_OF_ONE_TASK = re.compile(r"\{\{[^}]*\.Task\.(ID|Name)\b")


def host_name_doubts(spec: ServiceSpec) -> list[str]:
    """RabbitMQ keeps its data in `mnesia/rabbit@HOSTNAME`, unless `RABBITMQ_NODENAME` names the host."""
    container, data = spec.task.container, PurePosixPath(_RABBITMQ.directory, "mnesia")
    if spec.one_off is not None or database_of_image(container.image) != _RABBITMQ.title:
        return []
    if not any(data.is_relative_to(each.target) for each in writable_mounts(spec)):
        return []
    named = [each.partition("@")[2] for each in container.env if each.startswith("RABBITMQ_NODENAME=")]
    name = "".join(named[-1:]) or container.hostname
    if not _OF_ONE_TASK.search(name) and (name or predefined.kind_of(spec.task.networks) == predefined.HOST):
        return []
    return [
        "RabbitMQ stores its data under its host name, which changes with each task, so every new task starts empty; "
        f"set a fixed one. To keep the data of a running task, use its name: covey exec {spec.name} hostname"
    ]
