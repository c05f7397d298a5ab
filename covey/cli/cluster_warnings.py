"""Warns of what makes the answers of the managers misleading."""

from covey.client.cluster import ClusterClient
from covey.errors import Unavailable

from .app import print_warnings


async def warn_of_cluster(cluster: ClusterClient) -> None:
    """Print the warnings of the manager. If it does not answer, the command's own call says so."""
    try:
        status = await cluster.status(local=True)
    except Unavailable:
        return
    print_warnings(status.warnings)
