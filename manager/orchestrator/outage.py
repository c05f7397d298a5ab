"""Outages: did every node lose its containers? Then services start in order again (`start_order`).

A node loses its containers when it boots. Its agent says so: it registers with another boot id than before. An *outage*
is when every node that may run tasks has been down or has rebooted. If one has stayed up, no service waits for others.

After a power loss of the whole cluster, the store still says that everything runs. So a new leader trusts that for a
node only once its agent has registered.
"""

from collections.abc import Callable

from covey.model.objects import Node, Task
from covey.model.states import Availability, NodeState
from manager.store.view import View

BootIdOf = Callable[[str], str | None]
"""Return the boot id with which a node's agent registered with this leader; None if it has not."""


class OutageDetector:
    """Tracks which nodes have stayed up. Without `boot_id_of`, it trusts the store."""

    def __init__(self, boot_id_of: BootIdOf | None = None) -> None:
        self._boot_id_of = boot_id_of
        self._unconfirmed: dict[str, str] = {}  # boot ids of nodes that have yet to register with this leader
        self._stayed_up: set[str] = set()  # nodes that have been up ever since they were first seen
        self._booted: dict[str, int] = {}  # by node: the store's version at which its reboot was written
        self._just_booted: set[str] = set()  # they count as up after the next call of `happened`
        self._lost_some = False  # since the last call of `happened`

    def observe(self, id: str, before: Node | None, after: Node | None) -> None:
        """Take note of a change of a node."""
        if after is None or after.status.state is not NodeState.READY:
            self._lose(id)
        elif before is None:
            if self._boot_id_of is None:
                self._stayed_up.add(id)
            else:
                self._unconfirmed[id] = after.description.boot_id
        elif _has_booted(before.description.boot_id, after.description.boot_id):
            self._lose(id)
            self._booted[id] = after.meta.version
            self._just_booted.add(id)
        elif id not in self._unconfirmed:
            self._stayed_up.add(id)

    def _lose(self, id: str) -> None:
        self._lost_some |= id in self._unconfirmed or id in self._stayed_up
        self._unconfirmed.pop(id, None)
        self._stayed_up.discard(id)
        self._just_booted.discard(id)

    def happened(self, view: View) -> bool:
        """Tell whether the last node that had stayed up was lost since the previous call."""
        if self._boot_id_of is not None:
            for id, boot_id in list(self._unconfirmed.items()):
                registered = self._boot_id_of(id)
                if registered is not None and not _has_booted(boot_id, registered):
                    del self._unconfirmed[id]
                    self._stayed_up.add(id)
        outage = self._lost_some and not any(_may_run_tasks(view.get(Node, id)) for id in self._stayed_up)
        self._lost_some = False
        self._stayed_up |= self._just_booted
        self._just_booted.clear()
        return outage

    @property
    def expects_nodes(self) -> bool:
        """Tell whether the agents of some nodes have not registered with this leader yet."""
        return bool(self._unconfirmed)

    def has_survived(self, task: Task) -> bool:
        """Tell whether the status of a running task can be trusted: its node has not booted since it was written."""
        return task.node_id not in self._unconfirmed and not self.has_booted_since(task)

    def has_booted_since(self, task: Task) -> bool:
        """Tell whether the node of a task is known to have booted since the task was last written."""
        return task.meta.version <= self._booted.get(task.node_id, -1)


def _has_booted(before: str, after: str) -> bool:
    """Compare two boot ids of a node. Agents of older releases send none."""
    return bool(before and after) and before != after


def _may_run_tasks(node: Node | None) -> bool:
    return node is not None and node.spec.availability is not Availability.DRAIN
