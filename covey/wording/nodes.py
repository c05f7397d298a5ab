"""Names the states of nodes and managers."""

from collections.abc import Mapping

from covey.client.views import ManagerStatus
from covey.model.objects import Node
from covey.model.quantity import counted
from covey.model.states import NodeRole, NodeState

from .text import enum_text


def manager_word(manager: ManagerStatus) -> str:
    """Return the status of a manager as one word, for `covey node ls`."""
    if manager.leader:
        return "Leader"
    if not manager.voter:
        return "Joining"
    return enum_text(manager.reachability).capitalize()


def manager_status(item: Node, managers: Mapping[str, str]) -> str:
    """Return the word of a node among those of `managers`, which are by id; nothing for a worker."""
    return managers.get(item.id, "Unknown" if item.role is NodeRole.MANAGER else "")


def drain_text(left: int) -> str:
    """Describe the progress of a drain."""
    return f"draining, {counted(left, 'task')} left"


def availability_text(item: Node, left: Mapping[str, int]) -> str:
    """Return the availability, such as `Active`, or the progress of a drain."""
    availability = enum_text(item.spec.availability)
    if not left.get(item.id):
        return availability.capitalize()
    down = item.status.state is NodeState.DOWN  # the tasks of a lost node do not count
    return "Drain" if down else drain_text(left[item.id]).capitalize()
