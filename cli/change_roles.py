"""`covey node promote` and `covey node demote`: changes the role of nodes, and waits until it has changed."""

from collections.abc import Sequence

from click import echo
from msgspec.structs import replace

from cli.app import for_each, run
from cli.nodes import find_node
from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.daemon import connect_daemon
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import ClusterStatus, Reachability
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.io.waiting import Poll
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.states import NodeRole
from covey.wording.text import enum_text

ROLE_POLL_MS = 200


def change_roles(host: Host, names: Sequence[str], role: NodeRole, detach: bool) -> None:
    """Request a role for each node, one after another so that the managers keep their quorum, and wait for it."""

    async def change(name: str) -> str:
        async with connect(host) as cluster:
            node = await retry_on_conflict(lambda: _ask(cluster, host, name, role))
        if node is None:
            return f"{name} is already a {enum_text(role)}"
        if not detach:
            await _wait(host, node, role)
        return (
            f"{name} is now a {enum_text(role)}" if not detach else f"{name} will become a {enum_text(role)}"
        )

    run(lambda: for_each(names, change))


async def _ask(cluster: ClusterClient, host: Host, name: str, role: NodeRole) -> Node | None:
    """Request the role; return None if the node already has it and no other one is requested."""
    node = await find_node(cluster, host, name)
    if node.spec.role is role is node.role:
        return None
    if node.spec.role is role:
        return node
    return await cluster.update_node(node.id, node.meta.version, replace(node.spec, role=role))


async def _wait(host: Host, node: Node, role: NodeRole) -> None:
    """Wait until the node has the role, and print every step. The change continues in any case."""
    poll = Poll(ROLE_POLL_MS / 1000, limits.role_change_timeout_s)
    name, last_stage = node_name(node), ""
    while (stage := await _stage(host, node.id, role)) != "":
        if stage != last_stage:
            echo(f"{name}: {stage}", err=True)
            last_stage = stage
        if not await poll.again():
            raise FailedPrecondition(
                f"{name} is not a {enum_text(role)} yet after {limits.role_change_timeout_s:g} s ({stage}); "
                "the change continues in the background; check `covey cluster status`"
            )


async def _stage(host: Host, node_id: str, role: NodeRole) -> str:
    """Return what a role change is waiting for, or nothing once it is done."""
    try:
        async with connect(host) as cluster:
            node, status = await cluster.get_node(node_id), await cluster.status()
    except (FailedPrecondition, Unavailable) as error:
        return await _stage_without_manager(host, node_id, role, error)
    return _promotion(node, status) if role is NodeRole.MANAGER else _demotion(node, status)


async def _stage_without_manager(host: Host, node_id: str, role: NodeRole, error: CoveyError) -> str:
    """Ask coveyd for the state, because the manager on this host may be the one that is demoted."""
    if host.remote is not None and host.remote.is_tcp:
        raise error
    async with connect_daemon(host) as daemon:
        info = await daemon.info()
    if role is NodeRole.WORKER and info.node_id == node_id and info.role is NodeRole.WORKER:
        return ""
    return f"waiting for a manager to respond ({error})"


def _promotion(node: Node, status: ClusterStatus) -> str:
    if node.spec.role is not NodeRole.MANAGER:
        return "the change was reverted by another request"
    member = next((manager for manager in status.managers if manager.node_id == node.id), None)
    if node.role is not NodeRole.MANAGER or member is None:
        return "waiting for the managers to accept it"
    if not member.raft_id and status.store == "raft":
        return "waiting for its manager to start and join"
    if not member.voter:
        return "fetching the cluster state"
    return "" if member.reachability is Reachability.REACHABLE else "waiting for it to respond"


def _demotion(node: Node, status: ClusterStatus) -> str:
    if node.spec.role is not NodeRole.WORKER:
        return "the change was reverted by another request"
    if node.role is NodeRole.WORKER:
        return ""
    leads = any(manager.leader for manager in status.managers if manager.node_id == node.id)
    return "handing leadership over to another manager" if leads else "leaving the group of managers"
