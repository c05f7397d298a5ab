"""Certificates for hosts, as people bring them, from a root of the tests."""

import time
from datetime import UTC, datetime
from functools import cache
from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from tests.support.hosts.pki import own_root

DAY_S = 86_400


@cache
def example_root() -> tuple[str, str]:
    """The certificate and the key of the root."""
    return own_root(strict=True)


def host_certificate(
    *names: str,
    days: tuple[float, float] = (-1, 90),
    key: ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey | None = None,
    now_s: float | None = None,
) -> tuple[str, str]:
    """A certificate for names or addresses that is valid in this range of days from now, and its key."""
    key = key or ec.generate_private_key(ec.SECP256R1())
    root, root_key = example_root()
    signer = load_pem_private_key(root_key.encode(), None)
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    start, end = (datetime.fromtimestamp((now_s or time.time()) + each * DAY_S, UTC) for each in days)
    issuer, subject = (
        x509.load_pem_x509_certificate(root.encode()).subject,
        x509.Name.from_rfc4514_string("CN=host"),
    )
    builder = x509.CertificateBuilder(
        issuer, subject, key.public_key(), x509.random_serial_number(), start, end
    )
    builder = builder.add_extension(
        x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), False
    )
    if names:
        listed = [
            x509.IPAddress(ip_address(each)) if each[-1].isdigit() else x509.DNSName(each) for each in names
        ]
        builder = builder.add_extension(x509.SubjectAlternativeName(listed), False)
    plain = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    return builder.sign(signer, hashes.SHA256()).public_bytes(Encoding.PEM).decode(), plain.decode()
