"""The paths of all pages."""

from ..page import PageRoute, StreamRoute
from . import cluster_map, networks, nodes, overview, schedules, services, volumes

ROUTES: tuple[PageRoute | StreamRoute, ...] = (
    # the cluster
    PageRoute("", overview.overview),
    PageRoute("map", cluster_map.cluster_map),
    PageRoute("stacks", services.stacks),
    PageRoute("stacks/{name}", services.stack),
    PageRoute("services", services.services),
    PageRoute("schedules", schedules.schedules),
    PageRoute("nodes", nodes.nodes),
    PageRoute("nodes/{id}", nodes.node),
    PageRoute("networks", networks.networks),
    PageRoute("networks/{name}", networks.network, rest_s=1.0),
    PageRoute("volumes", volumes.volumes, rest_s=1.0),
    # one service, one task, and actions
)
