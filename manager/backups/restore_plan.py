"""Decides where backups are restored, and notes in the store what follows from it.

Volumes are written as by `covey volume restore`, so a task that waits for its data follows them (`manager.volumes`).
For a dump, the volumes that it stands for are emptied so. Its slot is `unloaded` from before that until the load has
succeeded.
"""

import posixpath
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.backups.databases import database_setting
from covey.backups.dumped_files import ALL_FILES, dumped_files, saved_mounts
from covey.backups.selection import ChosenBackup
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.feature_level import BACKUPS, DATABASES, SET_ASIDE
from covey.model.backups import has_dump, time_text
from covey.model.names import listed, node_name
from covey.model.objects import AwaitedBackup, Node, Service, Task, VolumeLocation, location_id
from covey.model.specs import BackupPolicy, Mount, ServiceSpec
from covey.model.states import NodeState, TaskState
from manager.store.draft import Draft
from manager.store.lookup import find_node
from manager.store.revisions import stable_revision
from manager.store.view import BY_VOLUME, View
from manager.volumes.awaited_backups import end_waits
from manager.volumes.claims import claim_restored
from manager.volumes.inventory import mounted_volumes

from .restore_target import RestoreTarget, choose_node, other_target, own_target, target_at
from .sources import has_data, mounts_on, newest_tasks


class RestoredVolume(NamedTuple):
    """A volume that is written: with a backup or, for a dump, with nothing. `mount` is the service's, if it has one."""

    name: str
    chosen: ChosenBackup | None
    lineage: str
    mount: Mount | None
    is_dumped: bool = False
    """It has files that the service's dump stands for."""

    @property
    def is_whole(self) -> bool:
        """Whether it has all of its data once it is written, without a dump."""
        return self.chosen is not None and not self.chosen.backup.partial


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
    service: str = ""
    database: str = ""
    """The kind of database that the dump is loaded as, unless a command loads it."""
    warnings: Sequence[str] = ()
    """What people are told before anything is written."""
    ends_load: bool = False
    """Whether files take the place of a dump whose load may have failed."""
    original: str = ""
    of_original: Collection[str] = ()
    """For a restore into another service: the volumes and paths of the `original`."""
    touched: Collection[str] = ()
    """The volumes and paths that such a restore may write to."""


def plan_restore(
    view: View, chosen: Sequence[ChosenBackup], node_text: str, command: str, *, force: bool, into: str = ""
) -> RestorePlan:
    """Plan the restore of what `choose_backups` has chosen, or refuse it. `into` names another service, or its slot."""
    source = chosen[0].series.source
    assert source.service, "no node gets the key of one of the cluster's own series"
    dump, files = None if source.volume else chosen[0], [each for each in chosen if each.series.source.volume]
    _check_command(chosen[0], command)
    original = own_target(view, source)
    target = other_target(view, source, into) if into else original
    names = [e.source for e in saved_mounts(target.spec)] if into else [e.series.source.volume for e in files]
    node = find_node(view, node_text) if node_text else choose_node(view, target, names)
    place = target.slot.place if target.slot.place.isdecimal() else node.id
    mounts = mounts_on(target.spec, place, node) if target.service else {}
    found = _by_path(view, original, target, files, mounts) if into else _by_name(view, target, files, mounts)
    there, spec = (
        target_at(view, target.name, target.service, place),
        _as_dumped(target.spec, dump, is_own=not into),
    )
    dumped = sorted(name for name, mount in mounts.items() if dumped_files(spec, mount.source))
    is_spare = any(each.id != node.id for each in there.nodes_in_use(view))
    volumes = [
        RestoredVolume(name, each, "" if into else _lineage(each, is_spare), mounts.get(name), name in dumped)
        for name, each in found.items()
    ]
    absent = [name for name in mounts if name not in found and not _has_data(view, node, name)]
    if dump is not None:
        _check_dump(view, there, node, has_volumes=bool(dumped), force=force)
        lineages = source.lineage.split("+")
        marks = dict(zip(dumped, lineages, strict=True)) if len(lineages) == len(dumped) and not into else {}
        emptied = sorted({*dumped, *absent} - set(found))
        volumes += [RestoredVolume(n, None, marks.get(n, ""), mounts[n], n in dumped) for n in emptied]
    plan = RestorePlan(
        node,
        target.service.id if target.service else "",
        place,
        volumes,
        dump,
        target.awaited,
        load_limit_ns=max(limits.backup_time_limit_ns, spec.backup.time_limit_ns if spec.backup else 0),
        service=target.name,
        database="" if command or dump is None else spec.backup_database,
        ends_load=not dumped or any(each.is_dumped for each in volumes),
    )
    if into:
        plan = _with_places(plan, original, target, loads_outside=dump is not None and not dumped)
        check_apart(plan, {})
    _check_node(view, plan, force=force)
    return plan._replace(warnings=_warnings(plan, spec, absent))


def _lineage(chosen: ChosenBackup, is_spare: bool) -> str:
    """A spare copy of an earlier backup must not go on with the series: nobody has chosen its rows for the slot."""
    return "" if is_spare and chosen.series.backups[-1:] != (chosen.backup,) else chosen.series.source.lineage


def _check_command(first: ChosenBackup, command: str) -> None:
    name = first.series.name
    if command and first.series.source.volume:
        raise InvalidArgument(
            f"{name} has the files of a volume, which no command reads; leave out --command"
        )
    if not (command or first.series.source.volume or first.backup.database):
        raise InvalidArgument(
            f"{name} is a dump that a command has made; say what reads it in the task, as in --command 'psql -U postgres'"
        )


def _as_dumped(spec: ServiceSpec, dump: ChosenBackup | None, *, is_own: bool) -> ServiceSpec:
    """Return a spec that would make a dump of this kind. The service may have other settings by now, or none."""
    if dump is None:
        return spec
    policy = spec.backup or BackupPolicy()
    spec = replace(spec, backup=replace(policy, dump_covers=policy.dump_covers or dump.backup.covers))
    if not dump.backup.database:
        return spec if has_dump(spec) else replace(spec, backup_command="any")
    saved = database_setting(dump.backup.database)
    is_same_kind = spec.backup_database.partition(":")[0] == saved.partition(":")[0]
    if spec.backup_database and not is_same_kind:
        raise FailedPrecondition(
            f"{dump.series.name} is a dump of {saved}, but {spec.name} has --backup-database {spec.backup_database}; "
            "choose another service or backup"
        )
    return replace(
        spec,
        backup_command="",
        backup_database=spec.backup_database if is_same_kind and not is_own else saved,
    )


def _has_data(view: View, node: Node, name: str) -> bool:
    copy = view.get(VolumeLocation, location_id(node.id, name))
    return copy is not None and (has_data(copy) or copy.shared)


def _paths_before(view: View, target: RestoreTarget) -> dict[str, str]:
    """Map the names that the volumes of a slot have had to their paths. A template may have the node in it."""
    if target.service is None:
        return {}
    ids = {target.slot.place, *(copy.node_id for copy in target.slot.copies)}
    nodes = [*filter(None, (view.get(Node, id) for id in ids))] or [Node()]
    before = (mounts_on(target.spec, target.slot.place, node) for node in nodes)
    paths = {name: mount.target for each in before for name, mount in each.items()}
    by_source = {each.source: each.target for each in saved_mounts(target.spec)}
    return paths | {
        each.volume: by_source[each.source] for each in target.awaited if each.source in by_source
    }


def _by_name(
    view: View, target: RestoreTarget, files: Sequence[ChosenBackup], mounts: Mapping[str, Mount]
) -> dict[str, ChosenBackup]:
    """Give each backup to the volume that it is of, by the name that this has on the new node."""
    paths, names = _paths_before(view, target), {mount.target: name for name, mount in mounts.items()}
    volumes = (each.series.source.volume for each in files)
    return {names.get(paths.get(old, ""), old): each for old, each in zip(volumes, files, strict=True)}


def _by_path(
    view: View,
    original: RestoreTarget,
    target: RestoreTarget,
    files: Sequence[ChosenBackup],
    mounts: Mapping[str, Mount],
) -> dict[str, ChosenBackup]:
    """Give each backup to the volume that another service has at the same path."""
    paths, found = _paths_before(view, original), dict[str, ChosenBackup]()
    names = {mount.target.rstrip("/"): name for name, mount in mounts.items()}
    for each in files:
        volume = each.series.source.volume
        path = each.backup.path or paths.get(volume, "")  # release 0.4.0 noted no path
        if not path and len(files) == len(names) == 1:
            path = next(iter(names))
        if (name := names.get(path.rstrip("/"))) is None or name in found:
            where = f"at {path}" if path else "that is known to stand for it, as its service is gone"
            raise FailedPrecondition(
                f"volume {volume} cannot be restored: {target.name} has no named local volume {where}; mount one"
            )
        found[name] = each
    return found


def _with_places(
    plan: RestorePlan, original: RestoreTarget, target: RestoreTarget, *, loads_outside: bool
) -> RestorePlan:
    """Note where two services have their data. A dump that is loaded outside the volumes may go to any mount."""

    def places(mounts: Iterable[Mount]) -> set[str]:
        found = (each for mount in mounts for each in (mount.source, mount.volume_options.get("device", "")))
        return {each for each in found if "{{" not in each}

    place = original.slot.place if original.slot.place.isdecimal() else "1"
    theirs = {*places(original.spec.task.container.mounts), *mounts_on(original.spec, place, plan.node)}
    touched = {each.name for each in plan.volumes} | places(e.mount for e in plan.volumes if e.mount)
    if loads_outside:
        touched |= places(each for each in target.spec.task.container.mounts if not each.read_only)
    return plan._replace(original=original.name, of_original=theirs, touched=touched)


def check_apart(plan: RestorePlan, devices: Mapping[str, str]) -> None:
    """Refuse to write what another service shares with the original. `devices` are those of volumes, by their names."""

    def paths(places: Collection[str]) -> set[str]:
        found = {*places, *(devices.get(each, "") for each in places)} - {"", "tmpfs"}
        return {f"{posixpath.normpath(each).rstrip('/')}/" for each in found}

    theirs = paths(plan.of_original)
    shared = (
        e for e in paths(plan.touched) if any(e.startswith(t) or t.startswith(e) for t in theirs - {"/"})
    )
    if names := sorted(each[:-1] for each in shared):
        raise FailedPrecondition(
            f"{plan.service} shares {listed(names)} with {plan.original}, whose data a restore into it would "
            "replace; give it volumes of its own"
        )


def _check_dump(view: View, target: RestoreTarget, node: Node, *, has_volumes: bool, force: bool) -> None:
    """Check that a task of the slot will run on the node, with nothing but what is emptied for it."""
    service, slot, there = target.service, target.slot, f"node {node_name(node)}"
    is_to_start = (
        service is not None
        and service.stopped
        and (not slot.place.isdecimal() or int(slot.place) <= target.spec.mode.replicas)
    )
    if service is None or not (slot.task or slot.copies or is_to_start):
        what = f"service {target.name}" if service is None else f"task {target.shown} for {there}"
        raise NotFound(
            f"a dump is loaded by a task, and there is no {what}; create or scale the service first"
        )
    if target.spec.mode.kind.job:
        raise FailedPrecondition(f"a dump is loaded by a task that keeps running, and {target.name} is a job")
    for other in target.nodes_in_use(view):
        if other.id != node.id:
            raise FailedPrecondition(
                f"{target.shown} stays on node {node_name(other)}, which is up; leave out --node, or rehearse the "
                "restore in another service: --into SERVICE"
            )
    if not has_volumes and not force:
        raise FailedPrecondition(
            f"service {service.name} has no local volume that could be emptied, so the dump would be loaded over its "
            "data, of which nothing is kept; use --force for that"
        )
    if has_volumes and not target.fits(view, node):
        raise FailedPrecondition(
            f"{there} cannot take {target.shown}; `covey service why {service.name}` says why"
        )


def _check_node(view: View, plan: RestorePlan, *, force: bool) -> None:
    node, names = plan.node, [each.name for each in plan.volumes]
    there, level = f"node {node_name(node)}", node.description.feature_level
    if node.status.state is not NodeState.READY:
        raise FailedPrecondition(f"{there} is not ready; choose another one with --node")
    if level < (DATABASES if plan.database else BACKUPS).level:
        raise FailedPrecondition(f"{there} runs an older release, which restores no such backups; upgrade it")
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
        # Not `backup run`: that would become the newest backup, and could push out the one that is to be restored.
        save = f"`covey volume backup --node {node_name(node)} -o FILE {filled[0]}` saves them before"
        fate = f"sets the present files aside, unless the volume has options; {save}"
        if level < SET_ASIDE.level:
            fate = f"deletes the present files, as the node runs an older release; {save}"
        raise FailedPrecondition(
            f"volume {listed(filled)} has data on {there}; --force replaces that, and {fate}"
            + ("" if plan.dump else ". Or choose another node with --node")
        )


def _warnings(plan: RestorePlan, spec: ServiceSpec, absent: Sequence[str]) -> list[str]:
    """Name the volumes of the slot whose files do not come back."""
    if plan.dump is None:
        return [
            f"{plan.service} also has volume {name}, which is not restored, and has no data on that node; restore it "
            f"too, or go on without it: covey service start --empty {plan.service}"
            for name in absent
        ]
    return [*_of_other_runs(plan, plan.dump), *_of_emptied(plan, spec)]


def _of_other_runs(plan: RestorePlan, dump: ChosenBackup) -> Iterator[str]:
    files = {each.chosen.series.name: each.chosen for each in plan.volumes if each.chosen}
    for name, (series, backup) in files.items():
        first = next((each for each in series.backups if each.at_ns >= dump.backup.at_ns), None)
        if backup != first or backup.at_ns - dump.backup.at_ns > limits.backup_time_limit_ns:
            way = f"; for the files of its time, name it: {dump.series.name}:{dump.backup.id}"
            yield (
                f"{name}:{backup.id} is of {time_text(backup)}, but the dump of {time_text(dump.backup)}"
                + ("" if first in (None, backup) else way)
            )
    if lacking := [name for name in dump.backup.beside if name not in files]:
        yield f"{listed(lacking)} was saved with the dump, but is not restored"


def _of_emptied(plan: RestorePlan, spec: ServiceSpec) -> list[str]:
    emptied = [each for each in plan.volumes if each.chosen is None and each.mount is not None]
    lost = [e.name for e in emptied if e.mount and ALL_FILES not in dumped_files(spec, e.mount.source)]
    if lost:
        return [f"volume {listed(lost)} starts empty: its files were not saved with this dump"]
    if len(emptied) > 1 and not spec.backup_database and not (spec.backup and spec.backup.dump_covers):
        return [
            f"all of {listed([each.name for each in emptied])} start empty, and only what is in the dump comes back"
        ]
    return []


def note_written(draft: Draft, plan: RestorePlan, volume: RestoredVolume, *, is_whole: bool) -> None:
    """Note that a volume has other data now. If that is the whole of a backup, its series goes on."""
    if draft.get(Node, plan.node.id) is not None:
        id = location_id(plan.node.id, volume.name)
        location = draft.get(VolumeLocation, id) or VolumeLocation(id, name=volume.name, node_id=plan.node.id)
        location = replace(
            location,
            used=True,
            lineage=volume.lineage if is_whole else "",
            generation=max(location.restored_ns, location.generation) + 1,
            awaits_dump=plan.dump is not None and plan.place in _service(draft, plan).unloaded,
        )
        draft.put(location)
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
    if unloaded and others == service.unloaded:  # whatever an earlier load has left has been in use since
        written = (draft.get(VolumeLocation, location_id(plan.node.id, each.name)) for each in plan.volumes)
        claimed = target_at(draft, service.name, service, plan.place).slot.copies
        for copy in (*filter(None, written), *claimed):
            draft.put(replace(copy, awaits_dump=False))
    now = (*others, plan.place) if unloaded else others
    draft.put(replace(service, unloaded=now, dumps_loaded=service.dumps_loaded + unloaded))
    return has_waited or others != service.unloaded


def note_loaded(draft: Draft, plan: RestorePlan) -> None:
    """Note that the dump has been loaded."""
    set_unloaded(draft, plan, False)
    for volume in plan.volumes:
        note_written(draft, plan, volume, is_whole=True)


def failed_loads(view: View, plan: RestorePlan) -> set[str]:
    """Name the volumes that have only what a failed load has left. Set aside, they would displace the real files."""
    service = view.get(Service, plan.service_id)
    if service is None or plan.place not in service.unloaded:
        return set()
    copies = filter(None, (view.get(VolumeLocation, location_id(plan.node.id, e.name)) for e in plan.volumes))
    return {
        e.name for e in copies if e.awaits_dump and all(claim.service == service.name for claim in e.claims)
    }


def replace_task(draft: Draft, task_id: str) -> None:
    """Have the slot of a task start another one."""
    if (task := draft.get(Task, task_id)) is not None and task.desired_state.wants_up:
        draft.put(replace(task, desired_state=TaskState.SHUTDOWN))


def task_of(view: View, plan: RestorePlan) -> Task | None:
    """Return the task that counts in the slot of a restore."""
    service = _service(view, plan)
    return newest_tasks(view, service, stable_revision(view, service).spec).get(plan.place)


def _service(view: View, plan: RestorePlan) -> Service:
    service = view.get(Service, plan.service_id)
    if service is None or service.pending_delete:
        raise NotFound("the service was removed during the restore; create it again")
    return service
