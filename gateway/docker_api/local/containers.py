"""The containers of this node in Docker's API: lists, details, logs, and their end. Their services replace them."""

# shell: asks the agent of this node

import re
import time
from collections.abc import AsyncGenerator

import msgspec
from aiohttp import web

from covey import docker_json
from covey.client.node_containers import ContainerStage, NodeContainer, node_containers
from covey.client.views import LogLine
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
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

from ..docker_request import is_set
from ..errors import NotServed, WrongState
from ..events import time_ns
from ..filters import DockerFilters, labelled, parse_filters
from ..http_answers import HEADERS, json_answer, stream_answer
from ..log_frames import LogFormat, encode_line, log_format, log_options
from .container_filters import FILTERS, select
from .local_request import LocalRequest, LocalRoute, list_containers, name_of

_SECONDS_MAX = 10**9
_WAITS = ("", "not-running", "next-exit", "removed")


# --- lists and details -----------------------------------------------------------------------------


async def _list(request: LocalRequest) -> web.StreamResponse:
    query = request.query
    filters = parse_filters(query.get("filters", ""), FILTERS)
    limit = query.get("limit", "") or "0"
    if not re.fullmatch(r"-?\d{1,9}", limit):
        raise InvalidArgument(f"invalid limit {limit!r}; use a number")
    found = node_containers(await request.containers(sizes=is_set(query, "size")))
    wanted = select(found, filters, all=is_set(query, "all"), limit=int(limit))
    now_ns = time.time_ns()
    return json_answer(200, [docker_json.listed_container(each, now_ns) for each in wanted])


async def _inspect(request: LocalRequest) -> web.StreamResponse:
    found = await request.find_container()
    if is_set(request.query, "size"):
        (found,) = await list_containers(request.host, found.id, sizes=True)
    return json_answer(200, docker_json.inspected_container(*node_containers([found])))


# --- the end of containers -------------------------------------------------------------------------


async def _stop(request: LocalRequest) -> web.StreamResponse:
    """Stop a container, or restart it: then its service starts another one, as it does after a stop."""
    container, query = await request.find_container(), request.query
    if container.phase != ContainerPhase.CONTAINER_PHASE_RUNNING:
        return _done(304)
    stop = StopContainer(signal=_signal(query["signal"]) if query.get("signal") else 0)
    if grace := query.get("t", ""):
        if not re.fullmatch(r"-?\d{1,12}", grace):
            raise InvalidArgument(f"invalid timeout {grace!r}; use a number of seconds")
        stop.grace_ms = min(int(grace), _SECONDS_MAX) * 1000
    await _run(request, NodeCallRequest(task_id=container.id, stop_container=stop))
    return _done(204)


async def _restart(request: LocalRequest) -> web.StreamResponse:
    container = await request.find_container()
    if container.phase != ContainerPhase.CONTAINER_PHASE_RUNNING:
        raise _cannot_start(container)
    return await _stop(request)


async def _start(request: LocalRequest) -> web.StreamResponse:
    container = await request.find_container()
    if container.phase == ContainerPhase.CONTAINER_PHASE_RUNNING:
        return _done(304)
    raise _cannot_start(container)


def _cannot_start(container: ContainerDetails) -> NotServed:
    service = container.revision.spec.name
    return NotServed(
        "a container is started once, and then its service replaces it; on a manager, "
        f"`docker service ps {service}` shows the tasks, and `docker service update --force {service}` starts new ones"
    )


async def _kill(request: LocalRequest) -> web.StreamResponse:
    container = await request.find_container()
    number = _signal(request.query.get("signal") or "KILL")
    if container.phase != ContainerPhase.CONTAINER_PHASE_RUNNING:
        raise WrongState(
            f"Cannot kill container: {request.wanted[0]}: container {container.id} is not running"
        )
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
    container, force = await request.find_container(), is_set(request.query, "force")
    if is_set(request.query, "link"):
        raise InvalidArgument("containers have no links; leave out --link")
    if container.phase == ContainerPhase.CONTAINER_PHASE_RUNNING and not force:
        raise WrongState(
            f"cannot remove container {name_of(container)!r}: container is running: stop the container before removing "
            "or force remove"
        )
    remove = RemoveContainer(force=force)
    await _run(request, NodeCallRequest(task_id=container.id, remove_container=remove))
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
    asked = NodeCallRequest(
        task_id=container.id, wait_container=WaitContainer(removed=condition == "removed")
    )

    async def exit_code() -> AsyncGenerator[bytes, None]:
        yield b""  # clients wait for the headers before they start what ends the container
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
    for each in found:
        if each.phase is ContainerStage.EXITED and each.created_ns <= before and _is_labelled(each, filters):
            try:
                await _run(request, NodeCallRequest(task_id=each.id, remove_container=RemoveContainer()))
            except NotFound:  # its service was faster
                continue
            removed.append(each.id)
            freed += each.written_bytes
    return json_answer(200, {"ContainersDeleted": removed or None, "SpaceReclaimed": freed})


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
    raise NotServed(
        f"container {name_of(container)} is called like its task; to give it a name in the cluster's DNS, use a network "
        "alias: covey service update --network-add name=NETWORK,alias=NAME"
    )


async def _refuse_pause(request: LocalRequest) -> web.StreamResponse:
    service = (await request.find_container()).revision.spec.name
    raise NotServed(
        f"a paused container would still get requests; stop its service for a while with `covey service stop {service}`"
    )


async def _refuse_unpause(request: LocalRequest) -> web.StreamResponse:
    container = await request.find_container()
    raise WrongState(
        f"Container {name_of(container)} is not paused, as Covey pauses none; "
        f"`covey service start {container.revision.spec.name}` starts its service if that is stopped"
    )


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
