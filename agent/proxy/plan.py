"""The commands that turn what HAProxy has into what it should have. Pure.

The order loses no request: servers are added, then the map of routes is replaced in one step, then servers are drained.
A later plan, which finds them without requests, deletes them.
"""

import re
from collections.abc import Iterator, Mapping
from hashlib import sha256
from typing import NamedTuple
from zlib import crc32

from msgspec import Struct

from covey.model.assignments import ProxyCertificates
from covey.model.routing.routes import proxy_protocol_subnets

from .access import ALLOWED, LOGINS, allowed_entries, login_entries, owner_of
from .client_address import PROXIED, TRUSTED
from .client_rules import PAGES, page_entries, path_entries
from .config import BACKENDS, CERTIFICATES, CHALLENGES, DIGESTS, FILLED, READY, ROUTES
from .desired import ServedRoutes
from .paths import reading_entries
from .route_options import SERVER_OPTIONS, STICKY, options_field, sticky_entries
from .state import ProxyState, RequestCounts, RouteEntry, ServerPhase, certificate_name

_THUMBPRINT = re.compile(r"[A-Za-z0-9_-]+")


class ProxyCommand(Struct, frozen=True):
    """One command. Its answer must contain `success`, or be empty if that is. With None, any answer will do."""

    line: str
    success: str | None = ""
    payload: bytes = b""

    def __repr__(self) -> str:
        return f"<{self.line}>"  # the payload may be a key


class ReplaceMap(NamedTuple):
    """Replace all entries of a map in one step."""

    name: str
    entries: Mapping[str, str]


class AbortTransaction(NamedTuple):
    """Drop a change of a certificate that was refused or interrupted. HAProxy has one transaction for all of them."""


ProxyStep = ProxyCommand | ReplaceMap | AbortTransaction


class ProxyChange(NamedTuple):
    """Steps that depend on each other: after a failure the others are left out.

    `problem` is what an audit reports; it is empty for the last steps of a drain. `host`: whose certificate is loaded.
    """

    place: str
    problem: str
    steps: tuple[ProxyStep, ...]
    host: str = ""


def choose_backends(served: ServedRoutes, state: ProxyState) -> dict[str, str]:
    """Return the backend of each route. One that is missing must wait until another route's backend is free.

    The search for a free one begins at a hash, so that a backend seldom has the response times of an earlier route.
    A route with limits takes no backend from another service, nor leaves it one: both would be reached for a moment.
    A backend that has one of the route's tasks is its service's. It stays when limits come or go, as sticky clients need.
    """
    entries, chosen = state.routes, dict[str, str]()
    ready = {name for name, each in state.servers.items() if each.phase is ServerPhase.READY}
    taken = {each.backend for each in entries.values()} | {name.split("/")[0] for name in ready}
    for key, wanted in served.routes.items():
        start = crc32(key.encode()) % len(BACKENDS)
        if key in entries and (
            owner_of(entries[key].access) == wanted.access.owner
            or any(f"{entries[key].backend}/{name}" in ready for name in wanted.servers)
        ):
            chosen[key] = entries[key].backend
        elif free := next((name for name in BACKENDS[start:] + BACKENDS[:start] if name not in taken), ""):
            chosen[key] = free
            taken.add(free)
    return chosen


def plan_routes(
    served: ServedRoutes,
    state: ProxyState,
    backends: Mapping[str, str],
    counted: Mapping[str, RequestCounts],
    sent: Mapping[str, str] = {},
) -> list[ProxyChange]:
    """Plan the routes, their servers, and whom they admit.

    `counted` has the counts of the backends that get a new route, and `sent` the logins from the managers.
    """
    servers = {
        f"{backend}/{name}": address + SERVER_OPTIONS[served.routes[key].route.protocol]
        for key, backend in backends.items()
        for name, address in served.routes[key].servers.items()
    }
    before = {each.backend: each.before for each in state.routes.values()} | dict(counted)
    routes = {
        f"{key}/": str(
            RouteEntry(
                backend, route.plain_http, before[backend], options_field(route), access.field, rules.field
            )
        )
        for key, backend in backends.items()
        for route, _, _, access, rules in [served.routes[key]]
    } | path_entries(each.rules for each in served.routes.values())
    admit, tidy = _plan_access(served, state, sent)
    sticky = {
        backend: served.routes[key].servers
        for key, backend in backends.items()
        if served.routes[key].route.sticky_cookie
    }
    return [
        *_replace_map(
            STICKY, sticky_entries(sticky), state
        ),  # first, so that no answer of a new server lacks its cookie
        *_add_servers(servers, state),
        *_replace_map(PROXIED, dict.fromkeys(proxy_protocol_subnets(served.settings), "1"), state),
        *_replace_map(TRUSTED, dict.fromkeys(served.settings.trusted_proxies, "1"), state),
        *admit,
        *_replace_map(ROUTES, {FILLED: "1", **routes, **reading_entries(served.routes, backends)}, state),
        *tidy,
        *_remove_servers(servers, state),
    ]


def _plan_access(
    served: ServedRoutes, state: ProxyState, sent: Mapping[str, str]
) -> tuple[list[ProxyChange], list[ProxyChange]]:
    """Plan what comes before the routes change, and what after: a list, login or page is there while a route names it."""
    loaded = state.maps.get(LOGINS, {})
    rules = {each.rules for each in served.routes.values()}
    lists = [each.access.subnets for each in served.routes.values()]
    final = {
        ALLOWED: allowed_entries([*lists, *(subnets for each in rules for subnets in each.lists)]),
        PAGES: page_entries(rules),
        LOGINS: login_entries(served.logins, sent, loaded),
    }
    both = {
        **{name: {**state.maps.get(name, {}), **final[name]} for name in (ALLOWED, PAGES)},
        LOGINS: login_entries(served.logins | set(loaded.values()), sent, loaded),
    }
    return (
        [each for name in both for each in _replace_map(name, both[name], state)],
        [each for name in final for each in _replace_map(name, final[name], ProxyState(both))],
    )


def plan_ready(
    served: ServedRoutes, certificates: ProxyCertificates | None, state: ProxyState
) -> list[ProxyChange]:
    """Plan whether health checks pass. This comes after all other changes.

    Only what this node lacks counts. What all lack, such as the key of a new host, would take them all out of service.
    """
    known = {*state.maps.get(LOGINS, {}).values(), *(certificates.logins if certificates else ())}
    if not served.logins <= known:
        return plan_unready(state)
    lacks_keys = certificates is None and served.https_hosts
    return [] if lacks_keys else list(_replace_map(READY, {FILLED: "1"}, state))


def plan_unready(state: ProxyState) -> list[ProxyChange]:
    """Plan that health checks fail."""
    return list(_replace_map(READY, {}, state))


def _replace_map(name: str, entries: Mapping[str, str], state: ProxyState) -> Iterator[ProxyChange]:
    if entries != state.maps.get(name, {}):
        yield ProxyChange(name, "its entries differ from the desired ones", (ReplaceMap(name, entries),))


def _set_phase(server: str, phase: ServerPhase) -> ProxyCommand:
    return ProxyCommand(f"set server {server} state {phase}")


def _add_servers(servers: Mapping[str, str], state: ProxyState) -> Iterator[ProxyChange]:
    for name, address in servers.items():
        ready = _set_phase(name, ServerPhase.READY)
        if name not in state.servers:
            add = ProxyCommand(f"add server {name} {address}", "New server registered")
            yield ProxyChange(f"server {name}", "it is missing", (add, ready))
        elif state.servers[name].phase is not ServerPhase.READY:
            yield ProxyChange(f"server {name}", "it gets no requests", (ready,))


def _remove_servers(wanted: Mapping[str, str], state: ProxyState) -> Iterator[ProxyChange]:
    for name, server in state.servers.items():
        if name in wanted:
            continue
        if server.phase is ServerPhase.READY:
            drain = _set_phase(name, ServerPhase.DRAIN)
            yield ProxyChange(f"server {name}", "it gets requests, but is not an active task", (drain,))
        elif server.phase is ServerPhase.DRAIN and not server.requests:
            close = _set_phase(name, ServerPhase.MAINT)
            yield ProxyChange(f"server {name}", "", (close,))
        elif server.phase is ServerPhase.MAINT and name not in state.referenced:
            # HAProxy 2.6 would free a server that a stream still refers to. It refuses while connections are closing.
            yield ProxyChange(f"server {name}", "", (ProxyCommand(f"del server {name}", None),))


def pem_digest(pem: bytes) -> str:
    """Return what tells a certificate with its chain and key from others."""
    return sha256(pem).hexdigest()[:32]


def plan_certificates(
    served: ServedRoutes, certificates: ProxyCertificates | None, state: ProxyState
) -> list[ProxyChange]:
    """Plan certificates and the answers to challenges. While `certificates` are not known, HAProxy keeps what it has."""
    if certificates is None:
        return []
    hosts, digests = served.https_hosts, state.maps.get(DIGESTS, {})
    answered = (
        hosts.difference(certificates.unordered) if _THUMBPRINT.fullmatch(certificates.thumbprint) else ()
    )
    changes = list(_replace_map(CHALLENGES, dict.fromkeys(answered, certificates.thumbprint), state))
    wanted = {certificate_name(host): host for host in sorted(hosts & certificates.by_host.keys())}
    for name, host in wanted.items():
        pem = certificates.by_host[host]
        if name not in state.listed or digests.get(name) != pem_digest(pem):
            steps = tuple(_load_certificate(name, host, pem, state))
            changes.append(ProxyChange(f"certificate of {host}", "it is missing or outdated", steps, host))
    for name in sorted(state.stored - wanted.keys()):
        unlist = ProxyCommand(f"del ssl crt-list {CERTIFICATES} {name}", "deleted")
        delete = ProxyCommand(f"del ssl cert {name}", "deleted")
        steps = (_forget_digest(name), *([unlist] if name in state.listed else []), delete)
        changes.append(ProxyChange(f"certificate {name}", "no route needs it", steps))
    return changes


def _forget_digest(name: str) -> ProxyCommand:
    return ProxyCommand(f"del map {DIGESTS} {name}", None)


def _load_certificate(name: str, host: str, pem: bytes, state: ProxyState) -> Iterator[ProxyStep]:
    """The digest is there only while it is true, wherever an agent dies."""
    yield _forget_digest(name)
    yield AbortTransaction()
    if name not in state.stored:
        yield ProxyCommand(f"new ssl cert {name}", "New empty certificate store")
    # An empty line ends a payload.
    lines = b"".join(line + b"\n" for line in pem.splitlines() if line.strip())
    yield ProxyCommand(f"set ssl cert {name}", "Transaction", lines)
    yield ProxyCommand(f"commit ssl cert {name}", "Success!")
    if name not in state.listed:
        yield ProxyCommand(f"add ssl crt-list {CERTIFICATES}", "Success!", f"{name} {host}\n".encode())
    yield ProxyCommand(f"add map {DIGESTS} {name} {pem_digest(pem)}")
