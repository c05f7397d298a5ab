"""The containers of this node in Docker's API: lists, details, logs, their start and their end.

Services replace their containers. What only the managers can do with those of one-off tasks is in `one_offs`.
"""

# shell: asks the agent of this node

import asyncio
import re
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing, nullcontext, suppress

import msgspec
from aiohttp import web
from msgspec.structs import replace

from covey import docker_json, limits
from covey.client.node_containers import (
    NodeContainer,
    log_lines,
    log_request,
    node_containers,
)
from covey.client.one_offs import OneOffs
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.containers.container_lifecycle import allows, check_request
from covey.model.containers.signals import signal_number
from covey.model.one_offs import OneOffState, check_takes_tasks
from covey.model.routing.routes import uses_ingress
from covey.parse.amounts import since_ns
from covey.v1.containers_pb2 import (
    ContainerDetails,
    ContainerPhase,
    ListContainers,
    RemoveContainer,
    ReportRestart,
    SignalContainer,
    StopContainer,
    WaitContainer,
)
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.types_pb2 import RESTART_CONDITION_NONE

from ..docker_request import is_set
from ..errors import NotServed, WrongState
from ..events import time_ns
from ..filters import may_prune, parse_filters
from ..http_answers import HEADERS, json_answer, stream_answer
from ..log_frames import LogFormat, encode_line, log_attributes, log_format, log_options
from ..membership import why_no_manager
from ..reading import shown_task
from . import one_offs
from .container_filters import FILTERS, select
from .images import with_moved_images
from .local_request import (
    LocalRequest,
    LocalRoute,
    has_process,
    id_of,
    is_one_off,
    name_of,
    state_of,
)

_SECONDS_MAX = 10**9
_WAITS = ("", "not-running", "next-exit", "removed")


# --- lists and details -----------------------------------------------------------------------------


async def _list(request: LocalRequest) -> web.StreamResponse:
    query = request.query
    filters = parse_filters(query.get("filters", ""), FILTERS)
    limit = query.get("limit", "") or "0"
    if not re.fullmatch(r"-?\d{1,9}", limit):
        raise InvalidArgument(f"invalid limit {limit!r}; use a number")
    needs_all = is_set(query, "all") or int(limit) > 0 or filters.keys() & {"status", "since", "before"}
    found = _completed(
        request, await request.containers(sizes=is_set(query, "size"), active_only=not needs_all)
    )
    wanted = select(found, filters, all=is_set(query, "all"), limit=int(limit))
    now_ns = time.time_ns()
    listed = [docker_json.listed_container(each, now_ns) for each in wanted]
    if not request.viewer and any(each.revision.spec.one_off is not None for each in wanted):
        listed = await with_moved_images(request, listed)
    return json_answer(200, listed)


async def _inspect(request: LocalRequest) -> web.StreamResponse:
    found = await request.find_container()
    if is_set(request.query, "size"):
        (found,) = await request.list_containers(found.id, asked=ListContainers(sizes=True))
    shown = docker_json.inspected_container(*_completed(request, [found]))
    return json_answer(200, {**_as_task(request, found), **msgspec.to_builtins(shown)})


def _as_task(request: LocalRequest, container: ContainerDetails) -> dict[str, object]:
    """Return the fields of a task, if a manager was asked by its id.

    `docker inspect ID` asks for a container first, and the id of a task also finds its container. So it gets both.
    """
    tables, wanted = request.follower.tables, request.wanted[0]
    task = tables.task.get(container.id if container.id.startswith(wanted) else wanted)
    if task is None or is_one_off(container) or wanted == name_of(container):
        return {}
    return msgspec.json.decode(shown_task(tables, tables.network, task), type=dict[str, object])


def _completed(request: LocalRequest, containers: list[ContainerDetails]) -> list[NodeContainer]:
    """Translate containers. One-off tasks get what only managers know: their networks, and the numbers of their ports."""
    tables = request.follower.tables

    def completed(container: NodeContainer) -> NodeContainer:
        spec, service = container.revision.spec, tables.service.get(container.task.service_id)
        if spec.one_off is None or service is None:
            return container
        if uses_ingress(spec.endpoint):  # the node knows the numbers of those in host mode
            spec = replace(spec, endpoint=replace(spec.endpoint, ports=service.ports or spec.endpoint.ports))
        named = filter(None, (tables.network.get(each.target) for each in spec.task.networks))
        networks = {each.id: each for each in (*container.networks, *named)}
        return replace(
            container, revision=replace(container.revision, spec=spec), networks=tuple(networks.values())
        )

    return [completed(each) for each in node_containers(containers)]


# --- the start and end of containers ---------------------------------------------------------------


async def _stop(request: LocalRequest) -> web.StreamResponse:
    return _done(204 if await _stop_container(request, await request.find_container()) else 304)


async def _stop_container(request: LocalRequest, container: ContainerDetails) -> bool:
    """Stop a container. Returns False if there was nothing to stop."""
    query = request.query
    number, grace = _signal(query["signal"]) if query.get("signal") else 0, query.get("t", "")
    if grace and not re.fullmatch(r"-?\d{1,12}", grace):
        raise InvalidArgument(f"invalid timeout {grace!r}; use a number of seconds")
    grace_ms = min(int(grace), _SECONDS_MAX) * 1000 if grace else None
    if not allows(state_of(container), "stop"):
        return False
    if _has_policy(container):
        async with one_offs.manager_of(request, container, "stop") as cluster:
            await OneOffs(cluster).stop(id_of(container), grace_ms, stop_signal=number)
    else:
        stop = StopContainer(signal=number, grace_ms=grace_ms)
        with suppress(WrongState):  # it has just exited
            await request.perform(NodeCallRequest(task_id=container.id, stop_container=stop))
    return True


def _has_policy(container: ContainerDetails) -> bool:
    """Tell whether a stop needs the managers: only they can keep a restart policy from acting."""
    return is_one_off(container) and container.revision.spec.task.restart.condition != RESTART_CONDITION_NONE


async def _restart(request: LocalRequest) -> web.StreamResponse:
    """Stop a container, and start a one-off task again. Other containers are replaced by their service."""
    container = await request.find_container()
    if not is_one_off(container):
        if not await _stop_container(request, container):
            raise _cannot_start(container)
        return _done(204)
    name, auto_remove = name_of(container), container.revision.spec.one_off.auto_remove
    async with one_offs.manager_of(request, container, f"stop {name}` and `covey start") as cluster:
        check_takes_tasks(await cluster.get_node(container.task.node_id), name)
        # With --rm, only the lease keeps it until the start, which takes that over.
        async with OneOffs(cluster).holding(id_of(container)) if auto_remove else nullcontext():
            await _stop_container(request, container)
        await one_offs.start(request, container)
    await request.perform(NodeCallRequest(report_restart=ReportRestart(one_off_id=id_of(container))))
    return _done(204)


async def _start(request: LocalRequest) -> web.StreamResponse:
    container = await one_offs.find_anywhere(request)
    if state_of(container) in (OneOffState.RUNNING, OneOffState.RESTARTING):
        return _done(304)
    check_request(name_of(container), state_of(container), "start", WrongState)
    if not is_one_off(container):
        raise _cannot_start(container)
    return _done(204 if await one_offs.start(request, container) else 304)


def _cannot_start(container: ContainerDetails) -> NotServed:
    service = container.revision.spec.name
    return NotServed(
        "the container of a service is started once, and then its service replaces it; on a manager, "
        f"`docker service ps {service}` shows the tasks, and `docker service update --force {service}` starts new ones"
    )


async def _kill(request: LocalRequest) -> web.StreamResponse:
    container = await request.find_container()
    number = _signal(request.query.get("signal") or "KILL")
    check_request(name_of(container), state_of(container), "kill", WrongState)
    kills = number == signal_number("KILL")
    if container.restarting or (kills and _has_policy(container)):
        async with one_offs.manager_of(request, container, "stop") as cluster:
            await OneOffs(cluster).stop(id_of(container), stop_signal=number)
        return _done(204)
    await request.perform(
        NodeCallRequest(task_id=container.id, signal_container=SignalContainer(signal=number))
    )
    if kills:
        with suppress(NotFound, TimeoutError):  # it had --rm; or it hangs in the kernel, and ends when it can
            async with asyncio.timeout(limits.rpc_timeout_s):
                await request.perform(NodeCallRequest(task_id=container.id, wait_container=WaitContainer()))
    return _done(204)


def _signal(text: str) -> int:
    try:
        return int(signal_number(text))
    except InvalidArgument:
        raise InvalidArgument(f"Invalid signal: {text}; write one like SIGTERM, TERM or 15") from None


async def _remove(request: LocalRequest) -> web.StreamResponse:
    force, volumes = is_set(request.query, "force"), is_set(request.query, "v")
    if is_set(request.query, "link"):
        raise InvalidArgument("containers have no links; leave out --link")
    container = await one_offs.find_anywhere(request)
    if not force:
        check_request(name_of(container), state_of(container), "remove", WrongState)
    if is_one_off(container):
        async with one_offs.manager_of(request, container, "rm", sync=not force) as cluster:
            try:
                await OneOffs(cluster).remove(id_of(container), force=force, volumes=volumes)
            except FailedPrecondition as error:
                raise WrongState(str(error)) from error
        await one_offs.until_removed(request, container, limits.task_action_timeout_s)
    else:
        await request.perform(
            NodeCallRequest(task_id=container.id, remove_container=RemoveContainer(force=force))
        )
    return _done(204)


def _done(status: int) -> web.Response:
    return web.Response(status=status, headers=HEADERS)


async def _wait(request: LocalRequest) -> web.StreamResponse:
    container, condition = await request.find_container(), request.query.get("condition", "")
    if condition not in _WAITS:
        raise InvalidArgument(f"invalid condition {condition!r}; use {', '.join(_WAITS[1:])}")

    async def answer() -> AsyncGenerator[bytes, None]:
        yield b""  # clients wait for the headers before they start what ends the container
        if is_one_off(container):
            code = await _wait_for_one_off(request, container, condition)
        else:
            code = await _exit_code(request, container.id, removed=condition == "removed")
        yield msgspec.json.encode({"StatusCode": code}) + b"\n"

    return await stream_answer(request.http, "application/json", answer())


async def _wait_for_one_off(request: LocalRequest, container: ContainerDetails, condition: str) -> int:
    """Return the exit code of the run that a condition means: for `removed`, the last one."""
    code = _last_exit_code(container)
    if condition in ("", "not-running") and not state_of(container).is_active:
        return code
    found = container if has_process(container) else await one_offs.next_container(request, container)
    while found is not None:
        code = await _exit_code(request, found.id) if has_process(found) else _last_exit_code(found)
        if condition != "removed":
            return code
        found = await one_offs.next_container(request, found)
    await one_offs.until_removed(request, container, None)
    return code


def _last_exit_code(container: ContainerDetails) -> int:
    is_unknown = container.phase == ContainerPhase.CONTAINER_PHASE_EXITED and not container.HasField(
        "exit_code"
    )
    return docker_json.UNKNOWN_EXIT_CODE if is_unknown else container.exit_code


async def _exit_code(request: LocalRequest, task_id: str, *, removed: bool = False) -> int:
    async with request.call(
        NodeCallRequest(task_id=task_id, wait_container=WaitContainer(removed=removed))
    ) as call:
        (exited,) = [response.exited async for response in call.responses]
    return exited.code if exited.HasField("code") else docker_json.UNKNOWN_EXIT_CODE


async def _prune(request: LocalRequest) -> web.StreamResponse:
    """Remove the containers that have ended, with their logs."""
    filters = parse_filters(request.query.get("filters", ""), ("until", "label", "label!"))
    found = await request.containers(sizes=True)
    removed, freed = list[str](), 0
    now_ns = time.time_ns()
    before = min((since_ns(each, now_ns) for each in filters.get("until", ())), default=now_ns)
    if await why_no_manager(request.host):  # only managers remove one-off tasks
        found = [each for each in found if not is_one_off(each)]
    for details, each in zip(found, node_containers(found), strict=True):
        is_chosen = each.created_ns <= before and may_prune(filters, docker_json.container_labels(each))
        if is_chosen and await _pruned(request, details):
            removed.append(docker_json.container_id(each))
            freed += 0 if is_one_off(details) else each.written_bytes  # its files go to the trash
    return json_answer(200, {"ContainersDeleted": removed or None, "SpaceReclaimed": freed})


async def _pruned(request: LocalRequest, container: ContainerDetails) -> bool:
    """Remove a container unless it runs, or is about to. The managers or the agent check its state again."""
    state = state_of(container)
    if not allows(state, "remove") or container.revision.spec.one_off.auto_remove:
        return False
    if is_one_off(container):
        async with one_offs.manager_of(request, container, "rm") as cluster:
            if removed := await OneOffs(cluster).prune(
                id_of(container), created=state is OneOffState.CREATED
            ):
                await one_offs.until_removed(request, container, limits.task_action_timeout_s)
            return removed
    with suppress(NotFound, WrongState):  # its service has removed it, or starts it
        await request.perform(NodeCallRequest(task_id=container.id, remove_container=RemoveContainer()))
        return True
    return False


# --- logs ------------------------------------------------------------------------------------------


async def _logs(request: LocalRequest) -> web.StreamResponse:
    container, query = await request.find_container(), request.query
    if (spec := container.revision.spec).one_off.as_docker and spec.task.container.log.driver == "none":
        raise NotServed(
            "configured logging driver does not support reading; run it without --log-driver none"
        )
    options, until_ns = log_options(query), time_ns(query.get("until", ""))
    form = log_format(query, "", container.revision.spec.task.container.tty)
    if form.details:
        form = replace(form, attributes=log_attributes(node_containers([container])[0], request.config))
    lines = _lines(request, log_request(container.id, options, until_ns), form)
    kind = "multiplexed" if form.frames else "raw"
    return await stream_answer(request.http, f"application/vnd.docker.{kind}-stream", lines)


async def _lines(
    request: LocalRequest, asked: NodeCallRequest, form: LogFormat
) -> AsyncGenerator[bytes, None]:
    yield b""  # the headers, before the first line is there
    async with aclosing(request.read(asked)) as responses:
        async for response in responses:
            yield b"".join(encode_line(each, form) for each in log_lines(response))


ROUTES: tuple[LocalRoute, ...] = (
    ("GET", "/containers/json", _list),
    ("GET", "/containers/([^/]+)/json", _inspect),
    ("GET", "/containers/([^/]+)/logs", _logs),
    ("POST", "/containers/([^/]+)/stop", _stop),
    ("POST", "/containers/([^/]+)/restart", _restart),
    ("POST", "/containers/([^/]+)/start", _start),
    ("POST", "/containers/([^/]+)/kill", _kill),
    ("POST", "/containers/([^/]+)/wait", _wait),
    ("POST", "/containers/prune", _prune),
    ("DELETE", "/containers/([^/]+)", _remove),
)
