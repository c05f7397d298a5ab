"""Plans `covey node recover`: for each slot that had data on a lost node, a switch to its standby, a restore, or what
people have to do instead. `covey service recover` has the same plan, for fewer slots.

Nothing about a run is stored. The plan follows from the node's volumes and the bindings that name them, so a
second run finds what the first has left.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey.backups.selection import ChosenBackup, choose_backups
from covey.derived.bindings import slots_of
from covey.derived.copy_advice import survivors
from covey.derived.known_copies import BACKUP_KINDS, KnownCopies, KnownCopy, is_out_of_reach, is_up
from covey.derived.lost_data import backups_of, folder_dump, is_member, volumes_of_slot, writing_slots
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep, RecoverySwitch
from covey.errors import InvalidArgument, Refused
from covey.model.backup_schedules import with_schedule
from covey.model.backups import SeriesEntry, is_later, moment_text, slot_name, time_text
from covey.model.data_waits import awaits_data
from covey.model.names import listed
from covey.model.objects import Advice, BackupSeries, Node, Service, Task, Volume
from covey.model.states import AdviceKind, NodeRole, VolumeFault
from covey.model.volume_history import VolumeHistory
from covey.model.volumes import is_folder
from covey.wording.advice import advice_command
from covey.wording.ways_back import (
    REPLACE_MEMBER,
    folder_dump_text,
    gone_back_words,
    load_command,
    shard_text,
    ways_among,
)
from manager.backups.restore_plan import NodeHasData, RestorePlan, plan_restore
from manager.backups.restore_progress import foresee_restore
from manager.backups.restore_target import NoEmptyNode, is_in_doubt, own_target
from manager.backups.sources import has_data, mounts_on
from manager.orchestrator.dependency_graph import dependencies_first
from manager.store.draft import Draft
from manager.store.lookup import get_cluster, name_of_service
from manager.store.view import BY_NAME, BY_NODE, BY_SERVICE, BY_VOLUME, View
from manager.volumes.mounts import mounted_volumes
from manager.volumes.restores import is_restoring
from manager.volumes.upgrade import require_migrated

from .lost_nodes import LostNode, LostSlot, lost_slots, recovered_slots, start_empty_advice
from .recovery_choice import (
    BestCopies,
    PlannedRestore,
    backup_copies,
    beats,
    best_series,
    is_unknown,
    later_advice,
    later_backup,
    parent_advice,
    standby_copies,
    switched_volumes,
    volumes_from_backups,
    with_successors,
    without_discarded,
)
from .volumes.moves import foresee_move
from .volumes.switch_plan import plan_switches


def lost_switches(view: View, lost: LostNode, equal_at: Mapping[str, int]) -> list[RecoverySwitch]:
    """Plan the switches to standbys, whatever backups there are. `equal_at` is as for `plan_switches`."""
    found = [each for id in sorted(lost.ids) for each in plan_switches(view, id, equal_at)]
    return [
        e for e in found if not lost.service or lost.service in {slot.rpartition(".")[0] for slot in e.slots}
    ]


def wanted_series(view: View, lost: LostNode, switches: Sequence[RecoverySwitch]) -> list[str]:
    """Name the series that the plan needs. The destination is not asked for those that a standby has overtaken."""
    known, marks = KnownCopies(view), (mark for each in view.all(BackupSeries) for mark in each.stamps)
    stamps = {each.id: each.stamp for each in sorted(marks, key=lambda each: each.stamp)}
    standbys = {id: copy for each in switches for id, copy in standby_copies(view, known, each).items()}

    def has_overtaken(volume: Volume) -> bool:
        standby = None if is_in_doubt(volume) else standbys.get(volume.id)
        if standby is None or any(beats(e, standby) for e in known.beside(volume) if e.kind in BACKUP_KINDS):
            return False
        # A leader may have failed between making a backup and recording it.
        return standby.mark is None or stamps.get(volume.id, 0) <= standby.mark.stamp

    slots = (
        each for each in lost_slots(view, lost) if not (each.waits and all(map(has_overtaken, each.volumes)))
    )
    return sorted({name for each in slots for name in each.backups.series})


def unknown_series(view: View, lost: LostNode, catalog: Iterable[SeriesEntry]) -> list[str]:
    """Name the series that a recovered cluster does not know, and that may have the data of the lost slots."""
    unknown = [each for each in catalog if is_unknown(view, each)]
    return [each.name for each in _series_of(view, doubted_slots(view, lost), unknown)]


def doubted_slots(view: View, lost: LostNode) -> list[LostSlot]:
    """List the lost slots of a recovered cluster that may have backups, although its state knows of none."""
    return [each for each in lost_slots(view, lost) if any(map(is_in_doubt, each.volumes))]


def _series_of(view: View, slots: Sequence[LostSlot], unknown: Sequence[SeriesEntry]) -> list[SeriesEntry]:
    """Select the series that are of these slots or of their volumes, or that have the name of such a volume."""
    volumes = [volume for each in slots for volume in each.volumes]
    ids, names, slot_names = {e.id for e in volumes}, {e.name for e in volumes}, {e.name for e in slots}
    found = [
        e
        for e in unknown
        if not ids.isdisjoint(e.source.lineages)
        or slot_name(e.source) in slot_names
        or e.source.volume in names
    ]
    return with_successors(view, found, unknown)


def plan_recovery(
    view: View,
    lost: LostNode,
    all_series: Sequence[SeriesEntry],
    replaced: Collection[str],
    switches: Sequence[RecoverySwitch] = (),
    unreadable: str = "",
    now_ns: int = 0,
) -> RecoveryPlan:
    """Plan the `switches`, without the volumes whose backups are newer, and then the restores.

    Only the services `replaced` may lose present files by them, or get another copy than the best.
    `unreadable` says why the destination has not answered.
    """
    if unknown := sorted(each for each in replaced if not view.find(Service, BY_NAME, each)):
        raise InvalidArgument(
            f"--replace: there is no service {listed(unknown)}; `covey service ls` lists them"
        )
    require_migrated(view, "a recovery")
    best = BestCopies(view, KnownCopies(view, now_ns=now_ns), lost, replaced)
    switches = [
        e for e in switches if e.move.equal_at_ns or not any(map(is_in_doubt, switched_volumes(view, e)))
    ]
    restores = _plan_restores(best, all_series)
    weighed = [each for _, each in restores]
    switches = [best.checked_switch(e, weighed) for e in _without_newer_backups(best, switches, weighed)]
    if switches:
        after = Draft(view)
        for each in (each for each in switches if not each.skipped):
            foresee_move(after, each.move)
        held = {slot for each in switches if each.skipped for slot in each.slots}
        best = best._replace(view=after, known=KnownCopies(after, now_ns=now_ns))
        restores = [each for each in _plan_restores(best, all_series) if each[0].name not in held]
    cannot_read = f"cannot read its backups: {unreadable}"
    steps = [
        replace(each.step, skipped=cannot_read, is_note=False)
        if unreadable and slot.backups.series
        else each.step
        for slot, each in restores
    ]
    steps += _notes(view, lost, steps, switches, [each for _, each in restores])
    is_manager = lost.node is not None and NodeRole.MANAGER in (lost.node.role, lost.node.spec.role)
    return RecoveryPlan(
        lost.name, lost.node is None, is_manager, tuple(steps), tuple(switches), lost.down_at_ns
    )


def _notes(
    view: View,
    lost: LostNode,
    steps: Sequence[RecoveryStep],
    switches: Sequence[RecoverySwitch],
    restores: Sequence[PlannedRestore],
) -> list[RecoveryStep]:
    """Name the slots that are affected, but have neither a step nor a switch."""
    named = {*(each.slot for each in steps), *(slot for each in switches for slot in each.slots)}
    providers = {volume.id: e.step.slot for e in restores if not e.step.skipped for volume in e.volumes}
    notes = {
        e.slot: e
        for e in (*_unplaced(view, lost), *_readers(view, lost, providers), *_global_backups(view, lost))
    }
    return [e for e in notes.values() if e.slot not in named and lost.service in ("", e.service)]


def _without_newer_backups(
    best: BestCopies, switches: Sequence[RecoverySwitch], restores: Sequence[PlannedRestore]
) -> Sequence[RecoverySwitch]:
    """Plan the switches again without the volumes that get their backups. Their tasks wait for those, too."""
    view, known, lost, _ = best
    restored = {name for each in switches for name in volumes_from_backups(view, known, each, restores)}
    if not restored:
        return switches
    equal_at = {name: each.move.equal_at_ns for each in switches for name in each.move.volumes}
    sources = (volume for each in switches for volume in switched_volumes(view, each))
    needed = {each.name for each in sources if is_out_of_reach(view, each)}
    found = (each for id in sorted(lost.ids) for each in plan_switches(view, id, equal_at, restored))
    return [each for each in found if not needed.isdisjoint(each.move.volumes)]


def _plan_restores(
    best: BestCopies, all_series: Sequence[SeriesEntry]
) -> list[tuple[LostSlot, PlannedRestore]]:
    """Plan the step of each slot, in the order of dependencies."""
    slots, planner = lost_slots(best.view, best.lost), _Planner(best, all_series)
    # A sidecar goes to the node of its main service. A dump comes with all its volumes, so it claims them first.
    by_need = sorted(
        slots, key=lambda e: (bool(e.spec.task.network_of), not planner.has_dump(e), planner.is_outdated(e))
    )
    steps = {
        each.name: planner.step(each) for each in sorted(by_need, key=lambda e: not planner.own_series(e))
    }
    mains_first = sorted((each.spec for each in slots), key=lambda each: bool(each.task.network_of))
    order = [each.name for each in dependencies_first(mains_first)]
    return [
        (each, PlannedRestore(steps[each.name], planner.copies.get(each.name, ())))
        for each in sorted(slots, key=lambda each: order.index(each.spec.name))
    ]


def _unplaced(view: View, lost: LostNode) -> Iterator[RecoveryStep]:
    """Name the slots that still wait, although their volumes have left the node. The new one may not take them.

    A slot that has lost its data again since is a matter for that loss.
    """
    for service, slot, _, left in recovered_slots(view):
        tasks = view.find(Task, BY_SERVICE, service.id) if left.home in lost.ids else ()
        waits = any(each.slot == slot and awaits_data(each) for each in tasks)
        if waits and not any(is_out_of_reach(view, each) for each in volumes_of_slot(view, service, slot)):
            text = f"there is nothing to restore, but it still waits; `covey service why {service.name}` shows why"
            yield RecoveryStep(service.name, str(slot), skipped=text)


def _readers(view: View, lost: LostNode, providers: Mapping[str, str]) -> Iterator[RecoveryStep]:
    """Name the slots that are bound to a volume which a restore brings back. `providers` are its slots, by volume."""
    for volume in (each for id in sorted(lost.ids) for each in view.find(Volume, BY_NODE, id)):
        for service, slot in slots_of(view, volume) if volume.id in providers else ():
            text = f"its data comes back with that of {providers[volume.id]}"
            yield RecoveryStep(service.name, str(slot), skipped=text, is_note=True)


def _global_backups(view: View, lost: LostNode) -> Iterator[RecoveryStep]:
    """Name the backups of global services, which do not wait for the node, and which no restore brings back by itself."""
    for series in sorted(view.all(BackupSeries), key=lambda each: each.id):
        if series.source.place in lost.ids and series.good_id and not series.has_ended:
            text = (
                "a global service has other data on each node; to give a new node this backup: "
                f"covey restore {series.source.service} --from {series.id} --node NODE"
            )
            step = RecoveryStep(series.source.service, series.source.place, backup_at_ns=series.good_at_ns)
            yield replace(step, skipped=text, is_note=True)


class _Planner:
    """Plans one slot after the other. The draft has what the earlier steps will write, and is never committed."""

    def __init__(self, best: BestCopies, all_series: Sequence[SeriesEntry]) -> None:
        view, self._known, self._lost, self._replaced = self._best = best
        self._draft, self._series = Draft(view), {each.name: each for each in all_series}
        self._unknown = [each for each in all_series if is_unknown(view, each)]
        self._providers = dict[str, RecoveryStep]()  # by the id of a volume: the step that has its backup
        self._names = self._known.node_names
        self._own = dict[str, list[SeriesEntry]]()
        self.copies = dict[str, Sequence[tuple[Volume, KnownCopy]]]()  # by slot: what its step brings back

    def _listed(self, slot: LostSlot) -> list[SeriesEntry]:
        unknown = _series_of(self._draft.base, [slot], self._unknown)
        return [*filter(None, map(self._series.get, slot.backups.series)), *unknown]

    def own_series(self, slot: LostSlot) -> list[SeriesEntry]:
        """List the best series of a slot's lost data that have or had backups: its own, or its predecessor's."""
        if slot.name not in self._own:
            own = [e for e in self._listed(slot) if (e.backups or e.unreadable) and self._is_for(slot, e)]
            self._own[slot.name] = best_series(self._draft.base, slot.volumes, own)
        return self._own[slot.name]

    def _is_for(self, slot: LostSlot, series: SeriesEntry) -> bool:
        """A dump that has ended may stand for a volume that the slot no longer mounts."""
        view, source, place = self._draft.base, series.source, str(slot.number)
        node = view.get(Node, slot.volumes[0].home) or Node(id=slot.volumes[0].home)
        known = view.get(BackupSeries, series.name) or BackupSeries()
        if (
            known.has_ended
            and slot.waits
            and not set(known.volumes).issubset(mounts_on(slot.service, slot.spec, place, node))
        ):
            return False
        target = own_target(view, source)
        return (target.name, target.slot.place) == (slot.service.name, place)

    def has_dump(self, slot: LostSlot) -> bool:
        """Tell whether a dump is among them."""
        return any(not each.source.volume for each in self.own_series(slot))

    def is_outdated(self, slot: LostSlot) -> bool:
        """Tell whether another slot has made a newer backup of a volume that they share."""
        own = {each.source.volume: each.backups[-1] for each in self.own_series(slot) if each.backups}
        found = (
            each for each in self._listed(slot) if each.backups and each.source.volume in own.keys() - {""}
        )
        return any(is_later(each.backups[-1], own[each.source.volume]) for each in found)

    def step(self, slot: LostSlot) -> RecoveryStep:
        """Plan the step of a slot."""
        step = RecoveryStep(slot.service.name, str(slot.number))
        if slot.waits and (why := self._obstacle(slot)):
            dump = self._folder_dump(slot)
            return replace(step, skipped=why, backup_at_ns=dump.good_at_ns if dump else slot.backups.at_ns)
        near = (each for each in slot.volumes if slot.waits and not is_out_of_reach(self._draft.base, each))
        intact = {each.id for each in near if not is_restoring(each)}
        if len(intact) == len(slot.volumes):
            return self._intact(slot, step)
        series, heirs = (
            self.own_series(slot),
            {id: e.id for e in slot.volumes for id in VolumeHistory(e).ancestors},
        )
        if why := self._later_backups(slot, has_earlier=bool(series)):
            return replace(step, skipped=why)
        if not self.has_dump(slot):
            series = [e for e in series if heirs.get(e.source.lineage) not in {*intact, *self._providers}]
        if not series:
            return self._without_backup(slot, step, [e for e in slot.volumes if e.id not in intact])
        ids = {heirs.get(id) for each in series for id in each.source.lineages}
        saved = [each for each in slot.volumes if each.id in ids]
        try:
            step = self._with_backups(slot, step, series, saved)
        except Refused as error:
            step = replace(step, skipped=f"its restore is refused: {error}")
        self._providers = dict.fromkeys((each.id for each in saved), step) | self._providers
        return step

    def _later_backups(self, slot: LostSlot, *, has_earlier: bool) -> str:
        """Say that a slot has had another volume since the state was saved. That may have begun empty."""
        later = later_backup(self._draft.base, slot.volumes, self._listed(slot))
        if later is None or (has_earlier and slot.service.name in self._replaced):
            return ""
        earlier = f"; to go on with the backups of its earlier volume: {self._best.anyway(slot.service.name)}"
        restore = self._command(later_advice(self._draft.base, slot.name, later.series))
        return (
            "it has got another volume since the cluster's state was saved, perhaps by an empty start; restore that "
            f"one's backup of {time_text(later.backup)} ({restore}){earlier if has_earlier else ''}"
        )

    def _with_backups(
        self, slot: LostSlot, step: RecoveryStep, series: Sequence[SeriesEntry], saved: Sequence[Volume]
    ) -> RecoveryStep:
        """Plan the restore of these series. A dump brings the volumes that were saved beside it, lost or not."""
        view = self._draft.base
        volumes = [*slot.volumes, *volumes_of_slot(view, slot.service, slot.number)]
        beside = (
            self._series.get(name) for e in series for backup in e.backups[-1:] for name in backup.beside
        )
        listed = {e.name: e for e in (*without_discarded(view, volumes, filter(None, beside)), *series)}
        chosen = choose_backups(list(listed.values()), [each.name for each in series])
        step = replace(
            step,
            backups=tuple(f"{each.series.name}:{each.backup.id}" for each in chosen),
            backup_at_ns=min(each.backup.at_ns for each in chosen),
        )
        self.copies[slot.name] = copies = list(backup_copies(self._known, saved, chosen))
        return self._restore(slot, self._best.checked_step(PlannedRestore(step, copies)), chosen, saved)

    def _command(self, advice: Advice) -> str:
        return advice_command(advice, self._names)

    def _start_empty(self, slot: LostSlot) -> str:
        return self._command(start_empty_advice(self._draft.base, slot))

    def _folder_dump(self, slot: LostSlot) -> BackupSeries | None:
        found = (folder_dump(self._draft.base, slot.service.name, slot.number, e) for e in slot.volumes)
        return next(filter(None, found), None)

    def _obstacle(self, slot: LostSlot) -> str:
        """Say why a backup is not the way for a slot that waits, and what is; empty if it is."""
        if is_member(slot.spec):
            is_spread = slot.spec.task.placement.max_replicas_per_node
            host = "add a host if no node is free for it, " if is_spread else ""
            shard = shard_text(self._known, slot.service.name, slot.number, slot.backups.at_ns)
            return (
                f"it is a member of clustered software; {shard}{host}{REPLACE_MEMBER}, then run: "
                f"{self._start_empty(slot)}"
            )
        lost = [each for each in slot.volumes if is_out_of_reach(self._draft.base, each)]
        for each in lost:
            if dump := folder_dump_text(self._known, slot.spec, slot.number, each):
                return f"its data was in folder {each.name}; unless you have those files, {dump}"
        if folders := [each.name for each in lost if is_folder(each.name)]:
            then = f"; `covey backup ls {slot.service.name}` lists what can be restored then"
            return (
                f"folder {listed(folders)} has no backup; put its files on another node, then run: "
                f"{self._start_empty(slot)}{then if with_schedule(get_cluster(self._draft), slot.spec).backup else ''}"
            )
        return ""

    def _intact(self, slot: LostSlot, step: RecoveryStep) -> RecoveryStep:
        """Return the step of a slot whose remaining volumes on the node are sound. No backup may take their place."""
        text = f"volume {listed([each.name for each in slot.volumes])} is intact on node {self._lost.name}"
        bound, first = volumes_of_slot(self._draft.base, slot.service, slot.number), slot.volumes[0]
        if others := [each for each in bound if each.home not in self._lost.ids]:
            move = Advice(AdviceKind.MOVE, volume=first.name, node_id=others[0].home, source=first.home)
            return replace(step, skipped=f"{text}; bring its volumes together: {self._command(move)}")
        return replace(step, skipped=text, is_note=True)

    def _without_backup(self, slot: LostSlot, step: RecoveryStep, lost: Sequence[Volume]) -> RecoveryStep:
        """Return the step of a slot that has no backup of its own to restore."""
        if not (lacking := [each for each in lost if each.id not in self._providers]):
            others = sorted({self._providers[each.id].slot for each in lost})
            return replace(step, skipped=f"its data comes back with that of {listed(others)}", is_note=True)
        names, ways = [each.name for each in lacking], self._other_copies(lacking)
        if not slot.waits:
            return self._gone_on(slot, step, ways)
        if ways:
            text = f"it has no standby or backup that this command can take; {ways}; else: {self._start_empty(slot)}"
            return replace(step, skipped=text, is_note=self._is_idle(slot))
        saved = backups_of(self._draft.base, volumes_of_slot(self._draft.base, slot.service, slot.number))
        text = f"volume {listed(names)} has no backup{parent_advice(slot.spec, names, saved.volumes)}"
        archive = self._command(Advice(AdviceKind.RESTORE_ARCHIVE, volume=names[0]))
        if self._is_idle(slot):
            text += f", and no task needs it now; if you have an archive of it: {archive}"
            return replace(step, skipped=text, is_note=True)
        text += f"; if you have an archive of it: {archive}; else: {self._start_empty(slot)}"
        return replace(step, skipped=text)

    def _gone_on(self, slot: LostSlot, step: RecoveryStep, ways: str) -> RecoveryStep:
        """Return the step of a slot that has started empty, and has no backup to restore."""
        if ways and any(each.backups for each in filter(None, map(self._series.get, slot.backups.series))):
            return replace(step, skipped=f"its backup belongs to another service; {ways}")
        if slot.backups.at_ns:
            text = (
                f"the destination lacks its backup of {moment_text(slot.backups.at_ns)}; check `covey backup "
                f"destination`, or go on without it: covey service update --accept-risk {slot.service.name}"
            )
            return replace(step, skipped=text)
        if not ways and (dump := self._folder_dump(slot)):
            load = load_command(slot.name, dump.good_id, is_database=not slot.spec.backup_command)
            ways = f"unless you have loaded its dump of {moment_text(dump.good_at_ns)} since: {load}"
        ways = (
            ways or f"no other copy of what it had in {listed([each.name for each in slot.volumes])} is known"
        )
        text = f"it has gone on without its data on node {self._lost.name}; {ways}"
        return replace(step, skipped=text, is_note=True)

    def _others(self, volume: Volume) -> list[KnownCopy]:
        """List what there is of a volume beside the lost node. Its backups are named by their own commands."""
        listed = {each.id: each for each in self._known.of_volume(volume.name)}
        return [listed[e.id] for e in survivors(self._known, volume) if e.id != volume.id]

    def _other_copies(self, volumes: Sequence[Volume]) -> str:
        """Say how to bring back each of these volumes by hand; empty if none has another copy."""
        ways = dict[str, list[str]]()  # one command may bring back several
        for volume in volumes:
            way = ways_among(self._known, self._others(volume))
            if not way and volume.fault is VolumeFault.GONE_BACK and is_up(self._draft, volume.home):
                _, way = gone_back_words(self._known, volume)
            ways.setdefault(way, []).append(volume.name)
        texts = (
            f"for volume {listed(some)}, {way}" if way else f"volume {listed(some)} has no copy"
            for way, some in ways.items()
        )
        return "; ".join(texts) if any(ways) else ""

    def _is_idle(self, slot: LostSlot) -> bool:
        is_idle = slot.spec.mode.kind.job or not slot.spec.mode.replicas
        return is_idle and not any(map(awaits_data, self._draft.find(Task, BY_SERVICE, slot.service.id)))

    def _restore(
        self, slot: LostSlot, step: RecoveryStep, chosen: Sequence[ChosenBackup], saved: Sequence[Volume]
    ) -> RecoveryStep:
        """Give a step its node, and decide whether it may replace the files there."""
        draft, first, names = self._draft, chosen[0], {each.name for each in saved}
        command = "COMMAND" if not (first.series.source.volume or first.backup.database) else ""
        plan: RestorePlan | None = None
        try:
            plan = plan_restore(draft, chosen, self._node_with_its_volumes(slot), command, force=False)
            node = plan.node
        except (NodeHasData, NoEmptyNode) as refusal:
            node = refusal.node
        step = replace(step, node_id=node.id, node_name=self._names.typed(node.id), force=plan is None)
        if step.force:
            users = (task for name, task in mounted_volumes(draft, node) if name in names)
            running = {name_of_service(draft, e.service_id) for e in users if e.desired_state.wants_up}
            step = replace(step, stop=tuple(sorted(running)))
        if step.skipped or command:
            return replace(step, skipped=step.skipped or _by_command(step), warnings=())
        if slot.service.name not in self._replaced and (risk := self._risk(slot, step, names)):
            risk = "; ".join((*step.warnings, risk))
            keep = (
                "" if slot.waits else f"; to keep it: covey service update --accept-risk {slot.service.name}"
            )
            return replace(
                step,
                skipped=f"{risk}; to replace that with the backup: {self._best.anyway(slot.service.name)}{keep}",
                warnings=(),
            )
        if plan is not None:
            foresee_restore(draft, plan)
        return step

    def _node_with_its_volumes(self, slot: LostSlot) -> str:
        """Return the ready node that has, or will get, a volume of a slot that waits or of one that shares its data."""
        planned = filter(None, (self._providers.get(each.id) for each in slot.volumes))
        sharing = (other for each in slot.volumes for other in writing_slots(self._draft, each))
        slots = ((slot.service, slot.number), *sharing) if slot.waits else ()
        homes = (each.home for other in slots for each in volumes_of_slot(self._draft, *other))
        ids = (*(e.node_id for e in planned if not e.skipped), *(e for e in homes if e not in self._lost.ids))
        return next((id for id in ids if is_up(self._draft, id)), "")

    def _risk(self, slot: LostSlot, step: RecoveryStep, names: Collection[str]) -> str:
        """Say which data a step would take from services; empty if none, or only a failed restore's or an old disk's."""
        view, name = self._draft.base, slot.service.name
        found = (each for volume in sorted(names) for each in view.find(Volume, BY_VOLUME, volume))
        there = [each for each in found if each.home == step.node_id and has_data(each)]
        others = {*step.stop, *(user.name for each in there for user, _ in slots_of(view, each))} - {name}
        is_spoilt = any(is_restoring(each) or each.fault is VolumeFault.GONE_BACK for each in there)
        if is_spoilt or (step.place in slot.service.unloaded and not others):
            return ""
        present = () if slot.waits else volumes_of_slot(view, slot.service, slot.number)
        if used := [each for each in present if has_data(each) and each.home not in self._lost.ids]:
            return f"it has started on node {self._names.shown(used[0].home)} since, and may have written data there"
        if not step.force:
            return ""
        return f"node {step.node_name} has other data in volume {listed(sorted({e.name for e in there} or names))}"


def _by_command(step: RecoveryStep) -> str:
    replaces = f", replacing the data on node {step.node_name}" if step.force else ""
    return (
        f"its dump needs the command that loads it from standard input{replaces}: covey restore {step.slot} "
        f"{' '.join(f'--from {each}' for each in step.backups)} --node {step.node_name} --command COMMAND"
    )
