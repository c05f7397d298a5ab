"""Names the states of nodes and managers, and says which nodes have an expired certificate."""

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime

from covey.client.views import ManagerStatus
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.quantity import counted
from covey.model.states import NodeRole, NodeState

from . import text
from .text import enum_text

JOIN_AGAIN = "on each such node, run the `covey join` command that `covey join-token worker` prints"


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


def end_reboot_command(node: Node) -> str:
    """Return the command that gives up a reboot of `covey cluster patch`."""
    before = node.spec if node.reboot is None else node.reboot
    return f"covey node update --availability {enum_text(before.availability)} {node_name(node)}"


def unfinished_reboot_text(node: Node) -> str:
    """Say why no other node is rebooted now."""
    return (
        f"the reboot of {node_name(node)} has not ended; let `covey cluster patch` finish it, with a login for that "
        f"node, or give it up: {end_reboot_command(node)}"
    )


def availability_text(item: Node, left: Mapping[str, int]) -> str:
    """Return the availability, such as `Active`, or the progress of a drain."""
    availability = enum_text(item.spec.availability)
    if not left.get(item.id):
        return availability.capitalize()
    down = item.status.state is NodeState.DOWN  # the tasks of a lost node do not count
    return "Drain" if down else drain_text(left[item.id]).capitalize()


def expired_warnings(nodes: Iterable[Node], now_ns: int) -> list[str]:
    """Return the `expired_causes`, each with the remedy."""
    return [f"{what}; {JOIN_AGAIN}" for what in expired_causes(nodes, now_ns)]


def expired_causes(nodes: Iterable[Node], now_ns: int) -> list[str]:
    """Return at most one sentence for each reason. Managers sign their own certificates, which nobody records."""
    away = [
        node for node in nodes if node.role is NodeRole.WORKER and node.status.state is not NodeState.READY
    ]
    found = list[str]()
    if expired := [node for node in away if 0 < node.certificate_expires_at_ns <= now_ns]:
        names, last = _names(expired), _date(max(node.certificate_expires_at_ns for node in expired))
        found.append(
            f"the certificate of {names} expired on {last}"
            if len(expired) == 1
            else f"the certificates of {names} have expired, the last on {last}"
        )
    if early := [node for node in away if node.certificate_begins_at_ns > now_ns]:
        first = _date(min(node.certificate_begins_at_ns for node in early))
        found.append(
            f"a manager whose clock was ahead gave {_names(early)} a certificate that is not valid before {first}"
        )
    return found


def _names(nodes: Iterable[Node]) -> str:
    return text.first_few([node_name(node) for node in nodes])


def _date(time_ns: int) -> str:
    return f"{datetime.fromtimestamp(time_ns // 1_000_000_000, UTC):%Y-%m-%d %H:%M} UTC"
