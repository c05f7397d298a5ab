"""Gives each host of a route a certificate from a secret or from the cluster's root, and removes what is not needed.

The root's certificates are renewed after 60 of their 90 days. It is not the root of the nodes' certificates, and is
not rotated with that. `acme=false` on any route holds for its whole host, and a certificate that the CA has issued
stays until it expires. Nothing is ordered for `localhost` and the names below it. A route that is removed and added
again keeps its certificate.

A host below a wildcard route does not share its certificate if a secret names the host, or if it has `acme=false`.
It gets an order of its own while the wildcard's order fails and there is no valid certificate, and at the next
renewal once the wildcard route is gone.
"""

from msgspec.structs import replace

from covey import limits
from covey.model.objects import (
    CertificateProblem,
    KeyedCertificate,
    RouteAuthority,
    RouteCertificate,
)
from covey.model.routing.routes import is_wildcard
from covey.model.states import CertificateIssuer
from manager.store.draft import Draft
from manager.store.routes import current_routes

from . import problems
from .authority import DELIVERY_NS, SECOND_NS, KeyMaker, ensure_authority, takes_acme
from .dns_zones import dns_secret_id, zone_of, zones_in
from .own_certificates import OwnCertificates, SecretCertificate, names_covering

CHANGES_PER_PLAN = 25  # each may need a new key, and has up to 28 kB
FAILURES_KEPT_NS = 3_600 * SECOND_NS  # after the next attempt was due, for a host that has lost its route
SHORT_LIFETIME_NS = 10 * 86_400 * SECOND_NS  # below it, Let's Encrypt advises renewal at half time
_ACME_OFF = "ACME is off; run `covey route acme enable`"
_NO_ACME = "a route has acme=false; remove that, or add a certificate of your own"


def renewal_time(keyed: KeyedCertificate, now_ns: int) -> int:
    """Return when to renew a new certificate, unless its CA says when: with a third left, or half of a short one."""
    left_ns = keyed.expires_at_ns - now_ns
    return now_ns + (left_ns // 2 if left_ns < SHORT_LIFETIME_NS else left_ns * 2 // 3)


class CertificatePlanner:
    """Plans on a draft, and remembers only what it has parsed."""

    def __init__(self, keys: KeyMaker) -> None:
        self.own = OwnCertificates()
        self._keys = keys

    def plan(self, draft: Draft, now_ns: int) -> bool:
        """Write what has to change, or the first `CHANGES_PER_PLAN` of it. Returns whether that was all."""
        routes = [route for _, route in current_routes(draft) if not route.plain_http]
        hosts, without_acme = {each.host for each in routes}, {each.host for each in routes if each.no_acme}
        stored = {each.id: each for each in draft.all(RouteCertificate)}
        if not hosts and not stored:
            return True
        authority, changes = ensure_authority(draft, self._keys, now_ns), 0
        self.own.read(draft)
        zones = zones_in(draft, dns_secret_id(draft))
        for host in sorted(hosts | stored.keys()):  # wildcards come first
            if changes == CHANGES_PER_PLAN:
                return False
            before = stored.get(host)
            after: RouteCertificate | None
            if host in hosts:
                present = before or RouteCertificate(host, unused=True)
                present = _with_no_acme(present, host in without_acme, now_ns)
                is_in_zone = zone_of(zones, f"_acme-challenge.{host.removeprefix('*.')}") is not None
                present = _with_challenge(present, is_in_zone, now_ns)
                after = self._for_route(replace(present, wildcard=""), authority, now_ns)
                after = replace(after, no_acme=present.no_acme, by_dns=present.by_dns)
                if is_wildcard(host):
                    after = _with_wildcard_problem(after, authority)
                elif wildcard := draft.get(RouteCertificate, names_covering(host)[1]):
                    after = _below_wildcard(after, wildcard, authority, now_ns)
            else:
                after = _without_route(stored[host], now_ns)
            if after is None:
                draft.delete(RouteCertificate, host)
            elif after != before:
                draft.put(after)
            if after != before:
                changes += 1
        return True

    def _for_route(
        self, present: RouteCertificate, authority: RouteAuthority, now_ns: int
    ) -> RouteCertificate:
        host = present.id
        if (own := self.own.best_for(host, now_ns)) is not None:
            if own.keyed.expires_at_ns > now_ns and not own.until_acme:
                name, problem = own.secret, _own_ending(own, now_ns)
                return RouteCertificate(
                    host, present.meta, own.keyed, CertificateIssuer.SECRET, name, problem=problem
                )
            if present.issuer is not CertificateIssuer.ACME or present.served.expires_at_ns <= now_ns:
                return _standing_in(_announced(present, now_ns), own, authority, now_ns)
        present = _announced(present, now_ns)
        if present.issuer is CertificateIssuer.SECRET:  # at once: its key may have leaked
            present = _only_attempts(present)
        served = present.served
        if present.issuer is CertificateIssuer.ACME:
            if authority.account is not None and takes_acme(present):
                return (
                    present  # even if expired: clients trust the root's no more, and the CA may be back soon
                )
            if served.expires_at_ns > now_ns:
                remedy = (
                    _NO_ACME
                    if present.no_acme
                    else _ACME_OFF
                    if authority.account is None
                    else problems.WILDCARD.remedy
                )
                return replace(present, problem=_ending(served, now_ns, remedy))
            present = RouteCertificate(host, present.meta)
        if served.begins_at_ns <= now_ns < present.renew_at_ns:
            return present
        served = self._keys.sign(authority.root, host, now_ns)
        return replace(present, served=served, renew_at_ns=renewal_time(served, now_ns))


def _with_no_acme(present: RouteCertificate, no_acme: bool, now_ns: int) -> RouteCertificate:
    """Follow a change of the option: end the attempts, or begin them once the nodes answer the host's challenges."""
    if no_acme == present.no_acme:
        return present
    if no_acme and present.wildcard:
        return RouteCertificate(present.id, present.meta, no_acme=True)
    if no_acme:
        return replace(present, no_acme=True, order=None, failures=0, hint_at_ns=0, problem=None)
    retry_at_ns = max(present.retry_at_ns, now_ns + DELIVERY_NS)
    hint_at_ns = retry_at_ns if present.issuer is CertificateIssuer.ACME else 0
    return replace(present, no_acme=False, retry_at_ns=retry_at_ns, hint_at_ns=hint_at_ns, problem=None)


def _with_challenge(present: RouteCertificate, by_dns: bool, now_ns: int) -> RouteCertificate:
    """Begin anew if a host is proved in another way from now on."""
    if by_dns == present.by_dns:
        return present
    return replace(
        present, by_dns=by_dns, order=None, failures=0, problem=None, retry_at_ns=now_ns + DELIVERY_NS
    )


def _below_wildcard(
    planned: RouteCertificate, wildcard: RouteCertificate, authority: RouteAuthority, now_ns: int
) -> RouteCertificate:
    """Give a host the CA's certificate for a wildcard, or let it wait for the first attempt to get that.

    If the wildcard's route goes, the host keeps its copy until that is due, and then gets its own.
    """
    if authority.account is None or not (takes_acme(planned) and takes_acme(wildcard)):
        return planned
    sharing = replace(planned, wildcard=wildcard.id, order=None, failures=0, hint_at_ns=0, problem=None)
    # That of an earlier CA, such as one for staging, replaces no other certificate.
    fits = wildcard.source == authority.account.settings.directory_url or wildcard.served == planned.served
    if wildcard.issuer is CertificateIssuer.ACME and wildcard.served.expires_at_ns > now_ns and fits:
        return replace(
            sharing,
            served=wildcard.served,
            issuer=wildcard.issuer,
            source=wildcard.source,
            renew_at_ns=wildcard.renew_at_ns,
            stand_in=False,
        )
    return planned if wildcard.failures or planned.issuer is CertificateIssuer.ACME else sharing


def _with_wildcard_problem(planned: RouteCertificate, authority: RouteAuthority) -> RouteCertificate:
    """Tell those who rely on ACME that a wildcard has only the root's certificate."""
    if planned.by_dns or planned.issuer is not CertificateIssuer.CLUSTER:
        return planned
    is_expected = authority.account is not None and takes_acme(
        replace(planned, id=planned.id.removeprefix("*."))
    )
    return replace(planned, problem=problems.WILDCARD if is_expected else None)


def _announced(present: RouteCertificate, now_ns: int) -> RouteCertificate:
    """Put off the order for a host whose challenges the nodes have not answered so far, until they know of it."""
    if present.unused or (present.issuer is CertificateIssuer.SECRET and not present.stand_in):
        return replace(present, unused=False, retry_at_ns=max(present.retry_at_ns, now_ns + DELIVERY_NS))
    return present


def _only_attempts(present: RouteCertificate) -> RouteCertificate:
    """Drop what is served. The order under way and the back-off stay, because the CA's limits do."""
    return RouteCertificate(
        present.id,
        present.meta,
        order=present.order,
        failures=present.failures,
        retry_at_ns=present.retry_at_ns,
        problem=present.problem if present.failures else None,
        no_acme=present.no_acme,
        by_dns=present.by_dns,
    )


def _standing_in(
    present: RouteCertificate, own: SecretCertificate, authority: RouteAuthority, now_ns: int
) -> RouteCertificate:
    """Serve a secret's certificate while one is ordered to replace it."""
    after = replace(
        _only_attempts(present),
        served=own.keyed,
        issuer=CertificateIssuer.SECRET,
        source=own.secret,
        stand_in=True,
    )
    if authority.account is None or not takes_acme(after):
        return replace(after, problem=_own_ending(own, now_ns))
    return after


def _own_ending(own: SecretCertificate, now_ns: int) -> CertificateProblem | None:
    return _ending(own.keyed, now_ns, f"give the secret a new one: covey secret update {own.secret} FILE")


def _without_route(present: RouteCertificate, now_ns: int) -> RouteCertificate | None:
    """Keep an ACME certificate or a back-off for a removed route: if it comes back, the CA's rate limits still apply."""
    if present.wildcard:
        return None
    is_worth_keeping = present.issuer is CertificateIssuer.ACME and present.served.expires_at_ns > now_ns
    has_failed = bool(present.failures) and present.retry_at_ns + FAILURES_KEPT_NS > now_ns
    return replace(present, unused=True, order=None) if is_worth_keeping or has_failed else None


def _ending(keyed: KeyedCertificate, now_ns: int, remedy: str) -> CertificateProblem | None:
    """Warn that a certificate expires which nothing renews."""
    warning_ns = limits.route_certificate_warning_days * 86_400 * SECOND_NS
    if keyed.expires_at_ns - now_ns > min(warning_ns, (keyed.expires_at_ns - keyed.begins_at_ns) // 3):
        return None
    return problems.ending(keyed.expires_at_ns <= now_ns, remedy)
