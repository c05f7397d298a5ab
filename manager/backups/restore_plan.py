"""Decides where backups are restored, or refuses the restore.

A restore keeps the id of the volume that it writes. That is the slot's own, which gets the node as its home if it is
lost. If the slot has sound volumes elsewhere, it is the node's volume of that name, a spare copy.

Before a dump is loaded, the volumes that it stands for are emptied. A dump that
is a copy of its database's file needs no task: the node writes it together with the other files of its volume.
"""

import posixpath
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import PurePosixPath
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.backups.databases import database_setting
from covey.backups.dumped_files import ALL_FILES, dumped_files, saved_mounts
from covey.backups.selection import ChosenBackup
from covey.derived.lost_data import lost_folders
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.backups import has_dump, time_text
from covey.model.names import listed, node_name
from covey.model.objects import Node, Service, Volume, VolumeMark
from covey.model.project_data import is_kept_name
from covey.model.quantity import plural
from covey.model.services.slot_key import is_global_place, slot_number
from covey.model.specs import BackupPolicy, Mount, ServiceSpec
from covey.model.states import NodeState
from covey.wording.ways_back import empty_folder_text, load_command
from manager.store.lookup import find_node
from manager.store.view import BY_VOLUME, View
from manager.volumes.mounts import mounted_volumes
from manager.volumes.records import at_place, unused_id
from manager.volumes.restores import is_restoring
from manager.volumes.upgrade import require_migrated, require_upgraded_node

from .restore_target import (
    RestoreTarget,
    can_restart,
    choose_node,
    is_bound,
    other_target,
    own_target,
    target_at,
)
from .restore_warnings import open_way, overwrite_warnings
from .sources import has_data


class RestoredVolume(NamedTuple):
    """A volume that a restore writes: it gets the `chosen` backup or, if that is None, is emptied for a dump.

    `mount` is the service's mount of it, if there is one.
    """

    name: str
    chosen: ChosenBackup | None
    mount: Mount | None
    is_dumped: bool = False
    """Whether the service's dump stands for any of its files."""
    dump_file: str = ""
    """Set if the dump is one of its files: `KIND:PATH`, as if the volume were mounted at `/`."""
    former_id: str = ""
    """The volume that the slot has at this mount, unless it stays with that on another node."""
    parent: VolumeMark | None = None
    """The mark of the files that it gets, if those are no backup."""


class RestorePlan(NamedTuple):
    """What a restore does on its node. `place` is the slot there, and `service_id` is empty if the service is gone."""

    node: Node
    service_id: str
    place: str
    volumes: Sequence[RestoredVolume]
    dump: ChosenBackup | None
    id: str = ""
    """Of the operation that its volumes get."""
    load_limit_ns: int = limits.backup_time_limit_ns
    """The time limit for loading the dump. A service's `time-limit` can only raise it, as loading takes longer."""
    service: str = ""
    database: str = ""
    """The kind of database that the dump is loaded as, unless a command loads it."""
    warnings: Sequence[str] = ()
    """What people are told before anything is written."""
    ends_load: bool = False
    """Whether a restore of files alone ends the slot's `unloaded` state, which a failed load may have left.

    It does if it writes a volume that the dump stands for, or if there is no such volume.
    """
    original: str = ""
    """For a restore into another service: the name of the service that the backups are of."""
    of_original: Collection[str] = ()
    """For such a restore: the volumes and host paths that the `original` uses."""
    touched: Collection[str] = ()
    """For such a restore: the volumes and host paths that it may write to."""
    open_way: str = ""
    """How clients reach the slot even while it is unloaded; empty if they cannot."""
    stops: bool = False
    """Whether it stops the services that run on its volumes. One into another service always does."""
    overwrites: bool = False
    """Whether its dump is loaded over data that no node sets aside."""

    @property
    def chosen(self) -> list[ChosenBackup]:
        """All its backups, the dump first."""
        return list(filter(None, (self.dump, *(each.chosen for each in self.volumes))))

    @property
    def defers_checks(self) -> bool:
        """Whether health checks begin only after the load. A database's script waits for the server by itself."""
        return bool(self.database)


class NodeHasData(FailedPrecondition):
    """A restore is refused because of the data on a node. If that node has just died, the refusal will soon not apply."""

    def __init__(self, node: Node, message: str) -> None:
        super().__init__(message)
        self.node = node


def plan_restore(
    view: View,
    chosen: Sequence[ChosenBackup],
    node_text: str,
    command: str,
    *,
    force: bool,
    into: str = "",
    stops: bool = False,
) -> RestorePlan:
    """Plan the restore of what `choose_backups` has chosen, or refuse it. `into` names another service, or its slot."""
    source = chosen[0].series.source
    assert source.service, "no node gets the key of one of the cluster's own series"
    dump, files = None if source.volume else chosen[0], [each for each in chosen if each.series.source.volume]
    require_migrated(view, "restoring a backup")
    _check_command(chosen[0], command)
    original = own_target(view, source)
    target = other_target(view, source, into) if into else original
    names = [e.source for e in saved_mounts(target.spec)] if into else [e.series.source.volume for e in files]
    node = find_node(view, node_text) if node_text else choose_node(view, target, names)
    place = node.id if is_global_place(target.slot.place) else target.slot.place
    mounts = target.mounts_on(place, node)
    found = _by_path(original, target, files, mounts) if into else _by_name(target, files, mounts)
    spec = _as_dumped(target.spec, dump, is_own=not into)
    dumped = sorted(name for name, mount in mounts.items() if dumped_files(spec, mount.source))
    absent = [name for name in mounts if name not in found and not _has_data(view, node, name)]
    if dump is not None:
        _check_folders(view, there := target_at(view, target.name, target.service, place), dump, into=into)
        _check_dump(view, there, node, has_volumes=bool(dumped), force=force)
    formers = _former_ids(view, target, node, mounts)
    volumes = [
        RestoredVolume(e, found.get(e), mounts.get(e), e in dumped, former_id=formers.get(e, ""))
        for e in (*found, *(sorted({*dumped, *absent} - set(found)) if dump else ()))
    ]
    plan = RestorePlan(
        node,
        target.service.id if target.service else "",
        place,
        volumes,
        dump,
        unused_id(view, node.id, chosen[0].series.name, chosen[0].backup.at_ns),
        service=target.name,
        database="" if command or dump is None else spec.backup_database,
        ends_load=not dumped or any(each.is_dumped for each in volumes),
        stops=stops,
    )
    if into:
        plan = _with_storage(plan, original, target, loads_outside=dump is not None and not dumped)
    check_node(view, plan, force=force)
    return _with_load(view, plan, spec)._replace(warnings=_warnings(plan, spec, absent))


def _former_ids(view: View, target: RestoreTarget, node: Node, mounts: Mapping[str, Mount]) -> dict[str, str]:
    """Map the names of the volumes on a node to those that the slot has at their mounts, if it follows to there."""
    former = {e.mount.source: e.volume.id for e in target.slot.bound if target.follows_to(view, node)}
    return {name: former.get(mount.source, "") for name, mount in mounts.items()}


def _with_load(view: View, plan: RestorePlan, spec: ServiceSpec) -> RestorePlan:
    """Add to a plan how its dump is loaded, if it has one."""
    limit_ns = max(limits.backup_time_limit_ns, spec.backup.time_limit_ns if spec.backup else 0)
    overwritten = overwrite_warnings(spec, has_volumes=any(each.is_dumped for each in plan.volumes))
    plan = plan._replace(open_way=open_way(view, spec), overwrites=plan.dump is not None and any(overwritten))
    plan = plan._replace(load_limit_ns=limit_ns)
    if not plan.database:
        return plan
    kind, _, path = plan.database.partition(":")
    above = [each for each in spec.task.container.mounts if PurePosixPath(path).is_relative_to(each.target)]
    if not above:
        return plan
    mount = max(above, key=lambda each: len(PurePosixPath(each.target).parts))
    file = f"{kind}:{PurePosixPath('/', mount.subpath, PurePosixPath(path).relative_to(mount.target))}"
    # Only the volume's restored files tell who must own the database.
    return plan._replace(
        volumes=[
            each._replace(dump_file=file)
            if each.chosen and each.mount and each.mount.source == mount.source
            else each
            for each in plan.volumes
        ]
    )


def _check_command(first: ChosenBackup, command: str) -> None:
    """Require `--command` for a dump that a command has made, and refuse it for the files of a volume."""
    name = first.series.name
    if command and first.series.source.volume:
        raise InvalidArgument(f"{name} is a volume backup, not a dump; leave out --command")
    if not (command or first.series.source.volume or first.backup.database):
        raise InvalidArgument(
            f"{name} is a dump made by --backup-command; specify the command that loads it, as "
            "in --command 'psql -U postgres'"
        )


def _as_dumped(spec: ServiceSpec, dump: ChosenBackup | None, *, is_own: bool) -> ServiceSpec:
    """Return the spec with settings that would make this kind of dump, to find the volumes that the dump stands for.

    The service may have other backup settings by now, or none. `is_own` says that the dump is of this service. Another
    service with the same kind of database keeps its own setting, which may name another file.
    """
    if dump is None:
        return spec
    policy = spec.backup or BackupPolicy()
    spec = replace(spec, backup=replace(policy, dump_covers=policy.dump_covers or dump.backup.covers))
    if not dump.backup.database:
        return spec if has_dump(spec) else replace(spec, backup_command="any")  # the command is never run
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
    volume = at_place(view, node.id, name)
    return volume is not None and (has_data(volume) or volume.is_remote)


def _paths_before(target: RestoreTarget) -> dict[str, str]:
    """Map the names that the volumes of a slot have had to their mount paths.

    A name may be a template that includes the node, so it may differ on the node of the restore.
    """
    plain = target.mounts_on(target.slot.place, Node())
    return {name: mount.target for name, mount in plain.items()} | {
        each.volume.name: each.mount.target for each in target.slot.bound
    }


def _by_name(
    target: RestoreTarget, files: Sequence[ChosenBackup], mounts: Mapping[str, Mount]
) -> dict[str, ChosenBackup]:
    """Map the name of each volume on the node of the restore to its backup, for the service that the backups are of."""
    paths, names = _paths_before(target), {mount.target: name for name, mount in mounts.items()}
    found = dict[str, ChosenBackup]()
    for each in files:
        old = each.series.source.volume
        # An anonymous volume gets another name when its service is created again.
        path = paths.get(old, each.backup.path if is_kept_name(target.name, old) else "")
        if (name := names.get(path, old)) in found:
            raise InvalidArgument(
                f"{found[name].series.name} and {each.series.name} are both of {path}; name one"
            )
        found[name] = each
    return found


def _by_path(
    original: RestoreTarget,
    target: RestoreTarget,
    files: Sequence[ChosenBackup],
    mounts: Mapping[str, Mount],
) -> dict[str, ChosenBackup]:
    """Map the volumes of another service to the backups of the volumes that the original has at the same paths."""
    paths, found = _paths_before(original), dict[str, ChosenBackup]()
    names = {mount.target.rstrip("/"): name for name, mount in mounts.items()}
    for each in files:
        volume = each.series.source.volume
        path = each.backup.path or paths.get(volume, "")  # release 0.4.0 noted no path
        if not path and len(files) == len(names) == 1:
            path = next(iter(names))
        if (name := names.get(path.rstrip("/"))) is None or name in found:
            where = (
                f"at {path}"
                if path
                else "that is known to match it, because the original service was removed"
            )
            raise FailedPrecondition(
                f"volume {volume} cannot be restored: {target.name} has no named local volume {where}; mount one"
            )
        found[name] = each
    return found


def _with_storage(
    plan: RestorePlan, original: RestoreTarget, target: RestoreTarget, *, loads_outside: bool
) -> RestorePlan:
    """Add to a plan the volumes and host paths that the original uses, and those that the restore may write to.

    `check_no_shared_storage` compares them. `loads_outside` says that the dump stands for no volume of the target, so
    loading it may write to any writable mount.
    """

    def storage(mounts: Iterable[Mount]) -> set[str]:
        found = (each for mount in mounts for each in (mount.source, mount.volume_options.get("device", "")))
        return {each for each in found if "{{" not in each}

    place = "1" if is_global_place(original.slot.place) else original.slot.place
    theirs = {*storage(original.spec.task.container.mounts), *original.mounts_on(place, plan.node)}
    touched = {each.name for each in plan.volumes} | storage(e.mount for e in plan.volumes if e.mount)
    if loads_outside:
        touched |= storage(each for each in target.spec.task.container.mounts if not each.read_only)
    plan = plan._replace(original=original.name, of_original=theirs, touched=touched)
    check_no_shared_storage(plan, {})
    return plan


def check_no_shared_storage(plan: RestorePlan, devices: Mapping[str, str]) -> None:
    """Refuse a restore into another service if it would write to a volume or host path that the original uses.

    `devices` maps the names of volumes to their `device` option, by which two volumes can have the same files.
    """

    def paths(storage: Collection[str]) -> set[str]:
        found = {*storage, *(devices.get(each, "") for each in storage)} - {"", "tmpfs"}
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


def _check_folders(view: View, target: RestoreTarget, dump: ChosenBackup, *, into: str) -> None:
    """Refuse a dump for a slot that waits for a folder on a lost node: no task would start to load it."""
    folders = lost_folders(view, target.service, slot_number(target.slot.place)) if target.service else []
    if folders:
        load = load_command(target.shown, dump.backup.id, is_database=bool(dump.backup.database))
        raise FailedPrecondition(
            f"{target.shown} lacks its data: folder {listed([each.name for each in folders])} is on a node that is "
            f"down or removed. Start that again if you can, which loses nothing. To go on from the dump, "
            f"{empty_folder_text(target.shown)}, and then {'this command again' if into else f'`{load}`'}"
        )


def _check_dump(view: View, target: RestoreTarget, node: Node, *, has_volumes: bool, force: bool) -> None:
    """Check that a task of the slot will run on the node, so that it can load a dump.

    `has_volumes` says that the dump stands for volumes, which are emptied first. Without any, the dump is loaded over
    the present data, and that needs `force`.
    """
    service, slot, there = target.service, target.slot, f"node {node_name(node)}"
    is_to_start = (
        service is not None and service.stopped and slot_number(slot.place) <= target.spec.mode.replicas
    )
    if service is None or not (slot.task or slot.bound or is_to_start):
        what = f"service {target.name}" if service is None else f"task {target.shown} for {there}"
        raise NotFound(
            f"a dump is loaded by a task, and there is no {what}; create or scale the service first"
        )
    if target.spec.mode.kind.job:
        raise FailedPrecondition(f"a dump is loaded by a task that keeps running, and {target.name} is a job")
    own = view.get(Node, slot.task.node_id) if slot.task and slot.task.desired_state.wants_up else None
    is_stopped = has_volumes and bool(slot.volumes)  # by the restore of its volumes
    if own is not None and own.status.keeps_tasks and not is_stopped:
        raise FailedPrecondition(
            f"most workers stopped responding at once, so {target.shown} stays on node {node_name(own)} for now; check "
            f"the network, or if that node is lost: covey node update --availability drain {node_name(own)}"
        )
    for other in target.nodes_in_use(view):
        if other.id != node.id:
            raise FailedPrecondition(
                f"{target.shown} stays on node {node_name(other)}, which is up; leave out "
                "--node, or test the restore in another service: --into SERVICE"
            )
    if not has_volumes and not force:
        raise FailedPrecondition(
            f"service {service.name} has no local volume that could be emptied, so the dump would be loaded "
            "over its data, and no copy would be kept; use --force to do it anyway"
        )
    if obstacle := target.partner_obstacle(view, node):
        raise FailedPrecondition(f"{target.shown} must run on {there} to load a dump, but {obstacle}")
    if has_volumes and not target.fits(view, node):
        raise FailedPrecondition(
            f"{there} cannot run {target.shown}; `covey service why {service.name}` shows why"
        )


def check_node(view: View, plan: RestorePlan, *, force: bool) -> None:
    """Check that the node can write the volumes now: none is moved or in use, and only `force` replaces data."""
    node, there = plan.node, f"node {node_name(plan.node)}"
    if (view.get(Node, node.id) or Node()).status.state is not NodeState.READY:
        raise FailedPrecondition(f"{there} is not ready; choose another one with --node")
    for each in plan.volumes:
        require_upgraded_node(view, node.id, "restoring a backup")
        _check_volume(view, plan, each)
    present = [
        e for each in plan.volumes for e in view.find(Volume, BY_VOLUME, each.name) if e.home == node.id
    ]
    # Tasks that are left on a volume with a fault are stopped when the restore begins.
    names = {e.name for e in plan.volumes} - {e.name for e in present if e.fault and is_bound(view, e)}
    users = (each for each in _users(view, node, names) if not _may_stop(view, plan, each))
    if running := sorted({each.name for each in users}):
        raise NodeHasData(
            node,
            f"{listed(running)} {plural(len(running), 'runs', 'run')} on the data that would be replaced on {there}; "
            f"stop {plural(len(running), 'it', 'them')} first "
            f"(`covey service stop {' '.join(running)}`), then restore{'' if force else ' with --force'}",
        )
    if not force and (filled := [e.name for e in present if has_data(e) and e.retirement is None]):
        # The message must not advise `backup run`. That would make a new newest backup, and could make the one that
        # is to be restored expire.
        save = f"`covey volume backup --node {node_name(node)} -o FILE {filled[0]}` saves them first"
        fate = f"sets the current files aside, unless the volume has options; {save}"
        raise NodeHasData(
            node,
            f"volume {listed(filled)} has data on {there}; --force replaces it, and {fate}"
            + ("" if plan.dump else ". Or choose another node with --node"),
        )


def services_to_stop(view: View, plan: RestorePlan) -> list[Service]:
    """List the services that a restore stops while it writes their volumes, and then starts again."""
    target = view.get(Service, plan.service_id) if plan.volumes and plan.original else None
    found = filter(None, (target, *_users(view, plan.node, {each.name for each in plan.volumes})))
    return list({e.id: e for e in found if _may_stop(view, plan, e) and not e.stopped}.values())


def _may_stop(view: View, plan: RestorePlan, service: Service) -> bool:
    """A restore into another service never stops the original."""
    return bool(plan.stops or plan.original) and plan.original != service.name and can_restart(view, service)


def _users(view: View, node: Node, names: Collection[str]) -> Iterator[Service]:
    """Yield the service of each task that runs on one of these volumes."""
    for name, task in mounted_volumes(view, node):
        if name in names and task.desired_state.wants_up and (service := view.get(Service, task.service_id)):
            yield service


def _check_volume(view: View, plan: RestorePlan, volume: RestoredVolume) -> None:
    former, present = view.get(Volume, volume.former_id), at_place(view, plan.node.id, volume.name)
    if any(each and each.operation and not is_restoring(each) for each in (former, present)):
        raise FailedPrecondition(f"volume {volume.name} is being moved; restore it afterwards")
    if (
        former
        and present
        and former != present
        and is_bound(view, present)
        and not is_global_place(plan.place)
    ):
        raise FailedPrecondition(
            f"volume {volume.name} on node {node_name(plan.node)} belongs to other tasks; choose another node with "
            f"--node, or remove it first: covey volume rm --node {node_name(plan.node)} {volume.name}"
        )


def _warnings(plan: RestorePlan, spec: ServiceSpec, absent: Sequence[str]) -> list[str]:
    """Warn of volumes that do not come back, or do not match the dump. The `absent` have no backup and no data there."""
    if plan.dump is None:
        return [
            f"{plan.service} also has volume {name}, which is not restored, and has no data on that node; "
            f"restore it too, or continue without it: covey service start --empty {plan.service}"
            for name in absent
        ]
    has_volumes = any(each.is_dumped for each in plan.volumes)
    return [
        *_mismatch_warnings(plan, plan.dump),
        *_emptied_warnings(plan, spec),
        *overwrite_warnings(spec, has_volumes=has_volumes),
    ]


def _mismatch_warnings(plan: RestorePlan, dump: ChosenBackup) -> Iterator[str]:
    """Warn of volumes that get a backup of another time than the dump, or none although they were saved with it."""
    files = {each.chosen.series.name: each.chosen for each in plan.volumes if each.chosen}
    for name, (series, backup) in files.items():
        first = next((each for each in series.backups if each.at_ns >= dump.backup.at_ns), None)
        if backup != first or backup.at_ns - dump.backup.at_ns > limits.backup_time_limit_ns:
            way = f"; for the files from the same time, specify {dump.series.name}:{dump.backup.id}"
            yield (
                f"{name}:{backup.id} is from {time_text(backup)}, but the dump is from {time_text(dump.backup)}"
                + ("" if first in (None, backup) else way)
            )
    if lacking := [name for name in dump.backup.beside if name not in files]:
        yield f"{listed(lacking)} was saved with the dump, but is not restored"


def _emptied_warnings(plan: RestorePlan, spec: ServiceSpec) -> list[str]:
    """Warn of volumes that are emptied, although the dump may not bring back all of their files."""
    emptied = [each for each in plan.volumes if each.chosen is None and each.mount is not None]
    lost = [e.name for e in emptied if e.mount and ALL_FILES not in dumped_files(spec, e.mount.source)]
    if lost:
        return [f"volume {listed(lost)} starts empty: its files were not saved with this dump"]
    if len(emptied) > 1 and not spec.backup_database and not (spec.backup and spec.backup.dump_covers):
        return [
            f"all of {listed([each.name for each in emptied])} start empty, and only what is in the dump is restored"
        ]
    return []
