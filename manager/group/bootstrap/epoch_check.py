"""Asks the other managers whether the cluster has gone on without this one.

If it has, this manager was removed: nobody there knows its Raft id. So `Removed` is raised, and the next start is with an
empty log. Otherwise a node that is promoted before its coveyd heard of the new cluster would never be a manager again.
"""

# shell: asks other managers, at the start and now and then

import asyncio
from collections.abc import Awaitable, Callable, Iterable

from covey.errors import CoveyError
from covey.model.objects import Cluster
from covey.v1.control_pb2 import GetClusterStatusRequest, GetClusterStatusResponse
from covey.wire.channel import connect_control
from covey.wire.services import ControlService
from covey.wire.tls import LoadIdentity
from manager.group.roles import quorum
from manager.group.roles.raft_group import RaftGroup
from manager.raft.entry import Member
from manager.raft.interfaces import Removed
from manager.store.store import Store

from .epoch import outdated_reason

EPOCH_ASK_TIMEOUT_S = 1.0
EPOCH_CHECK_S = 5.0  # how often a leader asks unreachable members whether the cluster continued without it

FetchStatus = Callable[[str], Awaitable[GetClusterStatusResponse]]
"""Ask the manager at an address how the cluster is, as it knows it itself."""


async def check_epoch(group: RaftGroup, epoch: Callable[[], int], fetch: FetchStatus) -> None:
    """Refuse to start where the cluster has gone on without this manager; every wait is short.

    For a manager that starts with a log, before it serves: it may be one of those that a forced new cluster left
    behind, and together with others of them it would form the old cluster anew. Raises `Removed`.
    """
    own_id = group.status().id
    others = [member for member in group.membership.members if member.id != own_id]
    await _refuse_if_outdated(others, own_id, epoch, fetch)


async def watch_epoch(group: RaftGroup, epoch: Callable[[], int], fetch: FetchStatus) -> None:
    """On the leader: ask members it does not hear, now and then, whether the cluster has gone on without it.

    Until cancelled; raises `Removed` once one says so.
    """
    while True:
        await asyncio.sleep(EPOCH_CHECK_S)
        status = group.status()
        heard = quorum.reachable(status)
        silent = [member for member in group.membership.members if member.id not in heard]
        await _refuse_if_outdated(silent, status.id, epoch, fetch)


async def _refuse_if_outdated(
    members: Iterable[Member], own_id: int, epoch: Callable[[], int], fetch: FetchStatus
) -> None:
    """Ask all at once; who does not answer in time says nothing."""

    async def ask(address: str) -> str | None:
        try:
            told = await fetch(address)
        except CoveyError:
            return None
        return outdated_reason(own_id, epoch(), address, told)

    addresses = [member.address for member in members if member.address]
    for reason in await asyncio.gather(*map(ask, addresses)):
        if reason is not None:
            raise Removed(reason)


def epoch_of(store: Store) -> int:
    """Give the epoch of this manager's store; 0 before it knows a cluster."""
    return next((cluster.epoch for cluster in store.all(Cluster)), 0)


def status_fetcher(identity: LoadIdentity) -> FetchStatus:
    """Make the function that asks over the network."""

    async def fetch(address: str) -> GetClusterStatusResponse:
        async with connect_control(address, identity()) as channel:
            request = GetClusterStatusRequest(local=True)
            return await channel.call(ControlService.get_cluster_status, request, EPOCH_ASK_TIMEOUT_S)

    return fetch
