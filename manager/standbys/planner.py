"""Decides which node keeps each standby, and writes what has changed. Pure."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey import limits
from covey.derived.copy_state import has_local_data
from covey.model.names import node_name
from covey.model.objects import Node, SpareCopy, VolumeLocation
from covey.model.standbys import StandbyStatus, is_complete
from manager.control.volumes.users import Room
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.view import BY_VOLUME, View
from manager.volumes import copies, spares
from manager.volumes.claims import release_outdated
from manager.volumes.standbys import all_standbys, standby_of

from .progress import ProgressTable
from .restarts import begin_restart, continue_restart, restart_obstacle
from .sets import StandbySet, data_fault, find_sets, is_ready, node_fault, source_fault

CHECK_PERIOD_MS = (
    limits.volume_move_lease_ms // 4
)  # for room, which reads all tasks, and for the leases of restarts
_OBSTACLES_SHOWN = 3


class StandbyPlanner:
    """Each term has a new one, so the hour for which a node may be down begins anew."""

    def __init__(self) -> None:
        self.progress = ProgressTable()
        self._sets: tuple[int, Sequence[StandbySet]] = -1, ()
        self._down_since_ms = dict[str, int]()
        self._check_at_ms = 0
        self._pinned_at = -1  # the index of a state in which all pins were right
        self._checked: tuple[int, list[str]] = -1, []  # the index, and the nodes that were given up
        self._nodes: Room | None = None  # for one plan
        self._reserved = list[StandbySet]()  # the sets of one source, which would all switch together

    def sets(self, view: View) -> Sequence[StandbySet]:
        """Return the sets of a committed state."""
        if self._sets[0] != view.index:
            self._sets = view.index, find_sets(view)
        return self._sets[1]

    def statuses(self, view: View, now_ns: int) -> list[StandbyStatus]:
        """Describe all standbys."""
        sets = {(each.source_node_id, name): each for each in self.sets(view) for name in each.names}
        found = list[StandbyStatus]()
        for copy in all_standbys(view):
            assert copy.standby is not None, "it is a standby"
            each = sets.get((copy.standby.source_node_id, copy.name))
            services, interval_ns = (each.services, each.interval_ns) if each else ((), 0)
            found.append(self.progress.of(copy, now_ns).status(copy, services, interval_ns, now_ns))
        return found

    def plan(self, draft: Draft, now_ms: int, now_ns: int) -> None:
        """Create, place, update and delete the standbys."""
        sets, stored = self.sets(draft.base), all_standbys(draft)
        self.progress.keep_only(stored)
        down = {each.node_id for each in stored if not is_ready(draft, each.node_id)}
        self._down_since_ms = {id: self._down_since_ms.get(id, now_ms) for id in down}
        given_up = sorted(
            id for id, ms in self._down_since_ms.items() if now_ms - ms >= limits.standby_node_down_ms
        )
        renews = now_ms >= self._check_at_ms
        checks = renews and self._checked != (draft.index, given_up)
        if renews:
            self._check_at_ms, self._checked = now_ms + CHECK_PERIOD_MS, (draft.index, given_up)
        wanted = {
            copies.get_or_new_standby(draft, e.node_id, e.name).id for each in sets for e in each.sources
        }
        for copy in stored:
            if copy.id not in wanted:
                self._set_aside(draft, copy, now_ns)
                copies.delete(draft, copy)
        for each in sets:
            continue_restart(draft, each, renews=renews)
            if any(source.move for source in each.sources):
                for row in filter(None, (standby_of(draft, source) for source in each.sources)):
                    self.progress.of(row, now_ns).note_pause()
            elif self._place(draft, each, given_up, now_ns, checks=checks):
                self._update(draft, each, now_ns, checks=checks)
        self._nodes, self._reserved = None, []
        _end_checks(draft)
        _return_former_standbys(draft)
        if draft.index != self._pinned_at or draft.changes():
            release_outdated(draft)
            spares.update_pins(draft)
            self._pinned_at = -1 if draft.changes() else draft.index  # the transaction may be refused

    def _set_aside(self, draft: Draft, row: VolumeLocation, now_ns: int) -> None:
        spares.set_aside(draft, row, self.progress.of(row, now_ns).equal_at_ns or 0)

    def _place(
        self, draft: Draft, each: StandbySet, given_up: Sequence[str], now_ns: int, *, checks: bool
    ) -> bool:
        """Give all standbys of a set one node, if possible. Returns whether they had it before."""
        rows = [copies.get_or_new_standby(draft, source.node_id, source.name) for source in each.sources]
        node_id = max(
            rows, key=lambda row: (is_ready(draft, row.node_id), is_complete(row), row.node_id)
        ).node_id
        fault = next(filter(None, (source_fault(draft, source) for source in each.sources)), "")
        if fault and any(row.node_id for row in rows):
            return True
        if not node_id or node_id in given_up:
            if not checks and all(row.standby and row.standby.fault for row in rows):
                return bool(node_id)
            chosen, fault = ("", fault) if fault else self._choose(draft, each)
            node_id = chosen or node_id
        changed = [row for row in rows if row.node_id != node_id or not node_id]
        for row in changed:
            self._set_aside(draft, row, now_ns)
            draft.put(copies.standby_placed(row, node_id, "" if node_id else fault))
        for source in each.sources if changed else ():
            draft.require(source)  # no move has begun meanwhile
        return not changed

    def _choose(self, view: View, each: StandbySet) -> tuple[str, str]:
        """Return the best node for a set, or else why there is none."""
        if each.split:
            return "", f"service {each.split} has its data on several nodes"
        others = sorted((node for node in view.all(Node) if node.id != each.source_node_id), key=node_name)
        obstacles = [
            node_fault(view, node.id)
            or _standby_conflict(view, each, node.id)
            or _volume_conflict(view, each, node.id)
            or self._room(view, each).obstacle(each.slots, node)
            for node in others
        ]
        feasible = [node for node, obstacle in zip(others, obstacles, strict=True) if not obstacle]
        if not feasible:
            able_first = sorted(
                zip(others, obstacles, strict=True), key=lambda e: bool(node_fault(view, e[0].id))
            )
            reasons = "; ".join(text for _, text in able_first[:_OBSTACLES_SHOWN])
            return "", f"no other node can keep it: {reasons or 'add a node'}"
        # `--move-volumes` drains a node only after its moves, so the one that a switch has just left comes last.
        staying = [e for e in feasible if not copies.get_or_new(view, e.id, each.names[0]).retirement]
        return self._room(view, each).choose(each.slots, staying or feasible).id, ""

    def _room(self, view: View, each: StandbySet) -> Room:
        """Return the room that is left for a set. Sets come in the order of their sources."""
        self._nodes = self._nodes or Room(view)
        while self._reserved and self._reserved[-1].source_node_id != each.source_node_id:
            self._nodes.release(self._reserved.pop().slots)
        return self._nodes

    def _update(self, draft: Draft, each: StandbySet, now_ns: int, *, checks: bool) -> None:
        """Store the transitions of a set's standbys, and begin the restart that a pass has asked for."""
        pause, lack = pause_of(draft, each), None
        for source in each.sources:
            row = standby_of(draft, source)
            if row is None or row.standby is None or not row.node_id:
                continue
            progress, stored = self.progress.of(row, now_ns), row.standby
            if pause:
                progress.note_pause()
            if checks and is_ready(draft, row.node_id):
                lack = progress.lack_of_room = (
                    self._lack_of_room(draft, each, row.node_id) if lack is None else lack
                )
            if progress.needs_restart:
                if waits := restart_obstacle(draft, each, source, has_restarted=stored.has_restarted):
                    progress.error, progress.needs_restart = waits, False  # the next pass asks again
                else:
                    begin_restart(draft, source)
                    stored = replace(stored, has_restarted=True)
            state = progress.state(
                stored, each.interval_ns, pause, now_ns, has_stamps=spares.can_store(draft)
            )
            draft.put(copies.with_standby(row, state))

    def _lack_of_room(self, view: View, each: StandbySet, node_id: str) -> str:
        room, node = self._room(view, each), view.get(Node, node_id)
        assert node is not None, "it is ready"
        if not (obstacle := _volume_conflict(view, each, node_id) or room.obstacle(each.slots, node)):
            room.reserve(each.slots, node)
            self._reserved.append(each)
        return obstacle


def _end_checks(draft: Draft) -> None:
    """A source that is down may return with an old disk."""
    for row in all_standbys(draft):
        if row.standby and row.standby.checked_boot_id and not is_ready(draft, row.standby.source_node_id):
            draft.put(copies.with_standby(row, replace(row.standby, checked_boot_id="")))


def _return_former_standbys(draft: Draft) -> None:
    """Make a former standby the standby again if its source fails before another is complete."""
    for spare in spares.former_standbys(draft):
        if (source := draft.get(VolumeLocation, spare.source_id)) is None or not source.claims:
            continue
        row = copies.get_or_new_standby(draft, source.node_id, source.name)
        # Without a successor, a node that is up is putting it into the trash, and may only have yet to report that.
        is_there = spares.awaits_successor(draft, spare) or not is_ready(draft, spare.node_id)
        if not is_complete(row) and is_there and data_fault(draft, source):
            draft.delete(SpareCopy, spare.id)
            draft.put(copies.standby_returned(row, spare))
            draft.require(source)


def pause_of(view: View, each: StandbySet) -> str:
    """Say why no pass of a set can be made now; empty if one can."""
    if fault := next(filter(None, (source_fault(view, source) for source in each.sources)), ""):
        return fault
    nodes = {row.node_id if (row := standby_of(view, source)) else "" for source in each.sources}
    if len(nodes) > 1 or not (node_id := nodes.pop()):
        return "no node has been chosen for it"
    former = (spare for name in each.names for spare in view.find(SpareCopy, BY_VOLUME, name))
    is_taken = any(spare.is_standby and spare.node_id == node_id for spare in former)
    taken = (
        f"node {name_of_node(view, node_id)} has yet to put a former standby into its trash"
        if is_taken
        else ""
    )
    return node_fault(view, node_id) or _standby_conflict(view, each, node_id) or taken


def _volume_conflict(view: View, each: StandbySet, node_id: str) -> str:
    """Say that a node has a volume that is in the way of a switch; empty if it has none."""
    node = name_of_node(view, node_id)
    for name in each.names:
        there = copies.get_or_new(view, node_id, name)
        # The target of a move is the standby itself, and the leader removes a retired copy.
        if (there.reported or has_local_data(there)) and not (there.move or there.retirement):
            remove = f"; if you do not need it: covey volume rm --force --node {node} {name}"
            return f"node {node} has a volume {name} already{'' if there.claims else remove}"
    return ""


def _standby_conflict(view: View, each: StandbySet, node_id: str) -> str:
    """Say that a node has the standby of another volume with one of a set's names; empty if not."""
    for other in all_standbys(view):
        is_foreign = other.standby is not None and other.standby.source_node_id != each.source_node_id
        if is_foreign and other.node_id == node_id and other.name in each.names:
            return f"node {name_of_node(view, node_id)} has the standby of another volume {other.name}"
    return ""
