"""A Raft member on a real port, with gRPC over mTLS, and any implementation of the disk."""

from dataclasses import dataclass

from covey import errors
from covey.identity import NodeIdentity, read_certificate
from covey.model.states import NodeRole
from covey.v1.raft_pb2 import JoinRaftRequest, JoinRaftResponse
from covey.wire.method import Caller
from covey.wire.server import Server, serve_control
from manager.raft.entry import Member, RaftMembership
from manager.raft.grpc_transport import GrpcTransport
from manager.raft.interfaces import RaftDisk
from manager.raft.raft_server import RaftServer
from manager.raft.replica import Replica

NOBODY_KNOWN = RaftMembership()


@dataclass
class Wired:
    """A member, its port and its certificate."""

    cluster_id: str
    identity: NodeIdentity
    server: Server | None = None
    replica: Replica | None = None
    address: str = ""
    transport: GrpcTransport | None = None

    @property
    def node_id(self) -> str:
        return read_certificate(self.identity.certificate_pem).identity.node_id

    @property
    def member(self) -> Member:
        """The member as the others should know it."""
        assert self.replica is not None
        return self.replica.own

    async def listen(self, address: str = "127.0.0.1:0") -> None:
        """Listen before the member starts, because the others need its address."""
        self.transport = GrpcTransport(self.cluster_id, lambda: self.identity)

        async def join(request: JoinRaftRequest, caller: Caller) -> JoinRaftResponse:
            raise errors.FailedPrecondition("this test server does not accept joins")

        bindings = RaftServer(self.transport, join).bindings()
        self.server = await serve_control(
            address, bindings, lambda: self.identity, lambda node_id, method: NodeRole.MANAGER
        )
        self.address = self.server.address

    async def start(
        self, disk: RaftDisk, *, bootstrap: bool = False, known_members: RaftMembership = NOBODY_KNOWN
    ) -> Replica:
        """Run the member on its port."""
        assert self.transport is not None
        self.replica = await Replica.start(
            disk,
            self.transport,
            node_id=self.node_id,
            address=self.address,
            bootstrap=bootstrap,
            known_members=known_members,
        )
        return self.replica

    async def stop(self) -> None:
        """Stop the member and its server."""
        if self.replica is not None:
            await self.replica.stop()
        if self.server is not None:
            await self.server.stop(0.2)


def joined(membership: RaftMembership, member: Member) -> RaftMembership:
    """Return the membership with a member added or changed."""
    others = [other for other in membership.members if other.id != member.id]
    return RaftMembership(
        tuple(sorted((*others, member), key=lambda each: each.id)), removed=membership.removed
    )


def without(membership: RaftMembership, id: int) -> RaftMembership:
    """Return the membership without a member."""
    return RaftMembership(tuple(m for m in membership.members if m.id != id), membership.removed)
