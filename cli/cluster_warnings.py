"""Warns of what makes the answers of the managers misleading."""

from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.pipelines import is_pipeline
from covey.errors import Unavailable

from .app import print_warnings


async def warn_of_cluster(host: Host, cluster: ClusterClient) -> None:
    """Print the warnings of the manager. If it does not answer, the command's own call says so."""
    if is_pipeline(host):  # it may not ask
        return
    try:
        status = await cluster.status(local=True)
    except Unavailable:
        return
    print_warnings(status.warnings)
