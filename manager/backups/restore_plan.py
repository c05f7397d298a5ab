"""Decides where backups are restored, and notes in the store what follows from it.

Volumes are written as by `covey volume restore`, so a task that waits for its data follows them (`manager.volumes`).
For a dump, empty volumes are written so. Its slot is `unloaded` from before that until the command has succeeded.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.backups.selection import ChosenBackup
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.feature_level import BACKUPS
from covey.model.backups import slot_name
from covey.model.missing_data import awaited_data
from covey.model.names import listed, node_name
from covey.model.objects import AwaitedBackup, Node, Service, Task, VolumeLocation, location_id
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import NodeState
from manager.scheduler.feasibility import fits_once_stopped
from manager.scheduler.task_group import read_group
from manager.store.draft import Draft
from manager.store.lookup import find_node
from manager.store.revisions import stable_revision
from manager.store.view import BY_NAME, BY_VOLUME, View
from manager.volumes.awaited_backups import awaited_backups, end_waits
from manager.volumes.claims import claim_restored
from manager.volumes.inventory import mounted_volumes

from .sources import SlotCopies, has_data, mounts_on, newest_tasks, slots_of


class RestoredVolume(NamedTuple):
    """A volume that is written: with a backup or, for a dump, with nothing. `mount` is the service's, if it has one."""

    name: str
    chosen: ChosenBackup | None
    lineage: str
    mount: Mount | None


class RestorePlan(NamedTuple):
    """What a restore does on its node. `place` is the slot there, and `service_id` is empty if the service is gone."""

    node: Node
    service_id: str
    place: str
    volumes: Sequence[RestoredVolume]
    dump: ChosenBackup | None
    awaited: Sequence[AwaitedBackup] = ()
    """What the slot has waited for since the cluster was restored."""
    load_limit_ns: int = limits.backup_time_limit_ns
    """For the command that loads the dump. A short limit of backups does not shorten it: loading takes longer."""


def plan_restore(
    view: View, chosen: Sequence[ChosenBackup], node_text: str, command: str, *, force: bool
) -> RestorePlan:
    """Plan the restore of what `choose_backups` has chosen, or refuse it."""
    source = chosen[0].series.source
    assert source.service, "no node gets the key of one of the cluster's own series"
    dump = None if source.volume else chosen[0]
    if bool(command) != bool(dump):
        raise InvalidArgument(
            f"{chosen[0].series.name} is a dump; say what reads it in the task, as in --command 'psql -U postgres'"
            if dump
            else f"{chosen[0].series.name} has the files of a volume, which no command reads; leave out --command"
        )
    service = next(iter(view.find(Service, BY_NAME, source.service)), None)
    spec = stable_revision(view, service).spec if service else ServiceSpec()
    if service is not None and spec.mode.kind.everywhere == source.place.isdecimal():
        service = None  # another service has its name
    slots = {each.place: each for each in slots_of(view, service, spec)} if service else {}
    slot = slots.get(source.place, SlotCopies(source.place, None, ()))
    awaited = [
        each for each in awaited_backups(view) if (each.service, each.place) == (source.service, source.place)
    ]
    node = find_node(view, node_text) if node_text else _choose_node(view, service, slot, chosen, awaited)
    place = source.place if source.place.isdecimal() else node.id
    mounts = mounts_on(spec, place, node) if service else {}
    if dump is None:
        names = _names_on_node(view, spec, slot, mounts, awaited)
        volumes = [
            RestoredVolume(
                name := names.get(each.series.source.volume, each.series.source.volume),
                each,
                each.series.source.lineage,
                mounts.get(name),
            )
            for each in chosen
        ]
    else:
        _check_dump(view, service, slots.get(place), node, dump, has_volumes=bool(mounts), force=force)
        lineages = (
            source.lineage.split("+") if source.lineage.count("+") + 1 == len(mounts) else [""] * len(mounts)
        )
        volumes = [
            RestoredVolume(n, None, each, mounts[n]) for n, each in zip(sorted(mounts), lineages, strict=True)
        ]
    _check_node(view, node, [each.name for each in volumes], source.service, force=force)
    limit_ns = max(limits.backup_time_limit_ns, spec.backup.time_limit_ns if spec.backup else 0)
    return RestorePlan(node, service.id if service else "", place, volumes, dump, awaited, limit_ns)


def _names_on_node(
    view: View,
    spec: ServiceSpec,
    slot: SlotCopies,
    mounts: Mapping[str, Mount],
    awaited: Sequence[AwaitedBackup],
) -> dict[str, str]:
    """Map the names that volumes had to those on the new node. They differ if a template has the node in it."""
    new = {mount.target: name for name, mount in mounts.items()}
    ids = {slot.place, *(copy.node_id for copy in slot.copies)}
    before = (mounts_on(spec, slot.place, node) for node in filter(None, (view.get(Node, id) for id in ids)))
    names = {
        name: new[mount.target] for each in before for name, mount in each.items() if mount.target in new
    }
    return names | {
        each.volume: name for each in awaited for name in mounts if mounts[name].source == each.source
    }


def _choose_node(
    view: View,
    service: Service | None,
    slot: SlotCopies,
    chosen: Sequence[ChosenBackup],
    awaited: Sequence[AwaitedBackup],
) -> Node:
    """Choose the node that the slot has, unless it waits for that; then one that fits its task and lacks such data."""
    ready = {node.id: node for node in view.all(Node) if node.status.state is NodeState.READY}
    task, waits = slot.task, slot.task is not None and awaited_data(slot.task) is not None
    had = (*(each.now_on for each in awaited), *(copy.node_id for copy in slot.copies))
    for id in (*had, task.node_id if task else "", slot.place):
        if id in ready and (awaited or not waits):  # it may have got its other volumes there
            return ready[id]
    group = (
        read_group(view, (service.id, task.revision_id))
        if service and task and slot.place.isdecimal()
        else None
    )
    if group is not None and task is not None:
        names = {*(copy.name for copy in slot.copies), *(each.series.source.volume for each in chosen)}
        filled = {
            copy.node_id for name in names for copy in view.find(VolumeLocation, BY_VOLUME, name) if copy.used
        }
        for node in sorted(ready.values(), key=node_name):
            is_able = node.description.feature_level >= BACKUPS.level and node.id not in filled
            if is_able and fits_once_stopped(group, task, node):
                return node
    elif len(ready) == 1:
        return next(iter(ready.values()))
    raise FailedPrecondition(
        f"it is not clear which node is to get {slot_name(chosen[0].series.source)}; name one with --node"
    )


def _check_dump(
    view: View,
    service: Service | None,
    slot: SlotCopies | None,
    node: Node,
    dump: ChosenBackup,
    *,
    has_volumes: bool,
    force: bool,
) -> None:
    """Check that a task of the slot will run on the node, with nothing but what is emptied for it."""
    source, there = dump.series.source, f"node {node_name(node)}"
    if service is None or slot is None:
        what = f"service {source.service}" if service is None else f"task {slot_name(source)} for {there}"
        raise NotFound(
            f"a dump is loaded by a task, and there is no {what}; create or scale the service first"
        )
    task = slot.task
    waits = task is not None and awaited_data(task) is not None
    runs_on = [task.node_id] if task and task.node_id and task.desired_state.wants_up else []
    for other in filter(
        None, (view.get(Node, id) for id in (*runs_on, *(copy.node_id for copy in slot.copies)))
    ):
        if other.id != node.id and other.status.state is NodeState.READY and not waits:
            raise FailedPrecondition(
                f"{slot_name(source)} stays on node {node_name(other)}, which is up; leave out --node"
            )
    if not has_volumes and not force:
        raise FailedPrecondition(
            f"service {service.name} has no local volume that could be emptied, so the dump would be loaded over its "
            "data; use --force for that"
        )
    group = read_group(view, (service.id, task.revision_id)) if task and has_volumes else None
    if group is not None and task is not None and not fits_once_stopped(group, task, node):
        raise FailedPrecondition(
            f"{there} cannot take {slot_name(source)}; `covey service why {service.name}` says why"
        )


def _check_node(view: View, node: Node, names: Sequence[str], service: str, *, force: bool) -> None:
    there = f"node {node_name(node)}"
    if node.status.state is not NodeState.READY:
        raise FailedPrecondition(f"{there} is not ready; choose another one with --node")
    if node.description.feature_level < BACKUPS.level:
        raise FailedPrecondition(f"{there} runs an older release, which restores no backups; upgrade it")
    for name in names:
        if any(each.move for each in view.find(VolumeLocation, BY_VOLUME, name)):
            raise FailedPrecondition(f"volume {name} is being moved; restore it afterwards")
    users = (
        view.get(Service, task.service_id)
        for name, task in mounted_volumes(view, node)
        if name in names and task.desired_state.wants_up
    )
    if running := sorted({each.name for each in users if each is not None}):
        raise FailedPrecondition(
            f"{listed(running)} runs on the data that would be replaced on {there}; stop it first "
            f"(`covey service stop {running[0]}`), then restore with --force"
        )
    copies = filter(None, (view.get(VolumeLocation, location_id(node.id, name)) for name in names))
    if not force and (filled := [each.name for each in copies if has_data(each)]):
        raise FailedPrecondition(
            f"volume {listed(filled)} has data on {there}; --force replaces that, and `covey backup run {service}` would "
            "save it before. Or choose another node with --node"
        )


def note_written(draft: Draft, plan: RestorePlan, volume: RestoredVolume, *, is_whole: bool) -> None:
    """Note that a volume has other data now. If that is the whole of a backup, its series goes on."""
    if draft.get(Node, plan.node.id) is not None:
        id = location_id(plan.node.id, volume.name)
        location = draft.get(VolumeLocation, id) or VolumeLocation(id, name=volume.name, node_id=plan.node.id)
        draft.put(location := replace(location, used=True, lineage=volume.lineage if is_whole else ""))
        met = [each for each in plan.awaited if volume.mount and each.source == volume.mount.source]
        for each in end_waits(draft, met.__contains__, plan.node.id):
            if each.place.isdecimal():
                claim_restored(draft, each, location)
            else:
                draft.put(replace(location, unconfirmed=False))


def set_unloaded(draft: Draft, plan: RestorePlan, unloaded: bool) -> bool:
    """Keep clients from the slot of a dump, or let them come.

    Tells whether they were kept away before. That includes a slot without volumes that has waited for the dump.
    """
    met = [each for each in plan.awaited if unloaded and not each.source]
    has_waited = bool(end_waits(draft, met.__contains__, plan.node.id))
    service = _service(draft, plan)
    others = tuple(each for each in service.unloaded if each != plan.place)
    draft.put(replace(service, unloaded=(*others, plan.place) if unloaded else others))
    return has_waited or others != service.unloaded


def note_loaded(draft: Draft, plan: RestorePlan) -> None:
    """Note that the dump has been loaded."""
    for volume in plan.volumes:
        note_written(draft, plan, volume, is_whole=True)
    set_unloaded(draft, plan, False)


def task_of(view: View, plan: RestorePlan) -> Task | None:
    """Return the task that counts in the slot of a restore."""
    service = _service(view, plan)
    return newest_tasks(view, service, stable_revision(view, service).spec).get(plan.place)


def _service(view: View, plan: RestorePlan) -> Service:
    service = view.get(Service, plan.service_id)
    if service is None or service.pending_delete:
        raise NotFound("the service was removed during the restore; create it again")
    return service
