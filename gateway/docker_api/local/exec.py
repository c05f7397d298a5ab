"""Commands in containers of this node, their output, and their processes: `docker exec`, `attach` and `top`."""

# shell: passes on what clients and commands send

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from aiohttp import web
from msgspec import Struct

from covey.client.node_calls import NodeCall
from covey.docker_json.parse import decode
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.io import call_errors
from covey.io.waiting import cancel_and_wait
from covey.v1.containers_pb2 import ContainerDetails, ContainerPhase
from covey.v1.exec_pb2 import Attach, Exec, ListProcesses, TerminalSize
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse

from ..docker_request import is_set
from ..errors import WrongState
from ..http_answers import json_answer
from . import one_offs
from .exec_instances import ExecInstance, ExecInstances
from .hijack import Hijacked, HijackedStream, detach_keys, hijack
from .local_request import LocalRequest, LocalRoute, id_of, is_one_off, name_of

_INSTANCES = ExecInstances()  # of this process: a client may use another connection for each request
_FOLLOWED: set[asyncio.Task[None]] = set()  # commands, which can outlast their requests
_NO_STDIN = "containers of services have no stdin; use docker attach --no-stdin, or docker exec -i"


class _ExecCreate(Struct):
    """The body of `POST /containers/{id}/exec`."""

    Cmd: tuple[str, ...] = ()
    Env: tuple[str, ...] = ()
    User: str = ""
    WorkingDir: str = ""
    Tty: bool = False
    ConsoleSize: tuple[int, ...] = ()
    AttachStdin: bool = False
    AttachStdout: bool = False
    AttachStderr: bool = False
    Privileged: bool = False
    DetachKeys: str = ""


class _ExecStart(Struct):
    """The body of `POST /exec/{id}/start`. Its `Tty` decides whether output has frames, not that of the creation."""

    Detach: bool = False
    Tty: bool = False
    ConsoleSize: tuple[int, ...] = ()


async def _create(request: LocalRequest) -> web.StreamResponse:
    wanted = decode(await request.body(), _ExecCreate)
    container = await request.find_container()
    check_runs(container)
    keys = detach_keys(wanted.DetachKeys)
    if not wanted.Cmd:
        raise InvalidArgument("No exec command specified")
    if wanted.Privileged:
        raise InvalidArgument(
            "commands have the privileges of their container; give the service --cap-add or --privileged"
        )
    command = Exec(
        argv=wanted.Cmd,
        env=wanted.Env,
        user=wanted.User,
        workdir=wanted.WorkingDir,
        interactive=wanted.AttachStdin,
        keeps_background=True,
    )
    if wanted.Tty:
        command.terminal.CopyFrom(_size(wanted.ConsoleSize) or TerminalSize(rows=24, columns=80))
    made = ExecInstance(
        container.id,
        command,
        stdout=wanted.AttachStdout,
        stderr=wanted.AttachStderr,
        container_id=id_of(container),
        keys=keys if wanted.Tty and wanted.AttachStdin else b"",
    )
    _INSTANCES.add(made)
    return json_answer(201, {"Id": made.id})


def check_runs(container: ContainerDetails, *, or_paused: bool = False) -> None:
    """Raise `WrongState` unless a container runs."""
    id = id_of(container)
    if container.restarting:
        raise WrongState(f"Container {id} is restarting, wait until the container is running")
    if container.phase != ContainerPhase.CONTAINER_PHASE_RUNNING:
        raise WrongState(f"container {id} is not running")
    if container.paused and not or_paused:
        raise WrongState(f"Container {id} is paused, unpause the container before exec")


async def _start(request: LocalRequest) -> web.StreamResponse:
    options = decode(await request.body(), _ExecStart)
    instance = _INSTANCES.find(request.wanted[0])
    if instance.container_id != instance.task_id:  # a single container may have been paused meanwhile
        for container in await request.list_containers(instance.task_id):
            check_runs(container)
    if instance.started:
        return await _refuse_second_start(request, instance, options)
    instance.started = True
    if (size := _size(options.ConsoleSize)) and instance.wanted.HasField("terminal"):
        instance.wanted.terminal.CopyFrom(size)
    instance.wanted.detached = options.Detach
    left = asyncio.Event()
    running = asyncio.create_task(_follow(request, instance, options, left))
    _FOLLOWED.add(running)
    running.add_done_callback(_FOLLOWED.discard)
    leaving = asyncio.create_task(left.wait())
    try:
        await asyncio.wait([running, leaving], return_when=asyncio.FIRST_COMPLETED)
    finally:
        left.set()
        if not options.Detach and not instance.keys:
            await cancel_and_wait(running)
    if running.done():
        running.result()
    return web.Response(status=200) if options.Detach else Hijacked()


async def _refuse_second_start(
    request: LocalRequest, instance: ExecInstance, options: _ExecStart
) -> web.StreamResponse:
    """Like Docker, tell an attached client in the stream: `docker compose watch` starts each command twice."""
    message = f"exec command {instance.id} has already run"
    if options.Detach:
        return json_answer(409, {"message": message})
    stream = await hijack(request.http, frames=not options.Tty)
    await stream.write(f"{message}\r\n".encode())
    return Hijacked()


async def _follow(
    request: LocalRequest, instance: ExecInstance, options: _ExecStart, left: asyncio.Event
) -> None:
    """Run a command, and note its exit code. `left` is set when its client waits no longer."""
    try:
        async with _run(request, instance) as (call, first):
            if options.Detach:
                if first.exited.reason:
                    raise InvalidArgument(first.exited.reason)
                left.set()
                async for response in call.responses:
                    if response.HasField("exited"):
                        instance.end(response.exited.code)
            elif not left.is_set():
                stream = await hijack(request.http, frames=not options.Tty)
                await _converse(stream, call, first, instance, left)
    except Exception as error:
        if not left.is_set():
            raise
        if call_errors.is_unexpected(error):
            call_errors.report("a detached command", error)


@asynccontextmanager
async def _run(
    request: LocalRequest, instance: ExecInstance
) -> AsyncIterator[tuple[NodeCall, NodeCallResponse]]:
    """Run a command for as long as the block lasts. Yields its call, and the first response."""
    wanted = NodeCallRequest(task_id=instance.task_id, exec=instance.wanted)
    try:
        async with request.call(wanted) as call:
            first = await anext(call.responses, None)
            if first is None:
                raise Unavailable("the agent of this node has exited; try again")
            instance.pid = first.exec_started.pid
            instance.call = call
            if first.HasField("exited"):
                instance.end(first.exited.code)
            yield call, first
    finally:
        if instance.running:
            instance.end(137)  # it was killed with the call, or its exit code is unknown


async def _converse(
    stream: HijackedStream,
    call: NodeCall,
    first: NodeCallResponse,
    instance: ExecInstance,
    left: asyncio.Event,
) -> None:
    """Pass on input and output until the command has ended. `first` may say why it did not begin."""

    async def feed() -> None:
        if await stream.feed(call, instance.keys):
            left.set()

    helpers = [asyncio.create_task(stream.watch())]
    if instance.wanted.interactive:
        helpers.append(asyncio.create_task(feed()))
    try:
        if first.exited.reason:
            await stream.write(f"{first.exited.reason}\r\n".encode())
            return
        while (response := await call_errors.unless_failed(helpers, anext(call.responses, None))) is not None:
            await stream.write_output(response, stdout=instance.stdout, stderr=instance.stderr)
            if response.HasField("exited"):
                instance.end(response.exited.code)
    except Unavailable as error:  # the agent has ended
        await stream.write(f"{error}\r\n".encode(), stderr=True)
    finally:
        await cancel_and_wait(*helpers)


async def _resize(request: LocalRequest) -> web.StreamResponse:
    instance = _INSTANCES.find(request.wanted[0])
    rows, columns = _wanted_size(request)
    if not instance.wanted.HasField("terminal"):
        raise FailedPrecondition(f"exec {instance.id} has no terminal")
    instance.wanted.terminal.CopyFrom(TerminalSize(rows=rows, columns=columns))
    if instance.call is not None:
        await instance.call.resize(rows, columns)
    return web.Response(status=200)


async def _resize_container(request: LocalRequest) -> web.StreamResponse:
    container, size = await request.find_container(), _wanted_size(request)
    if not container.revision.spec.task.container.tty:
        raise FailedPrecondition(f"container {name_of(container)} has no terminal")
    if container.phase != ContainerPhase.CONTAINER_PHASE_EXITED:
        await one_offs.resize_terminal(request, container.id, *size)
    return web.Response(status=200)


def _wanted_size(request: LocalRequest) -> tuple[int, int]:
    rows, columns = (request.query.get(name, "") for name in ("h", "w"))
    if not all(each.isdecimal() and len(each) < 6 for each in (rows, columns)):
        raise InvalidArgument(f"invalid size of a terminal: h={rows!r}, w={columns!r}")
    return int(rows), int(columns)


async def _inspect(request: LocalRequest) -> web.StreamResponse:
    instance = _INSTANCES.find(request.wanted[0])
    wanted = instance.wanted
    process = {
        "entrypoint": wanted.argv[0],
        "arguments": list(wanted.argv[1:]),
        "tty": wanted.HasField("terminal"),
        "privileged": False,
        "user": wanted.user,
    }
    about = {
        "ID": instance.id,
        "Running": instance.running,
        "ExitCode": instance.code,
        "ProcessConfig": process,
        "OpenStdin": wanted.interactive,
        "OpenStdout": instance.stdout,
        "OpenStderr": instance.stderr,
        "CanRemove": instance.code is not None,
        "ContainerID": instance.container_id,
        "DetachKeys": "",
        "Pid": instance.pid,
    }
    return json_answer(200, about)


async def _attach(request: LocalRequest) -> web.StreamResponse:
    await request.body()
    container = await request.find_container()
    if is_one_off(container):
        return await one_offs.attach(request, container)
    query = request.query
    tty, keys = container.revision.spec.task.container.tty, detach_keys(query.get("detachKeys", ""))
    if is_set(query, "stdin") and not tty:
        raise InvalidArgument(_NO_STDIN)
    if container.phase != ContainerPhase.CONTAINER_PHASE_RUNNING:
        # `docker start -a` attaches first, and prints no message of this request. Its start is refused with one.
        await hijack(request.http, frames=True)
        return Hijacked()
    wanted = NodeCallRequest(task_id=container.id, attach=Attach())
    stdout, stderr = (is_set(query, name) for name in ("stdout", "stderr"))
    async with request.call(wanted) as call:
        stream = await hijack(request.http, frames=not tty)
        helpers = [asyncio.create_task(stream.watch())]
        if is_set(query, "stdin"):
            helpers.append(asyncio.create_task(_close_at_keys(stream, keys)))
        try:
            async for response in call.responses:
                await stream.write_output(response, stdout=stdout, stderr=stderr)
        finally:
            await cancel_and_wait(*helpers)
    return Hijacked()


async def _close_at_keys(stream: HijackedStream, keys: bytes) -> None:
    """Wait until a client detaches from the task of a service. If it types anything else, it is told once."""
    is_told = False
    async for _ in stream.input(keys):
        if not is_told:
            is_told = True
            await stream.write(f"{_NO_STDIN}\r\n".encode())
    stream.close()


async def _top(request: LocalRequest) -> web.StreamResponse:
    container = await request.find_container()
    check_runs(container, or_paused=True)
    options = ListProcesses(ps_options=request.query.get("ps_args", "").split())
    async with request.call(NodeCallRequest(task_id=container.id, list_processes=options)) as call:
        found = (await anext(call.responses)).processes
    rows = [list(each.columns) for each in found.processes]
    return json_answer(200, {"Titles": list(found.titles), "Processes": rows})


def _size(console: tuple[int, ...]) -> TerminalSize | None:
    """Read `ConsoleSize`: rows and columns."""
    if len(console) != 2 or not all(0 < each <= 0xFFFF for each in console):
        return None
    return TerminalSize(rows=console[0], columns=console[1])


ROUTES: tuple[LocalRoute, ...] = (
    ("POST", "/containers/([^/]+)/exec", _create),
    ("POST", "/exec/([^/]+)/start", _start),
    ("POST", "/exec/([^/]+)/resize", _resize),
    ("GET", "/exec/([^/]+)/json", _inspect),
    ("POST", "/containers/([^/]+)/attach", _attach),
    ("POST", "/containers/([^/]+)/resize", _resize_container),
    ("GET", "/containers/([^/]+)/top", _top),
)
