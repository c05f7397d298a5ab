"""Finds the volumes and folders whose tasks should see one set of files, but have separate copies on several nodes."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from covey.model.data_waits import counted_state
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import Service, Storage, Task
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind, TaskState
from covey.model.storage import is_on_file_server, may_hold_data, storage_of, storage_text
from covey.model.volume_sharing import SEPARATE, SHARED, most_replicas, spreading_rule
from covey.model.volumes import has_members, is_common

from .database_servers import database_server


class MountingService(NamedTuple):
    """A service, its stable spec, and its tasks."""

    service: Service
    spec: ServiceSpec
    tasks: Collection[Task]


class Split(NamedTuple):
    """Files that exist separately on `node_ids`. `users` are the services that mount them, the writers first."""

    storage: Storage
    users: tuple[MountingService, ...]
    node_ids: frozenset[str]
    is_database: bool


class _Use(NamedTuple):
    user: MountingService
    mount: Mount
    node_ids: frozenset[str]
    is_database: bool


def may_split(service: Service, spec: ServiceSpec) -> bool:
    """Tell whether a service counts. During an update, its tasks may have other mounts than its spec."""
    is_settled = not (service.pending_delete or service.update_status.state.unfinished)
    is_service = spec.one_off is None and not spec.mode.kind.job
    has_mounts = bool(spec.task.container.mounts) and spec.task.placement.volume_sharing != SEPARATE
    return has_mounts and is_service and is_settled


def find_splits(users: Iterable[MountingService], on_file_servers: Collection[str]) -> Iterator[Split]:
    """Find split databases, and other split volumes that are written or declared as shared.

    `on_file_servers` are the names of the volumes that nodes have reported as such.
    """
    uses = defaultdict[Storage, list[_Use]](list)
    for user in users:
        for storage, use in _uses_of(user):
            if not (storage.server or use.mount.source in on_file_servers):
                uses[storage].append(use)
    for storage, all_uses in uses.items():
        servers = [each for each in all_uses if each.is_database]
        for group in (servers, [each for each in all_uses if each.mount.kind is MountKind.VOLUME]):
            nodes = frozenset(id for each in group for id in each.node_ids)
            if len(nodes) > 1 and (group is servers or _need_one_copy(group)):
                in_order = sorted(group, key=lambda each: (each.mount.read_only, each.user.service.name))
                by_name = {each.user.service.name: each.user for each in in_order}
                yield Split(storage, tuple(by_name.values()), nodes, group is servers)
                break


def _uses_of(user: MountingService) -> Iterator[tuple[Storage, _Use]]:
    running = [t for t in user.tasks if t.desired_state.wants_up and counted_state(t) is TaskState.RUNNING]
    server = database_server(user.spec, user.tasks)
    for mount in filter(is_common, user.spec.task.container.mounts):
        tasks = [t for t in running if may_hold_data(mount, t) and not is_on_file_server(mount, t)]
        if tasks and (storage := storage_of(mount, mount.source)) is not None:
            is_database = server is not None and mount in server.mounts
            yield storage, _Use(user, mount, frozenset(each.node_id for each in tasks), is_database)


def _need_one_copy(uses: Collection[_Use]) -> bool:
    """Tell whether commands warn of such copies. Global services are meant to have one on each node."""
    replicated = [each for each in uses if not each.user.spec.mode.kind.everywhere]
    if len({id for each in replicated for id in each.node_ids}) < 2:
        return False
    is_declared = any(each.user.spec.task.placement.volume_sharing == SHARED for each in replicated)
    return is_declared or not all(each.mount.read_only for each in uses)


def split_words(split: Split, names: NodeNames) -> tuple[str, str]:
    """Return what is wrong, and the commands that fix or accept it."""
    services = [each.service.name for each in split.users]
    nodes = listed(sorted(map(names.shown, split.node_ids)))
    what = (
        f"the database in {storage_text(split.storage)}" if split.is_database else storage_text(split.storage)
    )
    cause = f"{what} of {listed(services)} has separate copies on nodes {nodes}, which are not synchronized"
    specs = [each.spec for each in split.users]
    if split.is_database:
        several = next((e.name for e in specs if most_replicas(e) > 1 and not e.mode.kind.everywhere), "")
        keep = (
            f"`covey service scale --accept-risk {several}=1` keeps that of its lowest slot"
            if several
            else "stop all but one"
        )
        fix = f"save the rows that you need from each copy; then {keep}"
    elif any(spreading_rule(each) or has_members(each) for each in specs):
        fix = "use a volume on a file server"
    else:
        fix = (
            "merge their files, and choose one copy with "
            f"`covey volume use {split.storage.volume} --node KEPT --from OTHER`"
        )
    accept = f"`covey service update --volume-sharing separate {services[0]}`"
    return cause, f"{fix}. If separate copies are intended: {accept}"
