"""The gate refuses a feature until everybody in its scope is upgraded, and names those hosts."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.feature_level import Feature, FeatureScope
from covey.model.objects import Cluster, Node
from covey.model.states import NodeRole
from covey.version_gate import require
from tests.support.planners.planner_cluster import PlannerCluster

M, ALL, ONE = FeatureScope.MANAGERS, FeatureScope.ALL_NODES, FeatureScope.NODE


@pytest.mark.parametrize(
    ("scope", "level", "old", "said"),
    [
        (M, 5, "m w", "all managers run this release; upgrade m first, or wait"),
        (M, 5, "w", "all managers .* check that all are reachable"),
        (M, 6, "w x", ""),
        (M | ALL, 5, "m w", "all managers"),
        (M | ALL, 6, "w x", "all nodes run this release; upgrade or remove w, x first"),
        (M | ONE, 6, "w x", "the node runs this release; upgrade w first"),
        (M | ONE, 6, "x", ""),
        (ONE, 5, "m", ""),
    ],
)
def test_scopes_combine(scope: FeatureScope, level: int, old: str, said: str) -> None:
    cluster, nodes = PlannerCluster(), dict[str, Node]()
    for name in "mwx":
        node = cluster.tables.get(Node, cluster.node(name).id)
        description = replace(node.description, feature_level=5 if name in old else 6)
        nodes[name] = replace(
            node, description=description, role=NodeRole.MANAGER if name == "m" else NodeRole.WORKER
        )
    (stored,) = cluster.tables.all(Cluster)
    cluster.write(
        lambda draft: [draft.put(each) for each in (*nodes.values(), replace(stored, feature_level=level))]
    )
    feature = Feature(6, "it", scope, "wait")
    if not said:
        require(cluster.tables, feature, nodes["w"])
        return
    with pytest.raises(FailedPrecondition, match=f"^it can be used once {said}"):
        require(cluster.tables, feature, nodes["w"])
