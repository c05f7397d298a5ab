"""HAProxy's configuration, for versions 2.6 to 3.0. Pure.

It is the same for all clusters, but for the ports. Paths are relative to the proxy's directory.

The first of these that fits a request decides its answer: TLS for a host without an HTTPS route (the handshake
fails, and shows no certificate); an ACME challenge for a host that Covey validates by HTTP; `/covey-health`, if no
route matches it; no route (404); an ambiguous path (400); the deny list and the allow list (403); HTTP for an HTTPS
route (308); maintenance (503); the rate limit (429); the login (401, or 503 while the passwords are missing);
`redirect` (308); no active task (503). An `http://` route also answers by HTTPS if another route gives its host a
certificate.

`/covey-health` answers 503 while the proxy lacks routes, keys or a login, or has refused a change of the routes. It
ignores what may hit all nodes at once, such as a missing manager, task or certificate: a balancer would then take
every site offline.

By HTTP/2, a client may send 4 MiB of an upload before it must wait. While a task does not read an upload, the other
requests of that connection wait too.
"""

from hashlib import sha256

from covey import limits
from covey.model.specs import RouteSettings

from .access import ALLOW_RULES, ALLOWED, LOGIN_RULES, LOGINS, READ_ACCESS
from .client_address import CLIENT_RULES, PROXIED, TRUSTED
from .client_rules import MAINTENANCE_RULES, PAGES, RATE_RULES, RATE_TABLES, deny_rules, read_rules
from .delivery import BACKEND_DELIVERY, DELIVERY_DEFAULTS, DELIVERY_RULES
from .pages import UNAVAILABLE_DEFAULTS
from .paths import ambiguity_rules, route_rules, rule_path_rules
from .request_log import LOG_RULES, RINGS
from .route_options import APPLY_OPTIONS, BACKEND_OPTIONS, READ_OPTIONS, STICKY
from .script import SCRIPT, SCRIPT_FILE
from .tallies import TALLY_RULES, TALLY_TABLE

CONFIG_FILE = "haproxy.cfg"
EMPTY_ROOT = "empty"
SOCKET = "proxy.sock"  # beside the directory, because the path of a socket must be short
USER = "haproxy"  # made by Debian's package
BUFFER_BYTES = limits.proxy_headers_bytes + 1_024  # it also holds a whole command with its certificate
# How much of an upload may be under way by HTTP/2. If the task does not read, the client's other requests wait for it.
WINDOW_BYTES = 4 << 20

BACKENDS = tuple(f"r{number}" for number in range(limits.routes_max))
"""HAProxy cannot add backends while it runs, so it starts with one for every route that a cluster may have."""
ROUTES = "routes.map"
"""From `HOST/PATH/` to a `RouteEntry`; the longest prefix wins. It has the key `FILLED` from its first change on.

`paths` adds keys that begin with `~`, and `client_rules` some that begin with `@`.
"""
FILLED = "/"
CHALLENGES = "challenges.map"
"""From a host to the thumbprint with which its ACME challenges are answered."""
DIGESTS = "digests.map"
"""From the name of a certificate to a digest of what was loaded. Only the agent reads it."""
CERTIFICATES = "certificates.list"
READY = "ready.map"
"""It has the key `FILLED` while the process has all routes and logins, once it has got the certificates."""
HEALTH_PATH = "/covey-health"
MAPS = (ROUTES, CHALLENGES, TRUSTED, PROXIED, DIGESTS, STICKY, ALLOWED, LOGINS, PAGES, READY)
EMPTY_FILES = (*MAPS, CERTIFICATES)

_GLOBAL = f"""\
    user {USER}
    group {USER}
    chroot {EMPTY_ROOT}
    stats socket unix@../{SOCKET} mode 600 level admin
    # Otherwise it would share a port with another program that has it.
    noreuseport
    fd-hard-limit {2 * limits.proxy_connections_max + 100}
    hard-stop-after {limits.proxy_stop_s}s
    tune.bufsize {BUFFER_BYTES}
    tune.http.maxhdr {limits.proxy_headers_max}
    tune.h2.initial-window-size {WINDOW_BYTES}
    # Its own HTTP client is not used, and would load all CA certificates of the host.
    httpclient.ssl.verify none
    # The keys of session tickets would never be rotated.
    ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets
    ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20
    lua-load {SCRIPT_FILE}

{RINGS}defaults
    mode http
    balance roundrobin
    timeout connect 2s
    timeout http-request {limits.proxy_headers_timeout_s}s
    timeout http-keep-alive {limits.proxy_keep_alive_s}s
    timeout client {limits.proxy_silence_s}s
    timeout server {limits.proxy_silence_s}s
    timeout tunnel {limits.proxy_websocket_silence_s}s
    timeout client-fin 30s
{DELIVERY_DEFAULTS}{UNAVAILABLE_DEFAULTS}\
    # An idle client must not get an answer 408 that it takes for that of its next request.
    option http-ignore-probes
"""

_TEXT = "content-type text/plain hdr x-content-type-options nosniff"

_LOOK_UP = f"""\
    # HAProxy accepts a host such as a.test/api, which would find the route of another path.
    acl is_host req.fhdr(host) -m reg '^[A-Za-z0-9][A-Za-z0-9.-]*(:[0-9]*)?$'
    http-request set-var(txn.host) req.fhdr(host),field(1,:),rtrim(.),lower if is_host
    http-request set-var(txn.path) path
    # RFC 8555, 8.3. Only a well-formed token is sent back.
    acl challenge path_reg '^/\\.well-known/acme-challenge/[A-Za-z0-9_-]{{22,128}}$'
    acl orders var(txn.host),map_str({CHALLENGES}) -m found
    http-request return status 200 {_TEXT} lf-string "%[path,field(-1,/)].%[var(txn.host),map_str({CHALLENGES})]" \
if challenge METH_GET orders
{route_rules(ROUTES)}\
    acl routed var(txn.route) -m found
    # Only where no route is, so it hides no path of an application.
    acl health path {HEALTH_PATH}
    acl ready str({FILLED}),map_str({READY}) -m found
    http-request set-log-level silent if !routed health
    http-request return status 200 {_TEXT} string "ready\\n" if !routed health ready
    http-request return status 503 {_TEXT} string "the proxy is starting\\n" if !routed health
    http-request set-log-level err if !routed
    http-request return status 503 {_TEXT} string "the proxy is starting\\n" \
if !routed !{{ str({FILLED}),map_beg({ROUTES}) -m found }}
    http-request return status 404 {_TEXT} string "no route for this host and path\\n" if !routed
    acl plain var(txn.route),field(2,:) -m str http
    acl secure ssl_fc
    acl secure req.fhdr(x-forwarded-proto) -i https
    # Never true: a map exists only if a rule names it.
    acl digests str(-),map_str({DIGESTS}) -m found
"""


def configuration(settings: RouteSettings, *, ipv6: bool) -> tuple[str, str]:
    """Return the text of the configuration, and its digest, which the running HAProxy tells as its description."""
    tls = f"ssl crt-list {CERTIFICATES} strict-sni alpn h2,http/1.1"
    binds = [f"0.0.0.0:{settings.http_port}", f"0.0.0.0:{settings.https_port} {tls}"]
    binds += [f":::{settings.http_port} v6only", f":::{settings.https_port} v6only {tls}"] if ipv6 else []
    parts = [
        _GLOBAL,
        "\nfrontend routes\n",
        *(f"    bind {each}\n" for each in binds),
        LOG_RULES,
        CLIENT_RULES,
        _LOOK_UP,
        TALLY_RULES,
        ambiguity_rules(ROUTES),
        READ_OPTIONS,
        read_rules(ROUTES),
        READ_ACCESS,
        rule_path_rules(),
        deny_rules(ROUTES),
        ALLOW_RULES,
        *_redirects(settings),
        MAINTENANCE_RULES,
        RATE_RULES,
        LOGIN_RULES,
        APPLY_OPTIONS,
        DELIVERY_RULES,
        "    use_backend %[var(txn.route),field(1,:)]\n\n",
        RATE_TABLES,
        TALLY_TABLE,
        *(f"backend {name}\n{BACKEND_DELIVERY}{BACKEND_OPTIONS}" for name in BACKENDS),
    ]
    text = "".join(parts)
    digest = sha256((text + SCRIPT).encode()).hexdigest()[:16]
    # Not in the digest: replacing a running proxy ends long requests, so this can wait for its next start.
    streams = f"    tune.h2.max-concurrent-streams {limits.proxy_streams_max}\n"
    return f"# Written by Covey's agent.\nglobal\n    description {digest}\n{streams}{text}", digest


def _redirects(settings: RouteSettings) -> list[str]:
    """Rules that redirect to HTTPS. Whoever asked port 80 of a proxy on another port came through a load balancer."""

    def redirect(port: str, condition: str = "") -> str:
        target = f"https://%[var(txn.host)]{port}%[pathq]"
        return f"    http-request redirect code 308 location {target} if !plain !secure{condition}\n"

    if settings.https_port == 443:
        return [redirect("")]
    translated = [redirect("", " !{ req.fhdr(host) -m sub : }")] if settings.http_port != 80 else []
    return [*translated, redirect(f":{settings.https_port}")]
