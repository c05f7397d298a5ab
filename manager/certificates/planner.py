"""Gives each host of a route a certificate from a secret or from the cluster's root, and removes what is not needed."""

from msgspec.structs import replace

from covey import limits
from covey.model.objects import CertificateProblem, KeyedCertificate, RouteAuthority, RouteCertificate
from covey.model.states import CertificateIssuer
from manager.store.draft import Draft
from manager.store.routes import current_routes

from . import problems
from .authority import DELIVERY_NS, SECOND_NS, KeyMaker, ensure_authority
from .own_certificates import OwnCertificates

CHANGES_PER_PLAN = 25  # each may need a new key, and has up to 28 kB
FAILURES_KEPT_NS = 3_600 * SECOND_NS  # after the next attempt was due, for a host that has lost its route


def renewal_time(keyed: KeyedCertificate, now_ns: int) -> int:
    """Return when a certificate that is new now is renewed, unless its CA says otherwise: with a third of it left."""
    return now_ns + (keyed.expires_at_ns - now_ns) * 2 // 3


class CertificatePlanner:
    """Plans on a draft, and remembers only what it has parsed."""

    def __init__(self, keys: KeyMaker) -> None:
        self.own = OwnCertificates()
        self._keys = keys

    def plan(self, draft: Draft, now_ns: int) -> None:
        """Write what has to change, or the first `CHANGES_PER_PLAN` of it."""
        hosts = {route.host for _, route in current_routes(draft) if not route.plain_http}
        stored = {each.id: each for each in draft.all(RouteCertificate)}
        if not hosts and not stored:
            return
        authority, changes = ensure_authority(draft, self._keys, now_ns), 0
        self.own.read(draft)
        for host in sorted(hosts | stored.keys()):
            if changes == CHANGES_PER_PLAN:
                return
            before = stored.get(host)
            after: RouteCertificate | None
            if host in hosts:
                after = self._for_route(before or RouteCertificate(host, unused=True), authority, now_ns)
            else:
                after = _without_route(stored[host], now_ns)
            if after is None:
                draft.delete(RouteCertificate, host)
            elif after != before:
                draft.put(after)
            changes += after != before

    def _for_route(
        self, present: RouteCertificate, authority: RouteAuthority, now_ns: int
    ) -> RouteCertificate:
        host = present.id
        if (own := self.own.best_for(host, now_ns)) is not None:
            name, keyed = own[0], own[1].keyed
            problem = _ending(keyed, now_ns, f"give the secret a new one: covey secret update {name} FILE")
            return RouteCertificate(
                host, present.meta, keyed, CertificateIssuer.SECRET, name, problem=problem
            )
        if present.issuer is CertificateIssuer.SECRET:
            present = RouteCertificate(host, present.meta)
        if present.unused:
            present = replace(
                present, unused=False, retry_at_ns=max(present.retry_at_ns, now_ns + DELIVERY_NS)
            )
        served = present.served
        if present.issuer is CertificateIssuer.ACME:
            if authority.account is not None:
                return (
                    present  # even if expired: clients trust the root's no more, and the CA may be back soon
                )
            if served.expires_at_ns > now_ns:
                return replace(
                    present, problem=_ending(served, now_ns, "ACME is off; run `covey route acme enable`")
                )
            present = RouteCertificate(host, present.meta)
        if served.begins_at_ns <= now_ns < present.renew_at_ns:
            return present
        served = self._keys.sign(authority.root, host, now_ns)
        return replace(present, served=served, renew_at_ns=renewal_time(served, now_ns))


def _without_route(present: RouteCertificate, now_ns: int) -> RouteCertificate | None:
    """Keep an ACME certificate or a back-off for a removed route: if it comes back, the CA's rate limits still apply."""
    is_worth_keeping = present.issuer is CertificateIssuer.ACME and present.served.expires_at_ns > now_ns
    has_failed = bool(present.failures) and present.retry_at_ns + FAILURES_KEPT_NS > now_ns
    return replace(present, unused=True, order=None) if is_worth_keeping or has_failed else None


def _ending(keyed: KeyedCertificate, now_ns: int, remedy: str) -> CertificateProblem | None:
    """Warn that a certificate expires which nothing renews."""
    warning_ns = limits.route_certificate_warning_days * 86_400 * SECOND_NS
    if keyed.expires_at_ns - now_ns > min(warning_ns, (keyed.expires_at_ns - keyed.begins_at_ns) // 3):
        return None
    return problems.ending(keyed.expires_at_ns <= now_ns, remedy)
