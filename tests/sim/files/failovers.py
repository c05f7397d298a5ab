"""Knows the slots that have left a plain bind mount because its node was down. No command causes that, so none warns."""

from typing import TYPE_CHECKING

from covey.model.objects import Node
from covey.model.states import NodeState
from tests.sim.containers import RunningContainer
from tests.sim.files.disks import Place

if TYPE_CHECKING:
    from tests.sim.files.world import FilesWorld


def _key(container: RunningContainer) -> tuple[str, int]:
    return container.task.service_id, container.task.slot


class Failovers:
    def __init__(self, world: "FilesWorld") -> None:
        self.world = world
        self._last: dict[tuple[str, int], RunningContainer] = {}
        self._left: dict[tuple[str, int], set[Place]] = {}  # by the slot's last assignment

    def on_assignment(self, container: RunningContainer) -> None:
        last, self._last[_key(container)] = self._last.get(_key(container)), container
        node = self.world.tables.get(Node, last.node) if last and last.task.slot else None
        is_down = node is not None and node.status.state is NodeState.DOWN
        mounts = self.world.mounted(last).values() if last and is_down else ()
        self._left[_key(container)] = {each.place for each in mounts if not each.is_tied}

    def have_parted(self, one: RunningContainer, other: RunningContainer, source: str) -> bool:
        """Whether two slots had this folder on the same node, until that went down."""
        common = self._left.get(_key(one), set()) & self._left.get(_key(other), set())
        return any(each.source == source for each in common)
