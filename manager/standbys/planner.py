"""Decides which node keeps each standby, and writes what has changed. Pure."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey import limits
from covey.model.objects import Binding, Node, SpareCopy, Volume
from covey.model.standbys import StandbyStatus, is_complete, standby_node
from covey.model.states import NodeState
from manager.store.draft import Draft
from manager.store.lookup import find_node, name_of_node
from manager.store.view import BY_BOUND, BY_VOLUME, View
from manager.volumes import records, spares
from manager.volumes.standby_records import AT_ONCE, place_standby, set_leaving, with_standbys

from .placement import StandbyNodes, standby_conflict
from .progress import FAILURES_SHOWN, ProgressTable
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
        self._unfit_until_ms = dict[tuple[str, str], int]()  # by a volume and a node
        self._check_at_ms = 0
        self._settled_at = -1  # the index of a state in which a plan has changed nothing
        self._checked_index = -1
        self._checked_due = set[object]()  # what time alone changes: due moves, and nodes that are unfit

    def sets(self, view: View) -> Sequence[StandbySet]:
        """Return the sets of a committed state."""
        if self._sets[0] != view.index:
            self._sets = view.index, [each._replace(pause=pause_of(view, each)) for each in find_sets(view)]
        return self._sets[1]

    def statuses(self, view: View, now_ns: int) -> list[StandbyStatus]:
        """Describe all standbys."""
        sets = {source.id: each for each in self.sets(view) for source in each.sources}
        found = list[StandbyStatus]()
        for volume in sorted(with_standbys(view), key=lambda each: (each.home, each.name)):
            each = sets.get(volume.id)
            services, interval_ns = (each.services, each.interval_ns) if each else ((), 0)
            found.append(self.progress.of(volume, now_ns).status(volume, services, interval_ns, now_ns))
        return found

    def plan(self, draft: Draft, now_ms: int, now_ns: int) -> None:
        """Create, place, update and delete the standbys."""
        sets, stored = self.sets(draft.base), with_standbys(draft)
        self._unfit_until_ms = {key: ms for key, ms in self._unfit_until_ms.items() if now_ms < ms}
        leaving = (e for e in stored if _must_leave(draft, e, now_ns))
        due = {*self._unfit_until_ms, *(each.id for each in leaving)}
        renews = now_ms >= self._check_at_ms
        checks = due != self._checked_due or (renews and draft.index != self._checked_index)
        if renews:
            self._check_at_ms = now_ms + CHECK_PERIOD_MS
        if checks:
            self._checked_index, self._checked_due = draft.index, {*due}
        if checks or draft.index != self._settled_at:
            self.progress.keep_only(stored)
        else:
            sets = [each for each in sets if not self._is_at_rest(each, now_ns)]
            stored = sorted((e for each in sets for e in each.sources if e.standby), key=lambda e: e.id)
        nodes = StandbyNodes(draft, self._unfit_until_ms)
        staying = [each for each in sets if self._stays(draft, each, now_ns)]
        wanted = {source.id for each in staying for source in each.sources}
        for volume in stored:
            self._review(draft, volume, now_ns, is_wanted=volume.id in wanted)
        for each in (each for each in sets if not each.is_ending):
            continue_restart(draft, each, renews=renews)
            if each.is_moving:
                for source in each.sources:
                    self.progress.of(source, now_ns).note_pause()
            elif self._place(draft, nodes, each, now_ns, checks=checks):
                self._update(draft, nodes, each, now_ns, checks=checks)
        _return_former_standbys(draft)
        if draft.index != self._settled_at or draft.changes():
            spares.update_pins(draft)
            self._settled_at = -1 if draft.changes() else draft.index  # the transaction may be refused

    def _is_at_rest(self, each: StandbySet, now_ns: int) -> bool:
        """Tell whether neither the time nor a pass gives a set anything to store, in a state that was planned before."""
        if each.pause or each.is_ending or each.is_moving:
            return False
        for source in each.sources:
            progress, stored = self.progress.of(source, now_ns), source.standby
            assert stored is not None, "it has a pause otherwise"
            if progress.failures or progress.needs_restart or progress.has_last_pass:
                return False
            if progress.state(stored, each.interval_ns, "", now_ns) != stored:
                return False
        return True

    def note_fit(self, each: StandbySet, node_id: str, now_ms: int, *, has_fitted: bool) -> None:
        """Take note of whether the disk of a node had room for the last pass of a set."""
        for source in each.sources:
            if has_fitted:
                self._unfit_until_ms.pop((source.id, node_id), None)
            else:
                self._unfit_until_ms[source.id, node_id] = now_ms + int(limits.standby_unfit_retry_s * 1000)

    def _stays(self, view: View, each: StandbySet, now_ns: int) -> bool:
        """Tell whether a set keeps its standbys. One that ends does until its last pass is made, or cannot be."""
        rows = [self.progress.of(source, now_ns) for source in each.sources]
        for progress in rows:
            progress.has_last_pass &= each.is_last
            if each.is_last and not progress.failures:
                progress.due_ms = 0
        if not each.is_ending:
            return True
        is_over = all(e.has_last_pass for e in rows) or any(e.failures >= FAILURES_SHOWN for e in rows)
        return not (is_over or pause_of(view, each))

    def _review(self, draft: Draft, volume: Volume, now_ns: int, *, is_wanted: bool) -> None:
        """End a standby that cannot serve. Store its stamp while no pass succeeds, so that an older disk is noticed."""
        progress = self.progress.of(volume, now_ns)
        if (stamp := progress.stamp) > volume.stamp and (progress.failures or data_fault(draft, volume)):
            volume = records.amend(draft, replace(volume, stamp=stamp))
        if not is_wanted:
            self._set_aside(draft, volume, now_ns)
            records.amend(draft, replace(volume, standby=None))
        elif standby_node(volume) == volume.home:  # a restore has made that node the home
            self._set_aside(draft, volume, now_ns)
            place_standby(draft, volume, "")

    def _set_aside(self, draft: Draft, volume: Volume, now_ns: int) -> None:
        progress = self.progress.of(volume, now_ns)
        latest = volume.standby and progress.equal_at_ns and progress.latest(volume.standby)
        spares.set_aside(draft, replace(volume, standby=latest) if latest and is_complete(volume) else volume)

    def _place(
        self, draft: Draft, nodes: StandbyNodes, each: StandbySet, now_ns: int, *, checks: bool
    ) -> bool:
        """Give all standbys of a set one node, if possible. Returns whether they had it before."""
        volumes = each.volumes_in(draft)
        _, _, node_id = max(
            (is_ready(draft, standby_node(e)), is_complete(e), standby_node(e)) for e in volumes
        )
        fault = next(filter(None, (source_fault(draft, source) for source in volumes)), "")
        if not node_id:
            if not checks and all(volume.standby and volume.standby.fault for volume in volumes):
                return False
            node_id, fault = ("", fault) if fault else nodes.choose(each, or_unfit=True)
        elif checks:
            own = [volume for volume in volumes if standby_node(volume) == node_id]
            node_id = self._next_node(draft, nodes, each, own, fault, now_ns)
        if fault and any(map(standby_node, volumes)):
            return True
        changed = [
            volume for volume in each.volumes_in(draft) if standby_node(volume) != node_id or not node_id
        ]
        for volume in changed:
            self._set_aside(draft, volume, now_ns)
            _move(draft, volume, node_id, fault)
        for source in each.sources if changed else ():
            draft.require(source)  # no move has begun meanwhile
        return not changed

    def _next_node(
        self,
        draft: Draft,
        nodes: StandbyNodes,
        each: StandbySet,
        volumes: Sequence[Volume],
        fault: str,
        now_ns: int,
    ) -> str:
        """Store since when the node of these standbys has an obstacle, and choose another once that has lasted.

        A source with a `fault` must not be copied, so its standby stays.
        """
        node = draft.get(Node, standby_node(volumes[0]))
        assert node is not None, "a node that is removed loses its standbys"
        is_urgent = nodes.is_unfit(each, node.id) or _is_stranded(draft, volumes)
        at_ns = AT_ONCE if is_urgent else _leaves_at_ns(volumes)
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
                chosen = chosen or _node_of_former(draft, volumes)
        for volume in volumes:
            self.progress.of(volume, now_ns).no_other_node = why_not
            set_leaving(draft, volume, at_ns)
        return chosen or node.id

    def _update(
        self, draft: Draft, nodes: StandbyNodes, each: StandbySet, now_ns: int, *, checks: bool
    ) -> None:
        """Store the transitions of a set's standbys, and begin the restart that a pass has asked for."""
        pause, lack = pause_of(draft, each), None
        for source in each.volumes_in(draft):
            if (stored := source.standby) is None or not stored.node_id:
                continue
            progress = self.progress.of(source, now_ns)
            if pause:
                progress.note_pause()
            if checks and is_ready(draft, stored.node_id):
                lack = nodes.reserve(each, find_node(draft, stored.node_id)) if lack is None else lack
                progress.lack_of_room = lack
            if progress.needs_restart and (
                waits := restart_obstacle(draft, each, source, has_restarted=stored.has_restarted)
            ):
                progress.error, progress.needs_restart = waits, False  # the next pass asks again
            updated = replace(source, standby=progress.state(stored, each.interval_ns, pause, now_ns))
            if progress.needs_restart:
                begin_restart(draft, updated)
            elif updated != source:
                records.amend(draft, updated)


def _move(draft: Draft, volume: Volume, node_id: str, fault: str) -> None:
    """Give a standby another node. If that has kept the former one meanwhile, it goes on from there."""
    former = next((each for each in _formers(draft, [volume]) if each.node_id == node_id), None)
    if former is not None and standby_node(volume):
        _take_back(draft, volume, former)
    else:
        place_standby(draft, volume, node_id, "" if node_id else fault)


def _take_back(draft: Draft, volume: Volume, former: SpareCopy) -> None:
    draft.delete(SpareCopy, former.id)
    place_standby(draft, volume, former.node_id, equal_at_ns=former.files_ns, mark=former.mark)


def _must_leave(view: View, volume: Volume, now_ns: int) -> bool:
    assert volume.standby is not None, "it has a standby"
    return 0 < volume.standby.leaves_at_ns <= now_ns or _is_stranded(view, [volume])


def _leaves_at_ns(volumes: Sequence[Volume]) -> int:
    return min(filter(None, (each.standby.leaves_at_ns for each in volumes if each.standby)), default=0)


def _is_stranded(view: View, volumes: Sequence[Volume]) -> bool:
    """Tell whether the node of these standbys has failed before any was complete, so that nothing is worth a wait."""
    node = None if any(map(is_complete, volumes)) else view.get(Node, standby_node(volumes[0]))
    return node is not None and node.status.state is NodeState.DOWN and node.reboot is None


def _awaits_reboot(view: View, node: Node) -> bool:
    """Tell whether a reboot may be the cause of a node's obstacle: its own, or one whose tasks have come to it."""
    return node.reboot is not None or (
        is_ready(view, node.id) and any(each.reboot for each in view.all(Node))
    )


def _node_of_former(view: View, volumes: Sequence[Volume]) -> str:
    """Return the ready node with the former standby of `volumes`. If no node fits, that one is the least bad."""
    return next((e.node_id for e in _formers(view, volumes) if not node_fault(view, e.node_id)), "")


def _formers(view: View, volumes: Sequence[Volume]) -> list[SpareCopy]:
    """List the former standbys of those volumes whose present ones are not complete."""
    homes = {each.id: each.home for each in volumes if not is_complete(each)}
    return [
        each
        for each in spares.intact_standbys(view)
        if homes.get(each.source_id, each.node_id) != each.node_id
    ]


def _return_former_standbys(draft: Draft) -> None:
    """Make a former standby the standby again if its source fails before another is complete."""
    for spare in spares.intact_standbys(draft):
        source = draft.get(Volume, spare.source_id)
        if source is None or is_complete(source) or source.home == spare.node_id:
            continue
        if draft.find(Binding, BY_BOUND, source.id) and data_fault(draft, source):
            _take_back(draft, source, spare)


def pause_of(view: View, each: StandbySet) -> str:
    """Say why no pass of a set can be made now; empty if one can."""
    volumes = each.volumes_in(view)
    if fault := next(filter(None, (source_fault(view, source) for source in volumes)), ""):
        return fault
    nodes = set(map(standby_node, volumes))
    if len(nodes) > 1 or (node_id := nodes.pop()) in ("", each.source_node_id):
        return "no node has been chosen for it"
    former = (spare for name in each.names for spare in view.find(SpareCopy, BY_VOLUME, name))
    is_taken = any(spare.is_standby and spare.node_id == node_id for spare in former)
    taken = (
        f"node {name_of_node(view, node_id)} has yet to put a former standby into its trash"
        if is_taken
        else ""
    )
    return node_fault(view, node_id) or standby_conflict(view, each, node_id) or taken
