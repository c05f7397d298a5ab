"""Runs one-off tasks (`covey.model.one_offs`).

runs = OneOffs(cluster)
made = await runs.create(as_one_off(spec))
await runs.wait_prepared(made.service_id, made.task_id)
async with runs.attach(made.task_id) as call:
    await runs.start(made.task_id)
    async for response in call.responses: ...
code = exit_code_of(await runs.wait_ended(made.service_id, made.task_id))
"""

import asyncio
import builtins
import signal
from collections import defaultdict
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, suppress
from typing import NamedTuple

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound, Refused, Unavailable
from covey.ids import abbreviates
from covey.io.waiting import Poll
from covey.model.containers.container_lifecycle import ContainerRequest, check_request
from covey.model.objects import Task
from covey.model.one_offs import (
    NOT_RUN,
    OneOffState,
    deciding_task,
    exit_code_of,
    has_run,
    newest_task,
    node_with_files,
    one_off_state,
    why_ended,
)
from covey.model.reasons import TaskReason
from covey.model.specs import ServiceSpec
from covey.model.states import HealthState, TaskState
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.v1.containers_pb2 import ListContainers, SignalContainer, StopContainer, WaitContainer
from covey.v1.exec_pb2 import AttachStreams, TerminalSize
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import RemoveVolumes
from covey.wire.codec import to_message
from covey.wire.services import ControlService

from .cluster import ClusterClient
from .node_calls import NodeCall, call_node
from .node_containers import NodeContainer, node_containers
from .older_managers import require_known_options
from .retry import change_once, retry_unavailable
from .views import Progress, ServiceDetail

LEASE_RENEWAL_S = 2.0
WATCH_ANEW_S = 5.0  # a watch says nothing when only a node changes
RECONNECT_PAUSE_S = 0.2

OnWait = Callable[[Task], None]
"""Is told of a task whenever it has changed, and is not yet where it is awaited."""


class NewOneOff(NamedTuple):
    """A new one-off task. Docker's clients know it by `service_id`."""

    service_id: str
    task_id: str
    warnings: Sequence[str]


class OneOffTask(NamedTuple):
    """The service of a one-off task, and the task that has its state."""

    detail: ServiceDetail
    task: Task

    @property
    def id(self) -> str:
        """The id of the service, which stays when it is started again."""
        return self.detail.service.id

    @property
    def name(self) -> str:
        """Its name."""
        return self.detail.service.name

    @property
    def spec(self) -> ServiceSpec:
        """Its spec."""
        return self.detail.revision.spec

    @property
    def state(self) -> OneOffState:
        """Its state."""
        return one_off_state(self.detail.service, self.task, self.spec.task.restart)


class NotStarted(FailedPrecondition):
    """The command of a task was not started. `code` is Docker's exit code for the reason: 125, 126 or 127."""

    def __init__(self, reason: str, code: int = NOT_RUN) -> None:
        super().__init__(reason)
        self.code = code


class IsService(FailedPrecondition):
    """The name is that of an ordinary service."""


def attach_request(
    task_id: str, *, stdin: bool = False, terminal: tuple[int, int] | None = None
) -> NodeCallRequest:
    """Return the request that attaches to a task's container. `terminal` has rows and columns."""
    size = None if terminal is None else TerminalSize(rows=terminal[0], columns=terminal[1])
    return NodeCallRequest(task_id=task_id, attach_streams=AttachStreams(stdin=stdin, terminal=size))


class OneOffs:
    """Typed calls about one-off tasks. The waits outlast elections and restarts of the manager."""

    def __init__(self, cluster: ClusterClient) -> None:
        self._cluster = cluster
        self._channel = cluster.channel

    async def create(
        self,
        spec: ServiceSpec,
        *,
        resolve_image: bool = True,
        held: bool = False,
        like_service_id: str = "",
        docker_wording: str = "",
    ) -> NewOneOff:
        """Create a one-off task, and have its container prepared. If it is `held`, go on with `holding`.

        It gets the registry credentials of the service `like_service_id`.
        """
        request = pb.CreateOneOffRequest(
            spec=to_message(spec, specs_pb2.ServiceSpec),
            resolve_image=resolve_image,
            leased=held,
            like_service_id=like_service_id,
            docker_wording=docker_wording,
        )
        await require_known_options(self._channel, request)
        answer = await change_once(lambda: self._channel.call(ControlService.create_one_off, request))
        return NewOneOff(answer.service_id, answer.task_id, tuple(answer.warnings))

    async def prepare_again(self, service_id: str, *, held: bool = False) -> str:
        """Return the id of the task that waits for its start. One that has ended gets a new task for that."""
        request = pb.PrepareOneOffRequest(service_id=service_id, leased=held)
        answer = await retry_unavailable(lambda: self._channel.call(ControlService.prepare_one_off, request))
        return answer.task_id

    @asynccontextmanager
    async def starting(self, service_id: str) -> AsyncIterator[str | None]:
        """Yield the id of the task that the block is to `start`; None if the container is running already.

        If the block raises `NotStarted`, the prepared start is cancelled.
        """
        try:
            task_id: str | None = await self.prepare_again(service_id)
        except FailedPrecondition:  # unless it has exited meanwhile, the second attempt raises the reason
            task_id = None if await self._is_up(service_id) else await self.prepare_again(service_id)
        try:
            yield task_id
        except NotStarted:
            with suppress(Refused):  # it has failed, or another client has started or removed it
                await self.call_off(service_id)
            raise

    async def _is_up(self, service_id: str) -> bool:
        """Tell whether a container runs or restarts. Its node must confirm that: it may be down, or gone for good."""
        found = await self.get(service_id)
        with suppress(Unavailable):
            if found.state.is_active and (there := await self.container(service_id)) and not there.paused:
                if there.restarting:
                    return True
                if there.id != found.task.id or not there.task.status.state.terminal:
                    await self.wait_started(service_id, found.task.id)
                    return True
                await self.wait_ended(service_id, found.task.id)
        return False

    async def start(self, task_id: str) -> None:
        """Start a prepared task. This is safe to repeat."""
        request = pb.StartOneOffRequest(task_id=task_id)
        await retry_unavailable(
            lambda: self._channel.call(ControlService.start_one_off, request),
            timeout_s=limits.one_off_reconnect_s,
        )

    @asynccontextmanager
    async def attach(
        self, task_id: str, *, stdin: bool = False, terminal: tuple[int, int] | None = None
    ) -> AsyncIterator[NodeCall]:
        """Attach to a container that is prepared or runs. The responses have all that it writes from now on."""
        async with call_node(self._channel, attach_request(task_id, stdin=stdin, terminal=terminal)) as call:
            if await anext(call.responses, None) is None:
                raise Unavailable("the node closed the connection without a response; run the command again")
            yield call

    # --- leases ---

    @asynccontextmanager
    async def holding(self, service_id: str) -> AsyncIterator[None]:
        """Renew the lease of a task with `auto_remove` while the block lasts. Afterwards, `remove` or `release` it."""
        await self._lease(service_id)
        renewing = asyncio.create_task(self._renew(service_id))
        try:
            yield
        finally:
            renewing.cancel()
            await asyncio.wait([renewing])

    async def _renew(self, service_id: str) -> None:
        with suppress(Refused):  # it was removed, and whoever waits for it learns that
            while True:
                await asyncio.sleep(LEASE_RENEWAL_S)
                with suppress(Unavailable):  # the next leader restarts the count
                    await self._lease(service_id)

    async def release(self, service_id: str) -> None:
        """Give up the lease: the task goes on without its caller, and is removed when it has ended."""
        await self._lease(service_id, release=True)

    async def _lease(self, service_id: str, *, release: bool = False) -> None:
        request = pb.LeaseOneOffRequest(service_id=service_id, release=release)
        await retry_unavailable(lambda: self._channel.call(ControlService.lease_one_off, request))

    # --- waiting ---

    async def wait_prepared(self, service_id: str, task_id: str, on_wait: OnWait | None = None) -> Task:
        """Wait until the container of a task is there. Raises `NotStarted` if it will not be."""
        return await self._wait_for_start(service_id, task_id, _is_prepared, on_wait)

    async def wait_started(self, service_id: str, task_id: str, on_wait: OnWait | None = None) -> Task:
        """Wait until the command of a task runs, or has run. Raises `NotStarted` if it will not.

        A database server whose files another one keeps is stopped, so that it does not start later, unnoticed.
        """
        try:
            return await self._wait_for_start(service_id, task_id, _is_started, on_wait)
        except _FilesInUse:
            await self.stop(service_id)
            raise

    async def _wait_for_start(
        self, service_id: str, task_id: str, reached: Callable[[Task], bool], on_wait: OnWait | None
    ) -> Task:
        def is_decided(task: Task) -> bool:
            return reached(task) or task.status.state.terminal or not task.desired_state.wants_up

        task = await self._wait(service_id, task_id, is_decided, on_wait, _start_obstacle)
        if task is None:
            raise NotStarted("the container was removed before it started")
        if reached(task):
            return task
        if task.status.state.terminal:
            raise NotStarted(why_ended(task), exit_code_of(task))
        raise NotStarted(
            task.status.err
            or "the container was stopped, or its node was drained or lost; `covey node ls` shows the nodes"
        )

    async def wait_ended(self, service_id: str, task_id: str) -> Task | None:
        """Wait until a task has ended; None if it was removed. Raises `Unavailable` if its node stays down."""
        return await self._wait(service_id, task_id, lambda task: task.status.state.terminal, None, _obstacle)

    async def _wait(
        self,
        service_id: str,
        task_id: str,
        done: Callable[[Task], bool],
        on_wait: OnWait | None,
        find_obstacle: Callable[[Progress, Task], "_Obstacle | None"],
    ) -> Task | None:
        obstacle: _Obstacle | None = None
        try:
            async with asyncio.timeout(None) as limit, aclosing(self._watch(service_id)) as moments:
                async for moment in moments:
                    task = next((each for each in moment.tasks if each.id == task_id), None)
                    if task is None or done(task):
                        return task
                    if on_wait is not None:
                        on_wait(task)
                    before, obstacle = obstacle, find_obstacle(moment, task)
                    if obstacle is None:
                        limit.reschedule(None)
                    elif before is None or before.timeout_s != obstacle.timeout_s:
                        limit.reschedule(asyncio.get_running_loop().time() + obstacle.timeout_s)
        except TimeoutError:
            assert obstacle is not None, "there is no limit without one"
            raise obstacle.error from None
        return None

    async def _watch(self, service_id: str) -> AsyncGenerator[Progress, None]:
        """Yield a service whenever it has changed, and now and then in between, until it is removed."""
        poll = Poll(RECONNECT_PAUSE_S, limits.one_off_reconnect_s)
        while True:
            try:
                async with aclosing(self._cluster.watch_service(service_id)) as moments:
                    yield await anext(moments)
                    while True:
                        poll.restart()
                        async with asyncio.timeout(WATCH_ANEW_S):
                            moment = await anext(moments)
                        yield moment
            except (NotFound, StopAsyncIteration):
                return
            except TimeoutError:
                continue
            except Unavailable:
                if not await poll.again():
                    raise

    # --- stopping and removing ---

    async def stop(self, service_id: str, grace_ms: int | None = None, *, stop_signal: int = 0) -> None:
        """Stop a one-off task, also its restarts, and wait for its end. The arguments replace its own settings."""
        how = StopContainer(grace_ms=grace_ms, signal=stop_signal, awaits_managers=True)
        overrides = grace_ms is not None or stop_signal
        tasks = await self._cluster.tasks(service_id=service_id) if overrides else ()
        async with AsyncExitStack() as calls:
            for task in (each for each in tasks if each.node_id and not each.status.state.terminal):
                with suppress(NotFound, FailedPrecondition):  # its container does not run
                    request = NodeCallRequest(task_id=task.id, stop_container=how)
                    call = await calls.enter_async_context(call_node(self._channel, request))
                    await anext(call.responses, None)
            await self._cluster.stop_service(service_id)
            for task in await self._cluster.tasks(service_id=service_id):
                if not task.status.state.terminal:
                    await self.wait_ended(service_id, task.id)

    async def call_off(self, service_id: str) -> None:
        """Cancel a start that could not be prepared, so that the one-off task shows its last run again."""
        found = await self.get(service_id)
        check_request(found.name, found.state, "cancel")
        request = pb.StopServiceRequest(service_id=service_id, precondition="cancel")
        await change_once(lambda: self._channel.call(ControlService.stop_service, request))

    async def signal(self, task_id: str, number: int) -> None:
        """Send a signal to the command of a task, if it runs."""
        await self._on_node(NodeCallRequest(task_id=task_id, signal_container=SignalContainer(signal=number)))

    async def _on_node(self, request: NodeCallRequest) -> None:
        with suppress(NotFound, FailedPrecondition):  # a container has ended meanwhile, or a volume is in use
            async with call_node(self._channel, request) as call:
                async for _ in call.responses:
                    pass

    async def remove(self, service_id: str, *, force: bool = False, volumes: bool = False) -> None:
        """Remove a one-off task with its files and log. One that runs is refused, or with `force` killed.

        With `volumes`, its anonymous volumes go too, unless others use them. For that its node must answer.
        """
        await self._remove(service_id, None if force else "remove", volumes=volumes)

    async def prune(self, service_id: str, *, created: bool = False) -> bool:
        """Remove a one-off task if it has exited, or also if it is only `created`. Returns whether it was removed."""
        with suppress(NotFound, FailedPrecondition):  # another client has removed or started it
            await self._remove(service_id, "remove" if created else "prune")
            return True
        return False

    async def _remove(self, service_id: str, verb: ContainerRequest | None, *, volumes: bool = False) -> None:
        found = await self.get(service_id)
        if verb:
            check_request(found.name, found.state, verb)
        there = await self.container(service_id) if volumes else None
        tasks = await self._cluster.tasks(service_id=service_id) if there is not None else ()
        request = pb.RemoveServiceRequest(service_id=service_id, precondition=verb)
        await change_once(lambda: self._channel.call(ControlService.remove_service, request))
        if _may_run(found.task):
            with suppress(Unavailable):  # its node stops it when it is back
                await self.signal(found.task.id, signal.SIGKILL)
        if there is not None and (names := [each.name for each in there.mounts if each.anonymous]):
            # The volumes have the same names on the nodes that it has left.
            for node_id in dict.fromkeys(each.node_id for each in (there.task, *tasks) if each.node_id):
                await self._remove_volumes(found, node_id, names)

    async def _remove_volumes(self, found: OneOffTask, node_id: str, names: Sequence[str]) -> None:
        try:
            async with asyncio.timeout(limits.task_action_timeout_s):
                await self._on_node(
                    NodeCallRequest(node_id=node_id, wait_container=WaitContainer(one_off_id=found.id))
                )
            for name in names:
                await self._on_node(
                    NodeCallRequest(node_id=node_id, remove_volumes=RemoveVolumes(names=[name]))
                )
        except (TimeoutError, Unavailable) as error:
            raise Unavailable(
                f"{found.name} is removed, but not its anonymous volumes on node {node_id}; when the node is "
                f"reachable, use `covey volume rm --node {node_id} {' '.join(names)}`"
            ) from error

    # --- reading ---

    async def container(self, service_id: str) -> NodeContainer | None:
        """Ask its node about a one-off task. None if that has nothing of it."""
        task = newest_task(each for each in await self._cluster.tasks(service_id=service_id) if each.node_id)
        if task is None:
            return None
        with suppress(NotFound):
            async with call_node(
                self._channel, NodeCallRequest(task_id=task.id, list_containers=ListContainers())
            ) as call:
                found = [each async for answer in call.responses for each in answer.containers.containers]
            return next(iter(node_containers(found)), None)
        return None

    async def get(self, text: str) -> OneOffTask:
        """Return a one-off task by name or id. Raises `IsService` for an ordinary service."""
        missing = NotFound(f"there is no single container {text!r}; `covey ps --all` lists them")
        try:
            detail = await self._cluster.get_service(text)
        except NotFound:
            raise missing from None
        if detail.revision.spec.one_off is None:
            raise IsService(f"{detail.service.name} is a service, not a single container")
        task = deciding_task(await self._cluster.tasks(service_id=detail.service.id))
        if task is None or detail.service.pending_delete:
            raise missing
        return OneOffTask(detail, task)

    async def find(self, text: str) -> OneOffTask | None:
        """Return the one-off task with this name, or this id as lists print it, if there is one."""
        with suppress(NotFound, IsService, InvalidArgument):  # the last for a beginning of several ids
            found = await self.get(text)
            return found if text == found.name or abbreviates(text, found.id) else None
        return None

    async def list(self) -> builtins.list[OneOffTask]:
        """Return all one-off tasks, the newest first."""
        details = [each for each in await self._cluster.services() if each.revision.spec.one_off is not None]
        tasks = defaultdict[str, builtins.list[Task]](builtins.list)
        for task in await self._cluster.tasks() if details else ():
            tasks[task.service_id].append(task)
        found = [
            OneOffTask(each, last) for each in details if (last := deciding_task(tasks[each.service.id]))
        ]
        return sorted(found, key=lambda each: -each.detail.service.meta.created_at_ns)


class _Obstacle(NamedTuple):
    """Why a task makes no progress, and how long to wait for it."""

    error: CoveyError
    timeout_s: float


class _FilesInUse(NotStarted):
    """Another database server has the task's files."""


def _start_obstacle(moment: Progress, task: Task) -> _Obstacle | None:
    if task.status.reason == TaskReason.AWAITS_SERVER:
        error = _FilesInUse(f"{moment.detail.service.name} was not started: {task.status.err}")
        return _Obstacle(error, limits.converge_server_wait_s)
    return _obstacle(moment, task)


def _obstacle(moment: Progress, task: Task) -> _Obstacle | None:
    service = moment.detail.service
    if task.node_id in moment.down_nodes:
        text = (
            f"node {moment.down_nodes[task.node_id]} is down, so it is unknown whether {service.name} still runs; "
            "`covey ps --all` shows how it ended when the node is back"
        )
        return _Obstacle(Unavailable(text), limits.one_off_reconnect_s)
    if not task.node_id and (why := service.allocation_error or task.status.err):
        if node_with_files(moment.tasks):
            why += (
                ". It runs only on the node with its files: free the ports or resources that "
                "it needs there, or move its volumes back"
            )
        return _Obstacle(NotStarted(f"{service.name} cannot be placed: {why}"), limits.one_off_placement_s)
    if task.status.reason == TaskReason.NO_ADDRESS:
        return _Obstacle(NotStarted(f"{service.name} {task.status.err}"), limits.one_off_reconnect_s)
    return None


def _may_run(task: Task) -> bool:
    return TaskState.STARTING <= task.status.state <= TaskState.RUNNING


def _is_prepared(task: Task) -> bool:
    return has_run(task) or (
        task.desired_state.wants_up and TaskState.READY <= task.status.state <= TaskState.RUNNING
    )


def _is_started(task: Task) -> bool:
    return has_run(task) or (_may_run(task) and task.status.health is not HealthState.NONE)
