"""Gives the reason of a status, also if that has only a text. No other module decides by Covey's messages.

Statuses that were stored below feature level 4 have no reasons. The texts here are copies of what those releases
wrote, so they never change. Only the reasons that something decides by are recognized.
"""

from .objects import Node, NodeStatus, Service, TaskStatus
from .reasons import NodeReason, TaskReason

OLD_COPY = "it has older data, and its service went on with another copy"
"""A reason in `KeptVolumes`, which has no codes."""

_NODE_MESSAGES = {
    "it has seen changes that the managers have lost; its tasks keep running (see `covey cluster status`)": (
        NodeReason.AHEAD
    ),
    "a manager until the cluster was recovered without it": NodeReason.FORMER_MANAGER,
}
# In the errors of runc, crun and the agent.
_ABOUT_THE_COMMAND = ("exec:", "executable", "needs the ", "is not a regular file")
_MISSING = ("not found", "no such file", "is not there")


def task_reason(status: TaskStatus) -> str:
    """Return a `TaskReason`, one of a later release, or an empty string."""
    if status.reason or not status.err:
        return status.reason
    if status.err.startswith("waits for its data:"):
        return TaskReason.AWAITS_DATA_FOREVER
    if status.err.startswith("waits while volume"):
        return TaskReason.AWAITS_MOVE
    if status.err.startswith("exit code") and ":" not in status.err:
        return TaskReason.EXITED
    text = status.err.lower()
    if "cannot be created" in text and any(each in text for each in _ABOUT_THE_COMMAND):
        is_missing = any(each in text for each in _MISSING)
        return TaskReason.COMMAND_NOT_FOUND if is_missing else TaskReason.COMMAND_NOT_EXECUTABLE
    return ""


def node_reason(status: NodeStatus) -> str:
    """Return a `NodeReason`, one of a later release, or an empty string."""
    return status.reason or _NODE_MESSAGES.get(status.message, "")


def has_left(node: Node) -> bool:
    """Tell whether a node has left the cluster. It has stopped its tasks, and its host can only join as a new node."""
    return node_reason(node.status) == NodeReason.LEFT


def firewall_problems(node: Node) -> list[str]:
    """Return what a node says of its firewall. Agents send that among their other remarks, after a fixed beginning."""
    remarks = (each.partition(": ") for each in node.description.networking.remarks)
    return [text for kind, _, text in remarks if kind in ("error (firewall)", "warning (firewall)")]


def awaits_port(service: Service) -> bool:
    """Tell whether the allocation error of a service passes by itself."""
    return service.awaits_port or service.allocation_error.endswith(
        "which is being removed; it is free when the tasks of that service have ended"
    )
