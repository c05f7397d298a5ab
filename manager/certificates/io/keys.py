"""Makes keys and signs certificates for routes, with the randomness of the operating system."""

from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from covey import limits
from covey.identity import certificates
from covey.identity.tokens import root_digest
from covey.model.objects import KeyedCertificate, RootCa
from manager.certificates.authority import SECOND_NS, KeyMaker


def _new_key() -> str:
    return certificates.new_key().decode()


def _new_root(cluster_id: str, now_ns: int) -> RootCa:
    root = certificates.create_root(cluster_id, now_ns, "Covey root for routes")
    return RootCa(root.certificate_pem.decode(), root.key_pem.decode(), root_digest(root.certificate_pem))


def _sign(root: RootCa, host: str, now_ns: int) -> KeyedCertificate:
    key = certificates.new_key()
    pem = certificates.sign_certificate(
        certificates.RootAuthority(root.certificate_pem.encode(), root.key_pem.encode()),
        certificates.create_request(key),
        x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, host[-64:])]),  # clients only read the names below
        [ExtendedKeyUsageOID.SERVER_AUTH],
        [x509.DNSName(host)],
        now_ns,
        limits.route_certificate_days * 86_400 * SECOND_NS,
    )
    return KeyedCertificate(pem.decode(), key.decode(), *certificates.validity_of(pem))


KEYS = KeyMaker(_new_key, _new_root, _sign)
