"""This host in a cluster, or without one: what clients are told about it, and `docker swarm init`, `join`, `leave` and
`unlock`.

coveyd answers for this, so it works on every host. All other requests need a manager.
"""

# shell: asks coveyd

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager

from msgspec.structs import replace

from covey import docker_json, limits
from covey.client.cluster import connect
from covey.client.daemon import DaemonClient, DaemonInfo, connect_daemon
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import ClusterStatus
from covey.docker_json import DockerJoinTokens
from covey.docker_json.parse import decode
from covey.docker_json.parse.swarm import DockerSwarmInit, DockerSwarmJoin, availability, cluster_spec
from covey.errors import (
    CoveyError,
    FailedPrecondition,
    InvalidArgument,
    PermissionDenied,
    Unauthenticated,
    Unavailable,
)
from covey.io.unix_socket import is_served
from covey.model.objects import Cluster, Node
from covey.model.specs import ClusterSpec
from covey.model.states import NodeRole

from ..kept_connection import HostConnections
from . import autolock
from .changes import DockerAnswer
from .docker_request import HostFacts, is_set

PATHS = ("/swarm/init", "/swarm/join", "/swarm/leave", "/swarm/unlock")
"""The paths of the POST requests that `change` serves."""


def check_from_afar(method: str, path: str) -> None:
    """Refuse what concerns this host alone to clients on other machines."""
    if method == "POST" and path in PATHS:
        raise PermissionDenied(
            f"{path} works only on the host itself; use its docker-socket there, or covey -H ssh://HOST"
        )


# --- what this host is -----------------------------------------------------------------------------


async def swarm_header(host: Host, connections: HostConnections) -> Mapping[str, str]:
    """Return the header by which clients learn whether this host is a manager. Without coveyd, it is unknown."""
    if connections.manager.is_connected or is_served(host.manager_socket):  # as `why_no_manager` decides
        return {"Swarm": "active/manager"}

    async def check() -> None:
        host.check_daemon()

    try:
        async with asyncio.timeout(limits.status_timeout_s), connections.daemon.lend(host, check) as channel:
            swarm = docker_json.swarm_info_of_host(await DaemonClient(channel).info(brief=True))
    except (CoveyError, TimeoutError):
        return {}
    role = ("/manager" if swarm.ControlAvailable else "/worker") if swarm.NodeID else ""
    return {"Swarm": f"{swarm.LocalNodeState}{role}"}


async def is_node(host: Host) -> bool:
    """Tell whether this host is in a cluster, so that it has an agent."""
    return bool((await _ask(host)).node_id)


async def info(host: Host, facts: HostFacts, now_ns: int, problem: str) -> docker_json.DockerInfo:
    """Return what `GET /info` has without a manager. `problem` is why there is no answer from the one on this host."""
    found = await _ask(host)
    node = Node(id=found.node_id, description=facts.about)
    about = docker_json.info(
        node,
        Cluster(),
        0,
        ClusterStatus(),
        now_ns=now_ns,
        kernel=facts.kernel,
        system=facts.system,
        log_driver=facts.log_driver,
        state_dir=facts.state_dir,
    )
    return replace(about, Swarm=docker_json.swarm_info_of_host(found, problem))


async def why_no_manager(host: Host) -> str:
    """Say why this host has no manager; empty if it has one, which may just be starting."""
    try:
        host.check_manager()
    except FailedPrecondition:
        return explain_no_manager(await _ask(host))
    return ""


def explain_no_manager(found: DaemonInfo) -> str:
    """Say why a host has no manager; empty if it has one. Scripts look for the first words, which are Docker's."""
    if found.locked:
        return autolock.LOCKED
    if found.node_id:
        if found.role is NodeRole.MANAGER:
            return ""
        why = "it is a worker. Ask a manager, or promote this node there with `docker node promote`"
    elif found.problem:
        why = found.problem
    elif found.under_way:
        why = f"{found.under_way} is in progress; wait until it is done"
    else:
        why = "it is not in a cluster. Use `docker swarm init` or `docker swarm join`, then try again"
    return f"This node is not a swarm manager: {why}"


async def join_tokens(host: Host) -> DockerJoinTokens:
    """Return the tokens with which hosts join. The read model does not have them."""
    async with connect(host) as cluster:
        return DockerJoinTokens(
            *await asyncio.gather(cluster.join_token(NodeRole.WORKER), cluster.join_token(NodeRole.MANAGER))
        )


async def _ask(host: Host) -> DaemonInfo:
    try:
        async with asyncio.timeout(limits.status_timeout_s), connect_daemon(host) as daemon:
            return await daemon.info()
    except TimeoutError:
        raise Unavailable("coveyd does not answer on this host; see its log") from None


# --- changes ---------------------------------------------------------------------------------------


async def change(host: Host, path: str, query: Mapping[str, str], body: bytes) -> DockerAnswer:
    """Serve one of `PATHS`. As with Docker, what the state of this host does not allow is `Unavailable`."""
    if path == "/swarm/unlock":
        return await autolock.unlock(host, await _ask(host), body)
    async with _daemon(host) as (daemon, found):
        if path == "/swarm/leave":
            if not (found.node_id or found.problem or found.under_way):
                raise Unavailable("This node is not part of a swarm")
            await daemon.leave(force=is_set(query, "force"))
            return DockerAnswer()
        if path == "/swarm/join":
            if found.locked or not found.problem:  # else it may be a node that needs a new certificate
                _require_no_cluster(found)
            await _join(daemon, decode(body, DockerSwarmJoin), found.node_id)
            return DockerAnswer()
        wanted = decode(body, DockerSwarmInit)
        if wanted.ForceNewCluster and found.node_id:
            node_id = await _force_new_cluster(daemon, found, wanted)
        else:
            _require_no_cluster(found)
            node_id = await _init(daemon, wanted)
    if cluster_spec(wanted.settings, ClusterSpec()).docker:
        await retry_on_conflict(lambda: _keep_settings(host, wanted))
    return DockerAnswer(body=node_id)


async def _keep_settings(host: Host, wanted: DockerSwarmInit) -> None:
    """Store the settings that have no effect, which coveyd does not need to create a cluster."""
    async with connect(host) as manager:
        cluster = await manager.cluster()
        kept = cluster_spec(wanted.settings, cluster.spec).docker
        await manager.update_cluster(cluster.meta.version, replace(cluster.spec, docker=kept))


@asynccontextmanager
async def _daemon(host: Host) -> AsyncIterator[tuple[DaemonClient, DaemonInfo]]:
    found = await _ask(host)
    try:
        async with connect_daemon(host) as daemon:
            yield daemon, found
    except FailedPrecondition as error:
        raise Unavailable(str(error)) from error
    except Unauthenticated as error:  # the token is wrong, not the client
        raise InvalidArgument(str(error)) from error


def _require_no_cluster(found: DaemonInfo) -> None:
    if found.locked:
        raise Unavailable(autolock.LOCKED)
    if found.node_id:
        raise Unavailable("This node is already part of a swarm; leave it first, with `docker swarm leave`")


async def _init(daemon: DaemonClient, wanted: DockerSwarmInit) -> str:
    spec = cluster_spec(wanted.settings, ClusterSpec())
    made = await daemon.init(
        listen_address=wanted.ListenAddr,
        advertise_address=wanted.AdvertiseAddr,
        data_address=wanted.DataPathAddr,
        address_pools=wanted.DefaultAddrPool,
        subnet_prefix_length=wanted.SubnetSize,
        vxlan_port=wanted.DataPathPort,
        availability=availability(wanted.Availability),
        task_history_per_slot=spec.task_history_per_slot,
        heartbeat_period_ms=spec.heartbeat_period_ms,
        node_certificate_ns=spec.node_certificate_ns,
        autolock=bool(spec.autolock),
    )
    return made.node_id


async def _force_new_cluster(daemon: DaemonClient, found: DaemonInfo, wanted: DockerSwarmInit) -> str:
    if problem := explain_no_manager(found):
        raise Unavailable(problem)
    fixed = wanted.DefaultAddrPool or wanted.DataPathPort or wanted.DataPathAddr
    if fixed or replace(cluster_spec(wanted.settings, ClusterSpec()), docker=None) != ClusterSpec():
        raise InvalidArgument(
            "--force-new-cluster keeps all settings; combine it only with --advertise-addr, and change others later"
        )
    return (await daemon.force_new_cluster(advertise_address=wanted.AdvertiseAddr)).node_id


async def _join(daemon: DaemonClient, wanted: DockerSwarmJoin, node_id: str) -> None:
    """Join by the first of the given managers that can be reached. `node_id` is the one that the host has, if any."""
    if not wanted.RemoteAddrs:
        raise InvalidArgument("the address of a manager is missing: RemoteAddrs")
    for address in wanted.RemoteAddrs:
        try:
            await daemon.join(
                wanted.JoinToken,
                address,
                listen_address=wanted.ListenAddr,
                advertise_address=wanted.AdvertiseAddr,
                data_address=wanted.DataPathAddr,
                availability=availability(wanted.Availability),
            )
        except Unavailable:
            if address == wanted.RemoteAddrs[-1] or (await daemon.info()).node_id != node_id:
                raise
        else:
            return
