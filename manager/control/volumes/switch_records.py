"""Stores, finds and ends the records of switches after a loss. `switch_planner` takes the steps in between.

A record that has ended is the outcome, and a new request deletes all but the newest of those. A restored cluster gets
no records, so it makes no switch that was confirmed at another time. A record includes the restores that must land on
the same node, or a task could be left with half of its data. A planned move has no record: going back to the old node
loses nothing.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import partial
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.derived.bindings import bound_mounts
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep, RecoverySwitch, record_of
from covey.errors import FailedPrecondition, InvalidArgument, Refused
from covey.ids import new_id
from covey.model.names import listed
from covey.model.objects import BackupSeries, Meta, Node, Service, SwitchRecord, SwitchRestore, Task, Volume
from covey.model.states import OperationKind
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_moves import PlannedMove
from manager.control.services.changes import start_service
from manager.store.draft import Draft
from manager.store.lookup import find_node, find_service
from manager.store.view import BY_NAME, View
from manager.volumes import records
from manager.volumes.homes import Indexed
from manager.volumes.restores import check_not_restoring

from .move_plan import find_bundles
from .moves import end_move
from .users import BoundSlot, bound_slots

LINES_MAX, LINE_CHARS_MAX = 32, 2_000  # of each list of texts in a record
CANCELLED = "it was cancelled"


def request_switches(draft: Draft, plan: RecoveryPlan, *, accepts_risk: bool) -> None:
    """Store the switches of a plan that are not skipped, each with its restores, and those that it resumes.

    The oldest outcomes make room. A record that exists stays: the answer to an earlier request may have been lost.
    """
    new = [e for e in plan.switches if not e.skipped and draft.get(SwitchRecord, e.move.id) is None]
    ids = dict.fromkeys(e.switch_id for e in plan.steps if e.switch_id)
    resumed = [id for id in ids if draft.get(SwitchRecord, id) is None]
    ended = sorted((e for e in draft.all(SwitchRecord) if e.has_ended), key=lambda each: -each.meta.version)
    for id in resumed:
        record = _resumed(draft, [each for each in plan.steps if each.switch_id == id])
        draft.put(replace(record, id=id, accepts_risk=accepts_risk))
    for each in ended[limits.switch_outcomes_kept :] if new or resumed else ():
        draft.delete(SwitchRecord, each.id)
    steps = [each for each in plan.steps if not each.switch_id]
    slots = bound_slots(draft) if steps and new else ()
    for switch in new:
        _check_request(draft, switch.move)
        found = dict(_restores_of(draft, switch, steps, slots))
        steps = [each for each in steps if each not in found]
        restores = tuple(restore for step, restore in found.items() if not step.skipped)
        skipped = tuple(restore for step, restore in found.items() if step.skipped)
        record = record_of(plan, switch)
        draft.put(replace(record, accepts_risk=accepts_risk, restores=restores, skipped=skipped))


def with_ids(view: View, plan: RecoveryPlan, node_ids: Collection[str], rng: Random) -> RecoveryPlan:
    """Give ids to the switches of a plan, and to the steps that earlier switches from these nodes have left undone."""
    ids, steps = defaultdict[str, str](partial(new_id, rng)), list[RecoveryStep]()
    for step in plan.steps:
        record, restore = _last_restore(view, step.slot)
        is_same_loss = record.from_node_id in node_ids and record.down_at_ns == plan.down_at_ns
        is_left = is_same_loss and not step.skipped and _is_undone(view, record, restore)
        steps.append(replace(step, switch_id=ids[record.id]) if is_left else step)
    switches = tuple(replace(each, move=replace(each.move, id=new_id(rng))) for each in plan.switches)
    return replace(plan, steps=tuple(steps), switches=switches)


def _last_restore(view: View, slot: str) -> tuple[SwitchRecord, SwitchRestore]:
    """Return the newest switch whose volumes have moved and that has a restore of a slot; else empty ones."""
    switched = (each for each in view.all(SwitchRecord) if each.is_switched)
    found = ((e, restore) for e in switched for restore in (*e.restores, *e.skipped) if restore.slot == slot)
    return max(found, key=lambda each: each[0].meta.version, default=(SwitchRecord(), SwitchRestore()))


def _is_undone(view: View, record: SwitchRecord, restore: SwitchRestore) -> bool:
    return bool(lacking_volumes(view, record, restore)) or is_interrupted(view, restore)


def _volumes_of(view: View, service_name: str, place: str) -> list[Volume]:
    """List the volumes to which a slot is bound. The tasks of a global service take part in no switch."""
    found = [each for each in view.find(Service, BY_NAME, service_name) if place.isdecimal()]
    tasks = ((stable_revision(view, e).spec, Task(service_id=e.id, slot=int(place))) for e in found)
    return [each.volume for spec, task in tasks for each in bound_mounts(Indexed(view), spec, task)]


def lacking_volumes(view: View, record: SwitchRecord, restore: SwitchRestore) -> list[Volume]:
    """List the volumes on the old node that the slot of a restore still waits for."""
    bound = _volumes_of(view, restore.service, restore.place)
    return [each for each in bound if each.name in restore.volumes and each.home == record.from_node_id]


def is_interrupted(view: View, restore: SwitchRestore) -> bool:
    """Tell whether an attempt of a restore has left a part of the data."""
    is_unloaded = restore.place in find_service(view, restore.service).unloaded
    bound = (
        each for each in _volumes_of(view, restore.service, restore.place) if each.name in restore.volumes
    )
    is_partial = any(each.operation and each.operation.kind is OperationKind.RESTORE for each in bound)
    return restore.attempts > 0 and (is_unloaded or is_partial)


def _resumed(view: View, steps: Sequence[RecoveryStep]) -> SwitchRecord:
    """Return a record for the steps that one switch has left undone."""
    record, restores = SwitchRecord(), list[SwitchRestore]()
    for step in steps:
        record, last = _last_restore(view, step.slot)
        if not (record.has_ended and _is_undone(view, record, last)):
            raise FailedPrecondition(
                f"the restore of {step.slot} is under way, or no longer needed; run the command again"
            )
        restores.append(replace(_restore_of(step, last.volumes), attempts=last.attempts))
    cleared = replace(record, meta=Meta(), has_ended=False, error="", warnings=(), skipped=())
    return replace(cleared, restores=tuple(restores), is_resumed=True)


def _check_request(view: View, move: PlannedMove) -> None:
    has_volumes = 0 < len(move.volumes) == len(set(move.volumes))
    if not (move.id and has_volumes and move.from_node_id and move.to_node_id and move.equal_at_ns > 0):
        raise InvalidArgument(
            "a switch needs an id, distinct volumes, two nodes and the time of its standby; "
            "request a plan from the managers first"
        )
    for other in under_way(view):
        if other.from_node_id == move.from_node_id and not set(other.volumes).isdisjoint(move.volumes):
            raise FailedPrecondition(
                f"a switch of volume {listed(other.volumes)} is under way; to watch it, run the command again"
            )


def _restores_of(
    view: View, switch: RecoverySwitch, steps: Sequence[RecoveryStep], slots: Sequence[BoundSlot]
) -> Iterator[tuple[RecoveryStep, SwitchRestore]]:
    """Select the steps that bring back volumes which have to be on one node with those of a switch."""
    move = switch.move
    sources = list(filter(None, (records.at_place(view, move.from_node_id, name) for name in move.volumes)))
    bundles = find_bundles(view, sources, slots)
    others = {each.id for bundle in bundles for each in bundle.sources if each.name not in move.volumes}
    for step in steps:
        if bound := {e.name for e in _volumes_of(view, step.service, step.place) if e.id in others}:
            series = (view.get(BackupSeries, each.partition(":")[0]) for each in step.backups)
            saved = {each.source.volume if each else "" for each in series}  # a dump stands for all
            volumes = tuple(sorted(bound if "" in saved else bound & saved or bound))
            yield step, _restore_of(step, volumes)


def _restore_of(step: RecoveryStep, volumes: tuple[str, ...]) -> SwitchRestore:
    return SwitchRestore(step.service, step.place, step.backups, step.node_id, step.force, step.stop, volumes)


def move_of(record: SwitchRecord) -> PlannedMove:
    """Return the move of a switch."""
    return PlannedMove(
        record.id,
        record.from_node_id,
        record.to_node_id,
        record.volumes,
        record.service_ids,
        standby_volumes=record.volumes,
        equal_at_ns=record.equal_at_ns,
    )


def under_way(view: View) -> list[SwitchRecord]:
    """List the switches that have not ended."""
    return [each for each in view.all(SwitchRecord) if not each.has_ended]


def find_under_way(view: View, node: str, service: str) -> list[SwitchRecord]:
    """List the switches under way for a service, or else from a node. Its replacement may have the same name."""
    if not (found := under_way(view)):
        return []
    if service:
        name = find_service(view, service).name
        slots = ((each, (*each.slots, *(e.slot for e in each.restores))) for each in found)
        return [each for each, names in slots if name in {e.rpartition(".")[0] for e in names}]
    named = {each.id for each in view.find(Node, BY_NAME, node)}
    if not named and any(each.from_node_id.startswith(node) for each in found):
        named = {find_node(view, node).id}
    return [each for each in found if each.from_node_id in named or each.from_node_name == node]


def cancel_switch(draft: Draft, id: str) -> None:
    """End a switch on request, unless it has ended."""
    if (record := draft.get(SwitchRecord, id)) is not None and not record.has_ended:
        end_early(draft, record, CANCELLED)


def end_early(draft: Draft, record: SwitchRecord, error: str) -> None:
    """End a switch before its last step. Its move is called off unless it is complete."""
    end_move(draft, move_of(record), verified=False)
    restores = tuple(
        each if each.has_ended else ended_restore(draft, replace(each, error=error))
        for each in record.restores
    )
    draft.put(replace(record, restores=restores, has_ended=True, error=error[:LINE_CHARS_MAX]))


def ended_restore(draft: Draft, restore: SwitchRestore) -> SwitchRestore:
    """Start the services that a restore has stopped, however it has ended, and return it as it is to be stored."""
    notes, warnings = list(restore.notes), list(restore.warnings)
    for service in filter(None, (draft.get(Service, id) for id in restore.stopped)):
        if service.pending_delete:
            continue
        try:
            check_not_restoring(draft, service)
            start_service(draft, service.id)
        except Refused as refusal:
            warnings.insert(0, f"{service.name} stays stopped: {refusal}")
        else:
            notes.append(f"{service.name} is started again")
    return replace(
        restore,
        has_ended=True,
        error=restore.error[:LINE_CHARS_MAX],
        results=bounded(restore.results),
        notes=bounded(notes),
        warnings=bounded(warnings),
    )


def bounded(lines: Iterable[str]) -> tuple[str, ...]:
    """Cut texts to what a record keeps."""
    return tuple(each[:LINE_CHARS_MAX] for each in lines)[:LINES_MAX]
