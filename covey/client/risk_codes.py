"""Sends the code that accepts the risks of one change."""

from covey.errors import InvalidArgument
from covey.model.risks import is_risk_code
from covey.wire.metadata import code_metadata

from .cluster import ClusterClient


def accepting(cluster: ClusterClient, code: str) -> ClusterClient:
    """Return a client whose changes are made if their risks have exactly this code. It may be empty."""
    if not code:
        return cluster
    if not is_risk_code(code):
        raise InvalidArgument(
            f"{code[:40]!r} is not the code of a risk; make the change without one, and its refusal prints the code"
        )
    return ClusterClient(cluster.channel.adding_metadata(code_metadata(code)))
