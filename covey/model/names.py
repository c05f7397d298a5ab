"""What people call services, tasks and nodes.

Tasks are called `web.3.<task id>`, or `web.<node id>.<task id>` where every node has one.
"""

import re
from collections.abc import Collection, Sequence

from covey import limits
from covey.ids import SHORT_LENGTH, is_id
from covey.model.objects import Node, Task
from covey.model.specs import ServiceSpec
from covey.model.states import ServiceModeKind

_NAME = re.compile(r"[a-zA-Z0-9](?:[a-zA-Z0-9_-]*[a-zA-Z0-9])?")
_ONE_OFF_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]*")  # Docker's rule


def name_fault(name: str) -> str:
    """Return what is wrong with the name of a service or network, if anything. Such a name becomes a DNS name."""
    if _NAME.fullmatch(name):
        most = limits.name_length_chars_max
        return (
            ""
            if len(name) <= most
            else f"is not a valid name: it has {len(name)} characters; use up to {most}"
        )
    return (
        f"is not a valid name; use up to {limits.name_length_chars_max} letters, digits, - and _, "
        "starting and ending with a letter or digit"
    )


def one_off_name_fault(name: str) -> str:
    """Return what is wrong with the name of a one-off task, if anything."""
    most = limits.one_off_name_chars_max
    if len(name) <= most and _ONE_OFF_NAME.fullmatch(name):
        return ""
    return f"is not a valid name; use up to {most} letters, digits, dots, - and _, starting with a letter or digit"


def service_dns_name(name: str, service_id: str) -> str:
    """Return the name of a service in DNS: the short id for a one-off task whose name is no single label."""
    return name if _is_dns_label(name) else service_id[:SHORT_LENGTH]


def task_dns_name(spec: ServiceSpec, task: Task) -> str:
    """Return the name of a task in DNS.

    A name with dots is published here, as the names of tasks yield to services, aliases and `SERVICE.NETWORK`. One
    in the form of `tasks.SERVICE` or of a task's name is left out: it would hide those of a client's later networks.
    """
    if _is_dns_label(spec.name):
        return task_name(spec, task)
    labels = spec.name.lower().split(".")
    is_reserved = labels[0] == "tasks" or (len(labels) == 3 and is_id(labels[2]))
    return (
        spec.name if all(map(_is_dns_label, labels)) and not is_reserved else task.service_id[:SHORT_LENGTH]
    )


def _is_dns_label(text: str) -> bool:
    return 0 < len(text) <= limits.name_length_chars_max and "." not in text


def is_alias(text: str) -> bool:
    """Return whether a service can have this alias on a network: a DNS name, with or without a domain."""
    return len(text) <= limits.alias_length_chars_max and not any(map(name_fault, text.split(".")))


def place_name(kind: ServiceModeKind, task: Task) -> str:
    """Return the slot of a task as text (the first one of a job is 0), or its node for a global service."""
    return task.node_id if kind.everywhere else str(task.slot)


def task_name(spec: ServiceSpec, task: Task) -> str:
    """Return the full name of a task. `spec` is that of its revision."""
    return f"{spec.name}.{place_name(spec.mode.kind, task)}.{task.id}"


def container_name(spec: ServiceSpec, task: Task) -> str:
    """Return what Docker's clients call the container of a task. A one-off task has the name that it was given."""
    return task_name(spec, task) if spec.one_off is None else spec.name


def container_id(spec: ServiceSpec, task: Task) -> str:
    """Return the id of a task's container for Docker's clients. That of a one-off task stays when it is started again."""
    return task.id if spec.one_off is None else task.service_id


def node_name(node: Node) -> str:
    """Return the name of a node: its hostname, or its id while the hostname is unknown."""
    return node.description.hostname or node.id


def listed(names: Sequence[str], most: int = 5) -> str:
    """Return the first few names as text, and the number of the others."""
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")


def default_name(image: str) -> str:
    """Derive the name of a service from the last part of its image, if there is no `--name`."""
    last = image.partition("@")[0].rpartition("/")[2].partition(":")[0]
    return last.replace(".", "-")[: limits.name_length_chars_max]


def unused_name(name: str, taken: Collection[str]) -> str:
    """Return `web-2`, `web-3` and so on, whichever is the first that no service has."""
    folded = {each.casefold() for each in taken}
    numbered = (
        f"{name[: limits.name_length_chars_max - 6]}-{number}" for number in range(2, len(folded) + 3)
    )
    return next(each for each in numbered if each.casefold() not in folded)
