"""Reads and checks a root certificate and its key that people supply for a rotation.

Whatever is accepted here must work in every TLS handshake of the cluster, because a root that does not would cut off
all nodes. Messages never quote the key.
"""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, timedelta
from typing import TypeVar

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

from covey import limits
from covey.errors import InvalidArgument

from .certificates import RootAuthority, private_pem

E = TypeVar("E", bound=x509.ExtensionType)

_RSA_BITS = range(2048, 8193)
_CURVES = (ec.SECP256R1, ec.SECP384R1)
_KNOWN_CRITICAL = (x509.BasicConstraints, x509.KeyUsage, x509.ExtendedKeyUsage)
_UNREADABLE = (
    ValueError,
    x509.InvalidVersion,
    x509.DuplicateExtension,
    x509.UnsupportedGeneralNameType,
    UnsupportedAlgorithm,
)
_ANOTHER = "make another root, or leave out --ca-cert and --ca-key to generate one"


def read_root_certificate(text: str) -> bytes:
    """Return the one certificate in a text as plain PEM. Raises `InvalidArgument` unless it is that of an authority."""
    try:
        found = x509.load_pem_x509_certificates(_bounded("--ca-cert", text))
        constraints = _extension(found[0], x509.BasicConstraints)
        found[0].public_key()
        subject = found[0].subject.rfc4514_string()
    except _UNREADABLE:
        raise InvalidArgument(
            "--ca-cert is not a certificate in PEM; give a file with the line BEGIN CERTIFICATE"
        ) from None
    if len(found) > 1:
        raise InvalidArgument(f"--ca-cert has {len(found)} certificates; give only the root, without a chain")
    if constraints is None or not constraints.ca:
        raise InvalidArgument(f"--ca-cert ({subject}) is not a CA: it lacks CA:TRUE; {_ANOTHER}")
    return found[0].public_bytes(serialization.Encoding.PEM)


def read_root(certificate_pem: bytes, key_text: str, now_ns: int, trusted: Iterable[bytes]) -> RootAuthority:
    """Check a result of `read_root_certificate` and its key as a new root next to those that are `trusted`."""
    certificate = x509.load_pem_x509_certificate(certificate_pem)
    problems = (
        *_time_problems(certificate, datetime.fromtimestamp(now_ns / 1e9, UTC)),
        *_kind_problems(certificate),
        *_likeness_problems(certificate, map(x509.load_pem_x509_certificate, trusted)),
    )
    if problems:
        raise InvalidArgument(f"--ca-cert ({certificate.subject.rfc4514_string()}) {problems[0]}; {_ANOTHER}")
    return RootAuthority(certificate_pem, read_root_key(certificate_pem, key_text))


def read_root_key(certificate_pem: bytes, text: str) -> bytes:
    """Return the key in a text as plain PEM. Raises `InvalidArgument` unless it is that of the certificate."""
    try:
        key = serialization.load_pem_private_key(_bounded("--ca-key", text), password=None)
    except TypeError:
        raise InvalidArgument(
            "--ca-key is encrypted; decrypt it first: openssl pkey -in KEY -out PLAIN"
        ) from None
    except (ValueError, UnsupportedAlgorithm):
        raise InvalidArgument(
            "--ca-key is not a private key in PEM; give a file with a line like BEGIN PRIVATE KEY"
        ) from None
    own = x509.load_pem_x509_certificate(certificate_pem).public_key()
    if not isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey) or key.public_key() != own:
        raise InvalidArgument(
            "--ca-key does not match --ca-cert; give the key that the certificate was made for"
        )
    return private_pem(key)


def _bounded(flag: str, text: str) -> bytes:
    data = text.encode()
    if len(data) > limits.root_file_bytes_max:
        raise InvalidArgument(
            f"{flag} has {len(data)} bytes, and at most {limits.root_file_bytes_max} are allowed; check the file"
        )
    return data


def _time_problems(certificate: x509.Certificate, now: datetime) -> Iterator[str]:
    start, end = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    if end <= now:
        yield f"expired on {end:%Y-%m-%d}"
    if end < now + timedelta(days=limits.root_days_left_min):
        yield f"expires on {end:%Y-%m-%d}, and a root needs at least {limits.root_days_left_min} more days"
    if start > now:
        yield f"is not valid before {start:%Y-%m-%d %H:%M:%S} UTC, so check the clocks"


def _kind_problems(certificate: x509.Certificate) -> Iterator[str]:
    key = certificate.public_key()
    is_rsa = isinstance(key, rsa.RSAPublicKey) and key.key_size in _RSA_BITS
    if not is_rsa and not (isinstance(key, ec.EllipticCurvePublicKey) and isinstance(key.curve, _CURVES)):
        yield "has a key that is not EC P-256, EC P-384, or RSA with 2048 to 8192 bits"
    if certificate.issuer != certificate.subject:
        yield f"is not a root: it was issued by {certificate.issuer.rfc4514_string()}"
    try:
        certificate.verify_directly_issued_by(certificate)
    except (ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm):
        yield "is not signed by its own key with SHA-256 or better"
    if (usage := _extension(certificate, x509.KeyUsage)) is not None and not usage.key_cert_sign:
        yield "may not sign certificates: its key usage lacks keyCertSign"
    needed = {ExtendedKeyUsageOID.CLIENT_AUTH, ExtendedKeyUsageOID.SERVER_AUTH}
    if (usages := _extension(certificate, x509.ExtendedKeyUsage)) is not None and not needed <= set(usages):
        yield "has an extended key usage without both clientAuth and serverAuth"
    for each in certificate.extensions:
        if isinstance(each.value, x509.NameConstraints):
            yield "has name constraints, which the names of nodes would break"
        if each.critical and not isinstance(each.value, _KNOWN_CRITICAL):
            yield f"has the critical extension {each.oid.dotted_string}, which nodes do not support"


def _likeness_problems(certificate: x509.Certificate, trusted: Iterable[x509.Certificate]) -> Iterator[str]:
    """TLS finds the issuer of a certificate by its subject and key identifier, so these must tell all roots apart."""
    for other in trusted:
        if certificate.public_key() == other.public_key():
            yield "has the key of a root that the cluster trusts now, and a rotation needs a new key"
        ids = {_extension(each, x509.SubjectKeyIdentifier) for each in (certificate, other)}
        if certificate.subject == other.subject and len(ids - {None}) < 2:
            yield "has the subject of a root that the cluster trusts now, and no key identifier tells them apart"


def _extension(certificate: x509.Certificate, kind: type[E]) -> E | None:
    return next((each.value for each in certificate.extensions if isinstance(each.value, kind)), None)
