"""Routes, from flags and labels to the commands for HAProxy.

An input has three lines, which are the labels for routes, the allow list and the login, and then the login's secret.
"""

import re
from contextlib import suppress

from agent.proxy.desired import served_routes
from agent.proxy.plan import ProxyCommand, ReplaceMap, choose_backends, plan_routes
from agent.proxy.route_options import SERVER_OPTIONS, options_field
from agent.proxy.state import ProxyState, RequestCounts, route_entries
from covey import limits
from covey.errors import InvalidArgument
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.routing.route_logins import login_digests
from covey.model.routing.routes import OPTION_EXAMPLES, route_key, route_text
from covey.model.specs import HttpRoute, RouteSettings, ServiceSpec
from covey.model.states import EndpointState
from covey.parse.labelled_options import ALLOW_FROM, ROUTE, ROUTE_LOGIN, follow_labels
from covey.parse.routes import route, trusted_proxies
from covey.validation.access import check_access
from covey.validation.routes import check_redirects, check_route_settings, check_routes
from tests.fuzz.campaign import fuzz
from tests.fuzz.target import Target, as_text

# One word for HAProxy's runtime API: no space, line end, semicolon, backslash, quote or `<<`.
WORD = re.compile(r"[A-Za-z0-9*/._~:|@?-]+")
MAP_WORD = re.compile(r"[A-Za-z0-9*/._~:|@?!,-]+")  # Covey itself writes ! and , into the readings of paths
TASK = EndpointRow("e1", addresses=("10.0.0.5",), state=EndpointState.ACTIVE, service_id="s")


def parse(data: bytes) -> None:
    lines = as_text(data).split("\n", 3)
    text, allowed, login, secret = *lines, *[""] * (4 - len(lines))
    assert all(map(str.isalnum, login_digests("users", secret.encode(errors="surrogateescape"))))
    with suppress(InvalidArgument):
        flag = route(text)
        assert route(route_text(flag)) == flag
    with suppress(InvalidArgument):
        settings = RouteSettings(trusted_proxies=trusted_proxies(allowed))
        check_route_settings(settings)
        check_commands(ServiceRow("s", "web", routes=(HttpRoute(host="a.example"),), route_settings=settings))
    # An agent does not rely on the checks of managers.
    unchecked = HttpRoute(host=text, path=allowed, sticky_cookie=login, redirect_host=secret)
    check_commands(ServiceRow("s", "web", routes=(unchecked,), allow_from=(allowed,), route_login=login))
    given = {ROUTE.label: text, ALLOW_FROM.label: allowed, ROUTE_LOGIN.label: login}
    spec = follow_labels(ServiceSpec(labels={key: value for key, value in given.items() if value}), {})
    check_routes(spec)
    check_access(spec)
    routes, allowed, login = spec.endpoint.routes, spec.endpoint.allow_from, spec.endpoint.route_login
    if 0 < len(routes) <= limits.routes_max:
        check_redirects(routes, ())
        served = check_commands(ServiceRow("s", "web", routes=routes, allow_from=allowed, route_login=login))
        assert served == {route_key(each): options_field(each) for each in routes}


def check_commands(service: ServiceRow) -> dict[str, str]:
    """Assert that users' text stays text. Returns the options of each route, as they are read back from HAProxy."""
    served, options = served_routes(NetworkTable("n", endpoints=(TASK,), services=(service,))), {}
    assert served is not None
    backends = choose_backends(served, ProxyState())
    counts = dict.fromkeys(backends.values(), RequestCounts())
    for change in plan_routes(served, ProxyState(), backends, counts):
        for step in change.steps:
            if isinstance(step, ProxyCommand):
                line = step.line.removesuffix(SERVER_OPTIONS["https"])
                assert all(map(WORD.fullmatch, line.split(" "))), step
            elif isinstance(step, ReplaceMap):
                assert all(map(MAP_WORD.fullmatch, (*step.entries, *step.entries.values()))), step
                options |= {key: each.options for key, each in route_entries(step.entries).items()}
    assert all(each.count("|") in (0, 6) for each in options.values())
    return options


SEEDS = (
    b"shop.example.com",
    b"a.example,protocol=h2c b.example,protocol=https",
    b"shop.example.com\n/api\ncookie",
    b"https://Shop.example.com./api/=8080,sticky=true,strip-prefix=yes,timeout=1h30m,hsts=720h,acme=false",
    b"http://*.example.com/a.b=81,sticky=id a.example,redirect=b.example b.example,redirect=c.example,hsts=true",
    b"a.example/x,redirect=b.example b.example,redirect=a.example",
    b"b\xc3\xbccher.example\n192.0.2.0/25, 2001:db8::/33 10.0.0.1\nusers\nann:secret\r\nbob:$apr1$a$b\n",
    b"none\nany\nnone\n\xef\xbb\xbfann:secret",
)
WORDS = (
    *(f",{name}=".encode() for name in OPTION_EXAMPLES),
    b"http://",
    b"*.",
    b"xn--",
    b"::ffff:",
    b"%",
    b"off",
)
TARGET = Target(parse, (InvalidArgument,), lambda: SEEDS, WORDS)


def test_routes() -> None:
    fuzz("routes")
