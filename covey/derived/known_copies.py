"""Lists all known copies of a volume's data, and ranks them ([ADR 72](../../docs/adr/0072-one-list-of-copies.md)).

Recovery, the removal of nodes, the cleanup and all advice read this list. It follows the volume's name, never a
service. Where several nodes have a current copy of that name, as separate replicas do, an entry's `owner_id` says whose
data it has.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from functools import cached_property

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.model.chosen_backups import best_backup_ns, is_replaced, series_with
from covey.model.node_names import NodeNames
from covey.model.nodes.node_troubles import DOWN
from covey.model.objects import BackupSeries, Cluster, Node, Service, SpareCopy, VolumeLocation, location_id
from covey.model.standbys import is_complete
from covey.model.states import NodeState
from covey.model.stored_objects import StoredObjects
from covey.model.volume_doubts import copies_to_follow, is_gone
from covey.model.volumes import is_folder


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


class KnownCopy(Struct, frozen=True):
    """One copy of a volume's data. `id` is that of the stored object, and `place` the name of its node or its series.

    Its files are of the moment `at_ns`. If that is 0, they are the present ones (`is_live`), or of an unknown moment
    that is not after `before_ns`. `obstacle` says why it cannot be reached, and `command` brings it back.

    `owner_id` is the current copy whose data it has, if that is known. `is_removed`: the user has removed or replaced
    that data. `is_doubtful`: it may lack writes from before its moment. `is_pinned`: it does not expire in its trash.
    `also_takes`: the other volumes that the command takes from that node too.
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


def files_of(copy: VolumeLocation) -> str:
    """Return a text that changes when the files of a copy are replaced or given up. It begins with the copy's id."""
    return f"{copy.id} {copy.created_ns} {copy.restored_ns} {copy.emptied_ns} {copy.gone_back:d}"


def pinned_copy_id(spare: SpareCopy) -> str:
    """Return the id of the copy whose `files_of` an entry is pinned for; empty if it is not pinned."""
    return spare.pinned_for.partition(" ")[0]


def down_at_ns(node: Node | None) -> int:
    """Return when a node was marked as down; 0 if it is not down."""
    if node is None or node.status.state is not NodeState.DOWN:
        return 0
    return node.troubles_began_ns.get(DOWN, node.meta.updated_at_ns)


def is_out_of_reach(view: StoredObjects, copy: VolumeLocation) -> bool:
    """Tell whether the newest files of a copy are lost, or on a node that is not up."""
    node = view.get(Node, copy.node_id)
    return (
        copy.lost
        or copy.gone_back
        or is_gone(copy)
        or node is None
        or node.status.state is not NodeState.READY
    )


def returned_copy(view: StoredObjects, spare: SpareCopy) -> VolumeLocation | None:
    """Return the copy that an entry is pinned for, if it can be reached again and has the same files."""
    copy = view.get(VolumeLocation, pinned_copy_id(spare))
    is_back = copy is not None and files_of(copy) == spare.pinned_for and not is_out_of_reach(view, copy)
    return copy if is_back else None


def has_replaced_files(view: StoredObjects, row: VolumeLocation, equal_at_ns: int = 0) -> bool:
    """Tell whether a standby still has the files that a user has replaced by a backup. That one is better then."""
    if row.standby is None or (equal_at_ns or row.standby.equal_at_ns) >= row.standby.replaced_ns:
        return False
    source = view.get(VolumeLocation, location_id(row.standby.source_node_id, row.name))
    if (
        source is None or row.standby.sent_ns > source.restored_ns
    ):  # it was sent before the node's report came
        return False
    return any(each.chosen_id for each in series_with(view.all(BackupSeries), source.lineage))


class KnownCopies:
    """The list, for one state of the cluster. It reads only the store, and each kind of object once.

    The store has the time of a standby only as of its last transition or pause. `equal_at` may have later ones, by the
    ids of standbys.
    """

    def __init__(self, view: StoredObjects, equal_at: Mapping[str, int] | None = None) -> None:
        self.view, self._equal_at = view, equal_at or {}

    def of_volume(self, name: str) -> list[KnownCopy]:
        """List all copies of the volumes with this name, the best first."""
        locations = self._locations.get(name, ())
        volumes = [each for each in locations if each.standby is None and _has_files(each)]
        current = copies_to_follow(volumes)
        found = [
            *(self._volume(each, current) for each in volumes),
            *(self._standby(each) for each in locations if is_complete(each)),
            *(self._spare(each, current) for each in self._spares.get(name, ())),
            *(self._backup(name, each, current) for each in self._series.get(name, ())),
        ]
        return _best_first(found)

    def beside(self, copy: VolumeLocation) -> list[KnownCopy]:
        """List the other copies of one copy's data, the best first. That is all of them, if no other one is current."""
        found = self.of_volume(copy.name)
        others = {each.id for each in found if each.kind == CopyKind.CURRENT} - {copy.id}
        return _best_first(
            each for each in found if each.id != copy.id and (each.owner_id == copy.id or not others)
        )

    def claimed_by(self, service: str, slot: int) -> Sequence[VolumeLocation]:
        """List the volumes that a slot claims."""
        return self._by_slot.get((service, slot), ())

    def names(self) -> list[str]:
        """Name the volumes of which anything is stored."""
        return sorted({*self._locations, *self._spares, *self._series})

    # --- the kinds of copies ---

    def _volume(self, copy: VolumeLocation, current: Sequence[VolumeLocation]) -> KnownCopy:
        found = self._on_node(copy.id, copy.name, CopyKind.OLD, copy.node_id)
        if copy.lost or is_gone(copy):
            found = replace(found, obstacle="its files have vanished")
        use = f"covey volume use {copy.name} --node {self._names.typed(copy.node_id)}"
        if copy in current:
            is_whole = not (copy.lost or copy.gone_back or is_gone(copy))
            return replace(
                found,
                kind=CopyKind.CURRENT,
                at_ns=down_at_ns(self.view.get(Node, copy.node_id)) if is_whole else 0,
                command=use if copy.gone_back else "",
                owner_id=copy.id,
                is_live=is_whole and not found.obstacle,
                is_doubtful=not is_whole,
            )
        left = {(each.service, each.slot) for each in copy.former_claims}
        owners = (each.id for each in current if any((e.service, e.slot) in left for e in each.claims))
        if copy.retirement is not None:
            found, use = replace(found, obstacle=found.obstacle or UNDER_WAY), self._restore_by_name(copy)
        elif joining := self._joining(copy.node_id, current):
            use = joining
        else:
            found = replace(found, also_takes=self._companions(copy.node_id, current))
        return replace(
            found,
            at_ns=copy.left_ns,
            before_ns=copy.meta.updated_at_ns,
            command=use,
            owner_id=next(owners, ""),
            is_doubtful=copy.borrowed
            or copy.gone_back
            or copy.lost
            or copy.unfinished_restore is not None
            or not copy.left_ns,  # it was turned down, or has turned up, as on an old disk
        )

    def _companions(self, node_id: str, current: Sequence[VolumeLocation]) -> tuple[str, ...]:
        """Name the other volumes that the slots of a volume would leave behind, if they went to its copy on a node."""
        claimed = (self._by_slot[claim.service, claim.slot] for each in current for claim in each.claims)
        others = {e.name for some in claimed for e in some if node_id not in (e.node_id, e.restored_on)}
        return tuple(sorted(others - {each.name for each in current}))

    def _joining(self, node_id: str, current: Sequence[VolumeLocation], first: str = "") -> str:
        """Return what copies a volume from a node to its slots' other volumes, after the command `first`.

        Empty if those are lost too, or if the slots can go back to that node with all their volumes.
        """
        if len(current) != 1:
            return ""
        (copy,) = current
        claimed = (each for claim in copy.claims for each in self._by_slot[claim.service, claim.slot])
        others, is_lost = [e for e in claimed if e.name != copy.name], is_out_of_reach(self.view, copy)
        if not is_lost and all(self.view.get(VolumeLocation, location_id(node_id, e.name)) for e in others):
            return ""
        nodes = {e.restored_on if is_out_of_reach(self.view, e) else e.node_id for e in others}
        if len(nodes) != 1 or (to := nodes.pop()) in ("", node_id) or self._node_obstacle(to):
            return ""
        send = f"covey volume backup --node {self._names.typed(node_id)} {copy.name}"
        command = f"{first}{send} | covey volume restore --node {self._names.typed(to)} {copy.name}"
        return self._while_stopped(command, [copy] if copy.node_id == to else [])

    def _standby(self, row: VolumeLocation) -> KnownCopy:
        assert row.standby is not None, "it is a standby"
        source_id = location_id(row.standby.source_node_id, row.name)
        source = self.view.get(VolumeLocation, source_id)
        if source is not None and not is_out_of_reach(self.view, source):
            command = f"covey volume move {row.name} --to {self._names.typed(row.node_id)}"
        elif source is not None and source.claims and not self._node_obstacle(source.node_id):
            command = f"covey service recover {self.writer_of(source)}"
        else:
            command = f"covey node recover {self._names.typed(row.standby.source_node_id)}"
        is_replaced = has_replaced_files(self.view, row, self._equal_at.get(row.id, 0))
        if is_replaced and source is not None and is_out_of_reach(self.view, source):
            command += f" && {self._restore_by_name(row)}"  # the recovery takes the backup, and sets it aside
        elif is_replaced and source is not None:
            command = self._while_stopped(f"covey volume revert {row.name}", [source])
        return replace(
            self._on_node(row.id, row.name, CopyKind.STANDBY, row.node_id),
            at_ns=self._equal_at.get(row.id) or row.standby.equal_at_ns,
            command=command,
            owner_id=source_id,
            is_removed=is_replaced,
        )

    def _restore_by_name(self, copy: VolumeLocation) -> str:
        """Return what restores a copy once it is in the trash. Its entry has no id until then."""
        return f"covey trash restore --node {self._names.typed(copy.node_id)} {copy.name}"

    def _spare(self, spare: SpareCopy, current: Sequence[VolumeLocation]) -> KnownCopy:
        there = [each for each in current if each.node_id == spare.node_id]
        entries = " ".join(sorted(e.entry_id for e in (spare, *self._entries_with(spare, current))))
        command = self._while_stopped(f"covey trash restore {entries}", there)
        # Tasks that wait for their data go to a restored copy by themselves.
        used = [
            e
            for e in current
            if e.node_id != spare.node_id and not (e.lost or self._node_obstacle(e.node_id))
        ]
        alone = f"covey trash restore {spare.entry_id} && "
        is_lost = all(is_out_of_reach(self.view, each) for each in current)
        if (is_lost or entries == spare.entry_id) and (
            joining := self._joining(spare.node_id, current, alone)
        ):
            command, used = joining, []
        elif used:
            command += f" && covey volume use {spare.name} --node {self._names.typed(spare.node_id)}"
        found, node = (
            self._on_node(spare.id, spare.name, CopyKind.TRASH, spare.node_id),
            self.view.get(Node, spare.node_id),
        )
        if spare.is_standby and node is not None and not found.obstacle:
            found = replace(found, obstacle=UNDER_WAY)
        return replace(
            found,
            at_ns=spare.files_ns,
            before_ns=spare.removed_ns,
            command=command,
            also_takes=self._companions(spare.node_id, used),
            owner_id=spare.source_id or pinned_copy_id(spare),
            is_removed=spare.is_removed,
            is_pinned=spare.is_permanent or bool(spare.pinned_for),
        )

    def _entries_with(self, spare: SpareCopy, current: Sequence[VolumeLocation]) -> Iterator[SpareCopy]:
        """Yield the entries of the other volumes of its slots that are in that trash, and of the same moment."""
        for name in self._companions(spare.node_id, current) if spare.files_ns else ():
            for each in self._spares.get(name, ()):
                is_alike = abs(each.files_ns - spare.files_ns) <= limits.copy_moments_apart_ns
                if is_alike and each.node_id == spare.node_id and not each.is_removed:
                    yield each
                    break

    def _backup(self, name: str, series: BackupSeries, current: Sequence[VolumeLocation]) -> KnownCopy:
        lineages = series.source.lineages
        owners = [each for each in current if each.lineage and each.lineage in lineages]
        replaced = [
            e for e in owners or current[:1] if e.claims and not (e.lost or self._node_obstacle(e.node_id))
        ]
        addresses = ("", *(each.backups.address for each in self.view.all(Cluster)))
        meant = f"{series.id}:{series.chosen_id}" if is_replaced(series) and series.chosen_id else series.id
        return KnownCopy(
            series.id,
            name,
            CopyKind.BACKUP if series.source.volume else CopyKind.DUMP,
            series.id,
            at_ns=best_backup_ns(series) or series.good_at_ns,
            obstacle="" if series.address in addresses else "it is at an earlier destination",
            command=self._while_stopped(
                f"covey backup restore {'--force ' if replaced else ''}{meant}", replaced
            ),
            owner_id=next((each.id for each in owners), ""),
            is_removed=series.is_removed or not best_backup_ns(series),
            is_doubtful=series.is_doubtful,
        )

    def _while_stopped(self, command: str, replaced: Sequence[VolumeLocation]) -> str:
        """Have the services whose copies a command replaces stop before it, and start after it."""
        names = {claim.service for each in replaced if not each.lost for claim in each.claims}
        if not (
            running := " ".join(sorted(e.name for e in self._services if e.name in names and not e.stopped))
        ):
            return command
        return f"covey service stop {running} && {command} && covey service start {running}"

    def _on_node(self, id: str, name: str, kind: CopyKind, node_id: str) -> KnownCopy:
        return KnownCopy(
            id, name, kind, self._names.shown(node_id), node_id, obstacle=self._node_obstacle(node_id)
        )

    def _node_obstacle(self, node_id: str) -> str:
        node = self.view.get(Node, node_id)
        if node is not None and node.status.state is NodeState.READY:
            return ""
        return f"node {self._names.shown(node_id)} is down"

    def writer_of(self, copy: VolumeLocation) -> str:
        """Name a service that claims a copy: one that exists, if there is any."""
        present = {each.name for each in self._services}
        return min((each.service for each in copy.claims), key=lambda name: name not in present)

    # --- what is read once ---

    @cached_property
    def _names(self) -> NodeNames:
        return NodeNames(self.view.all(Node))

    @cached_property
    def _services(self) -> Sequence[Service]:
        return [each for each in self.view.all(Service) if not each.pending_delete]

    @cached_property
    def _locations(self) -> Mapping[str, Sequence[VolumeLocation]]:
        found = defaultdict[str, list[VolumeLocation]](list)
        for each in self.view.all(VolumeLocation):
            if not is_folder(each.name):
                found[each.name].append(each)
        return found

    @cached_property
    def _by_slot(self) -> Mapping[tuple[str, int], Sequence[VolumeLocation]]:
        found = defaultdict[tuple[str, int], list[VolumeLocation]](list)
        for each in (each for some in self._locations.values() for each in some):
            for claim in each.claims:
                found[claim.service, claim.slot].append(each)
        return found

    @cached_property
    def _spares(self) -> Mapping[str, Sequence[SpareCopy]]:
        found = defaultdict[str, list[SpareCopy]](list)
        for each in self.view.all(SpareCopy):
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

    def _volumes_in(self, series: BackupSeries) -> Iterator[str]:
        if series.source.volume:
            yield series.source.volume
        elif series.volumes:
            yield from series.volumes
        else:  # managers below feature level 8 have stored these dumps
            yield from filter(None, map(self._by_lineage.get, series.source.lineages))

    @cached_property
    def _by_lineage(self) -> Mapping[str, str]:
        return {e.lineage: name for name, some in self._locations.items() for e in some if e.lineage}


def _has_files(copy: VolumeLocation) -> bool:
    """The target of a move has only some of them, and those of a file server are no node's."""
    return (copy.used or copy.gone_back) and not (copy.shared or copy.leftover)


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
