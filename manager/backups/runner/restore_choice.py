"""Chooses what a `covey restore` takes, from what the user has named, and words its plan. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from hashlib import sha256
from typing import NamedTuple

from covey.backups.selection import ChosenBackup, choose_backups, is_meant
from covey.derived.known_copies import BACKUP_KINDS, CopyKind, KnownCopies, KnownCopy
from covey.derived.lost_data import backups_of, is_member
from covey.errors import FailedPrecondition, InvalidArgument, NotFound, Refused
from covey.model.backups import SeriesEntry, slot_name, source_text
from covey.model.names import listed, node_name
from covey.model.objects import Service
from covey.model.service_restores import BACKUP, ListedCopy, ServiceRestorePlan
from covey.model.standbys import StandbyStatus
from covey.model.volume_moves import PlannedMove
from covey.wording.known_copies import moment_text
from covey.wording.ways_back import copy_name
from manager.backups.known_series import live_series, without_earlier_series
from manager.backups.other_service import for_another_service, password_warnings
from manager.backups.restore_plan import services_to_stop
from manager.backups.restore_target import is_in_doubt
from manager.backups.restore_warnings import left_out_warnings
from manager.control.recovery_choice import backup_copies, beats
from manager.data_check.check import check_change
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.view import View
from manager.volumes.restores import is_restoring

from .left_behind import LeftBehind, eviction_risks, left_volumes, running_on
from .refusals import checked_backups
from .service_restore_plan import CopyFiles, Part, PartPlanner, SwitchPart, Wishes, WritePart
from .slot_copies import (
    SlotData,
    backup_name,
    best_backups,
    best_copy,
    copies_named,
    copies_of,
    find_slots,
    is_lost,
    is_renewed,
    listed_copies,
    only_slot,
    series_of,
    slot_data,
)

_EARLIER_FILES = (
    "Later files may still be in such a volume (`covey volume ls`), or in the trash (`covey trash ls`)"
)


class RestoreQuery(NamedTuple):
    """The arguments of the command, and its time."""

    name: str
    copies: Sequence[str]
    node: str = ""
    command: str = ""
    into: str = ""
    now_ns: int = 0


class RestoreChoice:
    """One choice, for one state of the cluster. After `select`, it has a `refusal`, or is ready to `plan`.

    `equal_at` has the times that the disks of the `standbys` have, by name. `found` are the series that the destination
    lists, unless it is `unreadable`. The service whose backups go `into` another one need not exist.
    """

    def __init__(
        self,
        view: View,
        query: RestoreQuery,
        equal_at: Mapping[str, int] | None = None,
        found: Sequence[SeriesEntry] = (),
        unreadable: str = "",
        standbys: Sequence[StandbyStatus] = (),
    ) -> None:
        self._view, self._query, self._found, self._unreadable = view, query, found, unreadable
        self._equal_at, self._slots = equal_at or {}, [] if query.into else find_slots(view, query.name)
        self._known = KnownCopies(view, standbys, query.now_ns)
        self._slot: SlotData | None = None
        self._copies, self._backups = list[KnownCopy](), list[ChosenBackup]()
        self._is_listed = not query.copies
        self.unkept = dict[str, str]()  # by volume: why its files cannot be set aside
        self.refusal, self.parts, self.warnings = "", list[Part](), list[str]()

    # --- what has to be asked first ---

    def _named(self, slot: SlotData) -> list[list[KnownCopy]]:
        return [copies_named(self._view, self._known, slot, text) for text in self._query.copies]

    @property
    def needs_backups(self) -> bool:
        """Whether the destination has to be read."""
        return not (self._query.copies and any(all(self._named(each)) for each in self._slots))

    def candidates(self) -> list[KnownCopy]:
        """List the copies on nodes that it may take or list."""
        if not self.needs_backups:
            return [copy for slot in self._slots for some in self._named(slot) for copy in some]
        slots = () if self._query.copies else self._slots
        return [copy for e in slots for name in e.volumes for copy in copies_of(self._known, e, name)]

    def standbys(self) -> list[KnownCopy]:
        """List the standbys that it may take or list, and those of lost volumes, which may be better than its copy."""
        rivals = (copy for e in self._slots for name in e.lacks for copy in copies_of(self._known, e, name))
        return [each for each in (*self.candidates(), *rivals) if each.kind == CopyKind.STANDBY]

    def switches(self, standbys: Sequence[KnownCopy]) -> list[PlannedMove]:
        """Return what has to be read of some standbys. Those of one slot are read together."""
        nodes = {each.owner_id: each.node_id for each in standbys}
        first = (next((e for e in slot.bound if e.id in nodes), None) for slot in self._slots)
        return [PlannedMove("", each.home, nodes[each.id], (each.name,)) for each in first if each]

    def wanted_series(self, all_series: Sequence[SeriesEntry]) -> list[SeriesEntry]:
        """Select the series whose backups it needs."""
        own = {each.name for slot in self._slots for each in series_of(self._view, slot, all_series)}
        own |= {text.partition(":")[0] for text in self._query.copies}
        return [each for each in all_series if each.name in own or is_meant(each, self._query.name)]

    # --- the choice ---

    def select(self) -> None:
        """Choose the copies."""
        query, slots = self._query, self._slots
        if query.into:
            self._select_for_another()
        elif not query.copies:
            self._slot = slot = only_slot(slots, [each for each in slots if not each.has_data])
            self.refusal = self._select_best(slot) or self._removed_later(slot)
        elif not self.needs_backups:
            self._slot = slot = only_slot(slots, [each for each in slots if all(self._named(each))])
            self._copies = [copy for some in self._named(slot) for copy in some]
            self.refusal = self._obstacle()
        elif list(query.copies) == [BACKUP]:
            self._slot = slot = only_slot(slots, [each for each in slots if not each.has_data])
            self.refusal = self._select_backups(slot, list(slot.volumes))
        else:
            self._slot = slots[0] if len(slots) == 1 else None
            self.refusal = self._select_named_backups(self._found)
        self._is_listed |= bool(self.refusal)

    def _select_best(self, slot: SlotData) -> str:
        shown, is_unloaded = slot.target.shown, slot.place in slot.service.unloaded
        if slot.has_data:
            rows = listed_copies(self._view, self._known, slot, series_of(self._view, slot, self._found), 0)
            if not (rows or self._unreadable):
                return f"{shown} has its data, and no other copy of that is known"
            return f"{shown} has its data; to replace that, name a copy: covey restore {self._query.name} --from COPY"
        away = (e for e in slot.bound if e.operation and e.operation.to_node_id != e.home and is_restoring(e))
        if back := next((each for each in away if not is_lost(self._view, each)), None):
            node = self._known.node_names.typed(back.home)
            return (
                f"node {node} is back with the files that {shown} had; to go on with those, add --from {node}"
            )
        best = dict.fromkeys(slot.lacks) if is_unloaded else self._best_copies(slot)
        self._copies = [each for each in best.values() if each and each.kind not in BACKUP_KINDS]
        rest = [name for name, each in best.items() if each not in self._copies]
        if found := next((each for each in self._copies if each.kind == CopyKind.CURRENT), None):
            return (
                f"node {found.place} has data in volume {found.volume}; to choose a copy, name it with --from"
            )
        if obstacle := self._obstacle():
            return f"no older copy is taken unless you name it, and {obstacle}"
        if self._copies and not rest:
            return ""
        if is_member(slot.target.spec):
            return (
                f"{shown} is a member of clustered software, which an old backup may harm; if no other replica has "
                f"its data: covey restore {shown} --from backup"
            )
        refusal, lost = self._select_backups(slot, rest), [e for e in slot.bound if e.name in rest]
        is_unsaved = not (any(best[name] for name in rest) or backups_of(self._view, lost).series)
        if refusal and self._copies and is_unsaved:
            self.warnings.append(f"volume {listed(rest)} has no copy, so {shown} goes on waiting for that")
            return ""
        return refusal

    def _left_behind(self) -> LeftBehind:
        """Compare the choice with all else. The receiver of backups may have only some volumes of the named slot."""
        names = {each.volume for each in self._copies}
        slot = next(e for e in (self.receiver, *self._slots) if names.issubset(e.volumes))
        backups = () if self._query.into else self._backups  # they are no copies of this slot's data
        return LeftBehind(self._view, self._known, slot, self._copies, backups)

    def _removed_later(self, slot: SlotData) -> str:
        """Refuse to pass over the last files of a removed volume. Only the user knows whether they are good."""
        left = self._left_behind()
        if not (removed := left.removed_later()):
            return ""
        older = f"covey restore {slot.target.shown} --from {BACKUP}"
        return (
            f"{left.removed_text(removed)}\nTo go on with the older copy all the same: "
            f"{left.command(self._copies) if self._copies else older}"
        )

    def _best_copies(self, slot: SlotData) -> dict[str, KnownCopy | None]:
        """Return the best copy of each volume that a slot lacks. A recovered cluster may not know its last backups."""
        best = {name: best_copy(self._known, slot, name) for name in slot.lacks}
        volumes = [each for each in slot.bound if each.name in best]
        with suppress(Refused):  # if the backups are needed, `_select_backups` says why they are refused
            chosen = best_backups(self._view, slot, series_of(self._view, slot, self._found), slot.lacks)
            for volume, backup in backup_copies(self._known, volumes, chosen):
                if (other := best[volume.name]) is None or beats(backup, other):
                    best[volume.name] = backup
        for volume in filter(is_in_doubt, volumes):  # nor how far a standby has got that cannot be read
            unread = (e for e in self._known.beside(volume) if e.kind == CopyKind.STANDBY and e.obstacle)
            best[volume.name] = next((e for e in unread if not e.is_removed), best[volume.name])
        return best

    def _obstacle(self) -> str:
        away = next((each for each in self._copies if each.obstacle and not _is_ready_standby(each)), None)
        if away is None:
            return ""
        return f"{copy_name(away)} cannot be reached: {away.obstacle}; wait for that, or name another with --from"

    def _select_backups(self, slot: SlotData, names: Sequence[str]) -> str:
        if self._unreadable:
            return f"the backups cannot be read: {self._unreadable}"
        series = series_of(self._view, slot, self._found)
        try:
            self._backups = best_backups(self._view, slot, series, names)
        except Refused as refusal:  # the list helps to name one
            return str(refusal)
        if self._backups:
            return ""
        if any(is_renewed(slot, each) for each in series):
            return (
                f"the backups of {slot.target.shown} are of its earlier anonymous volumes; to restore one, name it: "
                f"covey restore {self._query.name} --from COPY. {_EARLIER_FILES}"
            )
        if self._found or any(copies_of(self._known, slot, name) for name in slot.volumes):
            return f"{slot.target.shown} has no backup to go on from; name another copy with --from"
        return f"no copy of the data of {slot.target.shown} is known; `covey backup ls` and `covey trash ls` list all"

    def _select_named_backups(self, found: Sequence[SeriesEntry]) -> str:
        names = {text: backup_name(found, text) for text in self._query.copies}
        if unknown := next((text for text, name in names.items() if not name), None):
            if any(any(self._named(each)) for each in self._slots):
                return "--from names copies of different kinds, or one that there is not; restore one kind at a time"
            why = f", and its backups cannot be read: {self._unreadable}" if self._unreadable else ""
            return f"{self._query.name} has no copy {unknown!r}{why}; name one of the list, or see `covey backup ls`"
        self._backups = choose_backups(found, list(names.values()))
        return ""

    def _select_for_another(self) -> None:
        """Another service gets only backups: any other copy would be taken from the original."""
        query, found = self._query, self._found
        if self._unreadable or not found:
            raise NotFound(
                self._unreadable or f"there are no backups of {query.name!r}; `covey backup ls` lists all"
            )
        if list(query.copies) in ([], [BACKUP]):
            usable = for_another_service(
                without_earlier_series(self._view, found, [query.name]), [query.name]
            )
            self._backups = choose_backups(usable, [query.name])
        elif self._select_named_backups(found):
            raise InvalidArgument(
                f"--into takes only backups, and {query.name} has no backup {listed(list(query.copies))}; "
                f"`covey backup ls {query.name}` lists them"
            )

    # --- the plan ---

    def plan(self, id: str, accepts_risk: bool, risk_code: str) -> None:
        """Make the parts, or raise why that is refused."""
        query, slot = self._query, self._slot
        self._backups.sort(key=lambda each: each.series.source.volume)  # a dump has none, and stays first
        if query.command and not self._backups:
            raise InvalidArgument("--command loads a dump, and this copy is none; leave it out")
        planner = PartPlanner(
            self._view, id, Wishes(bool(query.copies), query.node, query.command, query.into)
        )
        standbys = [each for each in self._copies if each.kind == CopyKind.STANDBY]
        others = [each for each in self._copies if each not in standbys]
        if slot is not None and standbys:
            planner.switch(slot, standbys, self._equal_at)
        if slot is not None and others:
            planner.take_files(slot, others)
        accepted = check_change(planner.draft, accepted=accepts_risk, code=risk_code) if planner.parts else []
        if self._backups:
            accepted += checked_backups(self._view, self._found, self._backups, accepts_risk, risk_code)
            self._plan_backups(planner)
        if planner.parts and (receiver := self._slot) is not None:
            risks = eviction_risks(self._view, left_volumes(self._view, receiver, planner.parts[0].node.id))
            accepted += check_change(Draft(self._view), accepted=accepts_risk, code=risk_code, others=risks)
        self.parts, self.warnings = planner.parts, [*self.warnings, *accepted, *planner.warnings]
        self.warnings += self._left_behind().warnings()

    def _plan_backups(self, planner: PartPlanner) -> None:
        view, query, chosen = self._view, self._query, self._backups
        plan, source = planner.restore_backups(chosen), chosen[0].series.source
        service = view.get(Service, plan.service_id)
        assert service is not None, "the planner refuses a service that is gone"
        self._slot = slot = slot_data(view, service, plan.place)
        own = {each.id for one in self._slots for each in one.bound}
        is_meant_one = any(
            e.service.id == service.id and (e.place == slot.place or e.service.name == query.name)
            for e in self._slots
        )
        if not (query.into or is_meant_one or any(each.former_id in own for each in plan.volumes)):
            raise InvalidArgument(
                f"{chosen[0].series.name} is a backup of {slot_name(source)}; to give it to {query.name}: covey restore "
                f"{slot_name(source)} --into {query.name} --from {query.copies[0] if query.copies else BACKUP}"
            )
        if query.into and slot.has_data and not query.copies:
            raise FailedPrecondition(f"{slot.target.shown} has data; to replace that, add --from backup")
        if query.copies and not plan.dump:
            others = [each for each in self._found if slot_name(each.source) == slot_name(source)]
            live, into = (
                {each.id for each in live_series(view)},
                f"--into {query.into} " if query.into else "",
            )
            planner.warnings += left_out_warnings(others, live, chosen, into)
        earlier = (each.series.source.volume for each in chosen if is_renewed(slot, each.series))
        if any(e.kind not in BACKUP_KINDS for name in earlier for e in self._known.of_volume(name)):
            planner.warnings.append(f"this backup is of an earlier anonymous volume. {_EARLIER_FILES}")
        planner.warnings += password_warnings(view, plan)

    @property
    def receiver(self) -> SlotData:
        """The slot that gets the data."""
        assert self._slot is not None, "it is planned"
        return self._slot

    def shown(self, id: str, now_ns: int) -> ServiceRestorePlan:
        """Return the answer for the command."""
        view, slot, warnings = (
            self._view,
            self._slot,
            tuple(dict.fromkeys((*self.warnings, *self.unkept.values()))),
        )
        rows = tuple[ListedCopy, ...]()
        if slot is not None and self._is_listed and not self._query.into:
            rows = tuple(listed_copies(view, self._known, slot, series_of(view, slot, self._found), now_ns))
            if self._unreadable and self._unreadable not in self.refusal:
                warnings += (f"the backups cannot be read: {self._unreadable}",)
        if slot is None or self.refusal:
            is_list = slot is not None and slot.has_data and not (self._query.copies or self._query.into)
            return ServiceRestorePlan(
                id, copies=rows, refusal=self.refusal, warnings=warnings, is_list=is_list
            )
        written = (each.plan for each in self.parts if isinstance(each, WritePart))
        left = left_volumes(view, slot, self.parts[0].node.id)
        users = {each.name for plan in written for each in services_to_stop(view, plan)}
        stop = sorted(users | running_on(view, left))
        steps = [f"stop {listed(stop)}"] if stop else []
        steps += (step for part in self.parts for step in self._steps(part, now_ns))
        steps += self._left_behind().steps(self._equal_at)
        names = {e.name for part in self.parts if isinstance(part, WritePart) for e in part.plan.volumes}
        had = (e.name for e in slot.bound if e.is_written and (e in left or e.name in names))
        if kept := [name for name in had if name not in (*slot.lacks, *self.unkept)]:
            steps.append(
                f"keep the present files of volume {listed(kept)} in the trash, where they expire, and print the "
                "command that brings them back"
            )
        steps.append(f"start {listed(sorted({*stop, slot.service.name}))}")
        taken = [*(each.id for each in self._copies), *(each.backup.id for each in self._backups)]
        digest = sha256(repr((slot.target.shown, taken, stop, len(warnings))).encode()).hexdigest()[:16]
        return ServiceRestorePlan(
            id, slot.service.id, slot.target.shown, rows, "", tuple(steps), warnings, digest
        )

    def _steps(self, part: Part, now_ns: int) -> Iterator[str]:
        node = node_name(part.node)
        if isinstance(part, SwitchPart):
            moment = moment_text(KnownCopy(at_ns=part.move.equal_at_ns), now_ns)
            yield f"switch volume {listed(part.move.volumes)} to the standby on node {node}, of {moment}"
        else:
            yield from (self._files_step(each, node, now_ns) for each in part.files)
        if isinstance(part, WritePart):
            names = {each.chosen.series.name: each.name for each in part.plan.volumes if each.chosen}
            for series, backup in part.plan.chosen:
                name, what = names.get(series.name, ""), source_text(series.source)
                what += f" to volume {name}" if name != series.source.volume else ""
                moment = moment_text(KnownCopy(at_ns=backup.at_ns), now_ns)
                yield f"restore {what} on node {node}, from backup {backup.id} of {moment}"

    def _files_step(self, files: CopyFiles, node: str, now_ns: int) -> str:
        source, entry = name_of_node(self._view, files.node_id), files.entry
        found = (e for e in self._known.of_volume(files.name) if e.node_id == files.node_id)
        copy = next((e for e in found if (e.id == entry.id if entry else e in self._copies)), KnownCopy())
        origin = f"{entry.entry_id} in the trash of node {source}" if entry else f"the copy on node {source}"
        moment = f" of {moment_text(copy, now_ns)}" if copy.at_ns else ""
        return f"restore volume {files.name} on node {node}, from {origin}{moment and ','}{moment}"


def _is_ready_standby(copy: KnownCopy) -> bool:
    """A standby with discarded files has an obstacle only for a recovery."""
    return copy.kind == CopyKind.STANDBY and copy.is_removed
