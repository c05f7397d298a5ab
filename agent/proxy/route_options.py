"""The rules of HAProxy's configuration for the options of routes, and the values that they look up. Pure.

The rules are the same for all routes. A route's values are a field of its entry in the map of routes, so they change in
one step with it. They are only ever read as text.

* `sticky` works through any node. Its cookie reveals no address, lasts until the browser closes, has the route's
  path, and is `HttpOnly` and `SameSite=Lax`. The clients of a draining task get another one. Without the option,
  requests go to the tasks in turn, whatever the service's affinity.
* `hsts` replaces the task's own header, and does not set `includeSubDomains`.
* `redirect` keeps the port. If the removal of a service creates a loop, the routes in it answer 503.
* `protocol=https` uses HTTP/2 if the task offers it, and sends the request's host as SNI.
* For gRPC, keepalive pings are no activity in the sense of `timeout`, since the proxy answers them. Clients see 403
  as PERMISSION_DENIED and 401 as UNAUTHENTICATED, and log in with the metadata `authorization: Basic ...`. Logs and
  metrics have the HTTP status, which is 200 even for a gRPC error.
"""

from collections.abc import Mapping
from hashlib import sha256

from covey import limits
from covey.model.specs import HttpRoute

STICKY = "sticky.map"
"""For routes with a cookie: from `TOKEN@BACKEND` to the name of a server, and from that to its token."""

SERVER_OPTIONS = {
    "": "",
    "h2c": " proto h2",
    "https": " ssl verify none sni var(txn.host) alpn h2,http/1.1",
}
"""What follows the address of a server, by the protocol of its route."""

_SECOND_NS = 1_000_000_000
_VARIABLES = ("cookie", "cookie_path", "redirect", "hsts", "prefix", "timeout", "tunnel_timeout")


def options_field(route: HttpRoute) -> str:
    """Return the values of `_VARIABLES` with `|` between them; empty if the route has none."""
    timeout_s = route.timeout_ns // _SECOND_NS
    values = (
        route.sticky_cookie,
        (route.path or "/") if route.sticky_cookie else "",
        route.redirect_host,
        "" if route.hsts_ns is None else str(route.hsts_ns // _SECOND_NS),
        route.path if route.strip_prefix else "",
        str(timeout_s * 1_000) if timeout_s else "",
        str(timeout_s * 1_000) if timeout_s > limits.proxy_websocket_silence_s else "",
    )
    return "|".join(values) if any(values) else ""


def sticky_entries(servers: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """Return the map for these servers, which are given by backend and name.

    All nodes have the same name for a server. It has the random id of an endpoint, so its hash reveals no address.
    """
    entries = dict[str, str]()
    for backend, names in servers.items():
        for name in names:
            entries[name] = token = sha256(name.encode()).hexdigest()[:20]
            entries[f"{token}@{backend}"] = name
    return entries


def _read(number: int, name: str) -> str:
    return f"""\
    http-request set-var(txn.{name},ifnotempty) var(txn.options),field({number},|) if has_options
    acl has_{name} var(txn.{name}) -m found
"""


READ_OPTIONS = f"""\
    http-request set-var(txn.options,ifnotempty) var(txn.route),field(6,:)
    acl has_options var(txn.options) -m found
{"".join(_read(number, name) for number, name in enumerate(_VARIABLES, 1))}\
    http-request set-var(txn.secure) bool(1) if has_options secure
    acl was_secure var(txn.secure) -m found
    # RFC 6797, 7.2: only by HTTPS. The proxy's own answers have it, too.
    http-after-response set-header strict-transport-security max-age=%[var(txn.hsts)] if has_hsts was_secure
"""
"""These follow the lookup of the route."""

_LOCATION = "%[var(txn.redirect)]%[req.fhdr(host),regsub('^[^:]*',)]%[pathq]"
_SET_COOKIE = "%[var(txn.cookie)]=%[var(txn.token)]; Path=%[var(txn.cookie_path)]; HttpOnly; SameSite=Lax"

APPLY_OPTIONS = f"""\
    http-request redirect code 308 location "https://{_LOCATION}" if has_redirect secure
    http-request redirect code 308 location "http://{_LOCATION}" if has_redirect
    # No converter cuts off a variable's length in HAProxy 2.6. So the prefix is put in front, and matched twice.
    http-request set-var(txn.whole) var(txn.normal) if has_prefix
    http-request set-var(txn.whole) var(txn.path) if has_prefix is_as_spelled
    http-request set-path "%[var(txn.prefix),concat(|,txn.whole),regsub('^([^|]*)[|]\\\\1/?',/)]" if has_prefix
    http-request set-header x-forwarded-prefix %[var(txn.prefix)] if has_prefix
    # A rule can only name a fixed cookie. So this tries the values of all, until one is the token of a server.
    http-request set-var(txn.backend) var(txn.route),field(1,:) if has_cookie
    acl has_token req.cook(),concat(@,txn.backend),map_str({STICKY},-),set-var(txn.asked) -m len gt 1
    http-request set-var(txn.server) var(txn.asked) if has_cookie has_token
    http-response set-var(txn.token) srv_name,map_str({STICKY}) if has_cookie !{{ srv_name,strcmp(txn.server) eq 0 }}
    acl is_moved var(txn.token) -m found
    http-response add-header set-cookie "{_SET_COOKIE}; Secure" if is_moved was_secure
    http-response add-header set-cookie "{_SET_COOKIE}" if is_moved !was_secure
"""
"""These come last, when a request is known to be admitted."""

BACKEND_OPTIONS = """\
    http-request set-timeout server var(txn.timeout) if { var(txn.timeout) -m found }
    http-request set-timeout tunnel var(txn.tunnel_timeout) if { var(txn.tunnel_timeout) -m found }
    use-server %[var(txn.server)] if { var(txn.server) -m found }
"""
"""Each backend needs these; HAProxy 2.6 takes them nowhere else."""
