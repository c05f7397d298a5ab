"""The problems of routes, their certificates, and networks.

Each node reads its proxy's counters every 5 s. If most requests for a route have failed, it connects to up to three tasks
to find out why. Refusals and timeouts end when a task takes a connection. Errors of the tasks count from 10 failed
requests, and end when most are answered again, or 10 minutes after the last one.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey import limits
from covey.model.names import listed, node_name
from covey.model.nodes.node_troubles import trouble_name
from covey.model.objects import Network, Node, RouteAuthority, RouteCertificate, RouteFault, Service
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.route_certificates import minute_text
from covey.model.routing.address_records import unpublished_nodes, wanted_addresses
from covey.model.routing.route_faults import RouteFaultReason
from covey.model.routing.routes import route_key
from covey.model.updates.canaries import settings_revision_id
from covey.wording.address_records import IRREPLACEABLE_REMEDY, irreplaceable_text

from .facts import ProblemFacts
from .services import service_key

_FAULTS: Mapping[str, tuple[str, str]] = {
    RouteFaultReason.REFUSED: (
        "nothing is listening on port {port} of the tasks of {service}",
        "give the route the port on which the program listens, and have it listen on more than localhost",
    ),
    RouteFaultReason.NO_ANSWER: (
        "connections to port {port} of the tasks of {service} time out",
        "check whether the tasks hang (`covey service logs {service}`), or a network path is broken (`covey node ls`)",
    ),
    RouteFaultReason.ERRORS: (
        "most requests to port {port} of the tasks of {service} end with a status of 500 or more",
        "read `covey service logs {service}`, and check that the route has the protocol that the program "
        "uses on that port: protocol=h2c for gRPC, protocol=https for TLS, neither for plain HTTP",
    ),
}
_OTHER_FAULT = "requests to port {port} of the tasks of {service} fail", "read `covey service logs {service}`"


def failing(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the routes whose requests fail, each once. A report counts while the route still has the port in it."""
    reports = defaultdict[tuple[str, int], list[tuple[Node, RouteFault]]](list)
    for node in facts.nodes:
        for fault in node.description.route_faults:
            if node.id not in facts.down:
                reports[fault.route, fault.port].append((node, fault))
    for service in facts.view.all(Service) if reports else ():
        if service.stopped or service.pending_delete:
            continue
        first_keys = dict[int, str]()  # routes to the same port fail together
        for route in facts.revision(settings_revision_id(service)).spec.endpoint.routes:
            if seen := reports.get((route_key(route), route.target_port)):
                problem = _failing(
                    service, seen, first_keys.get(route.target_port, service_key(service.name))
                )
                first_keys.setdefault(route.target_port, problem.key)
                yield replace(problem, remedy="") if _is_on_down_nodes(facts, service) else problem


def _is_on_down_nodes(facts: ProblemFacts, service: Service) -> bool:
    """Then the problems of those nodes have the remedy."""
    nodes = {each.node_id for each in facts.view.tasks_of(service.id) if each.desired_state.wants_up} - {""}
    return bool(nodes) and nodes <= facts.down.keys()


def failing_key(route: str) -> str:
    """Return the key of the problem that the route for this host and path fails."""
    return f"route:{route}"


def _failing(service: Service, seen: Sequence[tuple[Node, RouteFault]], caused_by: str) -> ClusterProblem:
    reasons, fault = {each.reason for _, each in seen}, seen[0][1]
    reason = next((each for each in _FAULTS if each in reasons), "")
    cause, remedy = (
        each.format(port=fault.port, service=service.name) for each in _FAULTS.get(reason, _OTHER_FAULT)
    )
    began = (node.troubles_began_ns.get(trouble_name(fault), 0) for node, _ in seen)
    return ClusterProblem(
        failing_key(fault.route),
        ProblemKind.ROUTE_FAILING,
        ProblemSeverity.WARNING if reason == RouteFaultReason.ERRORS else ProblemSeverity.CRITICAL,
        f"Route {fault.route} fails",
        f"{cause} (seen on {listed(sorted(node_name(node) for node, _ in seen))})",
        remedy,
        began_at_ns=min(filter(None, began), default=0),
        caused_by=caused_by,
        service=service.name,
    )


def long_maintenance(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the services whose maintenance may have been forgotten."""
    latest_ns = facts.now_ns - limits.maintenance_forgotten_s * 10**9
    for service in facts.view.all(Service):
        if service.maintenance and service.maintenance.since_ns <= latest_ns and not service.pending_delete:
            yield ClusterProblem(
                f"maintenance:{service.name}",
                ProblemKind.LONG_MAINTENANCE,
                ProblemSeverity.WARNING,
                f"Service {service.name} is still in maintenance",
                f"the routes of {service.name} have answered visitors with 503 since "
                + minute_text(service.maintenance.since_ns),
                f"end that with `covey service maintenance off {service.name}`",
                began_at_ns=service.maintenance.since_ns,
                service=service.name,
            )


def certificates(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the hosts that lack the certificate that they should have, or soon will, and records left in DNS."""
    yield from _left_records(facts)
    for each in facts.view.all(RouteCertificate):
        if each.problem is not None and not each.unused:
            ends_ns = each.served.expires_at_ns
            has_ended = 0 < ends_ns <= facts.now_ns
            yield ClusterProblem(
                f"route-certificate:{each.id}",
                ProblemKind.ROUTE_CERTIFICATE,
                ProblemSeverity.CRITICAL if has_ended else ProblemSeverity.WARNING,
                f"Certificate of {each.id}: {each.problem.kind}",
                f"certificate of {each.id} (expires {minute_text(ends_ns)}): {each.problem.cause}",
                each.problem.remedy,
                each.problem.detail,
                began_at_ns=ends_ns if has_ended else each.meta.updated_at_ns,
            )


def _left_records(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    for each in (record for authority in facts.view.all(RouteAuthority) for record in authority.records):
        # If its addition has failed, the host's certificate has the problem, and the record hardly exists.
        least = limits.acme_dns_removals_awaited * (1 if each.added_at_ns else 4)
        if each.failures >= least:
            yield ClusterProblem(
                f"dns-record:{each.name}:{each.value}",
                ProblemKind.ROUTE_CERTIFICATE,
                ProblemSeverity.WARNING,
                f"Record {each.name} is left in DNS",
                f"the record {each.name} TXT {each.value} cannot be removed",
                "remove it manually, or fix the secret of --dns; after a week the leader no longer tries",
                each.detail,
                began_at_ns=each.ordered_at_ns,
            )


def address_records(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the names whose records the leader cannot keep, and the nodes that it cannot publish."""
    if (records := facts.cluster.address_records) is None or facts.cluster.is_paused:
        return
    wanted = wanted_addresses(records, facts.nodes)
    for each in records.names:
        if kept := irreplaceable_text(records, each, wanted):
            yield ClusterProblem(
                f"dns-last-address:{each.name}",
                ProblemKind.DNS_RECORDS,
                ProblemSeverity.WARNING,
                f"{each.name} points at a node that should be withdrawn",
                kept,
                IRREPLACEABLE_REMEDY,
            )
        if each.error:
            yield ClusterProblem(
                f"dns-records:{each.name}",
                ProblemKind.DNS_RECORDS,
                ProblemSeverity.WARNING,
                f"The address records of {each.name} cannot be kept",
                f"{each.name}: {each.error}",
                "until that is fixed, the name may point at hosts that are down; see `covey route dns show`",
                each.detail,
                began_at_ns=each.failing_since_ns,
            )
    for number, text in enumerate(unpublished_nodes(records, facts.nodes)):
        title = "Not all nodes are published in DNS"
        yield ClusterProblem(
            f"dns-address:{number}", ProblemKind.DNS_ADDRESS, ProblemSeverity.ADVICE, title, text
        )


def blocked_networks(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the networks that cannot be allocated."""
    for network in facts.view.all(Network):
        if network.allocation_error:
            yield ClusterProblem(
                f"network:{network.id}",
                ProblemKind.NETWORK_BLOCKED,
                ProblemSeverity.CRITICAL,
                f"Network {network.spec.name} cannot be used",
                network.allocation_error,
                f"`covey network inspect {network.spec.name}` shows its settings",
                began_at_ns=network.meta.updated_at_ns,
                network=network.spec.name,
            )
