"""Certificates from secrets and from the cluster's root: what is refused, and which one a host gets."""

from collections.abc import Callable
from functools import cache

import msgspec
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from covey.errors import FailedPrecondition, InvalidArgument
from covey.identity.certificates import private_pem
from covey.model.objects import FileContent, FileVersion, RouteCertificate, StoredFile
from covey.model.route_certificates import CERTIFICATE_LABEL, status_text
from covey.model.specs import StoredFileSpec
from covey.model.states import CertificateIssuer, FileKind
from manager.certificates.authority import find_authority, renew_now
from manager.certificates.pem import read_keyed_certificate
from manager.certificates.status import certificate_advice, statuses
from manager.control.files.changes import check_file
from tests.support.planners.cluster_objects import change
from tests.support.routes.certificate_cluster import CertificateCluster
from tests.support.routes.host_certificates import example_root, host_certificate

HOST = "shop.example.com"
SPEC = StoredFileSpec(name="tls", labels={CERTIFICATE_LABEL: "true"})
NOW_S = CertificateCluster().now_ns / 1e9
LEAF, KEY = host_certificate(HOST, now_s=NOW_S)
ROOT = example_root()[0]


@cache
def rsa_key() -> rsa.RSAPrivateKey:
    return rsa.generate_private_key(65_537, 2048)


def damaged_rsa() -> str:
    good = rsa_key().private_numbers()
    bad = rsa.RSAPrivateNumbers(
        good.p, good.q, good.d, good.dmp1 + 2, good.dmq1, good.iqmp, good.public_numbers
    )
    key = private_pem(bad.private_key(unsafe_skip_rsa_key_validation=True)).decode()
    return host_certificate(HOST, key=rsa_key(), now_s=NOW_S)[0] + key


def encrypted(form: serialization.PrivateFormat) -> str:
    key = serialization.load_pem_private_key(KEY.encode(), None)
    locked = serialization.BestAvailableEncryption(b"password")
    return LEAF + key.private_bytes(serialization.Encoding.PEM, form, locked).decode()


@pytest.mark.parametrize(
    "data",
    [
        (LEAF + ROOT + KEY).replace("\n", "\r\n").encode(),
        (LEAF + ROOT + KEY).encode("utf-16"),
        (LEAF + ROOT + KEY).encode("utf-8-sig"),
        (KEY + ROOT + LEAF).encode(),
        (LEAF.strip() + ROOT.strip() + KEY.strip()).encode(),
        (LEAF + LEAF + ROOT + KEY).replace("\n", " \n  ").encode(),
        f"Bag Attributes\n{LEAF}\n\n; shutdown frontend\n{ROOT}{KEY}".encode() + b"\xff",
    ],
    ids=["crlf", "utf-16", "bom", "reversed", "no line ends", "indented", "other text"],
)
def test_untidy_files_give_the_same_as_a_clean_one(data: bytes) -> None:
    clean = read_keyed_certificate((LEAF + ROOT + KEY).encode())
    assert clean.keyed.chain_pem == LEAF + ROOT
    assert read_keyed_certificate(data) == clean


def test_a_certificate_without_an_end_can_be_stored() -> None:
    cluster = CertificateCluster()
    cluster.secret("tls", HOST, days=(-27_000, 2_900_000))
    cluster.route(HOST)
    (status,) = statuses(cluster.tables, cluster.now_ns)
    assert msgspec.msgpack.encode(cluster.of(HOST))
    assert status_text(status, cluster.now_ns) == "secret tls, until 2262-04-11"


def test_an_rsa_key_is_accepted() -> None:
    pair = host_certificate("Shop.Example.com", key=rsa_key())
    assert read_keyed_certificate("".join(pair).encode()).names == {HOST}


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: LEAF + host_certificate(HOST)[1], "a key that does not match its certificate; give the key"),
        (
            lambda: "".join(host_certificate(HOST, days=(-9, -1), now_s=NOW_S)),
            "expired on 2027-01-14 .*; get a new",
        ),
        (lambda: "".join(host_certificate(HOST, days=(1, 9), now_s=NOW_S)), "is not valid before 2027-01-16"),
        (lambda: "hunter2\0", "no certificate in PEM"),
        (lambda: LEAF, "no private key; put the chain and its key into one file"),
        (lambda: LEAF + KEY + KEY, "2 private keys"),
        (lambda: LEAF + ROOT[:200] + KEY, "a certificate that is damaged or truncated"),
        (lambda: LEAF + KEY[:100], "a key that is damaged or truncated"),
        (damaged_rsa, "a key that is damaged"),
        (lambda: encrypted(serialization.PrivateFormat.PKCS8), "an encrypted key; decrypt it first"),
        (lambda: encrypted(serialization.PrivateFormat.TraditionalOpenSSL), "an encrypted key"),
        (lambda: "".join(host_certificate(now_s=NOW_S)), "without DNS names"),
        (
            lambda: "".join(host_certificate(HOST, key=ec.generate_private_key(ec.SECP256K1()))),
            "browsers refuse",
        ),
        (lambda: LEAF + KEY + "".join(host_certificate(HOST)[0] for _ in range(60)), "the maximum is 28672"),
    ],
)
def test_a_bad_version_is_refused_and_the_old_one_serves_on(make: Callable[[], str], message: str) -> None:
    cluster = CertificateCluster()
    cluster.route(HOST)
    with pytest.raises(InvalidArgument, match=f"^secret tls has .*{message}"):
        cluster.put_secret(SPEC, make().encode())
    cluster.put_secret(SPEC, (LEAF + KEY).encode())
    with pytest.raises(InvalidArgument, match=message) as refused:
        cluster.put_secret(SPEC, make().encode())
    assert "hunter2" not in str(refused.value)
    assert cluster.of(HOST).served.chain_pem == LEAF


def test_a_label_that_comes_later_has_the_data_checked() -> None:
    cluster = CertificateCluster()
    cluster.put_secret(StoredFileSpec(name="tls"), b"garbage")
    with pytest.raises(InvalidArgument, match="no certificate in PEM"):
        cluster.put_secret(SPEC, None)


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        (StoredFileSpec(FileKind.CONFIG, "tls", SPEC.labels), "viewers can read configs"),
        (StoredFileSpec(name="tls", labels={CERTIFICATE_LABEL: HOST}), "use true or false"),
        (StoredFileSpec(name="tls", labels=SPEC.labels, templated=True), "cannot be a template"),
    ],
)
def test_the_label_is_refused_where_it_cannot_be_followed(spec: StoredFileSpec, message: str) -> None:
    with pytest.raises(InvalidArgument, match=message):
        check_file(spec, b"x")


def test_garbage_that_an_older_release_stored_stops_nothing() -> None:
    cluster = CertificateCluster()
    file = StoredFile(id="f", spec=SPEC, versions=(FileVersion(1),))
    change(cluster.tables, file, FileContent(id="f.1", file_id="f", version=1, data=b"garbage"))
    cluster.route(HOST)
    assert cluster.of(HOST).issuer is CertificateIssuer.CLUSTER
    assert "no certificate in PEM" in cluster.planner.own.unreadable["tls"]


def test_a_wildcard_covers_one_label_and_yields_to_the_name_itself() -> None:
    cluster = CertificateCluster()
    cluster.secret("wild", "*.example.com", days=(-1, 300))
    cluster.secret("short", HOST, days=(-1, 20))
    cluster.secret("long", HOST, days=(-1, 60))
    hosts = (HOST, "www.example.com", "example.com", "a.b.example.com")
    cluster.route(*hosts)
    assert [cluster.of(each).source for each in hosts] == ["long", "wild", "", ""]
    cluster.skip(61)
    assert cluster.of(HOST).source == "wild"


def test_a_host_follows_its_secret_until_that_is_removed() -> None:
    cluster = CertificateCluster()
    cluster.route(HOST)
    for _ in range(2):
        assert cluster.secret("tls", HOST) == cluster.of(HOST).served.chain_pem
    with pytest.raises(FailedPrecondition, match="covey secret update tls FILE"):
        cluster.write(lambda draft: renew_now(draft, HOST))
    key = cluster.of(HOST).served.key_pem
    cluster.remove_secret("tls")
    assert cluster.of(HOST).issuer is CertificateIssuer.CLUSTER
    assert cluster.of(HOST).served.key_pem != key


def test_people_are_told_before_and_after_their_certificate_ends() -> None:
    cluster = CertificateCluster()
    cluster.secret("tls", HOST)
    spec = cluster.route(HOST)

    def shown() -> list[str]:
        return [status_text(each, cluster.now_ns) for each in statuses(cluster.tables, cluster.now_ns)]

    cluster.skip(75)
    assert shown() == ["secret tls, until 2027-04-15"]
    cluster.skip(2)
    assert shown() == ["secret tls, until 2027-04-15; the certificate expires soon, and nothing renews it"]
    cluster.skip(14)
    (advice,) = certificate_advice(cluster.tables, spec)
    assert advice.endswith("has expired; give the secret a new one: covey secret update tls FILE")
    cluster.put_secret(StoredFileSpec(name="tls", labels={CERTIFICATE_LABEL: "", "other": "label"}), None)
    cluster.secret("tls", HOST)
    assert not list(certificate_advice(cluster.tables, spec))
    assert not cluster.calls


def test_nothing_is_stored_without_a_route_for_https() -> None:
    cluster = CertificateCluster()
    cluster.route(f"http://{HOST}")
    assert find_authority(cluster.tables) is None
    cluster.route(HOST)
    cluster.route(f"http://{HOST}")
    assert not cluster.tables.all(RouteCertificate)


def test_the_root_signs_for_each_host_and_renews_with_a_third_left() -> None:
    cluster, long = CertificateCluster(), f"{'a' * 63}.{'b' * 63}.test"
    cluster.route(HOST, f"{HOST}/api", long)
    authority, first = find_authority(cluster.tables), cluster.of(long).served
    assert authority is not None
    root = x509.load_pem_x509_certificate(authority.root.certificate_pem.encode())
    x509.load_pem_x509_certificate(first.chain_pem.encode()).verify_directly_issued_by(root)
    assert read_keyed_certificate((first.chain_pem + first.key_pem).encode()).names == {long}
    cluster.skip(59)
    assert cluster.of(long).served == first
    cluster.skip(2)
    assert cluster.of(long).served.key_pem != first.key_pem
    cluster.skip(-30)  # the clock was ahead, and is corrected
    assert cluster.of(long).served.begins_at_ns <= cluster.now_ns
