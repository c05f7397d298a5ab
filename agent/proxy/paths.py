"""The rules of HAProxy's configuration that find a request's route by its path, and the values that they look up. Pure.

A request gets the route of its normalized path (RFC 3986, 6.2.2, and without empty segments). The task gets the path as
it was sent, and servers read that in different ways: they may normalize less, or also ignore case, `;parameters` and
more. So one server that is behind an open route and a limited one could be led to the limited path by the open route.

Such a request is refused. On a host with limits, the proxy also looks up the most lenient *readings* of the path. Any
other reading matches a route between theirs and that of the path as it is spelled. So a reading below a limited route is
harmless only if the chosen route has the same limits, or if the spelled path and the reading agree on that route.

With a login on `/admin` and none on `/`:

* `/%61dmin`, `//admin` and `/x/../admin` ask for the login.
* `/ADMIN`, `/admin;a`, `/admin%2Fx`, `/admin%20`, `/%2561dmin`, `//x/admin` and `/admin/../x` get 400. So does `..`
  together with `%`, `;`, a backslash or `//`, unless the normalized path is below `/admin`.
* `/administrator`, `/admin.json`, `/x/a%2Fb` and `/x/../y` get the open route.

A path that needs more than eight rounds to resolve its `..` gets 400 on any host. With `strip-prefix`, the task
gets the rest of the normalized path if the prefix was spelled in another way, or the path has `..`.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from covey.model.routing.routes import matching_routes

from .desired import ServedRoute

_READING = (
    "~"  # begins the keys for readings in the map of routes, so that they change together with the routes
)
_ANY_PATH = "!"
_MIXED = "mixed"
_PARENT_PASSES = 8


def reading_entries(routes: Mapping[str, ServedRoute], backends: Mapping[str, str]) -> dict[str, str]:
    """Return the entries `~HOST/path/` in lower case for hosts with limits, and `~HOST!/` for any of their paths.

    A value is `LIMITS:,BACKEND,`: the limits of the routes at or above the path, and the backends that serve it.
    """
    by_host, entries = defaultdict[str, list[ServedRoute]](list), dict[str, str]()
    for each in routes.values():
        by_host[each.route.host].append(each)
    for host, own in by_host.items():
        reachable = [*own, *by_host.get(f"*.{host.partition('.')[2]}", ())]
        if any(each.access.limits for each in reachable):
            entries |= _host_entries(host, reachable, backends)
    return entries


def _host_entries(host: str, routes: list[ServedRoute], backends: Mapping[str, str]) -> dict[str, str]:
    limits, serving = defaultdict[str, set[str]](set), defaultdict[str, set[str]](set)
    for each in routes:
        path = each.route.path
        limits[path.lower()] |= {each.access.limits} - {""}
        serving[path.lower()].add(next(matching_routes(backends, host, path), ""))
    entries = {f"{_READING}{host}{_ANY_PATH}/": f"{_shared(set[str]().union(*limits.values()))}:"}
    for path, names in serving.items():
        above = {each for prefix in _prefixes(path) for each in limits.get(prefix, ())}
        entries[f"{_READING}{host}{path}/"] = f"{_shared(above)}:,{','.join(sorted(names))},"
    return entries


def _prefixes(path: str) -> Iterator[str]:
    segments = path.split("/")
    return ("/".join(segments[: count + 1]) for count in range(len(segments)))


def _shared(limits: set[str]) -> str:
    return _MIXED if len(limits) > 1 else "".join(limits)


def _replace(pattern: str, by: str) -> str:
    return f'regsub("{pattern}","{by}",gi)'


def _set(name: str, *steps: str, when: str = "") -> str:
    return f"    http-request set-var(txn.{name}) '{','.join(steps)}'{f' if {when}' if when else ''}\n"


def _look_up(name: str, path: str, routes: str, *, key: str = "", when: str = "") -> str:
    """Rules that set a variable to the entry of the host, or else of its wildcard."""
    found = f"concat(,txn.{path},/),map_beg({routes})"
    marked = f"regsub(^,{key})," if key else ""
    missing = f"{when} !{{ var(txn.{name}) -m found }}".lstrip()
    return _set(name, f"var(txn.host),{marked}{found}", when=when) + _set(
        name, f'var(txn.host),regsub("^[^.]*",{key}*),{found}', when=missing
    )


def _decoded(codes: str) -> str:
    """Decode the escapes with these codes. `url_dec` would decode all, so others have a `#` meanwhile, as no path has."""
    return ",".join((_replace(f"%(?!{codes})", "#"), "url_dec", _replace("#", "%")))


_UNRESERVED = "2[de]|3[0-9]|[46][1-9a-f]|[57][0-9a]|5f|7e"
_PARENT = "/[.][.](/|$)"
_SLASHES = _replace("%2f|%5c|[\\x5c]", "/")
_PARAMETERS = _replace("(;|%3b|%3f|%23|%00)[^/]*", "")
_NO_AUTHORITY = 'regsub("^[/\\x5c]++[^/\\x5c]*",/)'
_OWN_BACKEND = _replace("^([^:]+):.*,\\1,.*", "yes")
_BLANK = "%(20|0[9a-d])"
# A run that ends no segment is skipped as a whole, or the search would take quadratic time.
_TIDY = ",".join((_replace(f"({_BLANK})++(*SKIP)(?=/|$)", ""), _replace("/([.]?/)++", "/"), "lower"))
_TEXT = "content-type text/plain hdr x-content-type-options nosniff"


def route_rules(routes: str) -> str:
    """Return the rules that set `txn.route` from the map `routes`, and `txn.spelled` to the route of the path as sent."""
    without_parent = _replace("/(?![.][.]/)[^/]++/[.][.](?=/)", "")
    return "".join(
        (
            _set("normal", "var(txn.path)"),
            "    acl is_odd var(txn.path) -m sub % // /.\n",
            _set("decoded", "var(txn.path)", _decoded(_UNRESERVED), when="is_odd"),
            _set("normal", "var(txn.decoded)", _replace("/[.]{1,2}$", "\\0/"), when="is_odd"),
            _set("normal", "var(txn.normal)", _replace("/([.]?/)++", "/"), when="is_odd"),
            f"    acl had_parent var(txn.decoded) -m reg '{_PARENT}'\n",
            _set("normal", "var(txn.normal)", without_parent, when="had_parent") * _PARENT_PASSES,
            _set("normal", "var(txn.normal)", 'regsub("^(/[.][.](?=/))++",)', when="had_parent"),
            f"    acl is_too_deep var(txn.normal) -m reg '{_PARENT}'\n",
            _refuse("had_parent is_too_deep"),
            _look_up("route", "normal", routes),
            _set("spelled", "var(txn.route)", when="!is_odd"),
            _look_up("spelled", "path", routes, when="is_odd !had_parent"),
            "    acl is_as_spelled var(txn.route),strcmp(txn.spelled) eq 0\n",
        )
    )


def _refuse(condition: str) -> str:
    return f"""\
    http-request set-log-level err if {condition}
    http-request return status 400 {_TEXT} string "the path is ambiguous; write it in its plain form\\n" if {condition}
"""


def rule_path_rules() -> str:
    """Return the rules that set `txn.rule_path` to the most lenient reading, if a service has rules for single paths.

    So no other spelling gets past them. A path that has no single such reading is refused.
    """
    when, decoded = "has_rule_paths", _decoded(_UNRESERVED)
    return "".join(
        (
            _set("rule_path", "var(txn.normal)", _replace("%(25)++", "%"), decoded, when=when),
            _set("rule_path", "var(txn.rule_path)", _SLASHES, _PARAMETERS, "concat(/)", _TIDY, when=when),
            _refuse(f"{when} {{ var(txn.rule_path) -m sub /../ }}"),
            _refuse(f"{when} had_parent is_mixed"),
        )
    )


def _check(routes: str, *steps: str, when: str = "") -> str:
    """Rules that note if one reading leads past limits."""
    when = f"has_limits {when}".rstrip()
    return "".join(
        (
            _set("reading", *steps, when=when),
            f"    http-request unset-var(txn.read) if {when}\n",
            _look_up("read", "reading", routes, key=_READING, when=when),
            _set("ambiguous", "bool(1)", when=f"{when} read_limited !same_limits !is_as_spelled"),
            _set("ambiguous", "bool(1)", when=f"{when} read_limited !same_limits !read_alike"),
        )
    )


def ambiguity_rules(routes: str) -> str:
    """Return the rules that refuse a request which a server might read as one for a route with other limits."""
    lenient = "var(txn.lenient)"
    return "".join(
        (
            _set("reading", f"str({_ANY_PATH})"),
            _look_up("host_limits", "reading", routes, key=_READING),
            "    acl has_limits var(txn.host_limits) -m found\n",
            _set("limits", "var(txn.route),field(7,:),field(2,|,0)", when="has_limits"),
            _set("chosen", "var(txn.route),field(1,:)", when="has_limits"),
            "    acl read_limited var(txn.read) -m reg '^[^:]'\n",
            "    acl same_limits var(txn.read),field(1,:),strcmp(txn.limits) eq 0\n",
            f"    acl read_alike 'var(txn.chosen),concat(:,txn.read),{_OWN_BACKEND}' -m str yes\n",
            # A proxy inside the task may decode the path before the application does.
            _set("lenient", "var(txn.path)", _decoded(_UNRESERVED), when="has_limits"),
            _set("lenient", lenient, _replace("%(25)++", "%"), _decoded(_UNRESERVED), when="has_limits"),
            _set("segments", lenient, _SLASHES, _PARAMETERS, "concat(/)", _TIDY, when="has_limits"),
            _check(routes, "var(txn.segments)"),
            "    acl has_parameters var(txn.lenient) -m sub -i ; %3b %3f %23 %00\n",
            _check(routes, lenient, _PARAMETERS, _SLASHES, _TIDY, when="has_parameters"),
            # A parser of URLs takes `a` in `//a/b` for a host.
            "    acl has_authority var(txn.path) -m reg '^/[/\\\\]'\n",
            _check(routes, lenient, _NO_AUTHORITY, _SLASHES, _PARAMETERS, _TIDY, when="has_authority"),
            _check(routes, "var(txn.normal),lower", when="had_parent"),
            # With `..` among other oddities, each order of the steps gives another path. So it may be any.
            "    acl is_mixed var(txn.path) -m reg '[%;\\\\]|//'\n",
            _check(routes, f"str({_ANY_PATH})", when="is_mixed { var(txn.segments) -m sub /../ }"),
            "    acl is_url url -m reg -i '^(/|https?://[^/\\\\]+(/|$)|[*]$)'\n",
            _check(routes, f"str({_ANY_PATH})", when="!is_url"),
            _refuse("{ var(txn.ambiguous) -m found }"),
        )
    )
