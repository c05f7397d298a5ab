"""Lists all known copies of a volume's data, and ranks them ([ADR 72](../../docs/adr/0072-one-list-of-copies.md)).

Recovery, the removal of nodes, the cleanup and all advice read this list. It follows the volume's name, never a
service. An entry's `owner_id` says which of the volumes with that name it has the data of.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from functools import cached_property

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.model.binding_owners import services_of
from covey.model.chosen_backups import best_backup_ns, is_replaced, series_with
from covey.model.node_names import NodeNames
from covey.model.nodes.node_troubles import DOWN
from covey.model.objects import Advice, BackupSeries, Binding, Cluster, Node, Service, SpareCopy, Volume
from covey.model.standbys import is_complete
from covey.model.states import AdviceKind, NodeState, OperationKind, VolumeFault, VolumeState
from covey.model.stored_objects import StoredObjects
from covey.model.volume_states import has_directory
from covey.model.volumes import is_folder

from .lost_data import recover_advice, volumes_of_slot, writing_slots


class CopyKind(StrEnum):
    """Where a known copy is kept."""

    CURRENT = "current"
    OLD = "old"
    STANDBY = "standby"
    TRASH = "trash"
    BACKUP = "backup"
    DUMP = "dump"


BACKUP_KINDS = (CopyKind.BACKUP, CopyKind.DUMP)
UNDER_WAY = "it is not in the trash yet"
PINNED_FOR_GOOD = "unknown"
"""A pin that names no volume, so that only the user ends it."""


class KnownCopy(Struct, frozen=True):
    """One copy of a volume's data. `id` is that of the stored object, and `place` the name of its node or its series.

    Its files are of the moment `at_ns`. If that is 0, they are the present ones (`is_live`), or of an unknown moment
    that is not after `before_ns`. `obstacle` says why it cannot be reached, and `advice` brings it back.
    Only the answers of managers have that as a `command`.

    `owner_id` is the volume whose data it has, if that is known. `is_removed`: the user has removed or replaced
    that data. `is_doubtful`: it may lack writes from before its moment. `is_pinned`: it does not expire in its trash.
    `also_takes`: the other volumes that the advice takes from that node too.
    """

    id: str = ""
    volume: str = ""
    kind: str = ""
    place: str = ""
    node_id: str = ""
    at_ns: int = 0
    before_ns: int = 0
    obstacle: str = ""
    command: str = ""
    owner_id: str = ""
    is_live: bool = False
    is_removed: bool = False
    is_doubtful: bool = False
    is_pinned: bool = False
    also_takes: tuple[str, ...] = ()
    advice: Advice | None = None

    @property
    def latest_ns(self) -> int:
        """The latest moment that its files can be of."""
        return self.at_ns or self.before_ns

    @property
    def is_at_hand(self) -> bool:
        """Whether it can be reached, now or as soon as its node has put it into the trash."""
        return self.obstacle in ("", UNDER_WAY)

    def outranks(self, other: "KnownCopy") -> bool:
        """Tell whether it is certainly the newer one. Moments come from several clocks, so close ones decide nothing."""
        if self.is_removed or self.is_doubtful or other.is_live:
            return False
        return self.is_live or self.at_ns > other.latest_ns + limits.copy_moments_apart_ns

    def stands_for(self, other: "KnownCopy") -> bool:
        """Tell whether it is certainly newer, and can be had."""
        return self.is_at_hand and self.outranks(other)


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


def is_back(view: StoredObjects, spare: SpareCopy) -> bool:
    """Tell whether the volume that an entry is pinned for is in use, and can be reached again."""
    volume = view.get(Volume, spare.pinned_for)
    return volume is not None and volume.state is VolumeState.READY and not is_out_of_reach(view, volume)


def has_replaced_files(view: StoredObjects, volume: Volume, equal_at_ns: int = 0) -> bool:
    """Tell whether a standby still has the files that a user has replaced by a backup. That one is better then."""
    if volume.standby is None or (equal_at_ns or volume.standby.equal_at_ns) >= volume.standby.replaced_ns:
        return False
    return any(each.chosen_id for each in series_with(view.all(BackupSeries), volume.id))


class KnownCopies:
    """The list, for one state of the cluster. It reads only the store.

    The store has the time of a standby only as of its last transition or pause. `equal_at` may have later ones, by the
    ids of their volumes.
    """

    def __init__(self, view: StoredObjects, equal_at: Mapping[str, int] | None = None) -> None:
        self.view, self._equal_at = view, equal_at or {}

    def of_volume(self, name: str) -> list[KnownCopy]:
        """List all copies of the volumes with this name, the best first."""
        volumes, current = self._volumes.get(name, ()), self.current(name)
        written = [each for each in volumes if each.is_written or each.fault is VolumeFault.GONE_BACK]
        found = [
            *(self._current(each) for each in written if each in current),
            *(self._old(each, current) for each in written if each not in current and has_directory(each)),
            *(self._standby(each) for each in volumes if is_complete(each)),
            *(self._spare(each, current) for each in self._spares.get(name, ())),
            *(self._backup(name, each, current) for each in self._series.get(name, ())),
        ]
        return _best_first(found)

    def beside(self, volume: Volume) -> list[KnownCopy]:
        """List the other copies of a volume's data, the best first.

        For the only current volume of a name, that is all of them. Others have their own, and those of the volumes
        whose place they have taken.
        """
        own = {volume.id, *(each.replaced_id for each in self._bindings.get(volume.id, ()))} - {""}
        is_only = all(each.id == volume.id for each in self.current(volume.name))
        found = (each for each in self.of_volume(volume.name) if each.id != volume.id)
        return _best_first(each for each in found if is_only or each.owner_id in own)

    def current(self, name: str) -> Sequence[Volume]:
        """List the volumes that a name means. If it is not bound, those with data that are not old."""
        volumes = [each for each in self._volumes.get(name, ()) if each.state is not VolumeState.OLD]
        return [e for e in volumes if e.id in self._bindings] or [e for e in volumes if e.is_written]

    def twin_of(self, volume: Volume) -> Volume | None:
        """Find the directory of another node that has all that is known of a volume which is out of reach.

        A host that has joined again is a new node with such directories.
        """
        others = self._volumes.get(volume.name, ()) if is_out_of_reach(self.view, volume) else ()
        found = (
            e for e in others if e.origin == volume.id and e.state is VolumeState.OLD and not e.retirement
        )
        as_new = (e for e in found if e.generation >= volume.generation and e.stamp >= volume.stamp)
        return next((each for each in as_new if not is_out_of_reach(self.view, each)), None)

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
        return replace(
            found,
            at_ns=down_at_ns(self.view.get(Node, volume.home)) if is_whole else 0,
            advice=found.advice if volume.fault is VolumeFault.GONE_BACK else None,
            owner_id=volume.id,
            is_live=is_whole and not found.obstacle,
            is_doubtful=not is_whole,
        )

    def _old(self, volume: Volume, current: Sequence[Volume]) -> KnownCopy:
        found, retirement = self._directory(volume, CopyKind.OLD), volume.retirement
        if retirement is None and (to := self._joined_at(volume.home, current)):
            advice = Advice(AdviceKind.RESTORE_ARCHIVE, volume=volume.name, node_id=to, source=volume.home)
            found = replace(found, advice=replace(advice, stop=self._running(current, to)))
        else:
            found = replace(found, also_takes=self._left_behind(volume.home, current))
        lost = next((each for each in current if self.twin_of(each) == volume), None)
        at_ns = lost and (down_at_ns(self.view.get(Node, lost.home)) or volume.meta.created_at_ns)
        return replace(
            found,
            at_ns=at_ns or volume.left_ns,
            before_ns=volume.meta.updated_at_ns,
            owner_id=self._owner(volume.id),
            is_pinned=retirement is not None and (retirement.is_permanent or bool(retirement.pinned_for)),
            # Without a moment, it was turned down, or has turned up, as on an old disk.
            is_doubtful=bool(volume.fault) or not (at_ns or volume.left_ns),
        )

    def _standby(self, volume: Volume) -> KnownCopy:
        assert volume.standby is not None, "it is complete"
        name, node_id = volume.name, volume.standby.node_id
        found = self._on_node(f"{volume.id}:standby", name, CopyKind.STANDBY, node_id)
        at_ns = self._equal_at.get(volume.id) or volume.standby.equal_at_ns
        is_lost, is_removed = is_out_of_reach(self.view, volume), has_replaced_files(self.view, volume, at_ns)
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
        return replace(found, at_ns=at_ns, advice=advice, owner_id=volume.id, is_removed=is_removed)

    def _spare(self, spare: SpareCopy, current: Sequence[Volume]) -> KnownCopy:
        node_id, owner = spare.node_id, self._owner(spare.volume_id or spare.source_id or spare.pinned_for)
        found = self._on_node(spare.id, spare.name, CopyKind.TRASH, node_id)
        current = [each for each in current if each.id == owner] or current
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
        return replace(
            found,
            at_ns=spare.files_ns,
            before_ns=spare.removed_ns,
            obstacle=found.obstacle or (UNDER_WAY if spare.is_standby else ""),
            advice=replace(advice, stop=stop),
            owner_id=owner,
            is_removed=spare.is_removed,
            is_doubtful=not (spare.files_ns or spare.is_removed),  # it was turned down, as in `_old`
            is_pinned=spare.is_permanent or bool(spare.pinned_for),
        )

    def _backup(self, name: str, series: BackupSeries, current: Sequence[Volume]) -> KnownCopy:
        owner = next((e.id for e in self._volumes.get(name, ()) if e.id in series.source.lineages), "")
        replaced = [
            each
            for each in [each for each in current if each.id == owner] or current[:1]
            if each.id in self._bindings and has_directory(each) and is_up(self.view, each.home)
        ]
        addresses = ("", *(each.backups.address for each in self.view.all(Cluster)))
        meant = f"{series.id}:{series.chosen_id}" if is_replaced(series) and series.chosen_id else series.id
        stop = self._running(replaced, replaced[0].home) if replaced else ()
        return KnownCopy(
            series.id,
            name,
            CopyKind.BACKUP if series.source.volume else CopyKind.DUMP,
            series.id,
            at_ns=best_backup_ns(series) or series.good_at_ns,
            obstacle="" if series.address in addresses else "it is at an earlier destination",
            advice=Advice(AdviceKind.RESTORE_BACKUP, source=meant, force=bool(replaced), stop=stop),
            owner_id=owner,
            is_removed=series.is_removed or not best_backup_ns(series),
            is_doubtful=series.is_doubtful,
        )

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
        """Yield the entries of the other volumes of its slots that are in that trash, and of the same moment."""
        for name in self._left_behind(spare.node_id, current) if spare.files_ns else ():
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


def _best_first(copies: Iterable[KnownCopy]) -> list[KnownCopy]:
    """Order copies by their moments. A backup comes before a standby only if it outranks that."""
    found = list(copies)
    standbys = [each for each in found if each.kind == CopyKind.STANDBY and not each.is_removed]

    def rank(copy: KnownCopy) -> tuple[bool, bool, bool, int, str]:
        at_ns = copy.at_ns if copy.is_doubtful else copy.latest_ns
        if copy.kind in BACKUP_KINDS or copy.is_doubtful:
            at_ns = min((at_ns, *(each.at_ns - 1 for each in standbys if not copy.outranks(each))))
        is_whole = copy.kind == CopyKind.CURRENT and not copy.is_doubtful
        return copy.is_removed, not copy.is_live, not is_whole, -at_ns, copy.id

    return sorted(found, key=rank)
