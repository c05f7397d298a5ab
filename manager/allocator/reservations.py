"""Keeps the VNIs and addresses that a node which is down may still use, once the store has no endpoints for them.

Such a node may only be cut off, and still run its containers. As long as their endpoints exist, nobody else gets what
they have. An endpoint goes earlier if its network is removed, its task is orphaned, or its container is disconnected.
Then `Node.network_reservation` takes its place, until the node has returned and cleaned up, or is removed.

On an overlay, a fixed address and the last address of a member still pass to the next task: there the tables decide who
is reached.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from covey import limits
from covey.model.objects import Endpoint, Network, NetworkReservation, Node, Task
from covey.model.states import NodeState
from manager.store.draft import Draft
from manager.store.view import BY_NODE, View

RELEASE_RETRY_MS = 2_000  # while tasks are stopping, and after a refused plan


def down_node(view: View, node_id: str) -> Node | None:
    """Find a node, if it is down."""
    node = view.get(Node, node_id)
    return node if node is not None and node.status.state is NodeState.DOWN else None


def reserve(draft: Draft, node_id: str, endpoints: Iterable[Endpoint], stop_ns: int = 0) -> Node | None:
    """Reserve what these endpoints of a node have, if it is down. Returns the node if it has changed.

    `stop_ns` is for a task that will not report its end: how long it may take to stop.
    """
    node = down_node(draft, node_id)
    if node is None:
        return None
    before = node.network_reservation or NetworkReservation()
    vnis, addresses = set(before.vnis), set(before.addresses)
    for endpoint in endpoints:
        network = draft.get(Network, endpoint.network_id)
        assert network is not None, f"a network is deleted after its endpoint {endpoint.id}"
        if network.vni:
            vnis.add(network.vni)
        # A later overlay with this subnet has another VNI, so their packets never meet.
        is_isolated = network.vni and network.pending_delete
        if not (endpoint.standby or is_isolated):
            addresses.update(endpoint.addresses)
    after = NetworkReservation(tuple(sorted(vnis)), tuple(sorted(addresses)), max(before.stop_ns, stop_ns))
    if after == before or not (vnis or addresses):
        return None
    draft.put(changed := replace(node, network_reservation=after))
    return changed


class ReservationTimers:
    """Ends the reservations of nodes that are back. A new leader restarts the timers.

    A node must stay ready for long enough to learn what to remove, and to stop its orphaned tasks. Its other tasks report
    their end.
    """

    def __init__(self) -> None:
        self._due_ms: dict[str, int | None] = {}  # by node; None until the next pass, which has a clock

    def observe(self, id: str, node: Node | None) -> None:
        """Take note of a node as it is now; None if it was removed."""
        if node is not None and node.network_reservation is not None and node.status.state is NodeState.READY:
            self._due_ms.setdefault(id, None)
        else:
            self._due_ms.pop(id, None)

    @property
    def due_ms(self) -> Iterator[int]:
        """When to look at the nodes again."""
        return (ms for ms in self._due_ms.values() if ms is not None)

    def release_due(self, draft: Draft, now_ms: int) -> None:
        """End the reservations of the nodes that have cleaned up."""
        for id, due_ms in self._due_ms.items():
            node = draft.get(Node, id)
            if node is None or node.network_reservation is None or node.status.state is not NodeState.READY:
                continue  # that commit has not been observed yet
            if due_ms is None:
                self._due_ms[id] = (
                    now_ms + limits.reservation_margin_ms + node.network_reservation.stop_ns // 1_000_000
                )
            elif due_ms <= now_ms:
                self._due_ms[id] = now_ms + RELEASE_RETRY_MS
                if not any(map(_is_stopping, draft.find(Task, BY_NODE, id))):
                    draft.put(replace(node, network_reservation=None))


def _is_stopping(task: Task) -> bool:
    return not (task.desired_state.wants_up or task.status.state.terminal)
