"""What volumes allow while the cluster still has managers of the last release."""

from manager.store.lookup import find_cluster
from manager.store.view import View


def is_migrated(view: View) -> bool:
    """Tell whether the store has volumes and bindings. Until then, they can be read, but not written."""
    cluster = find_cluster(view)
    return cluster is None or cluster.volumes_migrated
