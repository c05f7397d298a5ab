"""Names the workers that cannot return by themselves, because their certificates have expired."""

from collections.abc import Iterable
from datetime import UTC, datetime

from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.states import NodeRole, NodeState

from . import text


def expired_warnings(nodes: Iterable[Node], now_ns: int) -> list[str]:
    """Return one sentence for all of them, or none. Managers sign their own certificates, which nobody records."""
    expired = [
        node
        for node in nodes
        if node.role is NodeRole.WORKER
        and node.status.state is not NodeState.READY
        and 0 < node.certificate_expires_at_ns <= now_ns
    ]
    if not expired:
        return []
    names = text.first_few([node_name(node) for node in expired])
    last_s = max(node.certificate_expires_at_ns for node in expired) // 1_000_000_000
    last = f"{datetime.fromtimestamp(last_s, UTC):%Y-%m-%d %H:%M} UTC"
    what = (
        f"the certificate of {names} expired on {last}"
        if len(expired) == 1
        else f"the certificates of {names} have expired, the last on {last}"
    )
    return [f"{what}; run there the `covey join` command that `covey join-token worker` prints"]
