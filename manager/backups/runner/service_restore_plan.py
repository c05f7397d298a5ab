"""Makes the parts of `covey restore` from the copies that were chosen, or refuses. Pure.

| copy | part |
|---|---|
| a standby | `SwitchPart`: the slot goes to its node |
| a directory or an entry of the trash, for a volume that stays at its home | `WritePart`, with `files` |
| the same, if the volume gets another home | `UsePart`: the slot goes to that node. Nothing is replaced |
| backups | `WritePart`, with `backups` |

Files are sent to another node only if the slot cannot go to them. There are several parts only if the best copies of
lost volumes are of different kinds. All end on one node.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey.backups.selection import ChosenBackup
from covey.derived.known_copies import CopyKind, KnownCopy, is_up
from covey.errors import FailedPrecondition, Refused
from covey.model.assignments import ReportedVolume
from covey.model.names import listed, node_name
from covey.model.objects import Node, Service, SpareCopy, Volume, VolumeMark, location_id
from covey.model.services.slot_key import is_global_place, slot_number
from covey.model.states import AdviceKind, VolumeState
from covey.model.volume_moves import PlannedMove
from covey.model.volume_states import has_directory
from manager.backups.restore_plan import RestoredVolume, RestorePlan, check_node, plan_restore
from manager.backups.restore_progress import foresee_restore
from manager.backups.restore_target import is_bound
from manager.backups.sources import has_data
from manager.control.volumes.choices import InTrash, use_files
from manager.control.volumes.moves import foresee_move
from manager.control.volumes.switch_plan import plan_switches
from manager.store.draft import Draft
from manager.store.lookup import find_node, name_of_node
from manager.store.view import BY_NODE, BY_VOLUME, View
from manager.volumes.records import at_place
from manager.volumes.restores import accept_restores
from manager.volumes.upgrade import require_upgraded_node

from .slot_copies import SlotData, entry_of, is_lost, slot_data


class CopyFiles(NamedTuple):
    """The files of a volume on the node `node_id`: its directory there, or an `entry` of its trash.

    `mark` says where they are in the volume's history.
    """

    name: str
    node_id: str
    entry: SpareCopy | None = None
    mark: VolumeMark | None = None


class SwitchPart(NamedTuple):
    """A switch to standbys as they are."""

    node: Node
    move: PlannedMove


class UsePart(NamedTuple):
    """The slot gets these `files` on a node. Unless they are to be `alone`, its other volumes follow."""

    node: Node
    files: Sequence[CopyFiles]
    alone: bool


class WritePart(NamedTuple):
    """The volumes of a `plan` get its backups, or else these `files`."""

    node: Node
    plan: RestorePlan
    files: Sequence[CopyFiles] = ()


Part = SwitchPart | UsePart | WritePart


class Wishes(NamedTuple):
    """What the user has said. Only copies that are `named` may take the place of data that the slot has."""

    named: bool
    node: str = ""
    command: str = ""
    into: str = ""


class PartPlanner:
    """Plans one part after the other. `draft` has what they will change, and is never committed."""

    def __init__(self, view: View, id: str, wishes: Wishes) -> None:
        self._view, self._id, self._wishes = view, id, wishes
        self.draft, self.parts, self.warnings = Draft(view), list[Part](), list[str]()

    def _node(self) -> Node | None:
        if self.parts:
            return self.parts[0].node
        return find_node(self._view, self._wishes.node) if self._wishes.node else None

    def switch(self, slot: SlotData, copies: Sequence[KnownCopy], equal_at: Mapping[str, int]) -> None:
        """Add the switch to some standbys. `equal_at` is what their disks say."""
        names, source = {each.volume for each in copies}, slot.volumes[copies[0].volume]
        if source is None:
            raise FailedPrecondition(
                f"{slot.target.shown} has never had volume {copies[0].volume}; start it first"
            )
        accept_restores(self.draft, slot.service, slot_number(slot.place), 0)
        without = () if self._wishes.named else set(slot.lacks) - names
        found = plan_switches(self.draft, source.home, equal_at, without, is_chosen=self._wishes.named)
        switch = next((each for each in found if source.name in each.move.volumes), None)
        if switch is None or not names.issubset(switch.move.volumes):
            raise FailedPrecondition(
                f"the standby of volume {listed(sorted(names))} may have a part of an unfinished restore, or is on "
                "several nodes; name another copy"
            )
        if switch.skipped:
            raise FailedPrecondition(switch.skipped)
        node, move = find_node(self._view, switch.move.to_node_id), replace(switch.move, id=self._id)
        if (self._node() or node).id != node.id:
            raise FailedPrecondition(f"the standby is on node {node_name(node)}; leave out --node")
        foresee_move(self.draft, move)
        self.parts.append(SwitchPart(node, move))
        self.warnings += switch.warnings

    def take_files(self, slot: SlotData, copies: Sequence[KnownCopy]) -> None:
        """Add the parts for directories and entries of the trash."""
        files = _with_companions(self._view, slot, copies, named=self._wishes.named)
        service = self.draft.get(Service, slot.service.id) or slot.service
        slot = slot_data(self.draft, service, slot.place)
        spoilt = {each.name for each in files}.intersection(slot.lacks)
        homes = [
            e.home for e in slot.bound if e.is_written and not (is_lost(self.draft, e) or e.name in spoilt)
        ]
        home_id = slot.place if is_global_place(slot.place) else next(iter(homes), "")
        node, home = self._node(), self._view.get(Node, home_id)
        if node is not None and home is not None and node.id != home.id:
            raise _stays(slot, home)
        source = find_node(self._view, files[0].node_id)
        if (
            home is not None
            and source.id != home.id
            and not (node or slot.lacks or is_global_place(slot.place))
        ):
            try:
                self._use(slot, source, files)
            except Refused:
                node = home  # it cannot go to these files, so they come to it
            else:
                return
        node = node or home or source
        written = [each for each in files if _is_in_place(slot, each, node)]
        if others := [each for each in files if each not in written]:
            self._use(slot, node, others)
        if written:
            self._write(slot, node, written)

    def _use(self, slot: SlotData, node: Node, files: Sequence[CopyFiles]) -> None:
        part = UsePart(node, files, alone=not self._wishes.named or node.id != files[0].node_id)
        try:
            use_copies(Draft(self.draft), slot, part, _foreseen(part), 0)
        except InTrash as refusal:  # the other volumes of the slot come from that node's trash
            entries = [self._view.get(SpareCopy, location_id(node.id, id)) for id in refusal.entries.values()]
            if None in entries:
                raise FailedPrecondition(
                    f"node {node_name(node)} has yet to put volume {listed(sorted(refusal.entries))} into its trash; "
                    "remove the containers that have it, and try again"
                ) from None
            part = part._replace(
                files=[*files, *(CopyFiles(e.name, node.id, e, e.mark) for e in entries if e)]
            )
        warnings = [text for each in part.files for text in self._overwritten(slot, each, node)]
        use_copies(self.draft, slot, part, _foreseen(part), 0)
        self.parts.append(part)
        self.warnings += warnings

    def _write(self, slot: SlotData, node: Node, files: Sequence[CopyFiles]) -> None:
        names, awaiting = {e.name: e.mark for e in files}, {e.name for e in slot.bound if e.awaits_dump}
        volumes = [
            RestoredVolume(e.name, None, None, former_id=e.id, parent=names[e.name])
            for e in slot.bound
            if e.name in names
        ]
        plan = RestorePlan(node, slot.service.id, slot.place, volumes, None, self._id, stops=True)
        plan = plan._replace(
            service=slot.service.name, ends_load=not awaiting or not awaiting.isdisjoint(names)
        )
        check_node(self.draft, plan, force=True)
        self.warnings += (text for each in files for text in self._overwritten(slot, each, node))
        if others := sorted(
            e.name for e in slot.bound if e.is_written and e.name not in (*names, *slot.lacks)
        ):
            self.warnings.append(
                f"this does not restore volume {listed(others)}, so the data may be of different times; to add a copy "
                "of that, repeat --from"
            )
        foresee_restore(self.draft, plan)
        self.parts.append(WritePart(node, plan, files))

    def _overwritten(self, slot: SlotData, files: CopyFiles, node: Node) -> list[str]:
        """Refuse to unpack or send files over the directory of other tasks, and warn of any that is not the slot's."""
        ids, found = {files.node_id} if files.entry else set[str](), list[str]()
        for node_id in sorted(ids | ({node.id} - {files.node_id})):
            require_upgraded_node(self._view, node_id, "a restore")
            found += _other_files(self._view, slot, node_id, files.name)
        return found

    def restore_backups(self, chosen: Sequence[ChosenBackup]) -> RestorePlan:
        """Add the part for some backups, and return its plan."""
        node, wishes = self._node(), self._wishes
        plan = plan_restore(
            self.draft,
            chosen,
            node.id if node else "",
            wishes.command,
            force=True,
            into=wishes.into,
            stops=True,
        )
        if (service := self._view.get(Service, plan.service_id)) is None:
            raise FailedPrecondition(
                f"these are backups of {plan.service}, which is gone; add --into SERVICE"
            )
        require_upgraded_node(self._view, plan.node.id, "a restore")
        slot = slot_data(self.draft, service, plan.place)
        if home := next(
            (each for each in slot.target.nodes_in_use(self.draft) if each.id != plan.node.id), None
        ):
            raise _stays(slot, home)
        intact = [e.name for e in slot.bound if e.is_written and e.name not in slot.lacks]
        if not (wishes.named or wishes.into) and (
            both := [each.name for each in plan.volumes if each.name in intact]
        ):
            raise FailedPrecondition(
                f"the dump also stands for volume {listed(both)}, which has newer files; name a copy with --from"
            )
        for each in plan.volumes:
            self.warnings += _other_files(self._view, slot, plan.node.id, each.name)
        self.warnings += plan.warnings
        self.parts.append(WritePart(plan.node, plan._replace(id=self._id)))
        return plan


def _stays(slot: SlotData, home: Node) -> FailedPrecondition:
    return FailedPrecondition(
        f"{slot.target.shown} has its data on node {node_name(home)}; leave out --node, and move it afterwards: "
        "covey volume move VOLUME --to NODE"
    )


def _other_files(view: View, slot: SlotData, node_id: str, name: str) -> list[str]:
    """Warn if a node's directory of a name has data that is not the slot's. Refuse if it is that of other tasks."""
    own, node = {each.id for each in slot.bound}, name_of_node(view, node_id)
    there = [e for e in view.find(Volume, BY_VOLUME, name) if e.home == node_id and e.id not in own]
    if not is_global_place(slot.place) and own and any(is_bound(view, each) for each in there):
        raise FailedPrecondition(f"volume {name} on node {node} belongs to other tasks; move it away first")
    if any(has_data(each) and each.retirement is None for each in there):
        return [f"node {node} has other files in volume {name}; they go to its trash, where they expire"]
    return []


def _is_in_place(slot: SlotData, files: CopyFiles, node: Node) -> bool:
    volume = slot.volumes.get(files.name)
    return volume is not None and volume.home == node.id and bool(files.entry or files.node_id != node.id)


def _with_companions(
    view: View, slot: SlotData, copies: Sequence[KnownCopy], *, named: bool
) -> list[CopyFiles]:
    """Return the files of some copies. A named entry brings those that its trash got of the other volumes with it."""
    found = dict[str, CopyFiles]()
    for each in copies:
        if (
            found.setdefault(
                each.volume, files := CopyFiles(each.volume, each.node_id, entry_of(view, each), each.mark)
            )
            != files
        ):
            raise FailedPrecondition(f"--from names several copies of volume {each.volume}; name one")
    for advice in (
        e.advice for e in copies if named and e.advice and e.advice.kind is AdviceKind.RESTORE_TRASH
    ):
        for entry in view.find(SpareCopy, BY_NODE, advice.node_id):
            if entry.entry_id in advice.source.split() and entry.name in slot.volumes:
                found.setdefault(entry.name, CopyFiles(entry.name, entry.node_id, entry, entry.mark))
    return list(found.values())


def _foreseen(part: UsePart) -> list[ReportedVolume]:
    """Return stand-ins for the directories that a part will make."""
    made = (each for each in part.files if each.entry or each.node_id != part.node.id)
    return [ReportedVolume(e.name, mark=VolumeMark(e.entry.volume_id if e.entry else "")) for e in made]


def use_copies(
    draft: Draft,
    slot: SlotData,
    part: UsePart,
    directories: Sequence[ReportedVolume],
    now_ns: int,
    known_version: int = 0,
) -> None:
    """Give a slot the directories of a part. The other arguments are as for `use_files`."""
    accept_restores(draft, slot.service, slot_number(slot.place), now_ns)
    for each in part.files:
        own = draft.get(Volume, (slot.volumes.get(each.name) or Volume()).id)
        there = at_place(draft, part.node.id, each.name)
        if there is None or there.state is not VolumeState.READY or not is_bound(draft, there):
            is_away = own is not None and own.home != part.node.id and is_bound(draft, own)
            use_files(
                draft,
                each.name,
                part.node.id,
                now_ns,
                from_node_id=own.home if own and is_away else "",
                directories=directories,
                known_version=known_version,
                alone=part.alone,
            )


def is_on_its_way(view: View, copy: KnownCopy) -> bool:
    """Tell whether the node of a copy is up, and about to put it into its trash."""
    if copy.kind == CopyKind.OLD and (volume := view.get(Volume, copy.id)) is not None:
        return volume.retirement is not None and has_directory(volume) and is_up(view, volume.home)
    return bool(copy.obstacle) and copy.is_at_hand and copy.kind == CopyKind.TRASH
