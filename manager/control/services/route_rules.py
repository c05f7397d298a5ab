"""Maintenance, deny lists and rate limits: what the proxies of all nodes must know before they are set. Pure.

They are refused while a node runs release 0.8.0. If such a node joins later, it answers 503 for the services that
have any of them, and for `/covey-health`.
"""

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.feature_level import CLIENT_RULES, MAINTENANCE
from covey.model.objects import Maintenance, Service
from covey.model.routing.client_rules import rule_entries
from covey.model.routing.routes import published_tcp_ports, routed_ports
from covey.model.specs import ServiceSpec
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.validation.client_rules import check_maintenance
from covey.version_gate import require
from manager.store.draft import Draft
from manager.store.view import View


def require_client_rules(view: View, spec: ServiceSpec, before: ServiceSpec | None) -> None:
    """Refuse new entries while a node runs the last release."""
    if rule_entries(spec.endpoint) - rule_entries((before or ServiceSpec()).endpoint):
        require(view, CLIENT_RULES)


def set_maintenance(draft: Draft, service: Service, asked: Maintenance | None, now_ns: int) -> list[str]:
    """Begin, replace or end the maintenance of a service, and return warnings. A replaced one keeps its beginning."""
    if asked is None:
        if service.maintenance is not None:
            draft.put(replace(service, maintenance=None))
        return []
    check_maintenance(asked)
    require(draft, MAINTENANCE)
    endpoint = stable_revision(draft, service).spec.endpoint
    if not (endpoint.routes or current_revision(draft, service).spec.endpoint.routes):
        raise FailedPrecondition(
            f"service {service.name} has no route, and maintenance is only for routes; name the service that has the "
            "site's route, which `covey route ls` shows"
        )
    since_ns = service.maintenance.since_ns if service.maintenance else now_ns
    draft.put(replace(service, maintenance=replace(asked, since_ns=since_ns)))
    if routed_ports(endpoint) & published_tcp_ports(endpoint):
        return [f"service {service.name}: its published ports still reach the site"]
    return []
