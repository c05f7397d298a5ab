"""Tells which version of a network's table each node has applied, and which nodes are connected."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from covey.model.objects import ClusterVersion
from manager.dispatcher.sessions import Sessions


@dataclass(frozen=True, slots=True)
class AppliedVersions:
    """`newest` is the version of the table that was sent last, None if none was sent. `applied` is by node id."""

    newest: ClusterVersion | None = None
    applied: Mapping[str, ClusterVersion] = field(default_factory=dict[str, ClusterVersion])
    connected: frozenset[str] = frozenset()


def applied_versions(sessions: Sessions, network_id: str) -> AppliedVersions:
    """Read them from the dispatcher's state machine."""
    newest = sessions.delivery.version_of(network_id)
    return AppliedVersions(newest, sessions.applied_on_nodes(network_id), frozenset(sessions.by_node))
