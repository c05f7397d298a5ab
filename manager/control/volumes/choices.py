"""Makes a name mean the files that a node has: `covey volume use`. Nothing is copied.

The bindings at `--from` change, else those that have left these files, else those of the name's only bound volume. A
binding of another node never does. The other volumes of their tasks follow.

If the bound volume is lost or in doubt, a directory with its id and no lower generation or stamp becomes its home. Any
other files are another volume. What no binding names any more goes to the trash: as discarded if it was sound
and could be reached, and otherwise pinned. The planners then stop the tasks
that have the wrong volume.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey.derived.bindings import bound_mounts, counts_as_written
from covey.derived.known_copies import down_at_ns, is_out_of_reach
from covey.derived.waits import why_waiting
from covey.derived.wanted_volumes import WaitCause
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.assignments import ReportedVolume
from covey.model.binding_owners import CLUSTER, is_of_node
from covey.model.data_waits import awaits_data
from covey.model.names import listed, node_name
from covey.model.objects import Binding, Fork, Node, Retirement, SpareCopy, Task, Volume, VolumeMark
from covey.model.standbys import standby_node
from covey.model.states import NodeState, OperationKind, VolumeFault
from covey.model.volume_marks import fault_of
from covey.model.volume_states import IN_DOUBT, NEW, OLD, READY
from covey.model.volumes import is_folder
from manager.store.draft import Draft
from manager.store.lookup import find_node, name_of_node
from manager.store.view import BY_BOUND, BY_NODE, BY_REPLACED, BY_VOLUME, View
from manager.volumes import doubts, records, spares
from manager.volumes.homes import Indexed
from manager.volumes.rewinds import note_rewound
from manager.volumes.standby_records import place_standby
from manager.volumes.upgrade import require_migrated, require_upgraded_node

from .move_plan import check_not_busy, check_stoppable, directories_at, no_such_volume
from .users import BoundSlot, Room, bound_slots

_CHOOSING = "choosing the files of a volume"


class Choice(NamedTuple):
    """The services whose tasks get other files, and the volumes that no binding names any more."""

    service_ids: Sequence[str]
    left: Sequence[Volume]


class InTrash(FailedPrecondition):
    """The choice is sound, but these `entries` of the node's trash must be restored first, by the names of volumes.

    An id is empty while the node has yet to report the entry, or if it must be asked for its directories again.
    """

    def __init__(self, node: str, entries: Mapping[str, str]) -> None:
        super().__init__(
            f"the files of volume {listed(sorted(entries))} have gone to the trash of node {node}; upgrade this command, "
            f"or restore them first: covey trash restore --node {node} {' '.join(id or n for n, id in entries.items())}"
        )
        self.entries = entries


def use_files(
    draft: Draft,
    name: str,
    node_id: str,
    now_ns: int,
    *,
    from_node_id: str = "",
    directories: Sequence[ReportedVolume] = (),
    known_version: int = 0,
    alone: bool = False,
) -> Choice:
    """Choose the files that a node has under a name. After an error, the draft must be dropped.

    `directories` are what the node has just answered; its reports count for all other names. `known_version` is the
    highest of their records before it was asked. With `alone`, the other volumes of the tasks stay as they are.
    """
    require_migrated(draft, _CHOOSING)
    node, slots = find_node(draft, node_id), bound_slots(draft)
    known = (each for one in directories for each in draft.find(Volume, BY_VOLUME, one.name))
    if any(
        0 < known_version < each.meta.version for each in known
    ):  # the node may have retired or marked one since
        raise InTrash(node_name(node), {name: ""})
    choice = _Chooser(draft, node, directories, now_ns)
    if (chosen := choice.files_of(name)) is None:
        raise choice.no_files(name)
    choice.take(chosen, choice.bindings_for(chosen, from_node_id))
    going, seen = list[BoundSlot](), set[str]()
    while new := [each for each in slots if each.name not in seen and choice.concerns(each)]:
        for slot in new:
            seen.add(slot.name)
            going.append(slot)
            choice.bring_others(slot, alone=alone)
    if going and (obstacle := Room(draft).obstacle(going, node)):
        raise FailedPrecondition(obstacle)
    if choice.in_trash:
        raise InTrash(node_name(node), choice.in_trash)
    doubts.settle_all(draft)
    return Choice(list(dict.fromkeys(each.group.service.id for each in going if each.live)), choice.left)


def _is_at_hand(view: View, volume: Volume) -> bool:
    """Tell whether a person who replaces a volume could also have gone on with it, and so discards its files."""
    return volume.state is READY and not is_out_of_reach(view, volume)


def _is_choice_awaited(view: View, volume: Volume) -> bool:
    """Tell whether a task waits to be told which files a name means. The bindings of global services do not tell it."""
    waits = (why_waiting(Indexed(view), each) for each in view.all(Task) if awaits_data(each))
    return any(e and e.cause is WaitCause.SEVERAL and e.volume.name == volume.name for e in waits)


class _Chooser:
    """One choice of a person, for one name after the other."""

    def __init__(self, draft: Draft, node: Node, directories: Iterable[ReportedVolume], now_ns: int) -> None:
        self._draft, self._node, self._now_ns = draft, node, now_ns
        self._listed = {each.name: each for each in directories}
        self._changed = set[str]()  # the ids of the volumes that have lost bindings, or got this home
        self.in_trash = dict[str, str]()
        self.left = list[Volume]()

    # --- which files ---

    def files_of(self, name: str) -> Volume | None:
        """Return the volume that the node's directory of a name is; None if it has none with data."""
        draft, node = self._draft, self._node
        known = sorted(directories_at(draft, node.id, name), key=lambda each: each.state is OLD)
        for each in draft.find(Volume, BY_VOLUME, name):
            if each.operation is not None and node.id in (each.home, each.operation.to_node_id):
                check_not_busy(draft, each)
        if retiring := next((each for each in known if each.retirement is not None), None):
            self._await_trash(name, "")
            return retiring
        directory = self._listed.get(name)
        found: Volume | None
        if directory is not None and not directory.lost:
            found = self._volume_of(directory)
        elif not known:
            found = self._from_trash(name)
        elif directory is not None or known[0].fault not in (VolumeFault.NONE, VolumeFault.GONE_BACK):
            return None
        elif (found := known[0]).fault:
            found = self._volume_of(ReportedVolume(name, mark=VolumeMark(found.id)))
        if found is not None and found.is_remote:
            raise FailedPrecondition(
                f"volume {name} is on a file server or in memory, so no node has a copy of its own; use a constraint to "
                "choose the node of a task"
            )
        return found if found is not None and (found.is_written or self._is_named(found)) else None

    def _is_named(self, volume: Volume) -> bool:
        """Tell whether a binding means or misses a directory, perhaps as that of a host which has joined again."""
        origin = self._draft.get(Volume, volume.origin)
        if origin and origin.home_name == volume.home_name and self._is_same(origin, volume):
            volume = origin if self._bindings(origin) else volume
        return bool(self._bindings(volume) or self._draft.find(Binding, BY_REPLACED, volume.id))

    def _volume_of(self, directory: ReportedVolume) -> Volume:
        """Return the record of a directory. Files that are not those of a known volume get one."""
        draft, node, name, mark = self._draft, self._node, directory.name, directory.mark or VolumeMark()
        there = [each for each in draft.find(Volume, BY_VOLUME, name) if each.home == node.id]
        if same := [each for each in there if not fault_of(each, directory)]:
            found = min(same, key=lambda each: each.state is OLD)
            if mark.id == found.id and mark.generation > found.generation:
                note_rewound(draft, found)  # the report of that restore will show nothing new
                was, how = found, Fork(parent=directory.source, discards=_is_at_hand(draft, found))
                found = spares.note_new_files(draft, found)
                found = replace(found, generation=mark.generation, stamp=mark.stamp, is_written=True)
                found = records.forked(found, was, how)
            return found
        id = records.unused_id(draft, node.id, name, self._now_ns)
        found = Volume(id, name=name, home=node.id, home_name=node_name(node), state=OLD, is_written=True)
        found = replace(found, generation=mark.generation, stamp=mark.stamp, origin=mark.id)
        found = replace(found, files=mark if mark.id and mark.stamp else directory.source)
        stack = next((each.stack for each in draft.find(Volume, BY_VOLUME, name) if each.stack), "")
        return records.find(draft, replace(found, created_ns=directory.created_ns, stack=stack))

    def _from_trash(self, name: str) -> Volume | None:
        """Return a stand-in for what the node has retired last, so that all is checked before a restore."""
        found = (
            each for each in self._draft.find(SpareCopy, BY_VOLUME, name) if each.node_id == self._node.id
        )
        left = {each.id for each in self._draft.find(Volume, BY_VOLUME, name) if each.state is OLD}
        entries = (
            e
            for e in found
            if not e.is_standby and (e.is_permanent or not e.is_removed or e.volume_id in left)
        )
        if (entry := max(entries, key=lambda each: each.removed_ns, default=None)) is None:
            return None
        self._await_trash(name, entry.entry_id)
        return self._volume_of(ReportedVolume(name, mark=VolumeMark(entry.volume_id)))

    def _await_trash(self, name: str, entry_id: str) -> None:
        if self._node.status.state is not NodeState.READY:
            raise FailedPrecondition(
                f"node {node_name(self._node)} is down; start it, to get volume {name} from its trash"
            )
        require_upgraded_node(self._draft, self._node.id, _CHOOSING)
        self.in_trash[name] = entry_id

    def no_files(self, name: str) -> Exception:
        """Say why the node has no files to choose."""
        node, known = node_name(self._node), directories_at(self._draft, self._node.id, name)
        if not known:
            return no_such_volume(self._draft, name, self._node.id)
        if any(each.fault for each in known):
            older = "" if self._listed else " If you have copied them back, upgrade this command."
            return FailedPrecondition(
                f"the files of volume {name} have vanished from node {node}; `covey cluster status` lists the ways "
                f"back.{older}"
            )
        return FailedPrecondition(
            f"volume {name} on node {node} is empty; to bring the data there: covey volume move {name} --to {node}"
        )

    # --- which bindings ---

    def _bindings(self, volume: Volume) -> Sequence[Binding]:
        return self._draft.find(Binding, BY_BOUND, volume.id)

    def _volume(self, id: str) -> Volume:
        volume = self._draft.get(Volume, id)
        assert volume is not None, "it was just read, or a binding names it"
        return volume

    def bindings_for(self, chosen: Volume, from_node_id: str) -> list[Binding]:
        """Select the bindings that are to come from other nodes."""
        draft, name = self._draft, chosen.name
        movable = [each for each in draft.find(Binding, BY_VOLUME, name) if not is_of_node(each)]
        others = [each for each in movable if self._volume(each.volume_id).home != self._node.id]
        if from_node_id:
            if found := [each for each in others if self._volume(each.volume_id).home == from_node_id]:
                return found
            raise InvalidArgument(
                f"--from: no task has another copy of volume {name} on node {name_of_node(draft, from_node_id)}; "
                "`covey volume ls` lists the copies"
            )
        origin = "" if self._bindings(chosen) else chosen.origin
        ids = {chosen.id, origin} - {""}
        found = [each for each in others if each.replaced_id in ids or each.volume_id == origin]
        place = records.at_place(draft, self._node.id, name)
        if found or len(others) < len(movable) or (place and place.fault and self._bindings(place)):
            return found
        if len(homes := {e.volume_id: self._volume(e.volume_id).home_name for e in others}) > 1:
            raise InvalidArgument(
                f"tasks have a volume {name} on each of {listed(sorted(homes.values()))}; use --from to choose which "
                "node's tasks switch to this copy"
            )
        return others

    def concerns(self, slot: BoundSlot) -> bool:
        """Tell whether a slot, as it was before the choice, gets other files."""
        return any(each.id in self._changed for each in slot.volumes)

    def bring_others(self, slot: BoundSlot, *, alone: bool) -> None:
        """Give a slot the node's files for all that it has elsewhere. It goes on waiting for what is lost."""
        draft, to = self._draft, node_name(self._node)
        task = Task(service_id=slot.group.service.id, slot=slot.number)
        for mount in list(bound_mounts(Indexed(draft), slot.group.revision.spec, task)):
            source = draft.get(Volume, mount.volume.id)
            if source is None or source.state is OLD or source.home == self._node.id:
                continue
            name, movable = source.name, [each for each in self._bindings(source) if not is_of_node(each)]
            if movable and not alone and (chosen := self.files_of(name)) is not None:
                self.take(chosen, movable)
            elif not movable or is_folder(name) or is_out_of_reach(draft, source):
                continue  # the check of risks judges a folder that is left
            elif counts_as_written(draft, source, draft.find(Task, BY_NODE, source.home)):
                raise FailedPrecondition(
                    f"{slot.name} also needs volume {name}, and node {to} has no copy of it; make one: covey volume "
                    f"backup --node {source.home_name} {name} | covey volume restore --node {to} {name}"
                )

    # --- the change ---

    def take(self, chosen: Volume, bindings: Sequence[Binding]) -> None:
        """Make bindings mean a volume of the node, and with them those of the volume whose place it takes."""
        draft, place = self._draft, records.at_place(self._draft, self._node.id, chosen.name)
        sources = [self._volume(id) for id in dict.fromkeys(each.volume_id for each in bindings)]
        lost = {each.id for each in (*sources, place) if each and is_out_of_reach(draft, each)}
        taken = {each.id for each in bindings}
        replaced = {
            each.id
            for each in sources
            if _is_at_hand(draft, each) and taken.issuperset(e.id for e in self._bindings(each))
        }
        if place is not None and place.id != chosen.id:
            own = self._bindings(place)
            bindings = [*bindings, *own]
            for each in own:  # a node has one volume of a name, and no binding names an old one
                records.unbind(draft, each)
            self._give_up(replace(place, fault=VolumeFault.REPLACED), stays=True)
        elif same := next((each for each in sources if self._is_same(each, chosen)), None):
            chosen = self._rehome(same, chosen)
        if chosen.state is not NEW:
            chosen = self._succeeding(chosen, [*sources, *filter(None, [place])], replaced)
            chosen = records.use(draft, replace(chosen, meta=self._volume(chosen.id).meta), self._node)
        coming = [each for each in bindings if each.volume_id != chosen.id]
        for each in coming:
            self._changed.add(each.volume_id)
            bound = draft.get(Binding, records.bind(draft, each.owner, chosen).id) or each
            # The recovery of a second loss does not bring back what an earlier empty start has left.
            is_missed = each.volume_id in lost and each.replaced_id not in (chosen.id, chosen.origin)
            draft.put(
                replace(
                    bound,
                    replaced_id=each.replaced_id if is_missed else "",
                    users=each.users,
                    addresses=each.addresses,
                )
            )
        if coming:
            note_rewound(draft, chosen)
        if not self._bindings(chosen) or _is_choice_awaited(draft, chosen):
            records.bind(draft, CLUSTER, chosen)
        left = {each.id for each in sources}
        for other in draft.find(Volume, BY_VOLUME, chosen.name):
            if (other.id in left or self._is_rival(other, chosen)) and not self._bindings(other):
                self._give_up(other, is_discarded=other.id in replaced)

    def _succeeding(self, chosen: Volume, formers: Sequence[Volume], replaced: Collection[str]) -> Volume:
        """Return the chosen volume with the history of those whose bindings it gets."""
        files = chosen.files
        # A directory with another id keeps that generation. One with none may have been marked unreported, with its own.
        if files is not None and chosen.origin and not chosen.is_marked:
            chosen = replace(chosen, generation=max(chosen.generation, files.generation))
        left = {e.id: e for e in formers if e.id != chosen.id and (e.is_written or e.forks)}
        for former in left.values() or ([Volume()] if files else []):
            how = Fork(parent=files, parent_ns=chosen.left_ns, discards=former.id in replaced)
            chosen = records.forked(chosen, former, how)
        return chosen

    def _is_rival(self, other: Volume, chosen: Volume) -> bool:
        """Tell whether a choice turns down a volume in doubt. One with the id of another replica's is for that one."""
        is_of_others = other.origin != chosen.id and self._draft.find(Binding, BY_BOUND, other.origin)
        return other.state is IN_DOUBT and not is_of_others

    def _is_same(self, bound: Volume, chosen: Volume) -> bool:
        """Tell whether a directory has all that is known of a volume that is lost or in doubt."""
        is_as_new = chosen.generation >= bound.generation and chosen.stamp >= bound.stamp
        is_unsure = bound.state is IN_DOUBT or is_out_of_reach(self._draft, bound)
        is_copy = chosen.origin == bound.id and not (self._bindings(chosen) or chosen.retirement)
        return is_copy and is_as_new and is_unsure and bound.operation is None

    def _rehome(self, bound: Volume, chosen: Volume) -> Volume:
        """Return a volume with the directory of `chosen`, which has its id, or the one that it has got since."""
        draft = self._draft
        self._changed.add(bound.id)
        if is_restored := chosen.generation > bound.generation:
            note_rewound(draft, bound)
            bound = spares.note_new_files(draft, bound)
        if standby_node(bound) == self._node.id:
            spares.set_aside(draft, bound)
            bound = place_standby(draft, bound, "")
        records.remove(draft, chosen)
        if (home := draft.get(Node, bound.home)) is not None:
            left = records.leave(
                draft, bound, home.id, records.PINNED, self._now_ns, left_ns=down_at_ns(home)
            )
            self.left.append(left)
        moved = replace(bound, generation=chosen.generation, stamp=chosen.stamp, is_written=True)
        moved = records.forked(moved, bound, Fork(parent=chosen.files)) if is_restored else moved
        return replace(moved, files=None, is_marked=False, origin=chosen.id, created_ns=chosen.created_ns)

    def _give_up(self, volume: Volume, *, stays: bool = False, is_discarded: bool = False) -> None:
        """Make an unbound volume old. With `stays`, its directory is the chosen one's now."""
        draft, is_lost = self._draft, is_out_of_reach(self._draft, volume)
        if volume.operation is not None:
            if not is_lost or volume.operation.kind is OperationKind.MOVE:
                check_not_busy(draft, volume)
            volume = records.cancel(draft, volume)
        if is_lost:
            spares.end_standby(draft, volume)
        else:
            check_stoppable(draft, volume)
            spares.set_aside(draft, volume)
        # Files that a person turns down may have begun empty or old, so the present moment says nothing of them.
        left_ns = 0 if volume.fault else down_at_ns(draft.get(Node, volume.home))
        retirement = None if stays else Retirement() if is_discarded else records.PINNED
        old = records.supersede(draft, volume, retirement, left_ns=left_ns)
        if old.retirement is not None:
            self.left.append(old)
