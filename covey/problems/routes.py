"""The problems of routes, their certificates, and networks."""

from collections.abc import Iterator

from msgspec.structs import replace

from covey.model.access import access_in_force
from covey.model.canaries import stable_revision
from covey.model.objects import Network, RouteCertificate, Service
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.route_certificates import minute_text
from covey.older_nodes import withheld_texts

from .facts import ProblemFacts


def certificates(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the hosts that lack the certificate that they should have, or soon will."""
    for each in facts.view.all(RouteCertificate):
        if each.problem is not None and not each.unused:
            ends_ns = each.served.expires_at_ns
            has_ended = 0 < ends_ns <= facts.now_ns
            yield ClusterProblem(
                f"route-certificate:{each.id}",
                ProblemKind.ROUTE_CERTIFICATE,
                ProblemSeverity.CRITICAL if has_ended else ProblemSeverity.WARNING,
                f"Certificate of {each.id}: {each.problem.kind}",
                f"certificate of {each.id} (ends {minute_text(ends_ns)}): {each.problem.cause}",
                each.problem.remedy,
                each.problem.detail,
                began_at_ns=ends_ns if has_ended else each.meta.updated_at_ns,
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


def older_nodes(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say which nodes are too old to serve some hosts and ports."""
    services = (each for each in facts.view.all(Service) if not each.pending_delete)
    endpoints = (
        (each.name, replace(revision.spec.endpoint, **access_in_force(each, facts.revision)._asdict()))
        for each in services
        for revision in (stable_revision(each, facts.revision), facts.revision(each.revision_id))
    )
    texts = withheld_texts(facts.nodes, endpoints)
    for number, text in enumerate(texts):
        title = "Older nodes do not serve everything"
        yield ClusterProblem(
            f"older-nodes:{number}", ProblemKind.OLDER_NODES, ProblemSeverity.WARNING, title, text
        )
