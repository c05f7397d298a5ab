"""From a certificate of one's own to one from the ACME CA: no host has a worse one meanwhile."""

import pytest

from covey.errors import FailedPrecondition
from covey.model.objects import RouteCertificate
from covey.model.route_certificates import CERTIFICATE_LABEL, UNTIL_ACME, status_text
from covey.model.specs import StoredFileSpec
from covey.model.states import CertificateIssuer
from manager.certificates.authority import renew_now
from manager.certificates.calls import AdvanceOrder, CallFailed
from manager.certificates.status import statuses
from tests.support.routes.certificate_cluster import CertificateCluster

HOST, OTHER = "shop.example.com", "www.example.com"
SWITCH = StoredFileSpec(name="tls", labels={CERTIFICATE_LABEL: UNTIL_ACME})
SECRET, ACME = CertificateIssuer.SECRET, CertificateIssuer.ACME


def with_own(*failing: str) -> CertificateCluster:
    """ACME is on, and a wildcard serves two hosts. The CA cannot validate those that are `failing`."""
    cluster = CertificateCluster()
    cluster.ca = lambda call: (
        CallFailed("dns", "NXDOMAIN", True)
        if isinstance(call, AdvanceOrder) and call.host in failing
        else cluster.willing_ca(call)
    )
    cluster.acme()
    cluster.secret("tls", "*.example.com", days=(-1, 30))
    cluster.route(HOST, OTHER)
    return cluster


def issuers(cluster: CertificateCluster, host: str) -> list[CertificateIssuer]:
    """What a host has ever been served, in order."""
    stored = (each.after for commit in cluster.commits for each in commit.changes if each.id == host)
    return list({each.served: each.issuer for each in stored if isinstance(each, RouteCertificate)}.values())


def shown(cluster: CertificateCluster) -> dict[str, str]:
    return {each.host: status_text(each, cluster.now_ns) for each in statuses(cluster.tables, cluster.now_ns)}


@pytest.mark.parametrize("elect", [False, True])
def test_the_own_certificate_serves_until_the_ca_has_issued(elect: bool) -> None:
    cluster = with_own(OTHER)
    cluster.put_secret(SWITCH, None)
    assert shown(cluster)[HOST] == "secret tls, until 2027-02-14; ordering"
    cluster.run(1)
    assert not cluster.calls, "the nodes must first learn to answer its challenges"
    cluster.run(600, elect=elect)
    assert (issuers(cluster, HOST), issuers(cluster, OTHER)) == ([SECRET, ACME], [SECRET])
    assert shown(cluster)[OTHER] == "secret tls, until 2027-02-14; the CA finds no address for the name"
    assert len(cluster.ordered_s) == 1 + 3
    cluster.ca = cluster.willing_ca
    cluster.write(lambda draft: renew_now(draft, OTHER))
    cluster.run(1)
    cluster.remove_secret("tls")
    assert issuers(cluster, HOST) == issuers(cluster, OTHER) == [SECRET, ACME]


def test_nothing_is_ordered_unasked_until_the_own_certificate_has_expired() -> None:
    cluster = with_own(OTHER)
    cluster.skip(29.9)
    assert not cluster.calls
    cluster.skip(0.2)
    assert (issuers(cluster, HOST), issuers(cluster, OTHER)) == ([SECRET, ACME], [SECRET])
    assert "expired 2027-02-14 08:00 UTC; the CA finds no address" in shown(cluster)[OTHER]
    renewed = cluster.secret("tls", "*.example.com")
    assert cluster.of(HOST).served.chain_pem == cluster.of(OTHER).served.chain_pem == renewed
    assert cluster.of(OTHER).problem is None


def test_a_leaked_stand_in_is_withdrawn_at_once_and_the_back_off_stays() -> None:
    cluster = with_own(HOST)
    cluster.put_secret(SWITCH, None)
    cluster.run(10)
    before = cluster.of(HOST)
    cluster.remove_secret("tls")
    after = cluster.of(HOST)
    assert (after.issuer, after.stand_in) == (CertificateIssuer.CLUSTER, False)
    assert (after.failures, after.retry_at_ns, after.problem) == (1, before.retry_at_ns, before.problem)


def test_a_switch_ends_when_it_is_taken_back_or_acme_is_turned_off() -> None:
    cluster = with_own()
    cluster.ca = lambda _: CallFailed("serverInternal")
    for end in (lambda: cluster.secret("tls", "*.example.com"), lambda: cluster.acme("")):
        cluster.put_secret(SWITCH, None)
        cluster.run(10)
        assert cluster.of(HOST).failures == 1
        end()
        cluster.calls.clear()
        cluster.skip(1)
        assert (cluster.of(HOST).issuer, cluster.of(HOST).problem, cluster.calls) == (SECRET, None, [])
    with pytest.raises(FailedPrecondition, match="To switch to ACME, enable ACME"):
        cluster.write(lambda draft: renew_now(draft, HOST))


def test_a_stand_in_serves_again_if_the_certificate_of_the_ca_expires() -> None:
    cluster = with_own()
    cluster.lifetime_days = 1
    cluster.put_secret(SWITCH, None)
    cluster.run(10)
    assert cluster.of(HOST).issuer is ACME
    cluster.ca = lambda _: CallFailed("serverInternal")
    cluster.skip(1)
    assert cluster.of(HOST).issuer is SECRET


def test_a_valid_secret_that_is_no_stand_in_wins() -> None:
    cluster = with_own()
    cluster.secret("exact", HOST, label=UNTIL_ACME)
    cluster.run(10)
    assert (cluster.of(HOST).source, cluster.calls) == ("tls", [])
