"""Plans `covey node recover`: for each slot that had data on a lost node, a switch to its standby, a restore, or what
people have to do instead. `covey service recover` has the same plan, for fewer slots.

Nothing about a run is stored. The plan follows from the claims on the node and from `Service.lost_data`, so a second
run finds what the first has left.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey.backups.selection import ChosenBackup, choose_backups
from covey.derived.copy_advice import joining_move, newer_than_backup, ways_among
from covey.derived.known_copies import KnownCopies, is_out_of_reach
from covey.derived.lost_data import is_member, is_restored, loss_of, shard_advice
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep, RecoverySwitch
from covey.errors import InvalidArgument, Refused
from covey.model.backups import SeriesEntry, moment_text
from covey.model.missing_data import REPLACE_MEMBER, awaited_data, left_data
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import BackupSeries, MissingData, Node, Service, Task, VolumeLocation
from covey.model.states import DataState, NodeRole, NodeState
from covey.model.volumes import is_folder
from manager.backups.restore_plan import NodeHasData, RestorePlan, plan_restore
from manager.backups.restore_target import NoEmptyNode, own_target
from manager.backups.sources import has_data, mounts_on
from manager.orchestrator.dependency_graph import dependencies_first
from manager.store.draft import Draft
from manager.store.lookup import name_of_service
from manager.store.view import BY_NAME, BY_SERVICE, BY_SLOT, BY_VOLUME, View
from manager.volumes import copies
from manager.volumes.inventory import mounted_volumes
from manager.volumes.rejoined_hosts import rejoined_text

from .lost_nodes import LostNode, LostSlot, lost_slots
from .recovery_choice import (
    PlannedRestore,
    newest_series,
    others_of,
    parent_advice,
    restore_warnings,
    standby_moments,
    switch_warnings,
    volumes_from_backups,
    without_replaced,
)
from .volumes.moves import foresee_move
from .volumes.switch_plan import plan_switches


def lost_switches(view: View, lost: LostNode, equal_at: Mapping[str, int]) -> list[RecoverySwitch]:
    """Plan the switches to standbys, whatever backups there are. `equal_at` is as for `plan_switches`."""
    found = plan_switches(view, lost.node.id, equal_at) if lost.node else []
    return [
        e for e in found if not lost.service or lost.service in {slot.rpartition(".")[0] for slot in e.slots}
    ]


def wanted_series(view: View, lost: LostNode, switches: Sequence[RecoverySwitch]) -> list[str]:
    """Name the series that the plan needs. The destination is not asked for those that a standby has overtaken."""
    equal_at = {name: at_ns for each in switches for name, at_ns in standby_moments(view, each).items()}
    slots = (
        slot
        for slot in lost_slots(view, lost)
        if not slot.waiting
        or any(
            equal_at.get(each.name, 0) <= loss_of(view, Node(), 0, [each]).backup_at_ns
            for each in slot.waiting
        )
    )
    return sorted({name for each in slots for name in each.loss.series})


def plan_recovery(
    view: View,
    lost: LostNode,
    all_series: Sequence[SeriesEntry],
    replaced: Collection[str],
    switches: Sequence[RecoverySwitch] = (),
    unreadable: str = "",
) -> RecoveryPlan:
    """Plan the `switches`, without the volumes whose backups are newer, and then the restores.

    Only the services `replaced` may lose present files by them. `unreadable` says why the destination has not answered.
    """
    if unknown := sorted(each for each in replaced if not view.find(Service, BY_NAME, each)):
        raise InvalidArgument(
            f"--replace: there is no service {listed(unknown)}; `covey service ls` lists them"
        )
    all_series = without_replaced(view, all_series)
    restores = _plan_restores(view, lost, all_series, replaced)
    switches = _without_newer_backups(view, lost, switches, [each for _, each in restores])
    if switches:
        after = Draft(view)
        for each in (each for each in switches if not each.skipped):
            foresee_move(after, each.move)
        held = {slot for each in switches if each.skipped for slot in each.slots}
        restores = [
            each for each in _plan_restores(after, lost, all_series, replaced) if each[0].name not in held
        ]
    known, steps = KnownCopies(view), list[RecoveryStep]()
    switches = [
        replace(each, warnings=(*each.warnings, *switch_warnings(view, known, each))) for each in switches
    ]
    for slot, restore in restores:
        step = replace(restore.step, warnings=tuple(restore_warnings(known, slot.loss.node_id, restore)))
        if unreadable and slot.loss.series:
            step = replace(step, skipped=f"cannot read its backups: {unreadable}", is_note=False, warnings=())
        steps.append(step)
    named = {*(each.slot for each in steps), *(slot for each in switches for slot in each.slots)}
    providers = {
        name: e.step.slot for slot, e in restores if not e.step.skipped for name in slot.loss.volumes
    }
    notes = [
        e
        for e in (*_unplaced(view, lost, providers), *_notes(view, lost, known))
        if e.slot not in named and lost.service in ("", e.service)
    ]
    is_manager = lost.node is not None and NodeRole.MANAGER in (lost.node.role, lost.node.spec.role)
    return RecoveryPlan(
        lost.name, lost.node is None, is_manager, (*steps, *notes), tuple(switches), lost.down_at_ns
    )


def _without_newer_backups(
    view: View, lost: LostNode, switches: Sequence[RecoverySwitch], restores: Sequence[PlannedRestore]
) -> Sequence[RecoverySwitch]:
    """Plan the switches again without the volumes that get their backups. Their tasks wait for those, too."""
    restored = {name for each in switches for name in volumes_from_backups(view, each, restores)}
    if lost.node is None or not restored:
        return switches
    equal_at = {name: each.move.equal_at_ns for each in switches for name in each.move.volumes}
    sources = (copies.get_or_new(view, lost.node.id, name) for name in equal_at.keys() - restored)
    needed = {each.name for each in sources if is_out_of_reach(view, each)}
    found = plan_switches(view, lost.node.id, equal_at, restored)
    found = [each for each in found if not needed.isdisjoint(each.move.volumes)]
    # Tasks still run on an old disk, and would not follow a backup to the standby's node. The plan names it instead.
    is_old_disk = any(copies.get_or_new(view, lost.node.id, name).gone_back for name in restored)
    return switches if found and is_old_disk else found


def _plan_restores(
    view: View, lost: LostNode, all_series: Sequence[SeriesEntry], replaced: Collection[str]
) -> list[tuple[LostSlot, PlannedRestore]]:
    """Plan the step of each slot, in the order of dependencies."""
    slots = lost_slots(view, lost)
    planner = _Planner(Draft(view), lost, {each.name: each for each in all_series}, replaced)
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
        (each, PlannedRestore(steps[each.name], planner.volumes.get(each.name, ())))
        for each in sorted(slots, key=lambda each: order.index(each.spec.name))
    ]


def _unplaced(view: View, lost: LostNode, providers: Mapping[str, str]) -> Iterator[RecoveryStep]:
    """Name the slots whose tasks still wait for the node. After a restore, the new node may lack room for them.

    `providers` are the slots that get restores, by their volumes.
    """
    for task in view.all(Task):
        if task.missing_data and (missing := awaited_data(task)) and missing.node_id in lost.ids:
            name = name_of_service(view, task.service_id)
            text = f"there is nothing to restore, but it still waits; `covey service why {name}` shows why"
            if provider := providers.get(missing.volume):  # it only reads the volume
                text = f"its data comes back with that of {provider}"
            yield RecoveryStep(name, str(task.slot), skipped=text, is_note=bool(provider))


def _notes(view: View, lost: LostNode, known: KnownCopies) -> Iterator[RecoveryStep]:
    """Name what had data on the node, but does not wait for it, and that no restore brings back by itself."""
    for series in sorted(view.all(BackupSeries), key=lambda each: each.id):
        if series.source.place in lost.ids and series.good_id and not series.has_ended:
            text = (
                "a global service has other data on each node; to give a new node this backup: "
                f"covey backup restore --node NODE {series.id}"
            )
            step = RecoveryStep(series.source.service, series.source.place, backup_at_ns=series.good_at_ns)
            yield replace(step, skipped=text, is_note=True)
    for task in view.all(Task):
        left = task.missing_data and left_data(task)
        if (
            left
            and left.node_id in lost.ids
            and left.state is DataState.EMPTY
            and not left.is_new_member
            and task.desired_state.wants_up
        ):
            service = view.get(Service, task.service_id)
            if service and not any(each.slot == task.slot for each in service.lost_data):
                others = ways_among(others_of(known, left.node_id, left.volume))
                way = (
                    f"; to get that back, stop it and {others}"
                    if others
                    else ", and has no backup to restore"
                )
                text = f"it has started without its data in {left.volume}{way}"
                yield RecoveryStep(service.name, str(task.slot), skipped=text, is_note=True)


class _Planner:
    """Plans one slot after the other. The draft has what the earlier steps will write, and is never committed."""

    def __init__(
        self, draft: Draft, lost: LostNode, series: dict[str, SeriesEntry], replaced: Collection[str]
    ) -> None:
        self._draft, self._lost, self._series, self._replaced = draft, lost, series, replaced
        self._names = NodeNames(draft.all(Node))
        self._providers = dict[str, RecoveryStep]()  # by volume: the step that has its backup
        self._known = KnownCopies(draft.base)
        self._own = dict[str, list[SeriesEntry]]()
        self.volumes = dict[str, Sequence[str]]()  # by slot: those that its step brings back

    def own_series(self, slot: LostSlot) -> list[SeriesEntry]:
        """List the newest series of a slot's lost data that have or had backups: its own, or its predecessor's."""
        if slot.name not in self._own:
            found = filter(None, map(self._series.get, slot.loss.series))
            own = [each for each in found if (each.backups or each.unreadable) and self._is_for(slot, each)]
            self._own[slot.name] = newest_series(self._draft.base, own)
        return self._own[slot.name]

    def _is_for(self, slot: LostSlot, series: SeriesEntry) -> bool:
        """A slot still claims the volumes that it no longer mounts, and their series have ended."""
        view, source, place = self._draft.base, series.source, str(slot.loss.slot)
        node = view.get(Node, slot.loss.node_id) or Node(id=slot.loss.node_id)
        known = view.get(BackupSeries, series.name) or BackupSeries()
        saved = set(known.volumes or [source.volume]) if known.has_ended and slot.waiting else set[str]()
        if not saved.issubset(mounts_on(slot.spec, place, node)):
            return False
        target = own_target(view, source)
        return (target.name, target.slot.place) == (slot.service.name, place)

    def has_dump(self, slot: LostSlot) -> bool:
        """Tell whether a dump is among them."""
        return any(not each.source.volume for each in self.own_series(slot))

    def is_outdated(self, slot: LostSlot) -> bool:
        """Tell whether another slot has made a newer backup of a volume that they share."""
        own = {each.source.volume: _newest_ns(each) for each in self.own_series(slot) if each.source.volume}
        found = filter(None, map(self._series.get, slot.loss.series))
        return any(_newest_ns(each) > own[each.source.volume] for each in found if each.source.volume in own)

    def step(self, slot: LostSlot) -> RecoveryStep:
        """Plan the step of a slot."""
        step = RecoveryStep(slot.service.name, str(slot.loss.slot))
        if why := self._obstacle(slot):
            return replace(step, skipped=why, backup_at_ns=slot.loss.backup_at_ns)
        if slot.waiting and not any(is_out_of_reach(self._draft.base, each) for each in slot.waiting):
            return self._intact(slot, step)
        back = self._restored_before(slot)
        series = self.own_series(slot)
        if not self.has_dump(slot):
            series = [each for each in series if each.source.volume not in {*back, *self._providers}]
        if not series:
            return self._without_backup(slot, step, back)
        try:
            chosen = choose_backups(list(self._series.values()), [each.name for each in series])
            step = replace(
                step,
                backups=tuple(f"{each.series.name}:{each.backup.id}" for each in chosen),
                backup_at_ns=min(each.backup.at_ns for each in chosen),
            )
            step = self._restore(slot, step, chosen)
        except Refused as error:
            step = replace(step, skipped=f"`covey backup restore {slot.name}` is refused: {error}")
        saved = slot.loss.volumes if self.has_dump(slot) else [each.source.volume for each in series]
        self.volumes[slot.name] = saved
        self._providers = dict.fromkeys(saved, step) | self._providers
        return replace(step, is_note=bool(step.skipped) and self._is_unwanted(slot))

    def _is_unwanted(self, slot: LostSlot) -> bool:
        """Tell whether the user has accepted the loss of a slot's data, and does not ask for it now."""
        return slot.loss.is_accepted and not slot.waiting and slot.service.name not in self._replaced

    def _obstacle(self, slot: LostSlot) -> str:
        """Say why a backup is not the way for a slot that waits, and what is; empty if it is."""
        for copy in slot.waiting:
            missing = MissingData(copy.name, copy.node_id, slot.loss.node_name)
            if text := rejoined_text(self._draft, slot.service.name, missing):
                return text
        if is_member(slot.spec):
            host = (
                "add a host if no node is free for it, "
                if slot.spec.task.placement.max_replicas_per_node
                else ""
            )
            return (
                f"it is a member of clustered software; {shard_advice(slot.service.name, slot.loss)}"
                f"{host}{REPLACE_MEMBER}, then run: {slot.start_empty}"
            )
        if folders := [each.name for each in slot.waiting if is_folder(each.name)]:
            then = (
                f"; `covey backup ls {slot.service.name}` lists what can be restored then"
                if slot.spec.backup
                else ""
            )
            return (
                f"folder {listed(folders)} has no backup; put its files on another node, then run: "
                f"{slot.start_empty}{then}"
            )
        return ""

    def _intact(self, slot: LostSlot, step: RecoveryStep) -> RecoveryStep:
        """Return the step of a slot whose remaining volumes on the node are sound. No backup may take their place."""
        view, names = self._draft.base, listed([each.name for each in slot.waiting])
        text = f"volume {names} is intact on node {self._lost.name}"
        claimed = view.find(VolumeLocation, BY_SLOT, (slot.service.name, slot.loss.slot))
        if others := [each for each in claimed if each.node_id not in self._lost.ids]:
            move = joining_move(view, slot.waiting[0], others[0])
            return replace(step, skipped=f"{text}; after the switch, bring its volumes together: {move}")
        return replace(step, skipped=text, is_note=True)

    def _restored_before(self, slot: LostSlot) -> set[str]:
        """Name the volumes of a slot that are on another node already."""
        return {
            e.name for e in slot.waiting if is_restored(self._draft.base, slot.service, slot.loss.slot, e)
        }

    def _without_backup(self, slot: LostSlot, step: RecoveryStep, back: Collection[str]) -> RecoveryStep:
        """Return the step of a slot that has no backup of its own to restore."""
        names = [each.name for each in slot.waiting] or slot.loss.volumes
        if not (lacking := [each for each in names if each not in back and each not in self._providers]):
            others = sorted({self._providers[each].slot for each in names if each in self._providers})
            return replace(step, skipped=f"its data comes back with that of {listed(others)}", is_note=True)
        text = f"volume {listed(lacking)} has no backup{parent_advice(slot.spec, lacking, slot.loss.volumes)}"
        if slot.waiting and (ways := self._other_copies(slot, lacking)):
            text = f"it has no standby or backup that this command can take; {ways}; else: {slot.start_empty}"
            return replace(step, skipped=text, is_note=self._is_idle(slot))
        is_listed = any(each.backups for each in filter(None, map(self._series.get, slot.loss.series)))
        if is_listed and not slot.waiting and (ways := self._other_copies(slot, lacking)):
            text = f"its backup belongs to another service; {ways}"
            return replace(step, skipped=text, is_note=self._is_unwanted(slot))
        if slot.loss.backup_at_ns and not slot.waiting:
            text = (
                f"the destination lacks its backup of {moment_text(slot.loss.backup_at_ns)}; check `covey backup "
                f"destination`, or go on without it: covey service update --accept-risk {slot.service.name}"
            )
            return replace(step, skipped=text, is_note=self._is_unwanted(slot))
        if not slot.waiting:
            ways = (
                self._other_copies(slot, lacking)
                or f"no other copy of what it had in {listed(lacking)} is known"
            )
            text = f"it has gone on without its data on node {self._lost.name}; {ways}"
            return replace(step, skipped=text, is_note=True)
        archive = f"covey volume restore --node NODE {lacking[0]} FILE"
        if self._is_idle(slot):
            text += f", and no task needs it now; if you have an archive of it: {archive}"
            return replace(step, skipped=text, is_note=True)
        return replace(
            step, skipped=f"{text}; if you have an archive of it: {archive}; else: {slot.start_empty}"
        )

    def _other_copies(self, slot: LostSlot, names: Sequence[str]) -> str:
        """Say how to bring back each of these volumes by hand; empty if none has another copy."""
        ways = dict[str, list[str]]()  # one command may bring back several
        for name in names:
            ways.setdefault(ways_among(others_of(self._known, slot.loss.node_id, name)), []).append(name)
        texts = (
            f"for volume {listed(some)}, {way}" if way else f"volume {listed(some)} has no copy"
            for way, some in ways.items()
        )
        return "; ".join(texts) if any(ways) else ""

    def _is_idle(self, slot: LostSlot) -> bool:
        is_idle = slot.spec.mode.kind.job or not slot.spec.mode.replicas
        return is_idle and not any(map(awaited_data, self._draft.find(Task, BY_SERVICE, slot.service.id)))

    def _restore(self, slot: LostSlot, step: RecoveryStep, chosen: Sequence[ChosenBackup]) -> RecoveryStep:
        """Give a step its node, and decide whether it may replace the files there."""
        draft, first = self._draft, chosen[0]
        command = "COMMAND" if not (first.series.source.volume or first.backup.database) else ""
        plan: RestorePlan | None = None
        try:
            plan = plan_restore(draft, chosen, self._node_with_its_volumes(slot), command, force=False)
            node = plan.node
        except (NodeHasData, NoEmptyNode) as refusal:
            node = refusal.node
        volumes = slot.loss.volumes if self.has_dump(slot) else [e.series.source.volume for e in chosen]
        step = replace(step, node_id=node.id, node_name=self._names.typed(node.id), force=plan is None)
        if step.force:
            users = (task for name, task in mounted_volumes(draft, node) if name in volumes)
            running = {
                name_of_service(draft, task.service_id) for task in users if task.desired_state.wants_up
            }
            step = replace(step, stop=tuple(sorted(running)))
        if command:
            return replace(step, skipped=_by_command(step))
        if slot.service.name not in self._replaced and (risk := self._risk(slot, step, volumes)):
            if newer := newer_than_backup(self._known, slot.loss):
                risk = f"it has a backup{newer}; {risk}"
            keep = f"; to keep it: covey service update --accept-risk {slot.service.name}"
            return replace(
                step,
                skipped=f"{risk}; to replace that with the backup: covey node recover --replace {slot.service.name} "
                f"{self._lost.name}{keep if not slot.waiting and not slot.loss.is_accepted else ''}",
            )
        for name in volumes:
            draft.put(copies.written(copies.get_or_new(draft, node.id, name)))
        for copy in slot.waiting:
            draft.put(copies.with_restored_on(copy, node.id) if copy.name in volumes else copy)
        return step

    def _node_with_its_volumes(self, slot: LostSlot) -> str:
        """Return the ready node that has, or will get, one of a slot's volumes; empty if there is none."""
        planned = (self._providers.get(each.name) for each in slot.waiting)
        ids = (*(e.node_id for e in planned if e and not e.skipped), *(e.restored_on for e in slot.waiting))
        sharing = ((claim.service, claim.slot) for each in slot.waiting for claim in each.claims)
        keys = dict.fromkeys(((slot.service.name, slot.loss.slot), *sharing))
        claimed = [each for key in keys for each in self._draft.find(VolumeLocation, BY_SLOT, key)]
        ids += tuple(each.node_id for each in claimed if slot.waiting and each.node_id not in self._lost.ids)
        nodes = filter(None, (self._draft.get(Node, id) for id in ids))
        return next((each.id for each in nodes if each.status.state is NodeState.READY), "")

    def _risk(self, slot: LostSlot, step: RecoveryStep, volumes: Collection[str]) -> str:
        """Say which data a step would take from services; empty if none, or only a failed restore's or an old disk's."""
        view, name = self._draft.base, slot.service.name
        found = (each for volume in volumes for each in view.find(VolumeLocation, BY_VOLUME, volume))
        there = [each for each in found if each.node_id == step.node_id and has_data(each)]
        others = {*step.stop, *(claim.service for each in there for claim in each.claims)} - {name}
        if any(each.unfinished_restore or each.gone_back for each in there) or (
            step.place in slot.service.unloaded and not others
        ):
            return ""
        claimed = view.find(VolumeLocation, BY_SLOT, (name, slot.loss.slot))
        if slot.waiting:  # its other volumes may have come from their standbys
            claimed = [each for each in claimed if each.name in volumes]
        if used := [each for each in claimed if has_data(each) and each.node_id not in self._lost.ids]:
            return f"it has started on node {self._names.shown(used[0].node_id)} since, and may have written data there"
        if not step.force:
            return ""
        return f"node {step.node_name} has other data in volume {listed([each.name for each in there] or [*volumes])}"


def _newest_ns(series: SeriesEntry) -> int:
    return max((each.at_ns for each in series.backups), default=0)


def _by_command(step: RecoveryStep) -> str:
    stop = f"covey service stop {' '.join(step.stop)} && " if step.stop else ""
    replaces = f", replacing the data on node {step.node_name}" if step.force else ""
    return (
        f"its dump needs the command that loads it from standard input{replaces}: {stop}covey backup restore "
        f"{'--force ' if step.force else ''}--node {step.node_name} --command COMMAND {' '.join(step.backups)}"
    )
