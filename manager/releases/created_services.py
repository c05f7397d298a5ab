"""Takes routes and ports back from the services that a rollback leaves, although the undone releases created them."""

from collections.abc import Sequence
from random import Random
from typing import NamedTuple

from msgspec.structs import replace

from covey.model.names import listed
from covey.model.objects import Cluster, Service
from covey.model.routing.routes import route_key, route_settings
from covey.model.specs import EndpointSpec, PortConfig, RouteSettings
from covey.model.states import Protocol
from covey.model.updates.releases import numbered
from covey.model.updates.stable_revision import current_revision
from manager.orchestrator.abandoned import mark_abandoned
from manager.orchestrator.revisions import adopt, next_revision
from manager.store.draft import Draft

from .changed_settings import changed_settings, first_names
from .rollback_plan import RollbackPlan, ServiceRollback
from .stacks import stored_history


class TakenBack(NamedTuple):
    """What was taken from a `service`, which is as it was before. `risk` names a protection that ends with that."""

    service: Service
    changes: list[str]
    note: str
    risk: str


def take_back(draft: Draft, plan: RollbackPlan, rng: Random, author: str) -> list[TakenBack]:
    """Free what the services of a plan need again. Call it when they are written, and before their claims are checked."""
    created = {each.id for each in plan.created}
    endpoints = [_regained(draft, each) for each in plan.services if each.service.id not in created]
    settings, taken = route_settings(draft.all(Cluster)), list[TakenBack]()
    for service in (_present(draft, each) for each in plan.created):
        current = current_revision(draft, service)
        had = current.spec.endpoint
        takers = [each for each in endpoints if _without(had, [each], settings) != had]
        if not takers or service.trial is not None:  # its stable tasks would keep them
            continue
        left = _without(had, takers, settings)
        revision = next_revision(service, current, replace(current.spec, endpoint=left), rng, author=author)
        mark_abandoned(draft, service, revision)
        draft.put(revision)
        after = adopt(service, current, revision)
        is_same_rollout = revision.restart_generation == current.restart_generation
        draft.put(replace(after, update_status=service.update_status) if is_same_rollout else after)
        what, risk = _lost_text(had, left), ""
        if protection := _ended_protection(had, left, takers):
            risk = (
                f"this rollback takes {what} from service {service.name}, whose {protection} then ends there"
            )
        changes = changed_settings(draft, current.spec, revision.spec)
        taken.append(TakenBack(service, changes, f"Service {service.name} gives back {what}", risk))
    return taken


def record_taken(draft: Draft, stack: str, taken: Sequence[TakenBack]) -> None:
    """Add this to the rollback that was just stored. It does not count as changed: these services may well be failing."""
    release = numbered(stored_history(draft, stack))[-1]
    changes = {each.service.id: first_names(each.changes) for each in taken}
    services = (
        replace(each, changes=changes.get(each.service_id, each.changes)) for each in release.services
    )
    draft.put(replace(release, services=tuple(services)))


def _present(draft: Draft, service: Service) -> Service:
    return draft.get(Service, service.id) or service


def _regained(draft: Draft, rollback: ServiceRollback) -> EndpointSpec:
    """Return the endpoint of a restored service, without the ports that it has had all along."""
    endpoint, had = (
        current_revision(draft, _present(draft, rollback.service)).spec.endpoint,
        rollback.current.spec.endpoint,
    )
    return replace(endpoint, ports=tuple(each for each in endpoint.ports if each not in had.ports))


def _without(own: EndpointSpec, others: Sequence[EndpointSpec], settings: RouteSettings) -> EndpointSpec:
    """Drop what collides with other endpoints. Routes collide with whoever publishes the ports of the proxies."""
    keys = {route_key(route) for each in others for route in each.routes}
    ports = [port for each in others for port in each.ports]
    if any(_is_of_proxies(each, settings) for each in ports):
        keys.update(map(route_key, own.routes))
    numbered = [each for port in ports for each in port.opened() if each.published_port]
    has_routes = any(each.routes for each in others)

    def collides(port: PortConfig) -> bool:
        is_taken = any(each.meets(other) for each in port.opened() for other in numbered)
        return is_taken or (has_routes and _is_of_proxies(port, settings))

    return replace(
        own,
        routes=tuple(each for each in own.routes if route_key(each) not in keys),
        ports=tuple(each for each in own.ports if not collides(each)),
    )


def _is_of_proxies(port: PortConfig, settings: RouteSettings) -> bool:
    numbers = (settings.http_port, settings.https_port)
    return any(each.protocol is Protocol.TCP and each.published_port in numbers for each in port.opened())


def _lost_text(had: EndpointSpec, left: EndpointSpec) -> str:
    routes = [f"route {route_key(each)}" for each in had.routes if each not in left.routes]
    ports = (each for each in had.ports if each not in left.ports)
    return listed([*routes, *(f"port {each.published_port}/{each.protocol.name.lower()}" for each in ports)])


def _ended_protection(had: EndpointSpec, left: EndpointSpec, takers: Sequence[EndpointSpec]) -> str:
    if had.route_login and had.routes != left.routes and not all(each.route_login for each in takers):
        return "login"
    return "allow list" if had.allow_from and not all(each.allow_from for each in takers) else ""
