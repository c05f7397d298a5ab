"""Makes one cluster of booted nodes, through the same API as `covey init` and `covey join`."""

import asyncio
import time
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, TypeVar

from covey import limits
from covey.client.cluster import connect
from covey.client.daemon import DaemonInfo, connect_daemon
from covey.client.host import Host
from covey.errors import FailedPrecondition, Unavailable
from covey.io.unix_socket import is_served
from covey.io.waiting import Poll
from covey.model.states import NodeRole

from . import members, queries
from .cluster_config import DevClusterConfig
from .paths import ClusterPaths, address_of

ReportStep = Callable[[str], None]
T = TypeVar("T")

_ready_timeout_s = 600.0  # on an emulated host it takes minutes
_ready_notice_s = 60.0
_manager_timeout_s = 30.0
_poll_s = 0.1


def form_cluster(paths: ClusterPaths, config: DevClusterConfig, say: ReportStep) -> None:
    """Run `covey init` on the first manager and `covey join` on all others that are not in the cluster yet."""
    asyncio.run(_form(paths, config, say))
    say("all nodes")
    wait_until_ready(paths, config.nodes, say)


def wait_until_ready(paths: ClusterPaths, wanted: Iterable[str], say: ReportStep = lambda _: None) -> None:
    """Wait until the managers report all `wanted` nodes as ready. Raises Unavailable with those that are not."""
    poll, said = Poll(_poll_s, _ready_timeout_s), time.monotonic()
    while late := set(wanted) - queries.ready(paths):
        names = ", ".join(sorted(late))
        if not poll.again_blocking():
            raise Unavailable(f"{names}: not ready after {_ready_timeout_s:g} s")
        if (now := time.monotonic()) > said + _ready_notice_s:
            said = now
            say(f"{names}: not ready yet")


def wait_until_back(paths: ClusterPaths, node: str) -> None:
    """Wait until a restarted node is ready again, unless it has left the cluster or is locked."""

    async def started() -> DaemonInfo:
        async with connect_daemon(_host(paths, node)) as daemon:
            if (info := await daemon.info()).under_way:
                raise Unavailable(f"{info.under_way} is in progress")
            return info

    info = asyncio.run(_retried(started, f"the coveyd of {node}"))
    if info.node_id and not info.locked:
        wait_until_ready(paths, [node])
        socket = paths.docker_socket(node)
        members.wait_until(lambda: is_served(socket), f"the Docker socket {socket}", _ready_timeout_s)


def _host(paths: ClusterPaths, node: str) -> Host:
    return Host(paths.socket(node))


async def _form(paths: ClusterPaths, config: DevClusterConfig, say: ReportStep) -> None:
    first = config.nodes[0]
    outside = [node for node in config.nodes if not await _belongs(paths, node)]
    if outside == config.nodes:
        say(f"covey init --plain-networks on {first}")  # no packet leaves this machine
        async with connect_daemon(_host(paths, first)) as daemon:
            await daemon.init(advertise_address=address_of(first), plain_networks=True)
        outside.remove(first)
    missing = outside
    roles = {node: NodeRole.MANAGER if node in config.manager_nodes else NodeRole.WORKER for node in missing}
    wanted = set(roles.values())
    there = next(node for node in config.manager_nodes if node not in missing)
    tokens = await _retried(lambda: _tokens(paths, there, wanted), f"the join tokens of {there}")
    for node, role in roles.items():
        say(f"covey join on {node}")
        peer = f"{address_of(there)}:{limits.control_port}"
        async with connect_daemon(_host(paths, node)) as daemon:
            await daemon.join(tokens[role], peer, advertise_address=address_of(node))


async def _belongs(paths: ClusterPaths, node: str) -> bool:
    async with connect_daemon(_host(paths, node)) as daemon:
        return bool((await daemon.info()).node_id)


async def _tokens(paths: ClusterPaths, manager: str, roles: Iterable[NodeRole]) -> dict[NodeRole, str]:
    async with connect(_host(paths, manager)) as cluster:
        return {role: await cluster.join_token(role) for role in roles}


async def _retried(ask: Callable[[], Coroutine[Any, Any, T]], what: str) -> T:
    """Repeat a request until it succeeds, because a manager needs a moment to start."""
    poll = Poll(_poll_s, _manager_timeout_s)
    while True:
        try:
            return await ask()
        except (Unavailable, FailedPrecondition) as error:
            if not await poll.again():
                raise Unavailable(f"{what}: timed out after {_manager_timeout_s:g} s: {error}") from error
