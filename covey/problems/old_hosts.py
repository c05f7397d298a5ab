"""The problem of nodes that run a release which is no longer supported."""

from collections.abc import Iterator

from covey.model.names import node_name
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.supported_releases import OLDEST_RELEASE, is_refused

from .facts import ProblemFacts


def refused_nodes(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name the nodes whose agents the leader refuses as too old."""
    for node in filter(is_refused, facts.nodes):
        yield ClusterProblem(
            f"{ProblemKind.HOST_TOO_OLD}:{node.id}",
            ProblemKind.HOST_TOO_OLD,
            ProblemSeverity.CRITICAL,
            f"Node {node_name(node)} is too old",
            node.status.message,
            f"Run `covey cluster upgrade --together`, or install Covey {OLDEST_RELEASE} or later there",
            node_id=node.id,
        )
