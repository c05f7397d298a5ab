"""What people are told of the allow list and the login of a service, a sentence each. Pure."""

from collections.abc import Iterator

from covey.model.names import listed, node_name
from covey.model.networks import network_options
from covey.model.objects import Cluster, Network, Node, Service
from covey.model.routing.access import Access, access_of, admitted_anew
from covey.model.routing.client_rules import is_within, rule_entries, split_entry
from covey.model.routing.routes import published_tcp_ports, route_key, routed_ports, uses_ingress
from covey.model.specs import EndpointSpec, ServiceSpec, StoredFileSpec
from covey.model.states import FileKind, NodeState
from covey.model.updates.stable_revision import current_revision
from manager.store.revisions import access_in_force
from manager.store.route_logins import logins_in_use
from manager.store.view import BY_NAME, View


def access_warnings(view: View, spec: ServiceSpec, before: ServiceSpec | None) -> list[str]:
    """Warn of new ways around the limits of a service."""
    known = list(_gaps(view, before)) if before is not None and access_of(before) == access_of(spec) else []
    gaps = [text for text in _gaps(view, spec) if text not in known]
    gaps += _unaware_nodes(view, spec, before) if before is not None else ()
    return [f"service {spec.name}: {text}" for text in gaps]


def login_renewal_warnings(view: View, spec: StoredFileSpec) -> list[str]:
    """Name the nodes that cannot be told of the new version of a secret, if it is a login."""
    if spec.kind is not FileKind.SECRET or spec.name.casefold() not in map(str.casefold, logins_in_use(view)):
        return []
    serving = (each for each in view.all(Node) if each.description.networking.serves_routes)
    names = sorted(node_name(each) for each in serving if each.status.state is not NodeState.READY)
    said = f"secret {spec.name}: nodes that are not ready may still accept the old passwords: {listed(names)}"
    return [said] if names else []


def _unaware_nodes(view: View, spec: ServiceSpec, before: ServiceSpec) -> Iterator[str]:
    """Name the nodes that cannot be told of a stricter limit. A proxy serves on while its agent is down or cut off."""
    had, has = access_of(before), access_of(spec)
    is_stricter = admitted_anew(has.allow_from, had.allow_from) or has.route_login not in (
        "",
        had.route_login,
    )
    has_new_rules = rule_entries(spec.endpoint) - rule_entries(before.endpoint)
    if (is_stricter or has_new_rules) and (before.endpoint.ports or before.endpoint.routes):
        away = (each for each in view.all(Node) if each.status.state is not NodeState.READY)
        if names := sorted(map(node_name, away)):
            yield (
                "nodes that are not ready admit the same clients as before, if they still run: "
                f"{listed(names)}; the new restrictions apply there once they have reached a manager"
            )


def _gaps(view: View, spec: ServiceSpec) -> Iterator[str]:
    """Say where the limits of a service do not hold, and what to do."""
    endpoint = spec.endpoint
    if endpoint.allow_from and not (endpoint.ports or endpoint.routes):
        yield "its allow list has no effect until it has a published port or a route"
    if endpoint.route_login and not endpoint.routes:
        yield "its login has no effect until it has a route"
    elif endpoint.route_login:
        if plain := [route_key(each) for each in endpoint.routes if each.plain_http]:
            yield f"the password for {listed(plain)} is sent unencrypted; leave out the http:// prefix"
        if endpoint.ports and not endpoint.allow_from:
            yield "its published ports do not require a password; remove them, or limit them with --allow-from"
    yield from _void_rules(endpoint)
    if access_of(spec) == Access():
        return
    if uses_ingress(endpoint) and not all(each.spec.closed_ingress for each in view.all(Cluster)):
        yield (
            "the ingress network is open, so the tasks of other services with a port or a route can bypass "
            "its access restrictions; close it with `covey cluster update --ingress closed`"
        )
    for name in (each.target for each in spec.task.networks):
        for network in filter(None, (view.get(Network, name), *view.find(Network, BY_NAME, name))):
            if network.spec.driver in network_options.LAN_DRIVERS:
                yield (
                    "its access restrictions do not apply to its addresses on "
                    f"{network.spec.name}, which the whole LAN reaches"
                )


def _void_rules(endpoint: EndpointSpec) -> Iterator[str]:
    rules = {"deny list": endpoint.route_deny, "rate limit": endpoint.route_rate_limit}
    for noun, entries in ((noun, entries) for noun, entries in rules.items() if entries):
        if not endpoint.routes:
            yield f"its {noun} has no effect until it has a route"
            continue
        for path in dict.fromkeys(split_entry(each)[0] for each in entries):
            if not any(is_within(path, each.path) or is_within(each.path, path) for each in endpoint.routes):
                yield f"its {noun} for {path} has no effect, because none of its routes has that path"
        if routed_ports(endpoint) & published_tcp_ports(endpoint) and not endpoint.allow_from:
            yield f"its {noun} does not apply to its published ports; remove them, or limit them with --allow-from"


def access_notes(view: View, service: Service) -> list[str]:
    """Say who is admitted now, and who after the trial or the hold."""
    spec, access = current_revision(view, service).spec, access_in_force(view, service)
    notes = [_admitted(access)] if access != Access() else []
    if access_of(spec) != access:
        notes.append(f"once its update continues, {_admitted(access_of(spec))}")
    if denied := spec.endpoint.route_deny:
        notes.append(f"its routes deny {listed(denied)}")
    if rates := spec.endpoint.route_rate_limit:
        notes.append(f"its routes limit each client to {listed(rates)}")
    if service.maintenance is not None:
        notes.append(
            f"its routes are in maintenance; `covey service maintenance off {service.name}` ends that"
        )
    return notes


def _admitted(access: Access) -> str:
    who = f"only {listed(access.allow_from)}" if access.allow_from else "everybody"
    login = f", and its routes ask for the login {access.route_login}" if access.route_login else ""
    return f"{who} may connect{login}"
