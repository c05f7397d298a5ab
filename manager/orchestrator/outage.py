"""Outages: did every node lose its containers? Then services start in order again (`start_order`).

A node loses its containers when it boots. Its agent says so: it registers with another boot id than before. An *outage*
is when no node that may run tasks has been up without a break. If only some nodes fail or boot, nobody waits for others.

After a power loss of the whole cluster, the store still says that everything runs. So a new leader believes that of a
node only once its agent has registered.
"""

from collections.abc import Callable

from covey.model.objects import Node, Task
from covey.model.states import Availability, NodeState
from manager.store.view import View

BootIdOf = Callable[[str], str | None]
"""Return the boot id with which a node's agent registered with this leader; None if it has not."""


class OutageDetector:
    """Follows which nodes run on. Without `boot_id_of`, all nodes are what the store says."""

    def __init__(self, boot_id_of: BootIdOf | None = None) -> None:
        self._boot_id_of = boot_id_of
        self._unheard: dict[str, str] = {}  # nodes that were up before this leader began, with their boot ids
        self._running_on: set[str] = set()  # nodes that have been up ever since they were first seen
        self._booted: dict[str, int] = {}  # nodes that have booted, and the version that says so
        self._back: set[str] = set()  # the same, until they are in `_running_on`
        self._lost_some = False  # since the last call of `happened`

    def observe(self, id: str, before: Node | None, after: Node | None) -> None:
        """Take note of a change of a node."""
        if after is None or after.status.state is not NodeState.READY:
            self._lose(id)
        elif before is None:
            if self._boot_id_of is None:
                self._running_on.add(id)
            else:
                self._unheard[id] = after.description.boot_id
        elif _has_booted(before.description.boot_id, after.description.boot_id):
            self._lose(id)
            self._booted[id] = after.meta.version
            self._back.add(id)
        elif id not in self._unheard:
            self._running_on.add(id)

    def _lose(self, id: str) -> None:
        self._lost_some |= id in self._unheard or id in self._running_on
        self._unheard.pop(id, None)
        self._running_on.discard(id)
        self._back.discard(id)

    def happened(self, view: View) -> bool:
        """Tell whether the last node that ran on is lost since this was last asked."""
        if self._boot_id_of is not None:
            for id, boot_id in list(self._unheard.items()):
                registered = self._boot_id_of(id)
                if registered is not None and not _has_booted(boot_id, registered):
                    del self._unheard[id]
                    self._running_on.add(id)
        outage = self._lost_some and not any(_may_run_tasks(view.get(Node, id)) for id in self._running_on)
        self._lost_some = False
        self._running_on |= self._back
        self._back.clear()
        return outage

    @property
    def expects_nodes(self) -> bool:
        """Tell whether the agents of some nodes have not registered with this leader yet."""
        return bool(self._unheard)

    def has_survived(self, task: Task) -> bool:
        """Tell whether the status of a running task can be believed: its node has not booted since it was written."""
        return task.node_id not in self._unheard and not self.has_booted_since(task)

    def has_booted_since(self, task: Task) -> bool:
        """Tell whether the node of a task is known to have booted since the task was last written."""
        return task.meta.version <= self._booted.get(task.node_id, -1)


def _has_booted(before: str, after: str) -> bool:
    """Compare two boot ids of a node. Agents of older releases send none."""
    return bool(before and after) and before != after


def _may_run_tasks(node: Node | None) -> bool:
    return node is not None and node.spec.availability is not Availability.DRAIN
