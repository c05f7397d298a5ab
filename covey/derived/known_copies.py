"""Lists all known copies of a volume's data, and ranks them (ADR 72).

Recovery, the removal of nodes, the cleanup and all advice read this list. It follows the volume's name, never a
service. An entry's `owner_id` says which of the volumes with that name it has the data of. `copy_ranking` orders it.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import islice

from msgspec.structs import replace

from covey import limits
from covey.model.binding_owners import services_of
from covey.model.chosen_backups import best_backup_ns, is_replaced
from covey.model.node_names import NodeNames
from covey.model.nodes.node_troubles import DOWN
from covey.model.objects import (
    Advice,
    BackupSeries,
    Binding,
    Cluster,
    Node,
    Service,
    SpareCopy,
    Volume,
    VolumeMark,
)
from covey.model.standbys import StandbyStatus, is_complete
from covey.model.states import AdviceKind, NodeState, OperationKind, VolumeFault, VolumeState
from covey.model.stored_objects import StoredObjects
from covey.model.volume_history import Point, Relation, VolumeHistory
from covey.model.volume_marks import end_stamp, mark_of
from covey.model.volume_states import has_directory
from covey.model.volumes import is_folder

from .copy_ranking import BACKUP_KINDS, UNDER_WAY, CopyKind, KnownCopy, best_first, with_cover
from .lost_data import for_writer, has_had_data, recover_advice, volumes_of_slot, writing_slots
from .related import related

__all__ = [
    "BACKUP_KINDS",
    "PINNED_FOR_GOOD",
    "CopyKind",
    "KnownCopies",
    "KnownCopy",
    "current_volumes",
    "down_at_ns",
    "is_out_of_reach",
    "is_up",
]

PINNED_FOR_GOOD = "unknown"
"""A pin that names no volume, so that only the user ends it. It is for entries whose history is not known."""


def down_at_ns(node: Node | None) -> int:
    """Return when a node was marked as down; 0 if it is not down."""
    if node is None or node.status.state is not NodeState.DOWN:
        return 0
    return node.troubles_began_ns.get(DOWN, node.meta.updated_at_ns)


def is_out_of_reach(view: StoredObjects, volume: Volume) -> bool:
    """Tell whether the newest files of a volume are lost, or on a node that is not up."""
    return bool(volume.fault) or not is_up(view, volume.home)


def is_up(view: StoredObjects, node_id: str) -> bool:
    """Tell whether a node is ready."""
    node = view.get(Node, node_id)
    return node is not None and node.status.state is NodeState.READY


def current_volumes(view: StoredObjects, name: str) -> Sequence[Volume]:
    """Return what `KnownCopies.current` does."""
    return KnownCopies(view).current(name)


def directory_mark(volume: Volume) -> VolumeMark | None:
    """Say how far the files of a directory go that is no longer in use."""
    mark = volume.files or mark_of(volume)
    return replace(mark, stamp=end_stamp(volume, mark)) if mark.stamp or volume.owed_stamp else None


class KnownCopies:
    """The list, for one state of the cluster. It reads only the store, and each part of that once.

    The store has the time and the mark of a standby only as of its last transition or pause. `standbys` may have later
    ones. A moment after `now_ns` counts as unknown, so that it never wins.
    """

    def __init__(self, view: StoredObjects, standbys: Iterable[StandbyStatus] = (), now_ns: int = 0) -> None:
        self.view, self._now_ns = related(view), now_ns
        self._standbys = {(each.source_node_id, each.volume): each for each in standbys}
        self._lists, self._currents = dict[str, list[KnownCopy]](), dict[str, dict[str, Volume]]()
        self._owned = defaultdict[tuple[str, str], list[tuple[int, KnownCopy]]](list)  # by name and owner
        self._writers = dict[str, Advice]()  # by volume: its service and slot
        self._histories = dict[str, dict[str, VolumeHistory]]()

    def of_volume(self, name: str) -> list[KnownCopy]:
        """List all copies of the volumes with this name, the best first."""
        if name not in self._lists:
            volumes, current = self._volumes.get(name, ()), self._by_id(name)
            written = list(filter(has_had_data, volumes))
            found = (
                *(self._current(each) for each in written if each.id in current),
                *(self._old(each) for each in written if each.id not in current and has_directory(each)),
                *(self._standby(each) for each in volumes if is_complete(each)),
                *map(self._spare, self._spares.get(name, ())),
                *(self._backup(name, each) for each in self._series.get(name, ())),
            )
            ranked = with_cover(best_first(found), self._locate)
            self._lists[name] = [self._for_its_slot(self._judged(each)) for each in ranked]
            for place, each in enumerate(self._lists[name]):
                self._owned[name, each.owner_id].append((place, each))
        return list(self._lists[name])

    def beside(self, volume: Volume) -> list[KnownCopy]:
        """List the other copies of a volume's data, the best first.

        For the only current volume of a name, that is all of them. Others have their own, and those of the volumes
        whose place they have taken.
        """
        name, current = volume.name, self._by_id(volume.name)
        if len(current) <= (volume.id in current):
            return [each for each in self.of_volume(name) if each.id != volume.id]
        formers = {
            *VolumeHistory(volume).ids,
            *(each.replaced_id for each in self._bindings.get(volume.id, ())),
        }
        own = {volume.id, *(id for id in formers if id and id not in current)}
        if name not in self._lists:
            self.of_volume(name)
        found = sorted((each for id in own for each in self._owned[name, id]), key=lambda each: each[0])
        return [each for _, each in found if each.id != volume.id]

    def current(self, name: str) -> Sequence[Volume]:
        """List the volumes that a name means. If it is not bound, those with data that are not old."""
        return list(self._by_id(name).values())

    def _by_id(self, name: str) -> Mapping[str, Volume]:
        if name not in self._currents:
            volumes = [each for each in self._volumes.get(name, ()) if each.state is not VolumeState.OLD]
            found = [e for e in volumes if e.id in self._bindings] or [e for e in volumes if e.is_written]
            self._currents[name] = {each.id: each for each in found}
        return self._currents[name]

    def _current_for(self, name: str, owner_id: str) -> Sequence[Volume]:
        """Return the current volume that a copy is of; if that is not known, up to two of them."""
        current = self._by_id(name)
        own = current.get(self._history(name, owner_id).volume.id)
        return [own] if own else list(islice(current.values(), 2))

    def pin_of(self, copy: KnownCopy, present: str) -> str:
        """Return the pin that a copy in a trash needs, if it has the `present` one: the id of a volume, or none."""
        current = self._current_for(copy.volume, copy.history_id)
        if len(current) != 1 or self._is_held(copy, present):
            return present
        volume = current[0]
        is_lost = volume.is_written and is_out_of_reach(self.view, volume)
        is_lacking = copy.history_id == volume.id and self._relation(copy) is not Relation.CONTAINED
        if (is_lost or is_lacking) and not (copy.is_removed or copy.is_covered):
            return volume.id
        return "" if is_lost or volume.state is VolumeState.READY else present

    # --- histories ---

    def placed(self, copy: KnownCopy, backup: str = "") -> KnownCopy:
        """Say where a copy is in its history, and whether it is discarded. A `backup` is `SERIES:BACKUP`."""
        if copy.mark is not None and not copy.mark.stamp:
            copy = replace(copy, mark=None)
        if 0 < self._now_ns < copy.latest_ns - limits.copy_moments_apart_ns:
            copy = replace(copy, at_ns=0, before_ns=0)
        history, point = self._locate(copy)
        is_past = copy.kind != CopyKind.CURRENT or copy.mark is not None
        is_discarded = is_past and history.relation(point, backup) is Relation.DISCARDED
        copy = replace(copy, history_id=history.volume.id, epoch=history.epoch(point.branch))
        return replace(copy, is_removed=copy.is_removed or is_discarded)

    def _history(self, name: str, id: str) -> VolumeHistory:
        """Return the history that has a volume: that of a current one, if possible. Without an id, the only one's."""
        if name not in self._histories:
            current = self._by_id(name)
            others = (each for each in self._volumes.get(name, ()) if each.id not in current)
            own = {id: VolumeHistory(each) for id, each in current.items()}
            histories = (*map(VolumeHistory, sorted(others, key=lambda each: len(each.forks))), *own.values())
            self._histories[name] = {id: each for each in histories for id in each.ids} | own
            if len(own) == 1:
                self._histories[name][""] = next(iter(own.values()))
        return self._histories[name].get(id) or VolumeHistory(Volume(id))

    def _locate(self, copy: KnownCopy) -> tuple[VolumeHistory, Point]:
        history = self._history(copy.volume, copy.mark.id if copy.mark else copy.owner_id)
        volume = history.volume
        if copy.kind == CopyKind.CURRENT and not copy.mark:
            return history, Point((volume.id, volume.generation))
        first_id = next((each.left.id for each in volume.forks if each.left.id), volume.id)
        return history, history.point(copy.owner_id or first_id, copy.mark, copy.latest_ns)

    def _relation(self, copy: KnownCopy) -> Relation:
        history, point = self._locate(copy)
        return history.relation(point)

    def _is_held(self, copy: KnownCopy, pin: str) -> bool:
        """Tell whether a pin is for a volume that no current one knows of. Only the user ends it."""
        current = self._by_id(copy.volume)
        is_foreign = copy.history_id not in current and pin not in current
        return pin == PINNED_FOR_GOOD or (bool(pin) and is_foreign)

    def _judged(self, copy: KnownCopy) -> KnownCopy:
        """Say whether a copy has writes of its own.

        What an empty start has left has its own problem, which people can accept. Files of an unknown origin may be
        from any copy that is still in place.
        """
        spare = self.view.get(SpareCopy, copy.id)
        pin = spare.pinned_for if spare else ""
        if pin == PINNED_FOR_GOOD:
            return replace(copy, is_covered=False, has_own_writes=not copy.is_removed)
        if copy.is_removed or copy.is_covered or copy.kind == CopyKind.CURRENT:
            return copy
        if self._locate(copy)[0].is_as_backed_up(copy.mark):
            return copy
        if copy.history_id not in self._by_id(copy.volume):
            return replace(copy, has_own_writes=self._is_held(copy, pin))
        lacks = {
            Relation.DIVERGED: spare or not copy.is_doubtful,
            Relation.APART: copy.is_pinned,
            Relation.LEFT: pin,
        }
        return replace(copy, has_own_writes=bool(lacks.get(self._relation(copy))))

    def _for_its_slot(self, copy: KnownCopy) -> KnownCopy:
        """Make the advice of a copy one of `covey restore`, if it is clear which slot it is for."""
        current = self._current_for(copy.volume, copy.history_id)
        if (
            copy.advice is None
            or copy.advice.kind in (AdviceKind.RECOVER, AdviceKind.MOVE)
            or len(current) != 1
        ):
            return copy
        if (volume := current[0]).id not in self._writers:
            self._writers[volume.id] = for_writer(self.view, Advice(), volume)
        writer = self._writers[volume.id]
        return replace(copy, advice=replace(copy.advice, service=writer.service, slot=writer.slot))

    def twin_of(self, volume: Volume) -> Volume | None:
        """Find the directory of another node that has all that is known of a volume which is out of reach.

        A host that has joined again is a new node with such directories.
        """
        return next((e for e in self._volumes.get(volume.name, ()) if self._is_twin(e, volume)), None)

    def _is_twin(self, other: Volume, volume: Volume) -> bool:
        is_copy = other.origin == volume.id and other.state is VolumeState.OLD and not other.retirement
        is_as_new = is_copy and other.generation >= volume.generation and other.stamp >= volume.stamp
        return is_as_new and is_out_of_reach(self.view, volume) and not is_out_of_reach(self.view, other)

    def names(self) -> list[str]:
        """Name the volumes of which anything is stored."""
        return sorted({*self._volumes, *self._spares, *self._series})

    def writer_of(self, volume: Volume) -> str:
        """Name a service that is bound to a volume, if possible one that exists and writes; empty if there is none."""
        present = (service.name for service, _ in writing_slots(self.view, volume))
        return next(present, "") or min(self._users(volume), default="")

    # --- the kinds of copies ---

    def _directory(self, volume: Volume, kind: CopyKind) -> KnownCopy:
        found = self._on_node(volume.id, volume.name, kind, volume.home)
        if volume.fault is VolumeFault.NODE_REMOVED:
            found = replace(found, place=volume.home_name or volume.home, obstacle="its node was removed")
        elif not has_directory(volume):
            found = replace(found, obstacle="its files have vanished")
        return replace(found, advice=Advice(AdviceKind.USE, volume=volume.name, node_id=volume.home))

    def _current(self, volume: Volume) -> KnownCopy:
        found, work = self._directory(volume, CopyKind.CURRENT), volume.operation
        is_torn = work is not None and work.kind is OperationKind.RESTORE and work.to_node_id == volume.home
        is_whole = not (volume.fault or is_torn)
        is_older = volume.fault is VolumeFault.GONE_BACK
        mark = volume.files if is_older and not is_torn and volume.files and volume.files.stamp else None
        found = replace(
            found,
            at_ns=down_at_ns(self.view.get(Node, volume.home)) if is_whole else 0,
            advice=found.advice if is_older else None,
            owner_id=volume.id,
            is_live=is_whole and not found.obstacle,
            is_doubtful=not (is_whole or mark),
            mark=mark,
        )
        return self.placed(found)

    def _old(self, volume: Volume) -> KnownCopy:
        found, retirement = self._directory(volume, CopyKind.OLD), volume.retirement
        owner, mark = self._owner(volume.id), None if volume.fault else directory_mark(volume)
        current = self._current_for(volume.name, owner)
        if retirement is None and (to := self._joined_at(volume.home, current)):
            advice = Advice(AdviceKind.RESTORE_ARCHIVE, volume=volume.name, node_id=to, source=volume.home)
            found = replace(found, advice=replace(advice, stop=self._running(current, to)))
        else:
            found = replace(found, also_takes=self._left_behind(volume.home, current))
        lost = next((each for each in current if self._is_twin(volume, each)), None)
        at_ns = lost and (down_at_ns(self.view.get(Node, lost.home)) or volume.meta.created_at_ns)
        found = replace(
            found,
            at_ns=at_ns or volume.left_ns,
            before_ns=volume.meta.updated_at_ns,
            owner_id=owner,
            is_pinned=retirement is not None and (retirement.is_permanent or bool(retirement.pinned_for)),
            # Without a moment or a mark, it was turned down, or has turned up, as on an old disk.
            is_doubtful=bool(volume.fault) or not (at_ns or volume.left_ns or mark),
            mark=mark,
        )
        return self.placed(found)

    def _standby(self, volume: Volume) -> KnownCopy:
        assert volume.standby is not None, "it is complete"
        name, node_id, status = (
            volume.name,
            volume.standby.node_id,
            self._standbys.get((volume.home, volume.name)),
        )
        latest = status if status and status.equal_at_ns else volume.standby
        found = self._on_node(f"{volume.id}:standby", name, CopyKind.STANDBY, node_id)
        found = replace(found, at_ns=latest.equal_at_ns, mark=latest.mark, owner_id=volume.id)
        found = self.placed(
            replace(found, is_removed=not found.mark and found.at_ns < volume.standby.replaced_ns)
        )
        is_lost, is_removed = is_out_of_reach(self.view, volume), found.is_removed
        if is_lost and is_removed:
            advice = Advice(AdviceKind.RESTORE_TRASH, volume=name, node_id=node_id)
            found = replace(found, obstacle=found.obstacle or "a recovery puts it into the trash first")
        elif is_lost:
            advice = recover_advice(self.view, volume, self.writer_of(volume))
        elif is_removed:
            stop = self._running([volume], volume.home)
            advice = Advice(AdviceKind.REVERT, volume=name, node_id=volume.home, stop=stop)
        else:
            advice = Advice(AdviceKind.MOVE, volume=name, node_id=node_id)
        return replace(found, advice=advice)

    def _spare(self, spare: SpareCopy) -> KnownCopy:
        node_id, marked_id = spare.node_id, spare.mark.id if spare.mark else ""
        owner = self._owner(spare.volume_id or spare.source_id or marked_id or spare.pinned_for)
        found = self._on_node(spare.id, spare.name, CopyKind.TRASH, node_id)
        current = self._current_for(spare.name, owner)
        entries = sorted(each.entry_id for each in (spare, *self._entries_with(spare, current)))
        advice = Advice(
            AdviceKind.RESTORE_TRASH, volume=spare.name, node_id=node_id, source=" ".join(entries)
        )
        in_use = [each for each in current if not is_out_of_reach(self.view, each)]
        if (len(entries) == 1 or not in_use) and (to := self._joined_at(node_id, current)):
            advice = replace(advice, source=spare.entry_id, to_node_id=to)
        elif in_use and all(each.home != node_id for each in current):  # else the restore itself chooses it
            advice = replace(advice, to_node_id=node_id)
            found = replace(found, also_takes=self._left_behind(node_id, in_use))
        stop = () if advice.to_node_id == node_id else self._running(current, advice.to_node_id or node_id)
        found = replace(
            found,
            at_ns=spare.files_ns,
            before_ns=spare.removed_ns,
            obstacle=found.obstacle or (UNDER_WAY if spare.is_standby else ""),
            advice=replace(advice, stop=stop),
            owner_id=owner,
            is_removed=spare.is_removed,
            is_doubtful=not (spare.files_ns or spare.is_removed or spare.mark),  # as in `_old`
            is_pinned=spare.is_permanent or bool(spare.pinned_for),
            mark=spare.mark,
        )
        return self.placed(found)

    def _backup(self, name: str, series: BackupSeries) -> KnownCopy:
        """Describe the last backup of a series or, if that is discarded, the one that was restored in its place."""
        volumes = filter(None, (self.view.get(Volume, id) for id in series.source.lineages))
        owner = next((each.id for each in volumes if each.name == name), "")
        lineage = owner or dict(zip(series.volumes or [name], series.source.lineages, strict=False)).get(name)
        replaced = [
            each
            for each in self._current_for(name, owner)[:1]
            if each.id in self._bindings and has_directory(each) and is_up(self.view, each.home)
        ]
        addresses = ("", *(each.backups.address for each in self.view.all(Cluster)))
        meant = f"{series.id}:{series.chosen_id}" if is_replaced(series) and series.chosen_id else series.id
        last = KnownCopy(
            series.id,
            name,
            CopyKind.BACKUP if series.source.volume else CopyKind.DUMP,
            series.id,
            at_ns=best_backup_ns(series) or series.good_at_ns,
            obstacle="" if series.address in addresses else "it is at an earlier destination",
            owner_id=owner,
            is_removed=series.is_removed or not best_backup_ns(series),
            is_doubtful=series.is_doubtful,
            mark=None
            if is_replaced(series)
            else next((e for e in series.good_marks if e.id == lineage), None),
        )
        found = self.placed(last, f"{series.id}:{series.good_id}")
        forks = self._locate(last)[0].restores if found.is_removed and not series.is_removed else ()
        for fork, backup in ((each, backup) for each in forks for backup in each.backups):
            if backup.startswith(f"{series.id}:"):
                chosen = replace(last, at_ns=fork.parent_ns, mark=fork.parent, is_removed=False)
                found, meant = self.placed(chosen, backup), backup
                break
        stop = self._running(replaced, replaced[0].home) if replaced else ()
        advice = Advice(AdviceKind.RESTORE_BACKUP, source=meant, force=bool(replaced), stop=stop)
        return replace(found, advice=advice)

    def _on_node(self, id: str, name: str, kind: CopyKind, node_id: str) -> KnownCopy:
        place = self.node_names.shown(node_id)
        obstacle = "" if is_up(self.view, node_id) else f"node {place} is down"
        return KnownCopy(id, name, kind, place, node_id, obstacle=obstacle)

    def _owner(self, volume_id: str) -> str:
        """A directory that a move has left behind has the data of the volume whose id it had."""
        volume = self.view.get(Volume, volume_id)
        origin = volume and self.view.get(Volume, volume.origin)
        is_left = volume and origin and volume.state is VolumeState.OLD and origin.name == volume.name
        return origin.id if origin and is_left and volume_id not in self._replaced else volume_id

    # --- a task takes all its volumes from one node ---

    def _companions(self, current: Sequence[Volume]) -> list[Volume]:
        """List the other volumes of the slots that write to these."""
        slots = (slot for each in current for slot in writing_slots(self.view, each))
        found = {each.id: each for slot in slots for each in volumes_of_slot(self.view, *slot)}
        return [each for each in found.values() if each.name != current[0].name and not is_folder(each.name)]

    def _left_behind(self, node_id: str, current: Sequence[Volume]) -> tuple[str, ...]:
        """Name the other volumes that the slots of a volume would leave behind, if they went to its copy on a node."""
        return tuple(sorted({each.name for each in self._companions(current) if each.home != node_id}))

    def _joined_at(self, node_id: str, current: Sequence[Volume]) -> str:
        """Return the node to which a copy has to be sent from this one, since its slots' other volumes are there.

        Empty if those are lost too, or if the slots can go back to this node with all their volumes.
        """
        others = self._companions(current) if len(current) == 1 else []
        homes = {each.home for each in others if not is_out_of_reach(self.view, each)}
        if len(homes) != 1 or node_id in homes:
            return ""
        there = {e.name for other in others for e in self._volumes.get(other.name, ()) if e.home == node_id}
        may_return = not is_out_of_reach(self.view, current[0]) and all(e.name in there for e in others)
        return "" if may_return else homes.pop()

    def _entries_with(self, spare: SpareCopy, current: Sequence[Volume]) -> Iterator[SpareCopy]:
        """Yield the entries of the other volumes of the advice's slot that are in that trash, and of the same moment.

        While this volume is lost, one that has been brought back to that node keeps its files, which may be newer.
        """
        advised = [slot for each in current[:1] for slot in writing_slots(self.view, each)[:1]]
        mounted = {each.id for slot in advised for each in volumes_of_slot(self.view, *slot)}
        others = [each for each in self._companions(current) if spare.files_ns and each.id in mounted]
        if any(is_out_of_reach(self.view, each) for each in current):
            others = [each for each in others if each.home != spare.node_id or each.fault]
        for name in sorted({each.name for each in others}):
            for each in self._spares.get(name, ()):
                is_alike = abs(each.files_ns - spare.files_ns) <= limits.copy_moments_apart_ns
                if is_alike and each.node_id == spare.node_id and not each.is_removed:
                    yield each
                    break

    def _running(self, volumes: Iterable[Volume], node_id: str) -> tuple[str, ...]:
        """Name the services that have to stop while those of these volumes that are on a node get other files."""
        names = {name for e in volumes if e.home == node_id and not e.fault for name in self._users(e)}
        return tuple(sorted(names.intersection(self._started))) if names else ()

    def _users(self, volume: Volume) -> set[str]:
        return {name for each in self._bindings.get(volume.id, ()) for name in services_of(each)}

    # --- what is read once ---

    @cached_property
    def node_names(self) -> NodeNames:
        """The names of the nodes, for texts about the copies."""
        return NodeNames(self.view.all(Node))

    @cached_property
    def _started(self) -> set[str]:
        return {each.name for each in self.view.all(Service) if not (each.pending_delete or each.stopped)}

    @cached_property
    def _volumes(self) -> Mapping[str, Sequence[Volume]]:
        """By name. The files of a file server are no node's."""
        found = defaultdict[str, list[Volume]](list)
        for each in self.view.all(Volume):
            if not (is_folder(each.name) or each.is_remote):
                found[each.name].append(each)
        return found

    @cached_property
    def _bindings(self) -> Mapping[str, Sequence[Binding]]:
        """By the id of their volume."""
        found = defaultdict[str, list[Binding]](list)
        for each in self.view.all(Binding):
            found[each.volume_id].append(each)
        return found

    @cached_property
    def _replaced(self) -> set[str]:
        return {each.replaced_id for some in self._bindings.values() for each in some}

    @cached_property
    def _spares(self) -> Mapping[str, Sequence[SpareCopy]]:
        """By name. A host that has joined again reports the entries of its former node once more."""
        found, spares = defaultdict[str, list[SpareCopy]](list), list(self.view.all(SpareCopy))
        at_hand = {(each.entry_id, each.name) for each in spares if is_up(self.view, each.node_id)}
        for each in (e for e in spares if (e.entry_id, e.name) not in at_hand or is_up(self.view, e.node_id)):
            found[each.name].append(each)
        return found

    @cached_property
    def _series(self) -> Mapping[str, Sequence[BackupSeries]]:
        """The series with a backup, by volume. A partial backup is no copy by itself, but a part of its dump."""
        found = defaultdict[str, list[BackupSeries]](list)
        for each in self.view.all(BackupSeries):
            if each.good_id and not each.is_partial:
                for name in self._volumes_in(each):
                    found[name].append(each)
        return found

    def _volumes_in(self, series: BackupSeries) -> Sequence[str]:
        if series.source.volume or series.volumes:
            return [series.source.volume] if series.source.volume else series.volumes
        # Managers below feature level 8 have stored these dumps.
        return [each.name for id in series.source.lineages if (each := self.view.get(Volume, id))]
