"""Says what a `covey restore` leaves behind, whichever kind of copy it takes and whoever has chosen that. Pure."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import islice

from msgspec.structs import replace

from covey.backups.selection import ChosenBackup
from covey.derived.copy_advice import newer_copies
from covey.derived.known_copies import BACKUP_KINDS, CopyKind, KnownCopies, KnownCopy, down_at_ns, is_up
from covey.derived.lost_data import is_lost_node
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import LACKING_SPACE
from covey.model.objects import Advice, BackupSeries, Node, Service, SpareCopy, Volume
from covey.model.released_texts import has_left
from covey.model.states import AdviceKind
from covey.model.volume_history import VolumeHistory
from covey.model.volume_states import has_directory
from covey.wording.giving_up import cut_off_text, down_text, writes_after
from covey.wording.ways_back import copy_name
from manager.control.recovery_choice import beats
from manager.store.view import BY_VOLUME, View
from manager.volumes.mounts import mounted_volumes

from .slot_copies import SlotData, copies_of, is_lost, name_of

_BETTER_SHOWN = 3


class LeftBehind:
    """Compares the `copies` and `backups` that a slot gets with all else that it has."""

    def __init__(
        self,
        view: View,
        known: KnownCopies,
        slot: SlotData,
        copies: Sequence[KnownCopy],
        backups: Sequence[ChosenBackup],
    ) -> None:
        self._view, self._known, self._slot, self._backups = view, known, slot, backups
        self._own = {id for each in slot.bound for id in VolumeHistory(each).ids}
        saved = (copy for each in reversed(backups) for copy in self._as_copies(each))  # the dump counts
        self._taken = {each.volume: each for each in (*saved, *copies)}

    def _as_copies(self, chosen: ChosenBackup) -> Iterator[KnownCopy]:
        (series, backup), source = chosen, chosen.series.source
        dumped = (self._view.get(BackupSeries, series.name) or BackupSeries()).volumes
        ids = dict(zip([source.volume] if source.volume else dumped, source.lineages, strict=False))
        for each in self._slot.bound:
            ids.update((each.name, id) for id in VolumeHistory(each).ids.intersection(source.lineages))
        for name in filter(ids.__contains__, self._slot.volumes):
            mark = next((each for each in backup.marks if each.id == ids[name]), None)
            copy = KnownCopy(series.name, name, CopyKind.BACKUP, at_ns=backup.at_ns, owner_id=ids[name])
            yield self._known.placed(replace(copy, mark=mark), f"{series.name}:{backup.id}")

    # --- better copies ---

    def removed_later(self) -> list[KnownCopy]:
        """List the last files of removed volumes, if it takes an earlier copy of these.

        Whoever does that has taken the removal back, so they no longer count as discarded.
        """
        found = list[KnownCopy]()
        for name, taken in self._taken.items():
            entries = (e for e in copies_of(self._known, self._slot, name) if e.kind == CopyKind.TRASH)
            removed = (
                e for e in entries if e.is_removed and e.id != taken.id and e.owner_id not in self._own
            )
            later = [e for e in removed if taken.owner_id not in self._own and _may_follow(e, taken)]
            found += sorted(later, key=lambda each: each.latest_ns)[-1:]
        return found

    def removed_text(self, copies: Sequence[KnownCopy]) -> str:
        """Name some of `removed_later`, and how to get them."""
        names, taken = listed(sorted(each.volume for each in copies)), self._taken[copies[0].volume]
        return (
            f"volume {names} was removed, and its last files, in the trash of node {copies[0].place}, may have writes "
            f"that {copy_name(replace(taken, is_removed=False))} lacks; to get them before they expire: "
            f"{self.command(copies)}"
        )

    def command(self, copies: Sequence[KnownCopy]) -> str:
        """Return the command that takes these copies together."""
        names = dict.fromkeys(self._name(each) for each in copies)
        return " ".join((f"covey restore {self._slot.target.shown}", *(f"--from {each}" for each in names)))

    def _name(self, copy: KnownCopy) -> str:
        if copy.kind not in BACKUP_KINDS:
            return name_of(self._known, copy)
        return (copy.advice and copy.advice.source) or copy.id

    def _is_taken(self, copy: KnownCopy) -> bool:
        series = self._view.get(BackupSeries, copy.id) or BackupSeries()
        is_last = any((e.series.name, e.backup.id) == (series.id, series.good_id) for e in self._backups)
        return is_last or (copy.kind not in BACKUP_KINDS and copy.id == self._taken[copy.volume].id)

    def _better(self) -> Iterator[KnownCopy]:
        """Yield what may be newer than the taken copies, unless the present files or a better copy have it all."""
        for name, taken in self._taken.items():
            home = (self._slot.volumes[name] or Volume()).home
            others = [
                each
                for each in copies_of(self._known, self._slot, name)
                if not (each.is_removed or each.is_covered or self._is_taken(each))
                and not (home and each.node_id == home and is_lost_node(self._view, home))
            ]
            newer = newer_copies(others, taken)
            for each in others:
                is_unread = each.kind == CopyKind.STANDBY and each.obstacle  # its stored mark may be old
                if each in newer or beats(each, taken) or is_unread:
                    yield each

    def _better_warnings(self) -> Iterator[str]:
        together = defaultdict[tuple[str, str], dict[str, KnownCopy]](dict)
        for each in self._better():
            together[each.kind, each.node_id].setdefault(each.volume, each)
        for some in islice(together.values(), _BETTER_SHOWN):
            first = (copies := list(some.values()))[0]
            names, taken = listed(sorted(some)), self._taken[first.volume]
            once = f" once it can be reached ({first.obstacle})" if first.obstacle else ""
            if first.has_own_writes or taken.is_removed:  # each may have writes that the other lacks
                text = (
                    f"volume {names} has another copy that may have writes that it lacks, {copy_name(first)}; to get "
                    "them, and give up what only the chosen copy has, go on with that"
                )
            else:
                has = "has" if beats(first, taken) else "may have"
                text = f"volume {names} {has} a better copy, {copy_name(first)}; to go on with that"
            yield f"{text} instead{once}: {self.command(copies)}"

    # --- the present files ---

    def _replaced(self) -> list[Volume]:
        found = (each for each in self._slot.bound if each.name in self._taken and each.is_written)
        return [each for each in found if not self._is_brought(each)]

    def _is_brought(self, volume: Volume) -> bool:
        """Tell whether the copy is the volume itself, on its host that has left and joined again."""
        home, twin = self._view.get(Node, volume.home), self._known.twin_of(volume)
        return bool(home and has_left(home) and twin and twin.id == self._taken[volume.name].id)

    def _down_homes(self) -> list[Node]:
        homes = (self._view.get(Node, id) for id in dict.fromkeys(each.home for each in self._replaced()))
        return [each for each in homes if each and down_at_ns(each)]

    def warnings(self) -> Iterator[str]:
        """Name the better copies, and the nodes that are down with the newest files."""
        if removed := self.removed_later():
            yield self.removed_text(removed)
        yield from self._better_warnings()
        for node in self._down_homes():
            name = node_name(node)
            if has_left(node):
                yield f"node {name} has left. If you can join its host again, do that instead: it loses nothing"
            else:
                yield from (down_text(name), cut_off_text(name))

    def steps(self, equal_at: Mapping[str, int]) -> Iterator[str]:
        """Say which writes are given up. `equal_at` has the times of the standbys."""
        taken, homes = [self._taken[each.name] for each in self._replaced()], self._down_homes()
        moments = [equal_at.get(e.volume, 0) if e.kind == CopyKind.STANDBY else e.at_ns for e in taken]
        if moments and all(moments):
            down = (node_name(homes[0]), down_at_ns(homes[0])) if homes else ("", 0)
            yield f"give up {writes_after(min(moments), *down)}"
        elif moments:
            yield "give up the writes that this copy lacks"
        for name in (node_name(each) for each in homes if not has_left(each)):
            yield f"if {name} returns, stop its tasks, and keep its files in the trash as a copy to go back to"


def _may_follow(copy: KnownCopy, other: KnownCopy) -> bool:
    """Tell whether the last files of a directory may be later than a copy. They are if they have its stamp."""
    if copy.mark and other.mark and copy.mark.id == other.mark.id:
        return (copy.mark.generation, copy.mark.stamp) >= (other.mark.generation, other.mark.stamp)
    return not 0 < copy.latest_ns < other.latest_ns


# --- a slot that goes to another node ---


def left_volumes(view: View, slot: SlotData, node_id: str) -> list[Volume]:
    """List the volumes that a slot has at hand, and leaves if it goes to a node."""
    return [each for each in slot.bound if each.home != node_id and not is_lost(view, each)]


def eviction_risks(view: View, left: Sequence[Volume]) -> list[str]:
    """Name the `left` files that are on a disk so full that its trash may delete them at once."""
    return [
        f"the disk of node {node_name(node)} is nearly full, so its trash may delete the present files of volume "
        f"{each.name} at once, and the restore could not be undone; free space there first, or make a backup"
        for each in left
        if each.is_written and (node := view.get(Node, each.home))
        if any(condition.kind in LACKING_SPACE for condition in node.description.conditions)
    ]


def running_on(view: View, volumes: Sequence[Volume]) -> set[str]:
    """Name the services whose tasks have these volumes."""
    mounted = (
        task
        for volume in volumes
        for name, task in mounted_volumes(view, view.get(Node, volume.home) or Node())
        if name == volume.name and task.desired_state.wants_up
    )
    return {each.name for each in (view.get(Service, task.service_id) for task in mounted) if each}


def is_retiring(view: View, volume: Volume) -> bool:
    """Tell whether the former home of a volume is about to put its directory into the trash."""
    there = (each for each in view.find(Volume, BY_VOLUME, volume.name) if each.home == volume.home)
    return is_up(view, volume.home) and any(each.retirement and has_directory(each) for each in there)


def ways_to_undo(view: View, left: Sequence[Volume], earlier: Collection[str]) -> list[Advice]:
    """Say how to bring back what the trash has got of the `left` volumes. Its `earlier` entries do not count."""
    return [
        Advice(AdviceKind.RESTORE_TRASH, source=entry.entry_id, node_id=entry.node_id)
        for volume in left
        for entry in view.find(SpareCopy, BY_VOLUME, volume.name)
        if entry.node_id == volume.home and not (entry.id in earlier or entry.is_standby)
    ]
