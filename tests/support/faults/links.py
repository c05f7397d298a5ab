"""Slow and lossy links between the nodes of a dev cluster, with the TCP that users' hosts have."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from devcluster import cluster, namespaces, slow_links
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import FABRIC, ClusterPaths, address_of
from devcluster.slow_links import SlowLink
from tests.support.clusters.dev_cluster import DevCluster, boot_hosts, remove_cluster

# A packet passes the links of both nodes. Between two with FAR, a round trip takes 150 ms, and each way loses 2 %.
FAR = SlowLink(delay_ms=37.5, jitter_ms=5, loss_percent=1)
FAR_WITHOUT_LOSS = SlowLink(delay_ms=37.5)
ALONE_FAR = SlowLink(delay_ms=75, jitter_ms=10, loss_percent=2)  # like FAR, towards nodes with plain links
THIN = SlowLink(delay_ms=5, rate_bit_s=2_000_000)


def use_cubic(paths: ClusterPaths, member: str) -> None:
    """Let a member's new connections use cubic until its next power loss. A machine with BBR would hide loss."""
    route = f"10.77.0.0/16 dev eth0 proto kernel scope link src {address_of(member)} congctl cubic"
    namespaces.run(paths.netns(member), ["ip", "route", "replace", *route.split()])


@contextmanager
def cluster_with_cubic(name: str, config: DevClusterConfig) -> Iterator[DevCluster]:
    """A dev cluster in which all connections between nodes use cubic."""
    paths = ClusterPaths(name)
    try:
        boot_hosts(paths, config)
        for node in config.nodes:
            use_cubic(paths, node)
        yield DevCluster(paths, cluster.up(paths, config, lambda _step: None))
    finally:
        remove_cluster(paths)


def outage(paths: ClusterPaths, member: str, seconds: float) -> None:
    """Drop all of a member's packets at the switch. The kernel ends that, so it is no longer on a busy machine."""
    rules = f"""table bridge outage
        delete table bridge outage
        table bridge outage {{
            set ports {{ type ifname; flags timeout; elements = {{ "to-{member}" timeout {seconds * 1000:.0f}ms }}; }}
            chain forward {{ type filter hook forward priority 0; iifname @ports drop; oifname @ports drop; }}
        }}
    """
    namespaces.run(paths.netns(FABRIC), ["nft", "-f", "-"], given=rules)
    time.sleep(seconds)


@contextmanager
def slowed(paths: ClusterPaths, nodes: Sequence[str], link: SlowLink) -> Iterator[None]:
    """Give these nodes a slow link. `Fabric.cut`, `heal` and `block` work meanwhile, and leave it slow."""
    try:
        for node in nodes:
            slow_links.slow_down(paths, node, link)
        yield
    finally:
        for node in nodes:
            slow_links.restore(paths, node)
