import pytest
from cryptography import x509

from covey import limits
from covey.errors import AlreadyExists, InvalidArgument, NotFound, ResourceExhausted, Unauthenticated
from covey.identity import (
    Identity,
    create_request,
    create_root,
    new_key,
    node_id_of,
    read_certificate,
    sign_request,
)
from covey.identity.remote_certificates import find_operator, read_operator, sign_operator, sign_server
from covey.model.objects import ClientCertificate, Cluster
from covey.model.states import ClientRole, NodeRole
from manager.api.remote_access.client_certificates import (
    add_certificate,
    check_request,
    check_server_names,
    revoke_certificate,
)
from manager.store.draft import Draft
from manager.store.tables import Tables

HOUR_NS = 3_600 * 1_000_000_000
NOW_NS = 1_900_000_000 * 1_000_000_000
ROOT = create_root("c" * 25, NOW_NS)


def certificate(name: str, expires_at_ns: int = NOW_NS + HOUR_NS) -> ClientCertificate:
    return ClientCertificate(name, f"{name}-serial", NOW_NS, expires_at_ns, "root on m1")


def draft_with(*certificates: ClientCertificate) -> Draft:
    draft = Draft(Tables())
    draft.put(Cluster(id="c" * 25, client_certificates=certificates))
    return draft


def names(draft: Draft) -> list[str]:
    (cluster,) = draft.all(Cluster)
    return [each.name for each in cluster.client_certificates]


def test_a_person_has_a_certificate_that_only_clients_can_use() -> None:
    signed = sign_operator(ROOT, create_request(new_key()), "anna", "c" * 25, NOW_NS, HOUR_NS)
    content = read_operator(signed)
    assert content is not None
    assert (content.name, content.not_after_ns) == ("anna", NOW_NS + HOUR_NS)
    usages = x509.load_pem_x509_certificate(signed).extensions.get_extension_for_class(x509.ExtendedKeyUsage)
    assert list(usages.value) == [x509.ExtendedKeyUsageOID.CLIENT_AUTH]


def test_certificates_of_nodes_and_ports_are_not_those_of_people() -> None:
    request = create_request(new_key())
    node = Identity(node_id_of(request), "c" * 25, NodeRole.MANAGER)
    assert read_operator(sign_request(ROOT, request, node, NOW_NS, HOUR_NS)) is None
    port = sign_server(ROOT, request, ["m1", "192.0.2.1"], "c" * 25, NOW_NS, HOUR_NS)
    assert read_operator(port) is None
    found = x509.load_pem_x509_certificate(port).extensions.get_extension_for_class(
        x509.SubjectAlternativeName
    )
    assert found.value.get_values_for_type(x509.DNSName) == ["m1"]
    assert [str(each) for each in found.value.get_values_for_type(x509.IPAddress)] == ["192.0.2.1"]
    assert read_operator(b"nonsense") is None


def test_only_listed_certificates_count_and_only_until_they_expire() -> None:
    cluster = Cluster(client_certificates=(certificate("anna"),))
    assert find_operator(cluster, "anna-serial", NOW_NS).name == "anna"
    with pytest.raises(Unauthenticated, match="was revoked"):
        find_operator(cluster, "other", NOW_NS)
    with pytest.raises(Unauthenticated, match="anna expired on "):
        find_operator(cluster, "anna-serial", NOW_NS + HOUR_NS)


def test_names_are_unique_until_they_are_revoked_or_expired() -> None:
    draft = draft_with(certificate("anna"), certificate("old", NOW_NS))
    with pytest.raises(AlreadyExists, match="--revoke anna"):
        add_certificate(draft, certificate("anna"), NOW_NS)
    add_certificate(draft, certificate("old"), NOW_NS)
    revoke_certificate(draft, "anna", NOW_NS)
    assert names(draft) == ["old"]
    with pytest.raises(NotFound, match="no client certificate 'anna'"):
        revoke_certificate(draft, "anna", NOW_NS)


def test_their_number_is_bounded() -> None:
    draft = draft_with(*(certificate(f"n{number}") for number in range(limits.client_certificates_max)))
    with pytest.raises(ResourceExhausted, match="revoke those that are not used"):
        add_certificate(draft, certificate("one-more"), NOW_NS)


@pytest.mark.parametrize(("name", "lifetime_ns"), [("", HOUR_NS), ("a/b", HOUR_NS), ("a", 1), ("a", 2**62)])
def test_bad_requests_are_refused(name: str, lifetime_ns: int) -> None:
    with pytest.raises(InvalidArgument):
        check_request(name, lifetime_ns)


@pytest.mark.parametrize(
    "names",
    [[], ["a b"], ["manager.covey.internal"], ["fe80::1%eth0"], ["a"] * (limits.server_names_max + 1)],
)
def test_a_port_cannot_pose_as_a_manager_or_have_bad_names(names: list[str]) -> None:
    check_server_names(["m1", "*.example.com", "2001:db8::1"])
    with pytest.raises(InvalidArgument):
        check_server_names(names)


def test_releases_without_viewers_do_not_know_a_viewers_certificate() -> None:
    signed = sign_operator(
        ROOT, create_request(new_key()), "vera", "c" * 25, NOW_NS, HOUR_NS, ClientRole.VIEWER
    )
    content = read_operator(signed)
    assert content is not None
    assert content.role is ClientRole.VIEWER
    assert "covey-operator" not in x509.load_pem_x509_certificate(signed).subject.rfc4514_string()
    with pytest.raises(Unauthenticated, match="not the certificate of a Covey node"):
        read_certificate(signed)


def test_the_remedy_for_an_expired_viewer_makes_no_operator() -> None:
    cluster = Cluster(client_certificates=(ClientCertificate("vera", "1", role=ClientRole.VIEWER),))
    with pytest.raises(Unauthenticated, match="client-certificate vera --role viewer`"):
        find_operator(cluster, "1", NOW_NS)
