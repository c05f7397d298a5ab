"""Says which nodes do not serve the cluster's routes."""

from collections import defaultdict
from collections.abc import Iterable

from covey import limits
from covey.model.conditions import why_no_routes
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.states import NodeState


def unserved_texts(nodes: Iterable[Node]) -> list[str]:
    """Return a sentence for each of the first few reasons for which ready nodes serve no routes."""
    names = defaultdict[str, list[str]](list)
    for node in nodes:
        if node.status.state is NodeState.READY and (why := why_no_routes(node)):
            names[why].append(node_name(node))
    texts = sorted(f"routes do not answer on {listed(sorted(each))}: {why}" for why, each in names.items())
    return texts[: limits.conditions_shown_max]
