"""Checks routes and the cluster's settings for them. They reach the proxies' commands, so only what is listed passes."""

import ipaddress
import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from covey import limits
from covey.errors import InvalidArgument
from covey.model.quantity import duration_text
from covey.model.routing.routes import (
    OPTION_EXAMPLES,
    TASK_PROTOCOLS,
    is_wildcard,
    proxy_protocol_subnets,
    redirect_loops,
    route_key,
    route_text,
)
from covey.model.specs import HttpRoute, RouteSettings, ServiceSpec

from .errors import check_bounds, check_unique, invalid, is_address

_LABEL: Final = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_SEGMENT: Final = re.compile(r"[A-Za-z0-9._~-]+")
_COOKIE: Final = re.compile(r"[A-Za-z][A-Za-z0-9._-]{0,63}")
_SECOND_NS: Final = 1_000_000_000


def check_routes(spec: ServiceSpec) -> None:
    """Check the routes of a service, except against those of others."""
    routes = spec.endpoint.routes
    for route in routes:
        check_route(route)
    check_unique("route", map(route_key, routes), "is given twice; give each host and path once")
    if routes and spec.one_off is not None:
        raise invalid("route", route_text(routes[0]), "is only for services; use `covey service create`")


def check_redirects(routes: Iterable[HttpRoute], before: Iterable[HttpRoute]) -> None:
    """Refuse a loop of redirects among all routes of a cluster, unless the routes `before` have had it."""
    loops = redirect_loops(routes)
    known = redirect_loops(before) if loops else {}
    for key, passed in loops.items():
        if known.get(key) != passed:
            raise InvalidArgument(
                f"route: {' redirects to '.join((key, *passed))}, which is a loop; give one of these hosts a route "
                "without a redirect",
                field="route",
            )


def route_doubts(spec: ServiceSpec) -> list[str]:
    """Warn of hosts that were probably meant as options."""
    return [
        f"{each.host!r} is interpreted as a host name; write the option like {OPTION_EXAMPLES[each.host]}"
        for each in spec.endpoint.routes
        if each.host in OPTION_EXAMPLES
    ]


def check_route(route: HttpRoute) -> None:
    """Check the host, path, port and options of a route."""
    if fault := route_fault(route):
        raise InvalidArgument(f"route: {fault}", field="route")
    check_bounds(route)


def check_host(host: str) -> None:
    """Check a name or a wildcard that routes could have."""
    if problem := _host_problem(host, may_be_wildcard=True):
        raise InvalidArgument(f"{host[:300]!r} {problem}")


def route_fault(route: HttpRoute) -> str:
    """Say what is wrong with the host, the path or the options of a route, and what to do; empty if nothing is."""
    if problem := _host_problem(route.host, may_be_wildcard=True):
        return f"{route.host!r} {problem}"
    if problem := path_problem(route.path):
        return f"{route.path!r} {problem}"
    if problem := _value_problem(route) or _contradiction(route):
        return f"{route_key(route)}: {problem}"
    return ""


def _value_problem(route: HttpRoute) -> str:
    if route.sticky_cookie and not _COOKIE.fullmatch(route.sticky_cookie):
        return (
            f"{route.sticky_cookie!r} is not the name of a cookie; use a letter and up to 63 letters, digits and . _ -, "
            "or sticky=true"
        )
    if route.protocol and route.protocol not in TASK_PROTOCOLS:
        return (
            f"{route.protocol!r} is not a protocol of tasks; use h2c for gRPC or HTTP/2 without TLS, https for "
            "anything with TLS, or http"
        )
    if route.redirect_host and (problem := _host_problem(route.redirect_host, may_be_wildcard=False)):
        return f"the redirect to {route.redirect_host!r} {problem}"
    for name, ns, most in (
        ("timeout", route.timeout_ns, limits.route_timeout_ns_max),
        ("hsts", route.hsts_ns, limits.route_hsts_ns_max),
    ):
        if ns and not (0 < ns <= most and ns % _SECOND_NS == 0):
            shown = duration_text(ns) if ns > 0 else "less than 0"
            return f"{name} is {shown}; use whole seconds, from 1s to {duration_text(most)}"
    return ""


def _contradiction(route: HttpRoute) -> str:
    if route.plain_http and (route.hsts_ns is not None or route.no_acme):
        return "hsts and acme are for HTTPS; leave them out, or the http:// in front"
    if route.strip_prefix and not route.path:
        return "strip-prefix needs a path to strip; write one like shop.example.com/api"
    for_tasks = route.sticky_cookie or route.strip_prefix or route.timeout_ns or route.protocol
    if route.redirect_host and (for_tasks or route.target_port != HttpRoute().target_port):
        return "a redirect is not forwarded to a task; leave out the port, protocol, sticky, strip-prefix and timeout"
    if route.redirect_host == route.host:
        return "it redirects to itself, which is a loop; name another host"
    return ""


@lru_cache(maxsize=4096)  # agents check all routes at each change of their table
def _host_problem(host: str, *, may_be_wildcard: bool) -> str:
    labels = host.split(".")
    if "*" in host and not may_be_wildcard:
        return "has a wildcard; name one host"
    if is_wildcard(host) and len(labels) > 2:  # clients accept no certificate for *.com
        labels = labels[1:]
    if any("*" in each for each in labels):
        return "has a wildcard that is not the first word before a domain; write it like *.example.com"
    if is_address(host.strip("[]")) or labels[-1].isdecimal():
        return "is an address, but routes match host names; use a name, or publish a port"
    if ":" in host:
        return "has a port; write the port of the container after =, as in shop.example.com=8080"
    if len(host) > limits.alias_length_chars_max or not all(map(_LABEL.fullmatch, labels)):
        return (
            f"is not a host name; use up to {limits.alias_length_chars_max} characters: words of up to 63 lower-case "
            "letters, digits and - with dots between them, like shop.example.com"
        )
    return ""


def path_problem(path: str) -> str:
    """Say why a text is no path prefix, and what to do; empty if it is one."""
    first, *segments = path.split("/")
    if len(path) > limits.route_path_chars_max:
        return f"has more than {limits.route_path_chars_max} characters; use a shorter prefix"
    if first or not all(_SEGMENT.fullmatch(each) and each not in (".", "..") for each in segments):
        return (
            "is not a path prefix; use letters, digits and . _ ~ - between single slashes, like /api/v1, which "
            "includes all paths below it"
        )
    return ""


def check_route_settings(settings: RouteSettings) -> None:
    """Check the cluster's settings for routes, except against the ports of services."""
    first, last = limits.published_port_first, limits.published_port_last
    for field, port in (("route-http-port", settings.http_port), ("route-https-port", settings.https_port)):
        if port in (limits.control_port, limits.bootstrap_port):
            raise invalid(field, port, "is used by Covey for the managers; use another port")
        if first <= port <= last:
            raise invalid(
                field,
                port,
                f"is in the range of ports assigned to services; use one outside {first} to {last}",
            )
    if settings.http_port == settings.https_port:
        raise invalid("route-https-port", settings.https_port, "is the port for HTTP, too; use two ports")
    _check_senders("route-trusted-proxies", settings.trusted_proxies)
    _check_senders("route-proxy-protocol", proxy_protocol_subnets(settings))


def _check_senders(field: str, subnets: tuple[str, ...]) -> None:
    """Check the subnets of those who may say who the client is."""
    if len(subnets) > limits.route_trusted_proxies_max:
        problem = f"subnets are more than the maximum of {limits.route_trusted_proxies_max}; use larger ones"
        raise invalid(field, len(subnets), problem)
    for text in subnets:
        if not _is_subnet(text):
            raise invalid(field, text, "is not a subnet; write one like 192.0.2.0/24")
        if text.endswith("/0"):
            problem = "would let every client forge its address; name the subnets of your load balancers"
            raise invalid(field, text, problem)


def _is_subnet(text: str) -> bool:
    """Tell whether a text is a subnet in its usual form. A zone (`%eth0`) could have any characters."""
    try:
        return "%" not in text and str(ipaddress.ip_network(text)) == text
    except ValueError:
        return False
