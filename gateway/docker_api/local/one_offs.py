"""One-off tasks as Docker's containers: their start, their input and output, and their end.

Clients know such a container by the id and the name of its service. Each start after the first has a new task, which
gets the files of the last. The agent lists them as one container.
"""

# shell: asks the manager and the agent of this node

import asyncio
from collections.abc import AsyncIterator, Coroutine, Iterable
from contextlib import AsyncExitStack, asynccontextmanager, nullcontext, suppress

from aiohttp import web

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.node_calls import NodeCall
from covey.client.one_offs import NotStarted, OneOffs, attach_request
from covey.errors import CoveyError, InvalidArgument, NotFound, Unavailable
from covey.io import call_errors
from covey.io.waiting import cancel_and_wait
from covey.model.one_offs import NO_COMMAND, NOT_EXECUTABLE
from covey.v1.containers_pb2 import (
    ContainerDetails,
    ContainerPhase,
    WaitContainer,
    WatchContainers,
)
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.objects_pb2 import Revision
from covey.v1.types_pb2 import TASK_STATE_STARTING
from covey.wire.codec import to_message

from ..docker_request import is_set
from ..membership import why_no_manager
from .hijack import Hijacked, HijackedStream, detach_keys, hijack
from .local_request import LocalRequest, has_process, id_of, is_one_off, name_of
from .one_off_leases import held_by_caller, held_while_starting

_WORDS = {NO_COMMAND: "executable file not found", NOT_EXECUTABLE: "permission denied"}
"""The `docker` command takes its exit code from these words in a message."""

_ATTACHING: dict[asyncio.Event, str] = {}
"""Clients that wait for the next container of a service, by its id. The event is set once they are attached to that."""


def start_error(error: NotStarted) -> CoveyError:
    """Return the error for a command that was not started, in words from which clients get the right exit code."""
    words = _WORDS.get(error.code, "")
    return InvalidArgument(str(error) if words in str(error) else f"{error} ({words})")


@asynccontextmanager
async def manager_of(
    request: LocalRequest, container: ContainerDetails, verb: str, *, sync: bool = True
) -> AsyncIterator[ClusterClient]:
    """Connect to the manager; with `sync`, once it knows of the container's exit. Workers advise `covey VERB`."""
    name = name_of(container)
    async with request.manager(
        f"{name} is a single container; use `covey {verb} {name}` on a manager"
    ) as cluster:
        await _wait_exits_reported(request, OneOffs(cluster), [container] if sync else [])
        yield cluster


async def _wait_exits_reported(
    request: LocalRequest, runs: OneOffs, containers: Iterable[ContainerDetails]
) -> None:
    for each in containers:
        known = request.follower.tables.task.get(each.id)
        has_run = each.task.status.state >= TASK_STATE_STARTING and is_one_off(each)
        if has_run and not has_process(each) and not (known and known.status.state.terminal):
            await runs.wait_ended(id_of(each), each.id)


async def find_anywhere(request: LocalRequest) -> ContainerDetails:
    """Return the container that the path names. Of a one-off task that is not on this node, only its id and spec."""
    try:
        return await request.find_container()
    except NotFound:
        wanted = request.wanted[0].removeprefix("/")
        if not await why_no_manager(request.host):
            async with request.manager() as cluster:
                found = await OneOffs(cluster).find(wanted)
            if found is not None and wanted in (found.id, found.name):
                revision = to_message(found.detail.revision, Revision)
                return ContainerDetails(task={"service_id": found.id}, revision=revision)
        raise


# --- the start -------------------------------------------------------------------------------------


async def start(request: LocalRequest, container: ContainerDetails) -> bool:
    """Start a container, and wait until its command runs. Returns False if it was running already."""
    id, spec = id_of(container), container.revision.spec
    async with manager_of(request, container, "start", sync=False) as cluster:
        runs = OneOffs(cluster)
        await _wait_exits_reported(
            request, runs, await request.containers(id, *_neighbours(request, container))
        )
        lease = held_while_starting(request.host, runs, id) if spec.one_off.auto_remove else nullcontext()
        try:
            async with runs.starting(id) as task_id:
                if task_id is None:
                    return False
                async with lease:
                    await runs.wait_prepared(id, task_id)
                    await _until_attached(id)
                    await runs.start(task_id)
                    await runs.wait_started(id, task_id)
        except NotStarted as error:
            raise start_error(error) from error
    if spec.endpoint.ports:
        await request.follower.read()  # so that the next inspection has their numbers
    return True


def _neighbours(request: LocalRequest, container: ContainerDetails) -> list[str]:
    """List the tasks whose exit may matter to a start: they may have held its ports, addresses or network."""
    spec, tables = container.revision.spec, request.follower.tables
    has_address = any(each.ipv4_address or each.ipv6_address for each in spec.task.networks)
    if not (spec.endpoint.ports or has_address or spec.task.network_of):
        return []
    live = (each for each in tables.task.values() if not each.status.state.terminal)
    return [
        each.id
        for each in live
        if (revision := tables.revision.get(each.revision_id)) and revision.spec.one_off
    ]


async def _until_attached(id: str) -> None:
    with suppress(TimeoutError):  # then that client misses the beginning
        async with asyncio.timeout(limits.rpc_timeout_s):
            for attached in [event for event, each in _ATTACHING.items() if each == id]:
                await attached.wait()


async def next_container(request: LocalRequest, ended: ContainerDetails) -> ContainerDetails | None:
    """Wait for the container of the next start; None if the one-off task is removed instead."""
    async with request.call(NodeCallRequest(watch_containers=WatchContainers())) as call:
        async for response in call.responses:
            # The first one is empty, and says that none is missed from now on.
            event = response.container_event
            if event.kind and (event.id != id_of(ended) or event.action not in ("prepare", "destroy")):
                continue
            found = next(
                (each for each in await request.containers(id_of(ended)) if id_of(each) == id_of(ended)), None
            )
            if found is None or has_process(found) or found.started_ns != ended.started_ns:
                return found
    raise Unavailable("the agent of this node has exited; try again")


# --- input and output ------------------------------------------------------------------------------


async def attach(request: LocalRequest, container: ContainerDetails) -> web.StreamResponse:
    """Connect a client with a container until that ends. If it has ended already, with the one of the next start."""
    spec, id = container.revision.spec, id_of(container)
    stdin, frames = (
        is_set(request.query, "stdin") and spec.task.container.open_stdin,
        not spec.task.container.tty,
    )
    keys = detach_keys(request.query.get("detachKeys", ""))
    async with AsyncExitStack() as stack:
        detached = asyncio.Event()
        if has_process(container):
            unstarted = container.phase != ContainerPhase.CONTAINER_PHASE_RUNNING
            if unstarted and spec.one_off.auto_remove and not await why_no_manager(request.host):
                await stack.enter_async_context(held_by_caller(request.host, id, detached))
            call = await stack.enter_async_context(_attached(request, container.id, stdin=stdin))
            stream = await _hijack(request, stack, frames)
        elif not is_set(request.query, "stream"):
            await hijack(request.http, frames=frames)
            return Hijacked()
        else:
            _ATTACHING[attached := asyncio.Event()] = id
            try:
                stream = await _hijack(request, stack, frames)
                if (following := await next_container(request, container)) is None:
                    return Hijacked()
                call = await stack.enter_async_context(_attached(request, following.id, stdin=stdin))
            finally:
                attached.set()
                del _ATTACHING[attached]
        feeding = _feed(stream, call, b"" if frames else keys, detached) if stdin else None
        await _converse(request, stream, call, feeding)
    return Hijacked()


async def _hijack(request: LocalRequest, stack: AsyncExitStack, frames: bool) -> HijackedStream:
    stream = await hijack(request.http, frames=frames)
    stack.callback(asyncio.create_task(stream.watch()).cancel)
    return stream


@asynccontextmanager
async def _attached(
    request: LocalRequest, task_id: str, *, stdin: bool = False, terminal: tuple[int, int] | None = None
) -> AsyncIterator[NodeCall]:
    async with request.call(attach_request(task_id, stdin=stdin, terminal=terminal)) as call:
        if await anext(call.responses, None) is None:
            raise Unavailable("the agent of this node has exited; try again")
        yield call


async def _feed(stream: HijackedStream, call: NodeCall, keys: bytes, detached: asyncio.Event) -> None:
    if await stream.feed(call, keys):
        detached.set()
        stream.close()


async def _converse(
    request: LocalRequest, stream: HijackedStream, call: NodeCall, feed: Coroutine[None, None, None] | None
) -> None:
    stdout, stderr = (is_set(request.query, name) for name in ("stdout", "stderr"))
    feeding = [asyncio.create_task(feed)] if feed else []
    try:
        while (response := await call_errors.unless_failed(feeding, anext(call.responses, None))) is not None:
            await stream.write_output(response, stdout=stdout, stderr=stderr)
    except Unavailable as error:  # the agent has ended
        await stream.write(f"{error}\r\n".encode(), stderr=True)
    finally:
        await cancel_and_wait(*feeding)


async def resize_terminal(request: LocalRequest, task_id: str, rows: int, columns: int) -> None:
    """Set the size of a container's terminal."""
    async with _attached(request, task_id, terminal=(rows, columns)):
        pass


async def until_removed(request: LocalRequest, container: ContainerDetails, timeout_s: float | None) -> None:
    """Wait until this node has nothing left of a one-off task."""
    try:
        async with asyncio.timeout(timeout_s):
            await request.perform(NodeCallRequest(wait_container=WaitContainer(one_off_id=id_of(container))))
    except TimeoutError:
        raise Unavailable(
            f"{name_of(container)} is removed, but this node still has its container; see `covey system audit --local`"
        ) from None
