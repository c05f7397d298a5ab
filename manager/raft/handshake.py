"""The check before a member accepts a stream or a snapshot: is the other side the member that it says it is?"""

from collections.abc import Collection, Mapping

from msgspec import Struct

from covey.errors import FailedPrecondition, PermissionDenied, Unavailable

from .entry import Member

FORMAT = 1  # of messages and snapshots on the wire


class PeerHello(Struct, frozen=True):
    """Who the other side says it is, and whom it wants to reach; `node_id` is proved by its certificate."""

    cluster_id: str
    sender: int
    receiver: int
    node_id: str
    format: int = FORMAT


class PeerDirectory(Struct):
    """The members that this one knows: itself, the others by id, and those that were removed."""

    cluster_id: str
    own: Member
    others: Mapping[int, Member]
    removed: Collection[int] = ()

    def check(self, met: PeerHello) -> None:
        """Raise the reason, which the other side logs, unless it is the member it says it is."""
        own = self.own
        if met.cluster_id != self.cluster_id:
            raise FailedPrecondition(
                f"{own.address} belongs to cluster {self.cluster_id}, and the caller to {met.cluster_id}: "
                "another cluster's state was copied, or the address belongs to another cluster now"
            )
        if met.format != FORMAT:
            older = "your manager" if met.format < FORMAT else own.address
            raise FailedPrecondition(
                f"{own.address} replicates in format {FORMAT}, and the caller in {met.format}; upgrade {older}"
            )
        if met.sender == own.id:
            raise FailedPrecondition(
                f"two managers run with member id {own.id}, one of them on a copy of the other's state; stop one, "
                "delete its STATE/manager, and let it join again"
            )
        if met.receiver != own.id:
            raise FailedPrecondition(
                f"{own.address} is member {own.id} now, not {met.receiver}: that one lost its log and joined again, or "
                "another manager took its address"
            )
        member = self.others.get(met.sender)
        if member is None:
            raise Unavailable(f"member {met.sender} is not known here yet")
        if member.node_id and member.node_id != met.node_id:
            raise PermissionDenied(
                f"member {met.sender} is node {member.node_id}, but the certificate belongs to node {met.node_id}"
            )
