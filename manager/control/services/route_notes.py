"""Warnings of what a change of services does to requests: who takes them from whom, and in which protocol. Pure.

Limits belong to a service. So requests get past them when another service takes them: with a route or port that moves,
with a longer path, with a host below a wildcard, or because the route that had them is gone.

The command that creates such a situation warns, even if it only adds the limit. Docker's API cannot return a
warning when it removes a service.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from covey.model.names import listed
from covey.model.objects import Revision, Service
from covey.model.routing.access import Access, access_of, admitted_anew
from covey.model.routing.routes import is_wildcard, matching_routes, route_key
from covey.model.specs import HttpRoute, ServiceSpec
from manager.store.revisions import access_in_force
from manager.store.routes import claimed_routes
from manager.store.view import BY_ROUTE, View


class _Owner(NamedTuple):
    """A service by its name, with its limits."""

    name: str
    access: Access


class Takeover(NamedTuple):
    """The requests for an address, or a port, go to `taker` in place of `loser`."""

    what: str
    loser: _Owner
    taker: _Owner


_Routes = Mapping[str, tuple[HttpRoute, _Owner]]


def route_warnings(
    view: View, before: Sequence[ServiceSpec], after: Sequence[ServiceSpec], *, is_rollback: bool = False
) -> list[str]:
    """Warn of a change that replaces the services `before` by those `after`. `view` may be from either side of it."""
    if _exposure(before) == _exposure(after):
        return []
    if not any(each.endpoint.routes for each in (*before, *after)):
        return list(_texts(_moved_ports(before, after)))
    old, new = _all_routes(view, before, after)
    found = set(_covered(new)) - set(_covered(old))
    found.update(_moved(old, new), _moved_earlier(view, old, new), _moved_ports(before, after))
    # With previews, routes and tasks change together.
    rolling = (each for each in after if is_rollback or each.canary is None or not each.canary.preview)
    return [*_texts(found), *_protocol_warnings(before, rolling), *_grpc_warnings(before, after)]


def moved_requests(view: View, before: Sequence[ServiceSpec], after: Sequence[ServiceSpec]) -> list[Takeover]:
    """List the addresses whose requests the tasks of one service have answered, and those of another will."""
    if _exposure(before) == _exposure(after):
        return []
    moved = _moved(*_all_routes(view, before, after), with_redirects=False)
    return sorted(each for each in moved if each.loser.name != each.taker.name)


def _all_routes(
    view: View, before: Sequence[ServiceSpec], after: Sequence[ServiceSpec]
) -> tuple[_Routes, _Routes]:
    """Return the routes of the whole cluster, before a change and after it."""
    changed = {each.name for each in (*before, *after)}
    others = {
        route_key(route): (route, _Owner(service.name, access_in_force(view, service)))
        for service, route in claimed_routes(view)
        if service.name not in changed
    }
    return others | _routes(before), others | _routes(after)


def _exposure(specs: Iterable[ServiceSpec]) -> dict[str, object]:
    return {each.name: each.endpoint for each in specs if each.endpoint.routes or each.endpoint.ports}


def _routes(specs: Iterable[ServiceSpec]) -> dict[str, tuple[HttpRoute, _Owner]]:
    return {
        route_key(route): (route, _Owner(each.name, access_of(each)))
        for each in specs
        for route in each.endpoint.routes
    }


def _covered(routes: _Routes) -> Iterator[Takeover]:
    """Yield what each route takes from the one that would get the requests without it."""
    paths = defaultdict[str, list[str]](list)
    for route, owner in routes.values():
        if is_wildcard(route.host) and owner.access != Access():
            paths[route.host].append(route.path)
    for route, owner in routes.values():
        # A route that names the host also comes before the longer paths of a wildcard.
        longer = (each for each in paths[f"*.{route.host.partition('.')[2]}"] if each.startswith(route.path))
        for path in {route.path, *longer}:
            match list(matching_routes(routes, route.host, path)):
                case [(first, _), *rest] if first is route:
                    hidden = [each for each in rest if each[0].host != route.host]
                    for _, loser in (rest if path == route.path else hidden)[:1]:
                        yield Takeover(route.host + path, loser, owner)
                case _:
                    pass


def _moved(old: _Routes, new: _Routes, *, with_redirects: bool = True) -> Iterator[Takeover]:
    """Yield who had the requests for each path of a host or its wildcard, and who has them now."""
    paths = defaultdict[str, set[str]](set)
    for route, _ in (*old.values(), *new.values()):
        paths[route.host].add(route.path)
    for host, own in paths.items():
        for path in own.union(paths.get(f"*.{host.partition('.')[2]}", ())):
            had, has = (next(matching_routes(each, host, path), None) for each in (old, new))
            if had and has and (with_redirects or not (had[0].redirect_host or has[0].redirect_host)):
                yield Takeover(host + path, had[1], has[1])


def _moved_earlier(view: View, old: _Routes, new: _Routes) -> Iterator[Takeover]:
    """Yield the new routes that other services have in their histories. Without a stack, a move takes two commands."""
    for key in new.keys() - old.keys():
        route, taker = new[key]
        for revision in view.find(Revision, BY_ROUTE, route.host):
            service = view.get(Service, revision.service_id)
            if (
                service
                and not service.pending_delete
                and key in map(route_key, revision.spec.endpoint.routes)
            ):
                yield Takeover(key, _Owner(service.name, access_in_force(view, service)), taker)


def _moved_ports(before: Iterable[ServiceSpec], after: Iterable[ServiceSpec]) -> Iterator[Takeover]:
    old = _ports(before)
    for port, takers in _ports(after).items():
        known = {each.name for each in old[port]}
        yield from (
            Takeover(port, loser, each) for each in takers if each.name not in known for loser in old[port]
        )


def _ports(specs: Iterable[ServiceSpec]) -> Mapping[str, list[_Owner]]:
    """Return who has each fixed port. Ports never ask for a login."""
    owners = defaultdict[str, list[_Owner]](list)
    for spec in specs:
        for each in spec.endpoint.ports:
            if each.published_port:
                port = f"port {each.published_port}/{each.protocol.name.lower()}"
                owners[port].append(_Owner(spec.name, Access(spec.endpoint.allow_from)))
    return owners


def _texts(takeovers: Iterable[Takeover]) -> Iterator[str]:
    taken = defaultdict[tuple[str, str, str], set[str]](set)
    for what, (loser, had), (taker, has) in takeovers:
        if loser == taker:
            continue
        effects = _loosenings(had, has)
        if had.route_login and has.route_login.casefold() not in ("", had.route_login.casefold()):
            effects.append(f"asks for the login {has.route_login} in place of {had.route_login}")
        for effect in effects:
            taken[taker, loser, effect].add(what)
    for (taker, loser, effect), whats in sorted(taken.items()):
        yield f"service {taker}: it takes {listed(sorted(whats))} from {loser}; there, this {effect}"


def _loosenings(had: Access, has: Access) -> list[str]:
    """Say which limits are removed or widened, each as what follows the word "this"."""
    found = list[str]()
    if had.allow_from and not has.allow_from:
        found.append(f"removes its allow list ({listed(had.allow_from)}), so everybody may connect")
    elif anew := admitted_anew(had.allow_from, has.allow_from):
        found.append(f"changes its allow list, so more clients may connect from {listed(anew)}")
    if had.route_login and not has.route_login:
        found.append(f"removes its login ({had.route_login}), so its routes do not require a password")
    return found


def _protocol_warnings(before: Iterable[ServiceSpec], after: Iterable[ServiceSpec]) -> Iterator[str]:
    """A route changes for all tasks at once, but containers change one by one."""
    old = {each.name: each for each in before}
    for spec in after:
        had = old.get(spec.name, spec)
        if had.task.container == spec.task.container:
            continue
        protocols = {route_key(each): each.protocol for each in had.endpoint.routes}
        routes = spec.endpoint.routes
        if keys := [
            route_key(each)
            for each in routes
            if protocols.get(route_key(each), each.protocol) != each.protocol
        ]:
            yield (
                f"service {spec.name}: the protocol of {listed(keys)} changes for all tasks at once, so requests fail "
                "at tasks that support only the other one; first make the program support both, or use previews"
            )


def _grpc_warnings(before: Iterable[ServiceSpec], after: Iterable[ServiceSpec]) -> Iterator[str]:
    """Warn once for each service. Managers do not know which HAProxy the nodes have."""
    had, has = (
        {spec.name for spec in specs if any(each.protocol == "h2c" for each in spec.endpoint.routes)}
        for specs in (before, after)
    )
    for name in sorted(has - had):
        yield (
            f"service {name}: on nodes with HAProxy 2.6 (Debian 12), a gRPC call that the task ends while the client "
            "still sends loses its answer, and may be repeated; for such calls use HAProxy 3.0, or a published port"
        )
