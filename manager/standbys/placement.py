"""The one rule for the node of a standby: it is up, could run the tasks, and has the disk space. Pure.

A node that no longer fits gets no more snapshots, and its standby is deleted once the new one is complete. The new copy
begins at once after a switch for a loss, a drain that moves volumes, a copy that did not fit, the removal of the node,
or its failure during the first copy; otherwise after ten minutes. It never begins for a planned reboot, or while the
volume is lost or has gone back in time. A snapshot that fits on no node is sent again when there is more room, or after
15 minutes.
"""

from collections.abc import Collection

from covey.model.names import node_name
from covey.model.objects import Node, Volume
from covey.model.standbys import standby_node
from manager.control.volumes.move_plan import name_conflict
from manager.control.volumes.users import Room
from manager.store.lookup import name_of_node
from manager.store.view import BY_VOLUME, View

from .sets import StandbySet, node_fault

_OBSTACLES_SHOWN = 3


class StandbyNodes:
    """Judges the nodes during one plan. `unfit` has the pairs of a volume and a node on which it did not fit.

    Sets must come in the order of their sources: those of one source would all switch together, and need room for that.
    """

    def __init__(self, view: View, unfit: Collection[tuple[str, str]]) -> None:
        self._view, self._unfit = view, unfit
        self._room: Room | None = None
        self._reserved = list[StandbySet]()

    def obstacle(self, each: StandbySet, node: Node) -> str:
        """Say why a node should not keep the standby of a set; empty if it should."""
        unfit = f"the copy does not fit on the disk of node {node_name(node)}"
        return self._lasting_obstacle(each, node) or (unfit if self.is_unfit(each, node.id) else "")

    def _lasting_obstacle(self, each: StandbySet, node: Node) -> str:
        view = self._view
        return (
            node_fault(view, node.id)
            or standby_conflict(view, each, node.id)
            or self._lack_of_room(each, node)
        )

    def is_unfit(self, each: StandbySet, node_id: str) -> bool:
        """Tell whether a copy of a set has recently not fitted on a node."""
        return any((source.id, node_id) in self._unfit for source in each.sources)

    def choose(self, each: StandbySet, *, or_unfit: bool = False) -> tuple[str, str]:
        """Return the best node for a set, or else why there is none.

        `or_unfit`: as a last resort, take one on which a copy did not fit. Only a pass shows that it has room again.
        """
        view = self._view
        if each.split:
            return "", f"service {each.split} has its data on several nodes"
        others = sorted((node for node in view.all(Node) if node.id != each.source_node_id), key=node_name)
        obstacles = {node.id: self.obstacle(each, node) for node in others}
        feasible = [node for node in others if not obstacles[node.id]]
        if or_unfit and not feasible:
            feasible = [node for node in others if not self._lasting_obstacle(each, node)]
        if not feasible:
            able_first = sorted(obstacles, key=lambda id: bool(node_fault(view, id)))
            reasons = "; ".join(obstacles[id] for id in able_first[:_OBSTACLES_SHOWN])
            return "", f"no other node can keep it: {reasons or 'add a node'}"
        # `--move-volumes` drains a node only after its moves, so the one that a switch has last left comes last.
        last = max(view.find(Volume, BY_VOLUME, each.names[0]), key=lambda volume: volume.left_ns)
        staying = [node for node in feasible if not last.left_ns or node.id != last.home]
        return self._room_for(each).choose(each.slots, staying or feasible).id, ""

    def reserve(self, each: StandbySet, node: Node) -> str:
        """Count a set's tasks on the node of its standby, or else say why it could not run them."""
        if not (obstacle := self._lack_of_room(each, node)):
            self._room_for(each).reserve(each.slots, node)
            self._reserved.append(each)
        return obstacle

    def _lack_of_room(self, each: StandbySet, node: Node) -> str:
        return name_conflict(self._view, each.sources, node.id) or self._room_for(each).obstacle(
            each.slots, node
        )

    def _room_for(self, each: StandbySet) -> Room:
        self._room = self._room or Room(self._view)
        while self._reserved and self._reserved[-1].source_node_id != each.source_node_id:
            self._room.release(self._reserved.pop().slots)
        return self._room


def standby_conflict(view: View, each: StandbySet, node_id: str) -> str:
    """Say that a node has the standby of another volume with one of a set's names; empty if not."""
    for other in (volume for name in each.names for volume in view.find(Volume, BY_VOLUME, name)):
        if other.home != each.source_node_id and standby_node(other) == node_id:
            return f"node {name_of_node(view, node_id)} has the standby of another volume {other.name}"
    return ""
