"""Hosts for which nothing is ordered while ACME is on: those with `acme=false`, and wildcards."""

import pytest
from cryptography import x509

from covey.errors import FailedPrecondition
from covey.model.states import CertificateIssuer
from manager.certificates import problems
from manager.certificates.authority import renew_now
from manager.certificates.calls import CallFailed
from tests.support.routes.certificate_cluster import CertificateCluster


@pytest.fixture
def cluster() -> CertificateCluster:
    made = CertificateCluster()
    made.acme()
    return made


def test_one_route_keeps_its_whole_host_from_acme_until_the_option_goes(cluster: CertificateCluster) -> None:
    cluster.route("a.test", "a.test/x,acme=false")
    cluster.skip(100)
    assert (cluster.calls, cluster.of("a.test").problem) == ([], None)
    assert cluster.of("a.test").served.expires_at_ns > cluster.now_ns
    cluster.route("a.test")
    assert cluster.of("a.test").order is None  # until the nodes answer its challenges
    cluster.run(10)
    assert cluster.of("a.test").issuer is CertificateIssuer.ACME


def test_the_option_ends_failing_orders_and_their_alert(cluster: CertificateCluster) -> None:
    cluster.ca = lambda _: CallFailed(problems.UNFINISHED)
    cluster.route("a.test")
    cluster.run(10)
    assert cluster.of("a.test").problem is not None
    cluster.route("a.test,acme=false")
    cluster.calls.clear()
    cluster.skip(1)
    assert (cluster.calls, cluster.of("a.test").problem) == ([], None)


def test_a_certificate_from_acme_serves_to_its_end_with_a_warning(cluster: CertificateCluster) -> None:
    cluster.route("a.test")
    cluster.run(10)
    issued = cluster.of("a.test").served
    cluster.route("a.test,acme=false")
    cluster.calls.clear()
    cluster.skip(85)
    present = cluster.of("a.test")
    assert present.served == issued
    assert present.problem is not None
    assert "acme=false" in present.problem.remedy
    with pytest.raises(FailedPrecondition, match="acme=false"):
        cluster.write(lambda draft: renew_now(draft, "a.test"))
    cluster.skip(6)
    assert (cluster.calls, cluster.of("a.test").issuer) == ([], CertificateIssuer.CLUSTER)


@pytest.mark.parametrize(("route", "host"), [("a.test,acme=false", "a.test"), ("*.a.test", "*.a.test")])
def test_an_own_certificate_that_expires_does_not_give_way(
    cluster: CertificateCluster, route: str, host: str
) -> None:
    own = cluster.secret("own", host, days=(-1, 1))
    cluster.route(route)
    cluster.skip(2)
    present = cluster.of(host)
    assert (cluster.calls, present.served.chain_pem) == ([], own)
    assert present.problem is not None
    assert present.problem.kind == "expired"


def test_a_wildcard_has_the_roots_certificate_and_a_warning_until_a_secret_has_that_name(
    cluster: CertificateCluster,
) -> None:
    cluster.secret("one", "x.a.test", "a.test")
    cluster.route("*.a.test", "*.b.test,acme=false", "*.c.localhost")
    cluster.skip(1)
    made = x509.load_pem_x509_certificate(cluster.of("*.a.test").served.chain_pem.encode())
    names = made.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert names.get_values_for_type(x509.DNSName) == ["*.a.test"]
    found = [cluster.of(host).problem for host in ("*.a.test", "*.b.test", "*.c.localhost")]
    assert found == [problems.WILDCARD, None, None]
    cluster.secret("all", "*.a.test")
    assert (cluster.calls, cluster.of("*.a.test").source, cluster.of("*.a.test").problem) == ([], "all", None)
