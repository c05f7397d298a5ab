"""Routes as people read them, and what follows from having one. Pure.

A *route* sends the HTTP requests for a host name and path prefix to a service's tasks. The proxy of each node reaches
them on the ingress network.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import TypeVar

from covey import limits
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import why_no_routes
from covey.model.objects import Cluster, Node
from covey.model.quantity import duration_text
from covey.model.specs import EndpointSpec, HttpRoute, RouteSettings
from covey.model.states import NodeState, Protocol, PublishMode

T = TypeVar("T")

_USUAL_PORTS = {"http": 80, "https": 443}
DEFAULT_COOKIE = "covey_task"
TASK_PROTOCOLS = ("h2c", "https")
"""What tasks can speak besides plain HTTP/1.1."""
OPTION_EXAMPLES = {
    "sticky": "sticky=true",
    "redirect": "redirect=example.com",
    "hsts": "hsts=720h",
    "strip-prefix": "strip-prefix=true",
    "timeout": "timeout=10m",
    "acme": "acme=false",
    "protocol": "protocol=h2c",
}
"""By the names of the options of a route."""


def uses_ingress(endpoint: EndpointSpec) -> bool:
    """Tell whether the tasks of a service are on the ingress network."""
    return bool(endpoint.routes) or any(port.publish_mode is PublishMode.INGRESS for port in endpoint.ports)


def routed_ports(endpoint: EndpointSpec) -> frozenset[int]:
    """Return the ports of tasks to which routes lead."""
    return frozenset(route.target_port for route in endpoint.routes if not route.redirect_host)


def published_tcp_ports(endpoint: EndpointSpec) -> frozenset[int]:
    """Return the ports of tasks to which published TCP ports lead."""
    return frozenset(port.target_port for port in endpoint.ports if port.protocol is Protocol.TCP)


def proxy_protocol_subnets(settings: RouteSettings | None) -> tuple[str, ...]:
    """Return the subnets whose connections begin with the PROXY protocol."""
    return settings.proxy_protocol.subnets if settings and settings.proxy_protocol else ()


def route_settings(clusters: Iterable[Cluster]) -> RouteSettings:
    """Return the settings of the cluster in a store, or the defaults."""
    return next((cluster.spec.routes for cluster in clusters), None) or RouteSettings()


def route_key(route: HttpRoute) -> str:
    """Return what only one route in a cluster may have: `shop.example.com/api`."""
    return route.host + route.path


def route_text(route: HttpRoute) -> str:
    """Return a route as `--route` takes it."""
    port = "" if route.redirect_host else f"={route.target_port}"
    return ",".join(
        (f"{'http://' if route.plain_http else ''}{route_key(route)}{port}", *option_texts(route))
    )


def option_texts(route: HttpRoute) -> list[str]:
    """Return the options that a route has, as `--route` takes them."""
    hsts = "" if route.hsts_ns is None else duration_text(route.hsts_ns)
    values = {
        "sticky": "true" if route.sticky_cookie == DEFAULT_COOKIE else route.sticky_cookie,
        "redirect": route.redirect_host,
        "hsts": "true" if route.hsts_ns == limits.route_hsts_ns else hsts,
        "strip-prefix": "true" if route.strip_prefix else "",
        "timeout": duration_text(route.timeout_ns) if route.timeout_ns else "",
        "acme": "false" if route.no_acme else "",
        "protocol": route.protocol,
    }
    return [f"{name}={value}" for name, value in values.items() if value]


def is_wildcard(host: str) -> bool:
    """Tell whether a host stands for all names with one word in place of its `*`."""
    return host.startswith("*.")


def redirect_loops(routes: Iterable[HttpRoute]) -> dict[str, list[str]]:
    """Return by the keys of routes that a request comes back to, the addresses that it is redirected to until then.

    A redirect keeps the path. So a loop is found from the one of its routes that has the longest prefix.
    """
    by_key, loops = {route_key(each): each for each in routes}, dict[str, list[str]]()
    followed = set[tuple[str, str]]()  # a route is followed once for each path, however many lead to it
    for first in by_key.values():
        passed, path = list[HttpRoute](), first.path
        route: HttpRoute | None = first
        while route is not None and route.redirect_host and (route_key(route), path) not in followed:
            followed.add((route_key(route), path))
            passed.append(route)
            route = next(matching_routes(by_key, route.redirect_host, path), None)
        loop = passed[passed.index(route) :] if route is not None and route in passed else []
        addresses = [each.redirect_host + path for each in loop]
        for at, each in enumerate(loop):
            if each.path == path:
                loops[route_key(each)] = addresses[at:] + addresses[:at]
    return {key: loops[key] for key in by_key if key in loops}


def matching_routes(by_key: Mapping[str, T], host: str, path: str) -> Iterator[T]:
    """Yield a request's routes, of which the proxy takes the first: its host's by falling length, then its wildcard's."""
    segments = path.split("/")
    prefixes = ["/".join(segments[:count]) for count in range(len(segments), 0, -1)]
    keys = (name + prefix for name in (host, f"*.{host.partition('.')[2]}") for prefix in prefixes)
    return (by_key[key] for key in dict.fromkeys(keys) if key in by_key)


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
