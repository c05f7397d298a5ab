"""Finds the databases that will get a second, separate copy, or a second server on the files of a file server."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from covey.derived.database_servers import database_server, newest_reports
from covey.derived.server_programs import database_of_program
from covey.model.objects import Node, Revision, Service, Storage, Task, VolumeLocation
from covey.model.risks import Risk, RiskKind
from covey.model.services.slot_key import SlotKey
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import TaskState
from covey.model.storage import is_on_file_server, may_hold_data, storage_of
from covey.model.updates.stable_revision import current_revision
from covey.model.volume_doubts import copies_to_follow
from covey.model.volume_sharing import SEPARATE, most_replicas
from covey.model.volumes import has_members, is_common, member_mounts
from manager.store.view import BY_SERVICE, BY_VOLUME, View
from manager.volumes.claims import idle_claims
from manager.volumes.held_files import SlotHistory, nodes_of_database, specs_of
from manager.volumes.rejoined_hosts import rejoined_as

from . import texts
from .forecast import Forecast


class _DatabaseFiles(NamedTuple):
    """The files of a database server that have the same name in all of its replicas."""

    mount: Mount
    storage: Storage
    is_remote: bool


class _Danger(NamedTuple):
    """A risk, how many copies or servers it is about, and how many of them run already."""

    risk: Risk
    number: int
    running: int


def server_risks(without: Forecast | None, forecast: Forecast, reported: set[str]) -> Iterator[Risk]:
    """Yield what a change adds to the copies and servers of a service's database.

    The report that a single server leaves its files at a path (`reported`) stands for the copy that it begins.
    """
    known = {} if without is None else dict(_dangers(without))
    for key, (risk, count, running) in _dangers(forecast):
        # The earlier spec does not say what runs: its update may not have replaced the servers.
        is_new = count > running and (key not in known or count > known[key].number)
        if is_new and not (risk.kind is RiskKind.SECOND_COPY and count == 1 and risk.path in reported):
            yield risk


def _dangers(forecast: Forecast) -> Iterator[tuple[tuple[Storage, str], _Danger]]:
    view, spec, name = forecast.view, forecast.spec, forecast.service.name
    if spec.mode.kind.job or not forecast.sharing.server:
        return
    nodes = forecast.nodes
    servers = len(nodes) if spec.mode.kind.everywhere else most_replicas(spec)

    def danger(kind: RiskKind, files: _DatabaseFiles, text: str, count: int, running: int) -> _Danger:
        return _Danger(Risk(kind, name, (), files.mount.target, text), count, running)

    for files in _files_by_spec(view, spec, forecast.sharing.tasks) if servers else ():
        storage = files.storage
        running = _nodes_of_servers(forecast, storage)
        if files.is_remote:
            if servers > 1:
                text = texts.replicas_share(name, storage)
                yield (storage, name), danger(RiskKind.SHARED_FILES, files, text, servers, len(running))
            is_idle = forecast.service.stopped or is_tool(view, forecast.service)
            for other in () if is_idle else _other_servers(view, forecast.service, storage):
                text = texts.services_share(name, other, storage)
                yield (storage, other.id), danger(RiskKind.SHARED_FILES, files, text, 1, len(running))
        elif forecast.sharing.mode != SEPARATE:
            if (copies := min(servers, len(nodes))) > 1:
                text = texts.replicas_split(name, storage)
                yield (storage, name), danger(RiskKind.SECOND_COPY, files, text, copies, len(set(running)))
            elif not is_tool(view, forecast.service) and (
                holders := _out_of_reach(forecast, storage, SlotKey(1))
            ):
                text = texts.starts_elsewhere(view, name, storage, holders, forecast.sharing.allowed_nodes)
                yield (storage, ""), danger(RiskKind.SECOND_COPY, files, text, 1, len(running))
    if has_members(spec) and forecast.sharing.mode != SEPARATE and not is_tool(view, forecast.service):
        yield from _dangers_of_members(forecast, forecast.sharing.server.mounts)


def _dangers_of_members(
    forecast: Forecast, mounts: Sequence[Mount]
) -> Iterator[tuple[tuple[Storage, str], _Danger]]:
    """Yield the volumes of single slots, such as `db-{{.Task.Slot}}`, whose files are where the slot cannot start."""
    view, spec, name = forecast.view, forecast.spec, forecast.service.name
    for mount in (each for each in member_mounts(spec) if each in mounts):
        for slot in map(SlotKey, range(1, most_replicas(spec) + 1)):
            storage = forecast.storage(slot, mount.target, "")
            if storage and storage.volume and (holders := _out_of_reach(forecast, storage, slot)):
                text = texts.starts_elsewhere(view, name, storage, holders, forecast.sharing.allowed_nodes)
                yield (storage, ""), _Danger(Risk(RiskKind.SECOND_COPY, name, (), mount.target, text), 1, 0)


def _nodes_of_servers(forecast: Forecast, storage: Storage) -> list[str]:
    """List the node of each server that a service runs on these files now, and that may stay there."""
    view, nodes = forecast.view, list[str]()
    for task in view.find(Task, BY_SERVICE, forecast.service.id):
        runs = task.status.state is TaskState.RUNNING and task.desired_state.wants_up
        if runs and task.node_id in forecast.nodes and (revision := view.get(Revision, task.revision_id)):
            nodes += [task.node_id] if _serves(view, revision.spec, [task], storage) else []
    return nodes


def _files_by_spec(view: View, spec: ServiceSpec, tasks: Sequence[Task]) -> Iterator[_DatabaseFiles]:
    server = database_server(spec, tasks)
    for mount in filter(is_common, server.mounts if server else ()):
        seen = [task for task in tasks if _has_mount(view, task, mount)]
        is_data = may_hold_data(mount) and all(may_hold_data(mount, task) for task in seen)
        if is_data and (storage := storage_of(mount, mount.source)) is not None:
            is_remote = bool(storage.server) or any(is_on_file_server(mount, task) for task in seen)
            is_remote = is_remote or any(e.shared for e in view.find(VolumeLocation, BY_VOLUME, mount.source))
            yield _DatabaseFiles(mount, storage, is_remote)


def _has_mount(view: View, task: Task, mount: Mount) -> bool:
    """Tell whether what a node has seen at the target of a mount was seen of that mount."""
    revision = view.get(Revision, task.revision_id)
    return revision is not None and mount in revision.spec.task.container.mounts


def is_tool(view: View, service: Service) -> bool:
    """Tell whether a service only works with a database's files: its node, or else its command, shows no server."""
    return _is_tool_by_spec(current_revision(view, service).spec, view.find(Task, BY_SERVICE, service.id))


def _is_tool_by_spec(spec: ServiceSpec, tasks: Sequence[Task]) -> bool:
    if (server := database_server(spec, tasks)) is None or server.is_certain:
        return server is None
    if any(each.database and each.inspection for each in newest_reports(tasks)):
        return True
    words = " ".join((*spec.task.container.command, *spec.task.container.args)).split()
    has_own_command = bool(words) and not words[0].startswith("-")
    return has_own_command and not any(database_of_program(word.rpartition("/")[2]) for word in words)


def _other_servers(view: View, service: Service, storage: Storage) -> Iterator[Service]:
    """Yield the other services that run a server on these files, or will.

    The tasks of one that is being removed, or updated to other mounts, may still run.
    """
    for other in view.all(Service):
        spec, tasks = current_revision(view, other).spec, view.find(Task, BY_SERVICE, other.id)
        if other.name == service.name or spec.mode.kind.job:
            continue
        is_wanted = not (other.pending_delete or other.stopped or other.ended)
        is_wanted = is_wanted and (spec.mode.kind.everywhere or most_replicas(spec) > 0)
        specs = specs_of(view, (each for each in tasks if each.node_id and not each.status.state.terminal))
        if any(_serves(view, each, tasks, storage) for each in ([spec, *specs] if is_wanted else specs)):
            yield other


def _serves(view: View, spec: ServiceSpec, tasks: Sequence[Task], storage: Storage) -> bool:
    """Tell whether a spec is that of a server on these files."""
    files = _files_by_spec(view, spec, tasks) if spec.task.container.mounts else ()
    return any(each.storage == storage for each in files) and not _is_tool_by_spec(spec, tasks)


def _out_of_reach(forecast: Forecast, storage: Storage, slot: SlotKey) -> set[str]:
    """Return the nodes that have a database's files, if the service has no copy and cannot run on any of them."""
    if not storage.volume:
        nodes = nodes_of_database(forecast.view, forecast.spec, storage)
        return set() if not nodes or _reaches_folder(forecast, storage, nodes) else set(nodes)
    copies = copies_to_follow(forecast.view.find(VolumeLocation, BY_VOLUME, storage.volume))
    if all(claim.service != forecast.service.name for each in copies for claim in each.claims):
        # What scaling down has left of another service is not that one's database.
        copies = [each for each in copies if not idle_claims(forecast.view, each, ())] or copies
    holders = {each.node_id for each in copies if each.used}
    is_followed = any(copy in copies for each in forecast.data(slot).copies for copy in each)
    is_restored = any(each.restored_on in forecast.sharing.allowed_nodes for each in copies)
    is_reached = is_followed or holders & forecast.sharing.allowed_nodes or is_restored
    return set() if is_reached else holders


def _reaches_folder(forecast: Forecast, folder: Storage, holders: frozenset[str]) -> bool:
    """Tell whether a service can run on a node with another one's folder. A new slot does not wait for that node."""
    view, ready = forecast.view, forecast.ready_nodes
    history = SlotHistory(view, forecast.service.name, forecast.service)
    held = (each for slot in forecast.slots(history) for each in history.files(slot))
    if not ready or any(each.storage == folder and each.node_id for each in held):
        return bool(holders & forecast.sharing.allowed_nodes)
    rejoined = {rejoined_as(view, node, folder) for id in holders if (node := view.get(Node, id))}
    return bool(holders & ready) or ready <= rejoined
