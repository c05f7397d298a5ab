"""The containers of this node in Docker's API: lists, details, logs, their start and their end.

Services replace their containers. What only the managers can do with those of one-off tasks is in `one_offs`.
"""

# shell: asks the agent of this node

import re
import time
from collections.abc import AsyncGenerator

import msgspec
from aiohttp import web
from msgspec.structs import replace

from covey import docker_json
from covey.client.node_containers import ContainerStage, NodeContainer, node_containers
from covey.client.views import LogLine
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.one_offs import starts_once
from covey.model.signals import signal_number
from covey.parse.amounts import since_ns
from covey.v1.containers_pb2 import (
    ContainerDetails,
    ContainerPhase,
    ReadContainerLog,
    RemoveContainer,
    SignalContainer,
    StopContainer,
    WaitContainer,
)
from covey.v1.dispatcher_pb2 import LogOptions
from covey.v1.logs_pb2 import LogStream
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.types_pb2 import RESTART_CONDITION_NONE

from ..docker_request import is_set
from ..errors import NotServed, WrongState
from ..events import time_ns
from ..filters import DockerFilters, labelled, parse_filters
from ..http_answers import HEADERS, json_answer, stream_answer
from ..log_frames import LogFormat, encode_line, log_format, log_options
from ..membership import why_no_manager
from . import one_offs
from .container_filters import FILTERS, select
from .local_request import LocalRequest, LocalRoute, id_of, is_one_off, list_containers, name_of

_SECONDS_MAX = 10**9
_WAITS = ("", "not-running", "next-exit", "removed")


# --- lists and details -----------------------------------------------------------------------------


async def _list(request: LocalRequest) -> web.StreamResponse:
    query = request.query
    filters = parse_filters(query.get("filters", ""), FILTERS)
    limit = query.get("limit", "") or "0"
    if not re.fullmatch(r"-?\d{1,9}", limit):
        raise InvalidArgument(f"invalid limit {limit!r}; use a number")
    found = _with_ports(request, await request.containers(sizes=is_set(query, "size")))
    wanted = select(found, filters, all=is_set(query, "all"), limit=int(limit))
    now_ns = time.time_ns()
    return json_answer(200, [docker_json.listed_container(each, now_ns) for each in wanted])


async def _inspect(request: LocalRequest) -> web.StreamResponse:
    found = await request.find_container()
    if is_set(request.query, "size"):
        (found,) = await list_containers(request.host, found.id, sizes=True, viewer=request.viewer)
    return json_answer(200, docker_json.inspected_container(*_with_ports(request, [found])))


def _with_ports(request: LocalRequest, containers: list[ContainerDetails]) -> list[NodeContainer]:
    """Translate containers. Those of one-off tasks get the numbers that the managers have chosen for their ports."""

    def numbered(container: NodeContainer) -> NodeContainer:
        spec, service = (
            container.revision.spec,
            request.follower.tables.service.get(container.task.service_id),
        )
        if spec.one_off is None or service is None or not service.ports:
            return container
        spec = replace(spec, endpoint=replace(spec.endpoint, ports=service.ports))
        return replace(container, revision=replace(container.revision, spec=spec))

    return [numbered(each) for each in node_containers(containers)]


# --- the start and end of containers ---------------------------------------------------------------


async def _stop(request: LocalRequest) -> web.StreamResponse:
    return _done(204 if await _stop_container(request, await request.find_container()) else 304)


async def _stop_container(request: LocalRequest, container: ContainerDetails) -> bool:
    """Stop a container. Returns False if there was nothing to stop."""
    query = request.query
    stop = StopContainer(signal=_signal(query["signal"]) if query.get("signal") else 0)
    if grace := query.get("t", ""):
        if not re.fullmatch(r"-?\d{1,12}", grace):
            raise InvalidArgument(f"invalid timeout {grace!r}; use a number of seconds")
        stop.grace_ms = min(int(grace), _SECONDS_MAX) * 1000
    if _restarts(container):
        if stop.signal:
            raise InvalidArgument("a container with --restart gets its own stop signal; leave out --signal")
        await one_offs.stop_restarts(request, container, stop.grace_ms if grace else None)
    elif container.phase == ContainerPhase.CONTAINER_PHASE_RUNNING:
        await _run(request, NodeCallRequest(task_id=container.id, stop_container=stop))
    else:
        return False
    return True


def _restarts(container: ContainerDetails) -> bool:
    return is_one_off(container) and container.revision.spec.task.restart.condition != RESTART_CONDITION_NONE


async def _restart(request: LocalRequest) -> web.StreamResponse:
    """Stop a container, and start a one-off task again. Other containers are replaced by their service."""
    container = await request.find_container()
    if not is_one_off(container) and container.phase != ContainerPhase.CONTAINER_PHASE_RUNNING:
        raise _cannot_start(container)
    if container.revision.spec.one_off.auto_remove:
        raise WrongState(
            f"{name_of(container)} has --rm, so its end would remove it; stop it, and run it again"
        )
    if is_one_off(container):
        await one_offs.check_manager(request, "start", name_of(container))
    stopped = await _stop_container(request, container)
    if is_one_off(container):
        has_ended = stopped or container.phase == ContainerPhase.CONTAINER_PHASE_EXITED
        await one_offs.start(request, id_of(container), name_of(container), container.id if has_ended else "")
    return _done(204)


async def _start(request: LocalRequest) -> web.StreamResponse:
    try:
        container = await request.find_container()
    except NotFound:
        found = await one_offs.find_without_container(request)
        return _done(204 if await one_offs.start(request, found.id, found.name) else 304)
    if container.phase == ContainerPhase.CONTAINER_PHASE_RUNNING:
        return _done(304)
    if not is_one_off(container):
        raise _cannot_start(container)
    ended = container.id if container.phase == ContainerPhase.CONTAINER_PHASE_EXITED else ""
    return _done(204 if await one_offs.start(request, id_of(container), name_of(container), ended) else 304)


def _cannot_start(container: ContainerDetails) -> NotServed:
    service = container.revision.spec.name
    return NotServed(
        "the container of a service is started once, and then its service replaces it; on a manager, "
        f"`docker service ps {service}` shows the tasks, and `docker service update --force {service}` starts new ones"
    )


async def _kill(request: LocalRequest) -> web.StreamResponse:
    container = await request.find_container()
    number = _signal(request.query.get("signal") or "KILL")
    if container.phase != ContainerPhase.CONTAINER_PHASE_RUNNING:
        raise WrongState(
            f"Cannot kill container: {request.wanted[0]}: container {container.id} is not running"
        )
    if number == signal_number("KILL") and _restarts(container):
        await one_offs.stop_restarts(request, container, 0)
    else:
        await _run(
            request, NodeCallRequest(task_id=container.id, signal_container=SignalContainer(signal=number))
        )
    return _done(204)


def _signal(text: str) -> int:
    try:
        return int(signal_number(text))
    except InvalidArgument:
        raise InvalidArgument(f"Invalid signal: {text}; write one like SIGTERM, TERM or 15") from None


async def _remove(request: LocalRequest) -> web.StreamResponse:
    force = is_set(request.query, "force")
    if is_set(request.query, "link"):
        raise InvalidArgument("containers have no links; leave out --link")
    try:
        container = await request.find_container()
    except NotFound:
        found = await one_offs.find_without_container(request)
        await one_offs.remove(request, found.id, found.name, force=force)
        return _done(204)
    if container.phase == ContainerPhase.CONTAINER_PHASE_RUNNING and not force:
        raise WrongState(
            f"cannot remove container {name_of(container)!r}: container is running: stop the container before removing "
            "or force remove"
        )
    if is_one_off(container):  # the managers may not know yet that it has ended
        await one_offs.remove(
            request, id_of(container), name_of(container), force=force or not _restarts(container)
        )
    else:
        await _run(
            request, NodeCallRequest(task_id=container.id, remove_container=RemoveContainer(force=force))
        )
    return _done(204)


async def _run(request: LocalRequest, asked: NodeCallRequest) -> None:
    """Have the agent do something with a container. What its state does not allow any more is `WrongState`."""
    try:
        async with request.call(asked) as call:
            async for _ in call.responses:
                pass
    except FailedPrecondition as error:
        raise WrongState(str(error)) from error


def _done(status: int) -> web.Response:
    return web.Response(status=status, headers=HEADERS)


async def _wait(request: LocalRequest) -> web.StreamResponse:
    container, condition = await request.find_container(), request.query.get("condition", "")
    if condition not in _WAITS:
        raise InvalidArgument(f"invalid condition {condition!r}; use {', '.join(_WAITS[1:])}")
    has_ended = container.phase == ContainerPhase.CONTAINER_PHASE_EXITED

    async def exit_code() -> AsyncGenerator[bytes, None]:
        yield b""  # clients wait for the headers before they start what ends the container
        awaited: ContainerDetails | None = container
        if condition == "next-exit" and has_ended and is_one_off(container):
            awaited = await one_offs.next_container(request, container)
        if awaited is None:
            yield msgspec.json.encode({"StatusCode": container.exit_code}) + b"\n"
            return
        asked = NodeCallRequest(
            task_id=awaited.id, wait_container=WaitContainer(removed=condition == "removed")
        )
        async with request.call(asked) as call:
            async for response in call.responses:
                known = response.exited.HasField("code")
                code = response.exited.code if known else docker_json.UNKNOWN_EXIT_CODE
                yield msgspec.json.encode({"StatusCode": code}) + b"\n"

    return await stream_answer(request.http, "application/json", exit_code())


async def _prune(request: LocalRequest) -> web.StreamResponse:
    """Remove the containers that have ended, with their logs."""
    filters = parse_filters(request.query.get("filters", ""), ("until", "label", "label!"))
    found = node_containers(await request.containers(sizes=True))
    removed, freed = list[str](), 0
    now_ns = time.time_ns()
    before = min((since_ns(each, now_ns) for each in filters.get("until", ())), default=now_ns)
    manages = not await why_no_manager(request.host)
    for each in found:
        if (
            each.created_ns <= before
            and _is_labelled(each, filters)
            and await _pruned(request, each, manages)
        ):
            removed.append(docker_json.container_id(each))
            freed += each.written_bytes
    return json_answer(200, {"ContainersDeleted": removed or None, "SpaceReclaimed": freed})


async def _pruned(request: LocalRequest, container: NodeContainer, manages: bool) -> bool:
    """Remove a container unless it runs, or will again. Only managers remove one-off tasks."""
    spec = container.revision.spec
    try:
        if spec.one_off is None and container.phase is ContainerStage.EXITED:
            await _run(request, NodeCallRequest(task_id=container.id, remove_container=RemoveContainer()))
        elif spec.one_off is not None and container.phase is not ContainerStage.RUNNING and manages:
            if spec.one_off.auto_remove:  # it is about to start, or to be removed
                return False
            ended = starts_once(spec) and container.phase is ContainerStage.EXITED
            await one_offs.remove(request, container.task.service_id, spec.name, force=ended)
        else:
            return False
    except (NotFound, WrongState):  # its service was faster, or restarts it
        return False
    return True


def _is_labelled(container: NodeContainer, filters: DockerFilters) -> bool:
    labels = docker_json.container_labels(container)
    excluded = (labelled({"label": [each]}, "label", labels) for each in filters.get("label!", ()))
    return labelled(filters, "label", labels) and not any(excluded)


# --- logs ------------------------------------------------------------------------------------------


async def _logs(request: LocalRequest) -> web.StreamResponse:
    container, query = await request.find_container(), request.query
    options, until_ns = log_options(query), time_ns(query.get("until", ""))
    form = log_format(query, "", container.revision.spec.task.container.tty)
    selection = LogOptions(
        follow=options.follow,
        tail=options.tail,
        since_ns=options.since_ns,
        no_stdout=options.no_stdout,
        no_stderr=options.no_stderr,
    )
    asked = ReadContainerLog(options=selection, until_ns=until_ns)
    lines = _lines(request, NodeCallRequest(task_id=container.id, read_container_log=asked), form)
    kind = "multiplexed" if form.frames else "raw"
    return await stream_answer(request.http, f"application/vnd.docker.{kind}-stream", lines)


async def _lines(
    request: LocalRequest, asked: NodeCallRequest, form: LogFormat
) -> AsyncGenerator[bytes, None]:
    yield b""  # the headers, before the first line is there
    async with request.call(asked) as call:
        async for response in call.responses:
            yield b"".join(
                encode_line(
                    LogLine(
                        each.task_id,
                        each.node_id,
                        each.at_ns,
                        each.stream == LogStream.LOG_STREAM_STDERR,
                        each.data,
                        each.partial,
                    ),
                    form,
                )
                for each in response.log_lines.records
            )


# --- what services do ------------------------------------------------------------------------------


async def _refuse_name(request: LocalRequest) -> web.StreamResponse:
    container = await request.find_container()
    if is_one_off(container):
        raise NotServed(
            f"{name_of(container)} keeps its name; remove it, and run it again with another --name"
        )
    raise NotServed(
        f"container {name_of(container)} is called like its task; to give it a name in the cluster's DNS, use a network "
        "alias: covey service update --network-add name=NETWORK,alias=NAME"
    )


async def _refuse_pause(request: LocalRequest) -> web.StreamResponse:
    stop = _command("stop", await request.find_container())
    raise NotServed(f"a paused container would still get requests; stop it for a while with `{stop}`")


async def _refuse_unpause(request: LocalRequest) -> web.StreamResponse:
    container = await request.find_container()
    raise WrongState(
        f"Container {name_of(container)} is not paused, as Covey pauses none; "
        f"if it was stopped, use `{_command('start', container)}`"
    )


def _command(verb: str, container: ContainerDetails) -> str:
    return f"{'docker' if is_one_off(container) else 'covey service'} {verb} {container.revision.spec.name}"


ROUTES: tuple[LocalRoute, ...] = (
    ("GET", "/containers/json", _list),
    ("GET", "/containers/([^/]+)/json", _inspect),
    ("GET", "/containers/([^/]+)/logs", _logs),
    ("POST", "/containers/([^/]+)/stop", _stop),
    ("POST", "/containers/([^/]+)/restart", _restart),
    ("POST", "/containers/([^/]+)/start", _start),
    ("POST", "/containers/([^/]+)/kill", _kill),
    ("POST", "/containers/([^/]+)/wait", _wait),
    ("POST", "/containers/([^/]+)/rename", _refuse_name),
    ("POST", "/containers/([^/]+)/pause", _refuse_pause),
    ("POST", "/containers/([^/]+)/unpause", _refuse_unpause),
    ("POST", "/containers/prune", _prune),
    ("DELETE", "/containers/([^/]+)", _remove),
)
