"""A request about this node, and calls to its agent."""

# shell: asks the agent of this node

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Container, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager, suppress
from dataclasses import dataclass, replace

from aiohttp import web

from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.connection import open_socket
from covey.client.host import Host
from covey.client.node_calls import NodeCall, call_agent
from covey.errors import FailedPrecondition, Interrupted, InvalidArgument, NotFound, Unavailable, Unreachable
from covey.ids import is_id
from covey.io.unix_socket import is_served
from covey.io.waiting import poll_until
from covey.model.names import container_name
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import Revision, Task
from covey.model.one_offs import OneOffState
from covey.v1.containers_pb2 import ContainerDetails, ContainerPhase, ListContainers
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import from_message
from covey.wire.services import NodeAgentService

from ...callers import find_caller
from ...follower import Follower
from ...kept_connection import HostConnections
from ..errors import WrongState
from ..http_answers import read_body
from ..membership import is_node, why_no_manager

_AGENT_CHECK_S = 0.05


@dataclass(frozen=True, slots=True)
class LocalRequest:
    """A request, who sent it (`host`), and the parts of the path that the route's pattern has in parentheses."""

    http: web.BaseRequest
    host: Host
    follower: Follower
    connections: HostConnections
    wanted: tuple[str, ...] = ()
    viewer: str = ""  # whose share the calls count against, if the client may only read
    config: NodeConfig | None = None  # of this host, for builds

    @property
    def query(self) -> Mapping[str, str]:
        """The options in the request's address."""
        found: Mapping[str, str] = self.http.query
        return found

    async def body(self) -> bytes:
        """Receive the body."""
        return await read_body(self.http)

    @asynccontextmanager
    async def call(self, request: NodeCallRequest) -> AsyncIterator[NodeCall]:
        """Call this node's agent, whose log then names the client. The call ends with the block."""
        request.caller = await asyncio.to_thread(name_caller, self.http, self.host)
        request.viewer = self.viewer
        await until_agent_listens(self.host)
        async with open_socket(self.host, "agent") as channel, call_agent(channel, request) as call:
            yield call

    async def read(
        self, request: NodeCallRequest, *, waits: bool = True
    ) -> AsyncGenerator[NodeCallResponse, None]:
        """Yield the responses to a call that changes nothing and takes no input, on the connection that requests share.

        Unless it `waits`, an agent that is starting is `Unavailable`.
        """

        async def prepare() -> None:
            if waits:
                await until_agent_listens(self.host)

        request.viewer, agent = self.viewer, self.connections.agent
        for may_retry in (agent.is_connected, False):  # the agent may have died a moment ago
            has_begun = False
            try:
                async with (
                    agent.lend(self.host, prepare) as channel,
                    aclosing(channel.stream(NodeAgentService.call, request)) as responses,
                ):
                    async for response in responses:
                        has_begun = True
                        yield response
                return
            except (Unreachable, Interrupted):
                if has_begun or not may_retry:
                    raise

    async def perform(self, request: NodeCallRequest) -> None:
        """Have the agent do something with a container. What its state does not allow any more is `WrongState`."""
        try:
            async with self.call(request) as call:
                async for _ in call.responses:
                    pass
        except FailedPrecondition as error:
            raise WrongState(str(error)) from error

    @asynccontextmanager
    async def manager(self, instead: str = "") -> AsyncIterator[ClusterClient]:
        """Connect to this host's manager, in the name of the client. `instead` says what to do if it has none."""
        if problem := await why_no_manager(self.host):
            raise Unavailable(f"{problem.removesuffix('.')}. {instead}".strip())
        caller = await asyncio.to_thread(find_caller, self.http.transport)
        async with connect(replace(self.host, user=caller.user(self.follower.tables))) as cluster:
            yield cluster

    async def list_containers(
        self, task_id: str = "", *, asked: ListContainers | None = None, waits: bool = True
    ) -> list[ContainerDetails]:
        """Return the containers of this node, or that of a task; none of a host that is in no cluster."""
        responses = self.read(
            NodeCallRequest(task_id=task_id, list_containers=asked or ListContainers()), waits=waits
        )
        try:
            return [each async for response in responses for each in response.containers.containers]
        except Unavailable:
            if await is_node(self.host):
                raise
            return []

    async def containers(
        self, *names: str, sizes: bool = False, active_only: bool = False
    ) -> list[ContainerDetails]:
        """Return the containers of this node, the oldest first. The filters are hints: see `ListContainers`."""
        asked = ListContainers(names=names, sizes=sizes, active_only=active_only)
        found = await self.list_containers(asked=asked)
        return sorted(found, key=lambda each: each.created_ns)

    async def find_container(self, name: str = "") -> ContainerDetails:
        """Return the container that `name`, or else the path, names: by its id, its name, or the beginning of its id.

        A task also finds its own by its host name.
        Raises `NotFound`, or `InvalidArgument` if several are meant.
        """
        wanted = (name or self.wanted[0]).removeprefix("/")
        containers = await self.containers(wanted)
        # The newest: the container of a removed one-off task may still be stopping when its name is used again.
        found = [each for each in containers if wanted in (id_of(each), name_of(each))][-1:]
        found = found or [
            each for each in containers if id_of(each).startswith(wanted) or each.id.startswith(wanted)
        ]
        if not found and is_id(wanted):  # an earlier run of a one-off task
            with suppress(NotFound):
                found = await self.list_containers(wanted)
        if not found:
            caller = await asyncio.to_thread(find_caller, self.http.transport)
            if task_ids := [each for each in caller.cgroups if is_id(each)]:
                found = own_container(await self.containers(*task_ids), caller.cgroups, wanted)
        if len(found) > 1:
            raise InvalidArgument(f"container {wanted} is ambiguous ({len(found)} matches found)")
        if not found:
            raise NotFound(f"No such container: {wanted}")
        return found[0]


def own_container(
    containers: Sequence[ContainerDetails], cgroups: Container[str], hostname: str
) -> list[ContainerDetails]:
    """Return the container of a caller in these cgroups, if it has this host name.

    Tools look for themselves by their host name if they find no id of 64 characters, as Docker's are.
    """
    return [each for each in containers if each.id in cgroups and each.hostname == hostname]


def name_caller(http: web.BaseRequest, host: Host) -> str:
    """Return who is at the other end: a person elsewhere, a task of this node, or a user of this host."""
    if host.caller is not None:
        return f"the client certificate {host.caller.serial} from {host.caller.address}"
    caller = find_caller(http.transport)
    task = next((f"task {each}" for each in caller.cgroups if is_id(each)), "")
    return f"{task or caller.name or 'root'} with Docker's API"


async def until_agent_listens(host: Host) -> None:
    """Wait for an agent that is starting, as after `init`. If it takes too long, the call that follows says so."""

    async def is_over() -> bool:
        return is_served(host.agent_socket) or not await is_node(host)

    await poll_until(is_over, _AGENT_CHECK_S, limits.agent_starting_wait_s)


def name_of(container: ContainerDetails) -> str:
    """Return a container's name, as `docker ps` shows it on a node of a swarm."""
    return container_name(from_message(container.revision, Revision).spec, from_message(container.task, Task))


def is_one_off(container: ContainerDetails) -> bool:
    """Return whether a container is that of a one-off task."""
    return container.revision.spec.HasField("one_off")


def state_of(container: ContainerDetails) -> OneOffState:
    """Return the state that the agent reports. The managers learn of it a moment later."""
    if container.restarting:
        return OneOffState.RESTARTING
    if container.phase == ContainerPhase.CONTAINER_PHASE_RUNNING:
        return OneOffState.PAUSED if container.paused else OneOffState.RUNNING
    has_exited = container.phase == ContainerPhase.CONTAINER_PHASE_EXITED
    return OneOffState.EXITED if has_exited else OneOffState.CREATED


def has_process(container: ContainerDetails) -> bool:
    """Return whether the container of its task runs, or waits for its start."""
    if is_one_off(container):
        return container.prepared or container.phase == ContainerPhase.CONTAINER_PHASE_RUNNING
    return container.phase != ContainerPhase.CONTAINER_PHASE_EXITED


def id_of(container: ContainerDetails) -> str:
    """Return the id by which clients know a container. `container.id` is that of its task, which the agent goes by."""
    return container.task.service_id if is_one_off(container) else container.id


LocalHandler = Callable[[LocalRequest], Awaitable[web.StreamResponse]]
LocalRoute = tuple[str, str, LocalHandler]
