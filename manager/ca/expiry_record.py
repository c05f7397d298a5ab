"""Records when a node's certificate is valid, so that `covey node ls` can say why the node stays down."""

from msgspec.structs import replace

from covey.feature_level import CERTIFICATE_ENDS, cluster_level
from covey.identity import PeerCertificate
from covey.model.objects import Cluster, Node
from manager.store.draft import Draft


def record_expiry(draft: Draft, signed: PeerCertificate) -> None:
    """Write begin and end of a new certificate, unless its node was removed meanwhile or a manager could not read it."""
    node = draft.get(Node, signed.identity.node_id)
    if node is not None and cluster_level(draft.all(Cluster)) >= CERTIFICATE_ENDS.level:
        draft.put(
            replace(
                node,
                certificate_begins_at_ns=signed.not_before_ns,
                certificate_expires_at_ns=signed.not_after_ns,
            )
        )
