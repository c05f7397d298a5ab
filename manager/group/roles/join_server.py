"""The RPC `JoinRaft`: a manager joins the Raft group, or changes its address."""

# shell: serves JoinRaft: dials back, then changes the membership step by step

import asyncio
import logging
from collections.abc import Awaitable, Callable

import msgspec

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.identity import NodeIdentity
from covey.io.waiting import Poll
from covey.v1 import control_pb2, raft_pb2
from covey.wire.channel import connect_control
from covey.wire.method import Caller
from covey.wire.services import ControlService
from manager.raft.entry import Member, RaftMembership
from manager.store.view import View

from . import quorum
from .admission import check_address, check_caller, check_id, check_unused, next_step
from .raft_group import RaftGroup

MEMBERSHIP_CHANGE_RETRY_MS = 100  # changes are made one at a time; the next one waits

log = logging.getLogger(__name__)

DialBack = Callable[[str, str], Awaitable[None]]
"""Check that a node's manager answers at an address; raises `Unavailable` with the reason."""


class JoinServer:
    """Serves `RaftService.JoinRaft` on the leader; the other managers forward it there."""

    def __init__(self, store: View, group: RaftGroup, cluster_id: str, dial: DialBack) -> None:
        self._store = store
        self._group = group
        self._cluster_id = cluster_id
        self._dial = dial

    async def join(self, request: raft_pb2.JoinRaftRequest, caller: Caller) -> raft_pb2.JoinRaftResponse:
        """Add the calling node's manager as a learner, with the id and address that it gives."""
        if request.cluster_id != self._cluster_id:
            raise InvalidArgument(
                f"cluster_id: {request.cluster_id!r} is not this cluster ({self._cluster_id}); check the addresses of "
                "the managers"
            )
        node = check_caller(self._store, caller.node_id)
        check_address(request.address)
        candidate = Member(request.raft_id, node.id, request.address, voter=False)
        check_id(self._group.membership, candidate.id, node.id)
        check_unused(self._group.membership, node.id, request.address, quorum.reachable(self._group.status()))
        try:
            async with asyncio.timeout(limits.join_timeout_s):
                if next_step(self._group.membership, candidate, self._answering(), self._group.status().id):
                    await self._dial(request.address, node.id)
                membership = await self._take_steps(candidate)
        except TimeoutError:
            raise Unavailable(
                f"manager {node.id} could not join within {limits.join_timeout_s:g} s; it tries again"
            ) from None
        return raft_pb2.JoinRaftResponse(membership=msgspec.msgpack.encode(membership))

    def _answering(self) -> frozenset[int]:
        return quorum.present(self._group.status())

    async def _take_steps(self, candidate: Member) -> RaftMembership:
        """Change the membership step by step; wait for a change that is in progress."""
        poll = Poll(MEMBERSHIP_CHANGE_RETRY_MS / 1000, limits.membership_change_timeout_s)
        while True:
            present = self._group.membership
            wanted = next_step(present, candidate, self._answering(), self._group.status().id)
            if wanted is None and present == self._group.committed_membership:
                return present
            try:
                if wanted is not None:
                    await self._group.change(wanted)
                    log.info(
                        "member %s (node %s) is at %s", candidate.id, candidate.node_id, candidate.address
                    )
                    continue
            except FailedPrecondition:
                if poll.expired:
                    raise
            await poll.pause()


def dial_back(identity: Callable[[], NodeIdentity], to_dial: Callable[[str], str] = str) -> DialBack:
    """Make the function that connects by mutual TLS and asks who answers. `to_dial` gives the way to an address."""

    async def dial(address: str, node_id: str) -> None:
        request = control_pb2.GetClusterStatusRequest(local=True)
        async with connect_control(to_dial(address), identity()) as channel:
            try:
                told = await channel.call(
                    ControlService.get_cluster_status, request, limits.join_dial_timeout_s
                )
            except Unavailable as error:
                raise Unavailable(
                    f"node {node_id} cannot be reached at {address} from here: {error}; open port 2377/tcp to this host, "
                    "or give another address with --advertise-addr"
                ) from error
        if told.answered_by != node_id:
            raise FailedPrecondition(
                f"node {told.answered_by} answers at {address}, not {node_id}; give this host's own address with "
                "--advertise-addr"
            )

    return dial
