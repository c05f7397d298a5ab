"""The routes, with their tasks and certificates, and what the nodes' proxies have served."""

# shell: asks the manager for certificates, and the nodes for their counters

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from covey import limits
from covey.client.route_certificates import RouteCertificates
from covey.client.route_traffic import read_route_traffic
from covey.client.routes import RouteDetail, route_details
from covey.model.names import node_name
from covey.model.objects import Service
from covey.model.routing.access import access_in_force
from covey.model.routing.routes import route_settings, unserved_texts
from covey.model.states import EndpointState
from covey.model.updates.canaries import preview_name, settings_revision_id
from covey.problems.routes import address_records, failing, failing_key
from covey.wording.address_records import published_texts

from ...read_model import StateTables
from ..page import Html, Visit
from .problems import facts_of
from .states import TONES, Standing, detail_of, tasks_of
from .traffic_meter import RouteLoad, TrafficMeter


class ShownRoute(NamedTuple):
    """A row of the page."""

    route: RouteDetail
    standing: Standing
    load: RouteLoad


async def http_routes(visit: Visit) -> Html:
    """List the routes. Rates need two readings, so they come with the first refresh."""
    tables = visit.tables
    routed = [
        each
        for each in tables.service.values()
        if tables.revision[settings_revision_id(each)].spec.endpoint.routes
    ]
    services, healthy = [detail_of(tables, each) for each in routed], _healthy(tables, routed)
    settings, nodes = route_settings(tables.cluster.values()), list(tables.node.values())
    meter: TrafficMeter = visit.memory.setdefault("meter", TrafficMeter())
    certificates = await RouteCertificates(visit.client().channel).statuses() if routed else {}
    if routed and meter.is_due(visit.now_ns):
        meter.add(await read_route_traffic(visit.client().channel, nodes), visit.now_ns)
    facts = facts_of(tables, visit.now_ns)
    problems = {each.key: each for each in (*failing(facts), *address_records(facts))}
    rows = [
        ShownRoute(
            each,
            _standing(
                each,
                load := meter.load(key := each.host + each.path),
                visit.now_ns,
                failing_key(key) in problems,
            ),
            load,
        )
        for each in route_details(services, settings, healthy, certificates)
        if visit.wants(each.url, each.service)
    ]
    return Html(
        "http_routes.html",
        paged=visit.paged(_ordered(visit, rows)),
        access={each.id: access_in_force(each, tables.revision.get) for each in routed},
        problems=list(problems.values())[: limits.dashboard_overview_services],
        unserved=list(unserved_texts(nodes)) if routed else [],
        published=published_texts(facts.cluster),
        silent=[node_name(each.node) for each in meter.readings.values() if each.error],
    )


def _ordered(visit: Visit, rows: Sequence[ShownRoute]) -> Sequence[ShownRoute]:
    return visit.ordered(
        rows,
        name=lambda each: (each.route.host, each.route.path),
        state=lambda each: TONES.index(each.standing.tone),
        rate=lambda each: each.load.requests_per_s,
        requests=lambda each: each.load.requests,
        refused=lambda each: each.load.client_errors,
        errors=lambda each: each.load.server_errors,
        response=lambda each: each.load.response_ms,
    )


def _healthy(tables: StateTables, services: list[Service]) -> Counter[str]:
    """Count the tasks that get requests, by service id."""
    ingress = {id for id, network in tables.network.items() if network.spec.ingress}
    return Counter(
        service.id
        for service in services
        for task in tasks_of(tables, service.id)
        for endpoint in tables.endpoints_of.get(task.id, {}).values()
        if endpoint.network_id in ingress
        and endpoint.state is EndpointState.ACTIVE
        and not preview_name(tables.revision[task.revision_id].spec, task)
    )


def _standing(route: RouteDetail, load: RouteLoad, now_ns: int, fails: bool) -> Standing:
    certificate = route.certificate
    if not (route.healthy or route.redirect_host):
        return Standing("bad" if route.desired else "idle", "No tasks")
    if certificate is not None and certificate.expires_at_ns <= now_ns:
        return Standing("bad", "Expired")
    if fails:
        return Standing("bad", "Failing")
    if load.is_failing:
        return Standing("warn", "Errors")
    if certificate is not None and certificate.problem is not None:
        return Standing("warn", "Certificate")
    return Standing("ok", "Serving")
