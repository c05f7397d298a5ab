"""The changes of the cluster's own object that concern all sessions."""

from covey.model.objects import Cluster
from manager.store.transaction import Change


def _sides(change: Change) -> list[tuple[Cluster, Cluster]]:
    before, after = change.before, change.after
    return [(before, after)] if isinstance(before, Cluster) and isinstance(after, Cluster) else []


def changes_heartbeat(change: Change) -> bool:
    """Tell whether the heartbeat period changes."""
    return any(a.spec.heartbeat_period_ms != b.spec.heartbeat_period_ms for a, b in _sides(change))


def changes_trust(change: Change) -> bool:
    """Tell whether a rotation of the root takes a step."""
    return any(a.root_rotation.step != b.root_rotation.step for a, b in _sides(change))


def raises_epoch(change: Change) -> bool:
    """Tell whether a new epoch begins."""
    return any(a.epoch < b.epoch for a, b in _sides(change))


def raises_feature_level(change: Change) -> bool:
    """Tell whether the feature level rises."""
    return any(a.feature_level < b.feature_level for a, b in _sides(change))


def migrates_volumes(change: Change) -> bool:
    """Tell whether the store begins to have volumes and bindings."""
    return any(b.volumes_migrated and not a.volumes_migrated for a, b in _sides(change))


def heard_nodes(change: Change) -> set[str]:
    """Return the ids of the nodes that are no longer unheard."""
    return {id for a, b in _sides(change) for id in set(a.unheard_nodes).difference(b.unheard_nodes)}
