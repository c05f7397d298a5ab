"""What users are told of the certificates of routes."""

from collections.abc import Iterator

from covey.model.objects import RouteCertificate
from covey.model.route_certificates import CertificateStatus, minute_text, problem_text
from covey.model.specs import ServiceSpec
from covey.model.states import CertificateIssuer
from manager.store.view import View

from .authority import find_account
from .orders import wants_order


def statuses(view: View, now_ns: int) -> Iterator[CertificateStatus]:
    """Describe the certificates of all hosts that have routes."""
    account = find_account(view)
    for each in view.all(RouteCertificate):
        if not each.unused:
            yield CertificateStatus(
                host=each.id,
                issuer=each.issuer,
                secret=each.source if each.issuer is CertificateIssuer.SECRET else "",
                expires_at_ns=each.served.expires_at_ns,
                ordering=wants_order(each, account, now_ns)
                or (bool(each.wildcard) and each.issuer is not CertificateIssuer.ACME),
                wildcard=each.wildcard,
                problem=each.problem,
                retry_at_ns=each.retry_at_ns if each.failures else 0,
            )


def certificate_advice(view: View, spec: ServiceSpec) -> Iterator[str]:
    """Say for `covey service why` what is wrong with the certificates of a service's routes."""
    for host in sorted({route.host for route in spec.endpoint.routes if not route.plain_http}):
        certificate = view.get(RouteCertificate, host)
        if certificate is None or certificate.problem is None:
            continue
        text = problem_text(certificate.problem)
        if certificate.failures and certificate.retry_at_ns:
            text += f"; the next attempt is at {minute_text(certificate.retry_at_ns)}, or now: covey route renew {host}"
        yield f"certificate of {host} (expires {minute_text(certificate.served.expires_at_ns)}): {text}"
