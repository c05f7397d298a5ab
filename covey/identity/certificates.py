"""Root certificates, signing requests and node certificates (X.509 v3, RFC 5280); EC P-256 with SHA-256."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from random import Random

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from covey import limits
from covey.errors import InvalidArgument, Unauthenticated
from covey.ids import NodeId, is_id, new_id
from covey.model.states import NodeRole

# The TLS name of every manager. `.internal` is reserved for private use, and the name is never resolved.
MANAGER_NAME = "manager.covey.internal"
_NODE_DOMAIN = "node.covey.internal"
_UNITS = {NodeRole.WORKER: "covey-worker", NodeRole.MANAGER: "covey-manager"}
_ROLES = {unit: role for role, unit in _UNITS.items()}
_CURVE = ec.SECP256R1


@dataclass(frozen=True, slots=True)
class Identity:
    """What a node's certificate says about it."""

    node_id: str
    cluster_id: str
    role: NodeRole


@dataclass(frozen=True, slots=True)
class PeerCertificate:
    """The content of a certificate: the identity, and its validity in UTC nanoseconds."""

    identity: Identity
    not_before_ns: int
    not_after_ns: int


@dataclass(frozen=True, slots=True)
class RootAuthority:
    """The root certificate of a cluster, and its key, which only managers have."""

    certificate_pem: bytes
    key_pem: bytes


def new_key() -> bytes:
    """Create a private key with the randomness of the operating system; returns PEM (PKCS #8)."""
    return private_pem(ec.generate_private_key(_CURVE()))


def create_root(cluster_id: str, now_ns: int, common_name: str = "covey-root") -> RootAuthority:
    """Make the root of a new cluster, valid for `limits.root_certificate_days`.

    It begins long before `now_ns`: if the clock is ahead now, no certificate would be valid once it is corrected.
    """
    key = ec.generate_private_key(_CURVE())
    name = x509.Name(
        [
            x509.NameAttribute(NameOID.COMMON_NAME, common_name),
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, cluster_id),
        ]
    )
    now = _time(now_ns)
    builder = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(days=limits.root_certificate_backdate_days))
        .not_valid_after(now + timedelta(days=limits.root_certificate_days))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(signs_certificates=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )
    certificate = builder.sign(key, hashes.SHA256())
    return RootAuthority(certificate.public_bytes(serialization.Encoding.PEM), private_pem(key))


def create_request(key_pem: bytes) -> bytes:
    """Create a signing request (PKCS #10) for a key. It contains no name: the authority decides who the caller is."""
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    return builder.sign(_load_key(key_pem), hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def node_id_of(request_pem: bytes) -> NodeId:
    """Return the node id for the key of a signing request, after checking that the caller has the key.

    The id is derived from the key's digest. So a host that lost the response asks again and gets the same id.
    Raises `InvalidArgument` if it is not a request signed with an EC P-256 key.
    """
    return _node_id(_load_request(request_pem).public_key())


def sign_request(
    root: RootAuthority, request_pem: bytes, identity: Identity, now_ns: int, lifetime_ns: int
) -> bytes:
    """Sign a node's certificate for `identity`. Only the key is taken from the request.

    It starts `limits.node_certificate_backdate_hours` before `now_ns`, for hosts whose clocks are behind.
    """
    assert is_id(identity.node_id), identity.node_id
    names = [x509.DNSName(f"{identity.node_id}.{_NODE_DOMAIN}")]
    usages = [ExtendedKeyUsageOID.CLIENT_AUTH]
    if identity.role is NodeRole.MANAGER:
        names.append(x509.DNSName(MANAGER_NAME))
        usages.append(ExtendedKeyUsageOID.SERVER_AUTH)
    subject = make_subject(identity.node_id, identity.cluster_id, _UNITS[identity.role])
    return sign_certificate(root, request_pem, subject, usages, names, now_ns, lifetime_ns)


def make_subject(name: str, cluster_id: str, unit: str) -> x509.Name:
    """Return the subject of a certificate: whose it is, of which cluster, and of which kind."""
    return x509.Name(
        [
            x509.NameAttribute(NameOID.COMMON_NAME, name),
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, cluster_id),
            x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, unit),
        ]
    )


def sign_certificate(
    root: RootAuthority,
    request_pem: bytes,
    subject: x509.Name,
    usages: Sequence[x509.ObjectIdentifier],
    names: Sequence[x509.GeneralName],
    now_ns: int,
    lifetime_ns: int,
) -> bytes:
    """Sign a certificate of any kind but a root's. Only the key is taken from the request."""
    request = _load_request(request_pem)
    authority = x509.load_pem_x509_certificate(root.certificate_pem)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(authority.subject)
        .public_key(request.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(_time(now_ns) - timedelta(hours=limits.node_certificate_backdate_hours))
        .not_valid_after(_time(now_ns + lifetime_ns))
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(signs_certificates=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(_issuer_key_id(authority), critical=False)
    )
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    key = _load_root_key(root.key_pem)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def read_certificate(certificate_pem: bytes) -> PeerCertificate:
    """Read the identity in a certificate. Whether the certificate is genuine is checked by TLS, not here.

    Raises `Unauthenticated` if it does not contain one node, one cluster and one known role.
    """
    try:
        certificate = x509.load_pem_x509_certificate(certificate_pem)
        subject = certificate.subject
        node_id = single_value(subject, NameOID.COMMON_NAME)
        cluster_id = single_value(subject, NameOID.ORGANIZATION_NAME)
        role = _ROLES.get(single_value(subject, NameOID.ORGANIZATIONAL_UNIT_NAME))
    except (ValueError, x509.InvalidVersion, UnsupportedAlgorithm) as error:
        raise Unauthenticated(f"the certificate cannot be read: {error}") from error
    if role is None or not is_id(node_id) or not cluster_id:
        raise Unauthenticated(
            f"not the certificate of a Covey node: its subject is {subject.rfc4514_string()!r}"
        )
    return PeerCertificate(
        Identity(node_id, cluster_id, role),
        utc_ns(certificate.not_valid_before_utc),
        utc_ns(certificate.not_valid_after_utc),
    )


def validity_of(certificate_pem: bytes) -> tuple[int, int]:
    """Return when a certificate of any kind begins and ends, in UTC nanoseconds."""
    certificate = x509.load_pem_x509_certificate(certificate_pem)
    return utc_ns(certificate.not_valid_before_utc), utc_ns(certificate.not_valid_after_utc)


def check_pair(root_pem: bytes, key_pem: bytes, certificate_pem: bytes) -> None:
    """Raise `InvalidArgument` unless one of the roots signed the certificate and it belongs to the key."""
    find_issuer(root_pem, certificate_pem)
    certificate = x509.load_pem_x509_certificate(certificate_pem)
    if _public_bytes(certificate.public_key()) != _public_bytes(_load_key(key_pem).public_key()):
        raise InvalidArgument("the certificate belongs to another key, not to the one of this node")


def split_roots(root_pem: bytes) -> list[bytes]:
    """Return each of the roots that a node trusts; several during a rotation. Raises `InvalidArgument`."""
    try:
        found = x509.load_pem_x509_certificates(root_pem)
    except (ValueError, x509.InvalidVersion) as error:
        raise InvalidArgument(f"not a root certificate: {error}") from error
    return [each.public_bytes(serialization.Encoding.PEM) for each in found]


def find_issuer(root_pem: bytes, certificate_pem: bytes) -> bytes:
    """Return the one of the roots that signed a certificate. Raises `InvalidArgument` if none did."""
    reason = ""
    for root in split_roots(root_pem):
        authority = load_root(root)
        try:
            x509.load_pem_x509_certificate(certificate_pem).verify_directly_issued_by(authority)
        except (ValueError, TypeError, x509.InvalidVersion, InvalidSignature, UnsupportedAlgorithm) as error:
            reason = str(error) or "it is signed by another root"
        else:
            return root
    raise InvalidArgument(f"the certificate was not issued by this cluster: {reason}")


def load_root(certificate_pem: bytes) -> x509.Certificate:
    """Read a root certificate. Raises `InvalidArgument` unless it is exactly one certificate, of an authority."""
    try:
        (certificate,) = x509.load_pem_x509_certificates(certificate_pem)
        constraints = certificate.extensions.get_extension_for_class(x509.BasicConstraints).value
    except (ValueError, x509.InvalidVersion, x509.ExtensionNotFound, UnsupportedAlgorithm) as error:
        raise InvalidArgument(f"not a root certificate: {error}") from error
    if not constraints.ca:
        raise InvalidArgument("not a root certificate: it may not sign other certificates")
    return certificate


def _node_id(key: object) -> NodeId:
    return NodeId(new_id(Random(sha256(_public_bytes(key)).digest())))  # noqa: S311  a digest, not random


def _load_request(request_pem: bytes) -> x509.CertificateSigningRequest:
    if len(request_pem) > limits.signing_request_bytes_max:
        raise InvalidArgument(f"the signing request has {len(request_pem)} bytes, which is too large")
    try:
        request = x509.load_pem_x509_csr(request_pem)
        key = request.public_key()
        signed = request.is_signature_valid
    except (ValueError, x509.InvalidVersion, UnsupportedAlgorithm, InvalidSignature) as error:
        reason = str(error) or "its signature is wrong"
        raise InvalidArgument(f"not a signing request in PEM (PKCS #10): {reason}") from error
    if not isinstance(key, ec.EllipticCurvePublicKey) or not isinstance(key.curve, _CURVE):
        raise InvalidArgument("the key of the signing request is not EC P-256; no other kind is accepted")
    if not signed:
        raise InvalidArgument("the signing request is not signed by its own key")
    return request


def _load_key(key_pem: bytes) -> ec.EllipticCurvePrivateKey:
    try:
        key = serialization.load_pem_private_key(key_pem, password=None)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise InvalidArgument(f"not a private key in PEM: {error}") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise InvalidArgument("the private key is not an elliptic curve key")
    return key


def _load_root_key(key_pem: bytes) -> ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey:
    """Read the key of a root. An RSA key was checked when it was supplied, which takes up to seconds."""
    key = serialization.load_pem_private_key(key_pem, password=None, unsafe_skip_rsa_key_validation=True)
    assert isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey), type(key)
    return key


def private_pem(key: ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey) -> bytes:
    """Return a key as PEM (PKCS #8)."""
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def _public_bytes(key: object) -> bytes:
    assert isinstance(key, ec.EllipticCurvePublicKey), type(key)
    return key.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)


def single_value(name: x509.Name, oid: x509.ObjectIdentifier) -> str:
    """Return the value of a field that a subject must have once. Raises `ValueError`."""
    values = name.get_attributes_for_oid(oid)
    if len(values) != 1:
        raise ValueError(f"its subject has {len(values)} values for {oid.dotted_string}, not one")
    return str(values[0].value)


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        encipher_only=False,
        decipher_only=False,
    )


def _issuer_key_id(authority: x509.Certificate) -> x509.AuthorityKeyIdentifier:
    try:
        own = authority.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    except x509.ExtensionNotFound:  # a supplied root may have none
        own = x509.SubjectKeyIdentifier.from_public_key(authority.public_key())
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(own)


def _time(ns: int) -> datetime:
    return datetime.fromtimestamp(ns // 1_000_000_000, UTC)


def utc_ns(time: datetime) -> int:
    """Convert a time in a certificate."""
    return int(time.timestamp()) * 1_000_000_000
