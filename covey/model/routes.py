"""Routes as people read them, and what follows from having one. Pure.

A *route* sends the HTTP requests for a host name and path prefix to a service's tasks. The proxy of each node reaches
them on the ingress network.
"""

from collections import defaultdict
from collections.abc import Iterable

from covey import limits

from .conditions import why_no_routes
from .names import listed, node_name
from .objects import Cluster, Node
from .specs import EndpointSpec, HttpRoute, RouteSettings
from .states import NodeState, PublishMode

_USUAL_PORTS = {"http": 80, "https": 443}


def uses_ingress(endpoint: EndpointSpec) -> bool:
    """Tell whether the tasks of a service are on the ingress network."""
    return bool(endpoint.routes) or any(port.publish_mode is PublishMode.INGRESS for port in endpoint.ports)


def route_settings(clusters: Iterable[Cluster]) -> RouteSettings:
    """Return the settings of the cluster in a store, or the defaults."""
    return next((cluster.spec.routes for cluster in clusters), None) or RouteSettings()


def route_key(route: HttpRoute) -> str:
    """Return what only one route in a cluster may have: `shop.example.com/api`."""
    return route.host + route.path


def route_text(route: HttpRoute) -> str:
    """Return a route as `--route` takes it."""
    return f"{'http://' if route.plain_http else ''}{route_key(route)}={route.target_port}"


def route_url(route: HttpRoute, settings: RouteSettings) -> str:
    """Return the address at which clients reach a route."""
    scheme, port = ("http", settings.http_port) if route.plain_http else ("https", settings.https_port)
    return f"{scheme}://{route.host}{'' if port == _USUAL_PORTS[scheme] else f':{port}'}{route.path}"


def unserved_texts(nodes: Iterable[Node]) -> list[str]:
    """Return a sentence for each of the first few reasons for which ready nodes serve no routes."""
    names = defaultdict[str, list[str]](list)
    for node in nodes:
        if node.status.state is NodeState.READY and (why := why_no_routes(node)):
            names[why].append(node_name(node))
    texts = sorted(f"routes do not answer on {listed(sorted(each))}: {why}" for why, each in names.items())
    return texts[: limits.conditions_shown_max]
