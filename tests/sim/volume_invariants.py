"""The invariants of ADR 79, checked on the records of volumes in every profile with agents.

1. A binding names one volume, which is not old. Of a node's volumes of one name, at most one is not old.
2. A report changes no binding and no home. A plan changes no home, and only gives a free binding an unwritten volume,
   or returns a slot to the folder that its task has never left.
3. A task is assigned only to the home of all its volumes, and only while they are new or ready.
4. A container gets only the directories that have the ids of its task's volumes.
5. A task is told to stop if its volume is busy or has gone back, or if its name is bound to another one.
"""

from collections import Counter
from collections.abc import Collection, Iterator

from covey.model.objects import Binding, Node, Revision, Task, Volume, binding_id
from covey.model.reasons import TaskReason
from covey.model.states import TaskState, VolumeFault, VolumeState
from covey.model.stored_objects import StoredObjects
from covey.model.volumes import is_folder, local_mounts, volume_name
from manager.store.tables import Tables
from manager.store.transaction import Commit, Transaction
from manager.store.view import BY_BOUND
from tests.fakes.fake_volume_disk import FakeVolumeDisk
from tests.sim.checkers import InvariantViolation
from tests.sim.plans import PlannedState


def check_commit(commit: Commit, tables: Tables) -> None:
    if not any(each.kind in (Volume, Binding) for each in commit.changes):
        return
    for binding in tables.all(Binding):
        volume = tables.get(Volume, binding.volume_id)
        if volume is None or volume.name != binding.name or volume.state is VolumeState.OLD:
            raise InvariantViolation(f"(1) binding {binding.id} names {volume}")
    places = Counter((e.name, e.home) for e in tables.all(Volume) if e.state is not VolumeState.OLD)
    for name, home in (place for place, count in places.items() if count > 1):
        raise InvariantViolation(f"(1) {home} has several volumes {name} that are not old")


def _rebound(transaction: Transaction, tables: Tables, who: str) -> Iterator[tuple[Binding, Binding]]:
    """Yield the bindings that get another volume, before and after. No volume may get another home."""
    for item in transaction.put:
        before = tables.get(type(item), item.id)
        if isinstance(item, Volume) and before and before.home != item.home:
            raise InvariantViolation(f"(2) {who} moves volume {item.name} from {before.home} to {item.home}")
        if isinstance(item, Binding) and before and before.volume_id != item.volume_id:
            yield before, item


def check_report(transaction: Transaction, tables: Tables) -> None:
    for before, _ in _rebound(transaction, tables, "a report"):
        raise InvariantViolation(f"(2) a report changes binding {before.id}")


def check_plan(transaction: Transaction, tables: Tables) -> None:
    if not any(isinstance(e, Binding) or (isinstance(e, Task) and _is_assigned(e)) for e in transaction.put):
        return
    state = PlannedState(tables, transaction, {})
    for before, after in _rebound(transaction, tables, "a plan"):
        old, new = tables.get(Volume, before.volume_id), state.get(Volume, after.volume_id)
        if is_folder(new.name) and any(_runs_with(tables, each, new) for each in tables.all(Task)):
            continue
        if (old.is_written and not _is_released(tables, before)) or (
            new.is_written and not is_folder(new.name)
        ):
            raise InvariantViolation(f"(2) a plan changes binding {before.id} from {old.id} to {new.id}")
    for task in (each for each in transaction.put if isinstance(each, Task) and _is_assigned(each)):
        if (before := tables.get(Task, task.id)) is None or before.status.state < TaskState.ASSIGNED:
            for volume in (*(state.get(Volume, id) for id in task.volume_ids), *_bound(state, task)):
                if volume.home != task.node_id or volume.state not in (VolumeState.NEW, VolumeState.READY):
                    raise InvariantViolation(
                        f"(3) task {task.id} is assigned to {task.node_id} with {volume}"
                    )


def _runs_with(tables: Tables, task: Task, folder: Volume) -> bool:
    """A task that has started with nothing bound has no ids, and has the folders of its node that it mounts."""
    if not task.desired_state.wants_up or task.volume_ids or task.node_id != folder.home:
        return task.desired_state.wants_up and folder.id in task.volume_ids
    mounts = tables.get(Revision, task.revision_id).spec.task.container.mounts
    return any(each.source == folder.name for each in mounts)


def _is_released(tables: Tables, binding: Binding) -> bool:
    """Tell whether a binding may start empty, or a limited wait may end now. A missing volume takes all of its along."""
    is_missing = tables.get(Volume, binding.volume_id).state is VolumeState.MISSING
    bindings = tables.find(Binding, BY_BOUND, binding.volume_id) if is_missing else [binding]
    return any(each.may_start_empty for each in bindings) or any(
        task.status.reason == TaskReason.AWAITS_DATA and task.desired_state.wants_up
        for task in tables.all(Task)
    )


def _is_assigned(task: Task) -> bool:
    return task.status.state is TaskState.ASSIGNED and task.desired_state.wants_up


def _bound(view: StoredObjects, task: Task, *, with_readers: bool = False) -> Iterator[Volume]:
    """Yield the named volumes of a replicated task. `with_readers`: also by bindings made after its start."""
    spec, node = view.get(Revision, task.revision_id).spec, view.get(Node, task.node_id) or Node()
    owners = f"{spec.name}/{task.slot}", spec.name, ""
    if spec.task.placement.volume_sharing == "separate":
        owners = owners[:1]
    for mount in () if spec.mode.kind.everywhere or spec.one_off else local_mounts(spec):
        found = (view.get(Binding, binding_id(each, volume_name(mount, spec, task, node))) for each in owners)
        if binding := next(filter(None, found), None):
            volume, users = view.get(Volume, binding.volume_id), {each.service for each in binding.users}
            if spec.name in users or (with_readers and not spec.task.placement.constraints):
                yield volume


def check_start(task: Task, names: Collection[str], disk: FakeVolumeDisk) -> None:
    for name in names:
        told = [each for each in disk.told.named(name) if each.id in task.volume_ids]
        mark = disk.volumes[name].mark
        if told and (mark.id != told[0].id or mark.generation < told[0].generation):
            raise InvariantViolation(f"(4) task {task.id} of volume {told[0].id} starts on {mark}")


def tasks_to_stop(tables: Tables) -> Iterator[str]:
    """Yield what must not last."""
    for task in tables.all(Task):
        if task.desired_state.wants_up and TaskState.ASSIGNED <= task.status.state <= TaskState.RUNNING:
            for volume in filter(None, (tables.get(Volume, id) for id in task.volume_ids)):
                is_wrong = volume.state is VolumeState.BUSY or volume.fault is VolumeFault.GONE_BACK
                if is_wrong and not is_folder(volume.name):
                    yield f"(5) task {task.id} keeps volume {volume.name}, which is {volume.state.name}"
            for volume in _bound(tables, task, with_readers=True):
                if volume.home != task.node_id:
                    yield f"(5) task {task.id} stays on {task.node_id}, and {volume.name} is on {volume.home}"
