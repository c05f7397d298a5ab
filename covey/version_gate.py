"""Decides whether a feature may be used while hosts run different releases. Pure.

A `Feature` declares who must be upgraded for it.
"""

from collections.abc import Iterable

from covey.errors import FailedPrecondition
from covey.feature_level import Feature, FeatureScope, cluster_level
from covey.model.names import listed, node_name
from covey.model.objects import Cluster, Node
from covey.model.states import NodeRole
from covey.model.stored_objects import StoredObjects

_WHO = {
    FeatureScope.MANAGERS: "all managers run",
    FeatureScope.ALL_NODES: "all nodes run",
    FeatureScope.NODE: "the node runs",
}


class NotUpgradedError(FailedPrecondition):
    """A feature needs hosts that still run an older release."""


def require(view: StoredObjects, feature: Feature, node: Node | None = None) -> None:
    """Raise `FailedPrecondition` unless the feature's whole scope is upgraded. `node` is the one that is to act."""
    if FeatureScope.MANAGERS in feature.scope and cluster_level(view.all(Cluster)) < feature.level:
        raise refusal(feature, older_managers(feature, view.all(Node)))
    if FeatureScope.ALL_NODES in feature.scope:
        require_nodes(feature, *view.all(Node))
    elif FeatureScope.NODE in feature.scope and node is not None:
        require_nodes(feature, node)


def require_nodes(feature: Feature, *nodes: Node) -> None:
    """Check only these nodes. One that is down counts with the release that it last connected with."""
    if names := older(feature, nodes):
        raise refusal(feature, names, feature.scope & FeatureScope.ALL_NODES or FeatureScope.NODE)


def older(feature: Feature, nodes: Iterable[Node]) -> list[str]:
    """Name the nodes that lack a feature."""
    return sorted(node_name(each) for each in nodes if each.description.feature_level < feature.level)


def older_managers(feature: Feature, nodes: Iterable[Node]) -> list[str]:
    """Name the managers among the nodes that lack a feature."""
    return older(feature, (each for each in nodes if NodeRole.MANAGER in (each.role, each.spec.role)))


def refusal(
    feature: Feature, hosts: Iterable[str] = ("them",), scope: FeatureScope = FeatureScope.MANAGERS
) -> FailedPrecondition:
    """Return the error. Without any `hosts` to upgrade, the leader has yet to hear from all managers."""
    remedy = "check that all are reachable (`covey node ls`), and try again in a few seconds"
    if names := sorted(hosts):
        remedy = f"upgrade {'or remove ' if scope is FeatureScope.ALL_NODES else ''}{listed(names, 20)} first"
    instead = feature.instead and f", or {feature.instead}"
    return NotUpgradedError(f"{feature.name} can be used once {_WHO[scope]} this release; {remedy}{instead}")
