"""The proxies of a dev cluster's nodes, and a client for each."""

from contextlib import suppress
from pathlib import Path

from devcluster import members
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.routes.route_clients import RouteClient

SHOP = "https://shop.test"


def clients_of(dev: DevCluster, directory: Path, *more_roots: str) -> list[RouteClient]:
    """A client outside the cluster for each node, once all serve `SHOP`."""
    root = directory / "root.pem"
    root.write_text("\n".join((dev.until("the root", lambda: dev.covey("route", "ca")), *more_roots)))
    clients = [RouteClient(dev.paths.netns(OUTSIDE), address_of(node), root) for node in dev.config.nodes]
    until_served(dev, clients, SHOP)
    return clients


def until_served(dev: DevCluster, clients: list[RouteClient], url: str) -> None:
    dev.until(f"{url} on all nodes", lambda: all(each.get(url).status == 200 for each in clients))


def haproxies(dev: DevCluster) -> dict[str, int]:
    """The process of each node that has one."""
    found = {}
    for node in dev.config.nodes:
        for pid in members.processes_of_member(dev.paths, node):
            with suppress(FileNotFoundError, ProcessLookupError):  # it has ended, as health checks do
                if Path(f"/proc/{pid}/comm").read_text() == "haproxy\n":
                    found[node] = pid
    return found
