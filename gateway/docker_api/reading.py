"""Answers the requests of Docker's API that list and inspect the cluster. Pure."""

import re
from collections.abc import Callable, Iterable, Mapping
from operator import is_

import msgspec

from covey import docker_json
from covey.client.views import ServiceDetail
from covey.docker_json.networks import with_container_ids
from covey.errors import NotFound
from covey.model.names import container_id, container_name, node_name, task_name
from covey.model.networks import predefined
from covey.model.objects import Network, Node, Revision, Service, StoredFile, Task
from covey.model.services.service_counts import count_tasks
from covey.model.states import FileKind, NodeState, TaskState
from covey.model.updates.canaries import preview_name
from covey.model.updates.history import previous_revision
from covey.model.updates.stable_revision import stable_revision

from ..read_model import StateTables, TablesView
from .docker_request import TRUE, DockerRequest
from .filters import DockerFilters, begins, check_values, contains, in_lower_case, labelled, one_of
from .log_frames import LogFormat, log_format
from .refusals import unknown_path

_MODES = ("replicated", "global", "replicated-job", "global-job")
_STATES = tuple(state.name.lower() for state in TaskState)


# --- the cluster and this node --------------------------------------------------------------------


def _info(request: DockerRequest, _: str) -> object:
    tables, node = request.tables, request.node
    return docker_json.info(
        node,
        request.cluster,
        len(tables.node),
        request.status,
        [task for task in tables.task.values() if task.node_id == node.id],
        now_ns=request.now_ns,
        kernel=request.host.kernel,
        log_driver=request.host.log_driver,
        state_dir=request.host.state_dir,
        system=request.host.system,
    )


# --- services --------------------------------------------------------------------------------------


def _services(request: DockerRequest, _: str) -> object:
    filters = request.filters("name", "id", "label", "mode", "runtime")
    check_values(filters, "mode", _MODES)
    networks = request.networks
    return [
        _shown_service(request, networks, service, revision)
        for service in request.services.values()
        if (revision := request.revision_of(service))
        and begins(filters, "name", service.name)
        and begins(filters, "id", service.id)
        and labelled(filters, "label", revision.spec.labels)
        and one_of(filters, "mode", revision.spec.mode.kind.name.lower().replace("_", "-"))
        and one_of(filters, "runtime", "container")
    ]


def _service(request: DockerRequest, wanted: str) -> object:
    service = request.find_service(wanted)
    return _shown_service(request, request.networks, service, request.revision_of(service))


def _shown_service(
    request: DockerRequest, networks: Mapping[str, Network], service: Service, revision: Revision
) -> object:
    tasks = request.tables.tasks_of.get(service.id, {})
    counts = count_tasks(
        stable_revision(TablesView(request.tables), service), tasks.values(), request.tables.revision
    )
    return docker_json.service(
        ServiceDetail(service, revision, *counts),
        networks,
        previous_revision(service, revision, request.tables.revision),
        status=request.wants("status"),
        defaults=request.wants("insertDefaults"),
    )


# --- tasks -----------------------------------------------------------------------------------------


def _tasks(request: DockerRequest, _: str) -> object:
    filters = request.filters(
        "name", "id", "label", "service", "node", "desired-state", "runtime", "_up-to-date"
    )
    filters = in_lower_case(filters, "desired-state")
    check_values(filters, "desired-state", _STATES)
    tables = request.tables
    services = {request.find_service(wanted).id for wanted in filters.get("service", ())}
    asked = [tables.tasks_of.get(id, {}) for id in services] if services else [tables.task]
    nodes = [request.find_node(wanted).id for wanted in filters.get("node", ())]
    found = [
        task
        for tasks in asked
        for task in tasks.values()
        if (not nodes or task.node_id in nodes)
        and begins(filters, "id", task.id)
        and one_of(filters, "desired-state", task.desired_state.name.lower())
        and one_of(filters, "runtime", "container")
        and _is_wanted(request, filters, task)
        and not _is_preview(request, task)
    ]
    return _shown_tasks(request, found)


def _is_preview(request: DockerRequest, task: Task) -> bool:
    """Previews are in no list: proxies send traffic to whatever is listed as running."""
    revision = request.tables.revision.get(task.revision_id) if task.canary else None
    return revision is not None and bool(preview_name(revision.spec, task))


def _is_wanted(request: DockerRequest, filters: DockerFilters, task: Task) -> bool:
    """Check the filters that need the revision of a task. One that is being removed may have lost its service."""
    revision = request.tables.revision.get(task.revision_id)
    service = request.tables.service.get(task.service_id)
    if revision is None or service is None or revision.spec.one_off is not None:
        return False
    node = request.tables.node.get(task.node_id) if service.pending_delete else None
    if node is not None and node.status.state is NodeState.DOWN:
        return False  # `docker stack rm --detach=false` waits for all that are listed
    if "_up-to-date" in filters:
        current = request.revision_of(service)
        if current.restart_generation != revision.restart_generation:
            return False
    return labelled(filters, "label", revision.spec.labels) and (
        "name" not in filters or begins(filters, "name", task_name(revision.spec, task))
    )


def _task(request: DockerRequest, wanted: str) -> object:
    return _shown_tasks(request, [request.find_task(wanted)])[0]


def _shown_tasks(request: DockerRequest, tasks: Iterable[Task]) -> list[object]:
    networks = request.networks
    return [shown_task(request.tables, networks, task) for task in tasks]


def shown_task(tables: StateTables, networks: Mapping[str, Network], task: Task) -> msgspec.Raw:
    """Return the JSON of a task. It is cached until one of its parts changes: some clients ask for all tasks at once."""
    revision, service = tables.revision.get(task.revision_id), tables.service.get(task.service_id)
    endpoints = tuple(tables.endpoints_of.get(task.id, {}).values())
    parts = (task, revision, service, *endpoints, *(networks.get(each.network_id) for each in endpoints))
    known = tables.shown_tasks.get(task.id)
    if known is not None and len(known[0]) == len(parts) and all(map(is_, known[0], parts)):
        return known[1]
    shown = docker_json.task(task, revision or Revision(), service or Service(), networks, endpoints)
    made = msgspec.Raw(msgspec.json.encode(shown))
    tables.shown_tasks[task.id] = parts, made
    return made


# --- nodes -----------------------------------------------------------------------------------------


def _nodes(request: DockerRequest, _: str) -> object:
    filters = request.filters("name", "id", "label", "node.label", "role", "membership")
    filters = in_lower_case(filters, "role", "membership")
    check_values(filters, "role", ("manager", "worker"))
    check_values(filters, "membership", ("accepted", "pending"))
    return [
        _shown_node(request, node)
        for node in request.tables.node.values()
        if begins(filters, "name", node_name(node))
        and begins(filters, "id", node.id)
        and labelled(filters, "label", node.description.engine_labels)
        and labelled(filters, "node.label", node.spec.labels)
        and one_of(filters, "role", node.spec.role.name.lower())
        and one_of(filters, "membership", "accepted")
    ]


def _node(request: DockerRequest, wanted: str) -> object:
    return _shown_node(request, request.find_node(wanted))


def _shown_node(request: DockerRequest, node: Node) -> object:
    managers = {manager.node_id: manager for manager in request.status.managers}
    return docker_json.node(node, managers.get(node.id), request.cluster)


# --- networks --------------------------------------------------------------------------------------


def _networks(request: DockerRequest, _: str) -> object:
    filters = request.filters("name", "id", "label", "driver", "scope", "type", "dangling")
    check_values(filters, "type", ("builtin", "custom"))
    dangling = filters.get("dangling", ())
    used = request.used_networks if dangling else frozenset[str]()
    shown = (
        (network, docker_json.network(network))
        for network in request.present_networks.values()
        if contains(filters, "name", network.spec.name)
        and contains(filters, "id", network.id)
        and labelled(filters, "label", network.spec.labels)
        and one_of(filters, "type", "builtin" if network.id in predefined.NAMES else "custom")
    )
    return [
        each
        for network, each in shown
        if one_of(filters, "driver", each.Driver)
        and one_of(filters, "scope", each.Scope)
        and (not dangling or (network.id not in used) == (dangling[0] in TRUE))
    ]


def _network(request: DockerRequest, wanted: str) -> object:
    """Return a network with the containers on it, wherever they are."""
    tables, network = request.tables, request.find_network(wanted)
    endpoints = [
        each for each in tables.endpoint.values() if each.network_id == network.id and not each.standby
    ]
    names, ids, idle = dict[str, str](), dict[str, str](), set[str]()
    for each in endpoints:
        task = tables.task.get(each.task_id)
        revision = tables.revision.get(task.revision_id) if task else None
        if task and revision:
            names[task.id], ids[task.id] = (
                container_name(revision.spec, task),
                container_id(revision.spec, task),
            )
            if revision.spec.one_off and task.status.state not in (TaskState.STARTING, TaskState.RUNNING):
                idle.add(task.id)
    endpoints = [each for each in endpoints if each.task_id not in idle]
    shown = docker_json.network(network, endpoints, names)
    if request.wants("verbose"):
        shown = docker_json.with_details(shown, network, endpoints, request.services, tables.node)
    return with_container_ids(shown, ids)


# --- secrets and configs ---------------------------------------------------------------------------


def _secrets(request: DockerRequest, _: str) -> object:
    return [docker_json.secret(file) for file in _wanted_files(request, FileKind.SECRET)]


def _secret(request: DockerRequest, wanted: str) -> object:
    return docker_json.secret(request.find_file(FileKind.SECRET, wanted))


def _configs(request: DockerRequest, _: str) -> object:
    """List configs, without their data: the read model does not have it, and clients show it for single ones only."""
    return [docker_json.config(file, b"") for file in _wanted_files(request, FileKind.CONFIG)]


def _wanted_files(request: DockerRequest, kind: FileKind) -> Iterable[StoredFile]:
    filters = request.filters("name", "names", "id", "label")
    return (
        file
        for file in request.files(kind).values()
        if begins(filters, "name", file.spec.name)
        and one_of(filters, "names", file.spec.name)
        and begins(filters, "id", file.id)
        and labelled(filters, "label", file.spec.labels)
    )


def find_config(path: str, request: DockerRequest) -> StoredFile | None:
    """Return the config that a request inspects, if it is such a request. Its data must be fetched."""
    match = re.fullmatch("/configs/([^/]+)", path)
    return request.find_file(FileKind.CONFIG, match[1]) if match else None


# --- what Covey has not ----------------------------------------------------------------------------


def _plugins(_: DockerRequest, __: str) -> object:
    """List the plugins that people have installed: there are none."""
    return []


def _none_called(words: str) -> Callable[[DockerRequest, str], object]:
    """Say that there is no such object. `docker inspect NAME` asks for one of each kind until one is found."""

    def answer(_: DockerRequest, wanted: str) -> object:
        raise NotFound(words.format(wanted))

    return answer


_ANSWERS: tuple[tuple[str, Callable[[DockerRequest, str], object]], ...] = (
    ("/info", _info),
    ("/services", _services),
    ("/services/([^/]+)", _service),
    ("/tasks", _tasks),
    ("/tasks/([^/]+)", _task),
    ("/nodes", _nodes),
    ("/nodes/([^/]+)", _node),
    ("/networks", _networks),
    ("/networks/([^/]+)", _network),
    ("/secrets", _secrets),
    ("/secrets/([^/]+)", _secret),
    ("/configs", _configs),
    ("/plugins", _plugins),
    ("/plugins/(.+)/json", _none_called('plugin "{}" not found')),
)


def answer(path: str, request: DockerRequest) -> object:
    """Return what a request asks for, as an object for JSON. Raises `NotFound`."""
    for pattern, respond in _ANSWERS:
        match = re.fullmatch(pattern, path)
        if match is not None:
            return respond(request, match[1] if match.re.groups else "")
    raise unknown_path()


def find_logs(path: str, request: DockerRequest) -> tuple[LogFormat, str]:
    """Return the form of the log lines that a request asks for, and the id of the task if it asks for one."""
    match = re.fullmatch("/(services|tasks)/([^/]+)/logs", path)
    if match is None:
        raise unknown_path()
    if match[1] == "services":
        service, task_id = request.find_service(match[2]), ""
        revision: Revision | None = request.revision_of(service)
        service_id = service.id
    else:
        task = request.find_task(match[2])
        revision = request.tables.revision.get(task.revision_id)
        service_id, task_id = task.service_id, task.id
    tty = revision is not None and revision.spec.task.container.tty
    return log_format(request.query, service_id, tty), task_id
