"""Decides which node keeps each standby, and writes what has changed. Pure."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey import limits
from covey.model.objects import Node, SpareCopy, VolumeLocation, location_id
from covey.model.standbys import StandbyStatus, is_complete
from manager.store.draft import Draft
from manager.store.lookup import find_node, name_of_node
from manager.store.view import BY_VOLUME, View
from manager.volumes import copies, spares
from manager.volumes.claims import release_outdated
from manager.volumes.standby_records import AT_ONCE, all_standbys, standby_of

from .placement import StandbyNodes, standby_conflict
from .progress import ProgressTable
from .restarts import begin_restart, continue_restart, restart_obstacle
from .sets import StandbySet, data_fault, find_sets, is_ready, node_fault, source_fault

CHECK_PERIOD_MS = (
    limits.volume_move_lease_ms // 4
)  # for room, which reads all tasks, and for the leases of restarts


class StandbyPlanner:
    """Each term has a new one."""

    def __init__(self) -> None:
        self.progress = ProgressTable()
        self._sets: tuple[int, Sequence[StandbySet]] = -1, ()
        self._unfit_until_ms = dict[tuple[str, str], int]()  # by a volume's copy, and a node
        self._check_at_ms = 0
        self._pinned_at = -1  # the index of a state in which all pins were right
        self._checked_index = -1
        self._checked_due = set[object]()  # what time alone changes: due moves, and nodes that are unfit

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
        self._unfit_until_ms = {key: ms for key, ms in self._unfit_until_ms.items() if now_ms < ms}
        due = {*self._unfit_until_ms, *(each.id for each in stored if 0 < _leaves_at_ns([each]) <= now_ns)}
        renews = now_ms >= self._check_at_ms
        checks = due != self._checked_due or (renews and draft.index != self._checked_index)
        if renews:
            self._check_at_ms = now_ms + CHECK_PERIOD_MS
        if checks:
            self._checked_index, self._checked_due = draft.index, {*due}
        nodes = StandbyNodes(draft, self._unfit_until_ms)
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
            elif self._place(draft, nodes, each, now_ns, checks=checks):
                self._update(draft, nodes, each, now_ns, checks=checks)
        _end_checks(draft)
        _return_former_standbys(draft)
        if draft.index != self._pinned_at or draft.changes():
            release_outdated(draft)
            spares.update_pins(draft)
            self._pinned_at = -1 if draft.changes() else draft.index  # the transaction may be refused

    def note_fit(self, each: StandbySet, node_id: str, now_ms: int, *, has_fitted: bool) -> None:
        """Take note of whether the disk of a node had room for the last pass of a set."""
        for source in each.sources:
            if has_fitted:
                self._unfit_until_ms.pop((source.id, node_id), None)
            else:
                self._unfit_until_ms[source.id, node_id] = now_ms + int(limits.standby_unfit_retry_s * 1000)

    def _set_aside(self, draft: Draft, row: VolumeLocation, now_ns: int) -> None:
        spares.set_aside(draft, row, self.progress.of(row, now_ns).equal_at_ns or 0)

    def _place(
        self, draft: Draft, nodes: StandbyNodes, each: StandbySet, now_ns: int, *, checks: bool
    ) -> bool:
        """Give all standbys of a set one node, if possible. Returns whether they had it before."""
        rows = [copies.get_or_new_standby(draft, source.node_id, source.name) for source in each.sources]
        node_id = max(
            rows, key=lambda row: (is_ready(draft, row.node_id), is_complete(row), row.node_id)
        ).node_id
        fault = next(filter(None, (source_fault(draft, source) for source in each.sources)), "")
        if not node_id:
            if not checks and all(row.standby and row.standby.fault for row in rows):
                return False
            node_id, fault = ("", fault) if fault else nodes.choose(each, or_unfit=True)
        elif checks:
            own = [row for row in rows if row.node_id == node_id]
            node_id = self._next_node(draft, nodes, each, own, fault, now_ns)
        if fault and any(row.node_id for row in rows):
            return True
        rows = [copies.get_or_new_standby(draft, source.node_id, source.name) for source in each.sources]
        changed = [row for row in rows if row.node_id != node_id or not node_id]
        for row in changed:
            self._set_aside(draft, row, now_ns)
            _move(draft, row, node_id, fault)
        for source in each.sources if changed else ():
            draft.require(source)  # no move has begun meanwhile
        return not changed

    def _next_node(
        self,
        draft: Draft,
        nodes: StandbyNodes,
        each: StandbySet,
        rows: Sequence[VolumeLocation],
        fault: str,
        now_ns: int,
    ) -> str:
        """Store since when the node of these `rows` has an obstacle, and choose another once that has lasted.

        A source with a `fault` must not be copied, so its standby stays.
        """
        node = draft.get(Node, rows[0].node_id)
        assert node is not None, "a node that is removed loses its standbys"
        at_ns = AT_ONCE if nodes.is_unfit(each, node.id) else _leaves_at_ns(rows)
        is_excused = at_ns != AT_ONCE and _awaits_reboot(draft, node)  # an earlier obstacle keeps its time
        if not nodes.obstacle(each, node):
            at_ns = 0
        elif not is_excused:  # the clock of an earlier leader may have been ahead
            at_ns = min(filter(None, (at_ns, now_ns + limits.standby_obstacle_ms * 10**6)))
        chosen, why_not = "", ""
        if 0 < at_ns <= now_ns and not is_excused:
            if fault:
                why_not = fault
            else:
                chosen, why_not = nodes.choose(each)
                chosen = chosen or _node_of_former(draft, rows)
        for row in rows:
            self.progress.of(row, now_ns).no_other_node = why_not
            draft.put(copies.standby_leaving(row, at_ns))
        return chosen or node.id

    def _update(
        self, draft: Draft, nodes: StandbyNodes, each: StandbySet, now_ns: int, *, checks: bool
    ) -> None:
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
                lack = nodes.reserve(each, find_node(draft, row.node_id)) if lack is None else lack
                progress.lack_of_room = lack
            if progress.needs_restart:
                if waits := restart_obstacle(draft, each, source, has_restarted=stored.has_restarted):
                    progress.error, progress.needs_restart = waits, False  # the next pass asks again
                else:
                    begin_restart(draft, source)
                    stored = replace(stored, has_restarted=True)
            state = progress.state(stored, each.interval_ns, pause, now_ns)
            draft.put(copies.with_standby(row, state))


def _move(draft: Draft, row: VolumeLocation, node_id: str, fault: str) -> None:
    """Give a standby another node. If that has kept the former one meanwhile, it goes on from there."""
    former = next((each for each in _formers(draft, [row]) if each.node_id == node_id), None)
    if former is not None and row.node_id:
        draft.delete(SpareCopy, former.id)
        draft.put(copies.standby_returned(row, former))
    else:
        draft.put(copies.standby_placed(row, node_id, "" if node_id else fault))


def _leaves_at_ns(rows: Sequence[VolumeLocation]) -> int:
    return min(filter(None, (row.standby.leaves_at_ns for row in rows if row.standby)), default=0)


def _awaits_reboot(view: View, node: Node) -> bool:
    """Tell whether a reboot may be the cause of a node's obstacle: its own, or one whose tasks have come to it."""
    return node.reboot is not None or (
        is_ready(view, node.id) and any(each.reboot for each in view.all(Node))
    )


def _node_of_former(view: View, rows: Sequence[VolumeLocation]) -> str:
    """Return the ready node with the former standby of incomplete `rows`. If no node fits, that one is the least bad."""
    return next((e.node_id for e in _formers(view, rows) if not node_fault(view, e.node_id)), "")


def _formers(view: View, rows: Sequence[VolumeLocation]) -> list[SpareCopy]:
    sources = {
        location_id(row.standby.source_node_id, row.name)
        for row in rows
        if row.standby and not is_complete(row)
    }
    return [each for each in spares.intact_standbys(view) if each.source_id in sources]


def _end_checks(draft: Draft) -> None:
    """A source that is down may return with an old disk."""
    for row in all_standbys(draft):
        if row.standby and row.standby.checked_boot_id and not is_ready(draft, row.standby.source_node_id):
            draft.put(copies.with_standby(row, replace(row.standby, checked_boot_id="")))


def _return_former_standbys(draft: Draft) -> None:
    """Make a former standby the standby again if its source fails before another is complete."""
    for spare in spares.intact_standbys(draft):
        if (source := draft.get(VolumeLocation, spare.source_id)) is None or not source.claims:
            continue
        row = copies.get_or_new_standby(draft, source.node_id, source.name)
        if not is_complete(row) and data_fault(draft, source):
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
    return node_fault(view, node_id) or standby_conflict(view, each, node_id) or taken
