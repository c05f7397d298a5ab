"""RabbitMQ keeps its data in `mnesia/rabbit@HOSTNAME`, so it needs a host name that outlasts its tasks."""

import re
from pathlib import PurePosixPath

from covey.derived.database_servers import writable_mounts
from covey.derived.server_programs import SERVER_PROGRAMS, database_of_image
from covey.model.networks import predefined
from covey.model.specs import ServiceSpec

_RABBITMQ = SERVER_PROGRAMS["RabbitMQ"]
_OF_ONE_TASK = re.compile(r"\{\{[^}]*\.Task\.(ID|Name)\b")
_PREFIX_CHARS_MAX = 38  # which leaves room for the id of a node


def needs_host_name(spec: ServiceSpec) -> bool:
    """Tell whether a server would look for its data under a name that each task gets anew."""
    return _data_name(spec) == "" and predefined.kind_of(spec.task.networks) != predefined.HOST


def slot_host_name(spec: ServiceSpec) -> str:
    """Return the template of a host name that all tasks of a slot share. Erlang's short names have no dots."""
    prefix = re.sub("[^a-zA-Z0-9]", "-", spec.name)[:_PREFIX_CHARS_MAX]
    return prefix + ("-{{.Node.ID}}" if spec.mode.kind.everywhere else "-{{.Task.Slot}}")


def host_name_doubts(spec: ServiceSpec) -> list[str]:
    """Warn of a changing name that managers do not replace: it was asked for, or is that of a sidecar's owner."""
    if _OF_ONE_TASK.search(_data_name(spec) or "") or (spec.task.network_of and needs_host_name(spec)):
        return [
            "RabbitMQ stores its data under its host name, which changes with each task, so every new task starts "
            f"empty; set a fixed one. To keep the data of a running task, use its name: covey exec {spec.name} hostname"
        ]
    return []


def _data_name(spec: ServiceSpec) -> str | None:
    """Return the name that the spec gives such a server; None if it is none, or has no volume for its data."""
    container, data = spec.task.container, PurePosixPath(_RABBITMQ.directory, "mnesia")
    if spec.one_off is not None or database_of_image(container.image) != _RABBITMQ.title:
        return None
    if not any(data.is_relative_to(each.target) for each in writable_mounts(spec)):
        return None
    named = [each.partition("@")[2] for each in container.env if each.startswith("RABBITMQ_NODENAME=")]
    return "".join(named[-1:]) or container.hostname
