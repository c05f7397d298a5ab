"""Creates certificates for tests: a cluster's authority and nodes of every kind."""

import time
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPrivateKeyTypes
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from covey.identity import (
    Identity,
    NodeIdentity,
    create_request,
    create_root,
    new_key,
    node_id_of,
    sign_request,
)
from covey.model.states import NodeRole

HOUR_NS = 3_600 * 1_000_000_000


class Authority:
    """The certificate authority of a cluster."""

    def __init__(self, cluster_id: str = "c" * 25) -> None:
        self.cluster_id = cluster_id
        self.root = create_root(cluster_id, time.time_ns())

    def node(self, role: NodeRole = NodeRole.WORKER, *, from_now_ns: int = 0) -> NodeIdentity:
        """Create a node with a certificate that is valid from `from_now_ns` on, apart from the usual backdating."""
        key = new_key()
        request = create_request(key)
        identity = Identity(node_id_of(request), self.cluster_id, role)
        start_ns = time.time_ns() + from_now_ns
        certificate = sign_request(self.root, request, identity, start_ns, HOUR_NS)
        return NodeIdentity.of(key, certificate, self.root.certificate_pem)

    def expired(self, role: NodeRole = NodeRole.WORKER) -> NodeIdentity:
        """Create a node whose certificate expired an hour ago."""
        return self.node(role, from_now_ns=-2 * HOUR_NS)


def own_root(
    *extensions: x509.ExtensionType,
    key: CertificateIssuerPrivateKeyTypes | None = None,
    days: tuple[int, int] = (-1, 800),
    is_ca: bool = True,
    issuer: str = "Example Root",
    strict: bool = False,
) -> tuple[str, str]:
    """Create a root as people bring it, valid in this range of days from now; returns certificate and key as PEM.

    A `strict` one has the extensions that Python's clients demand from 3.13 on.
    """
    key = key or ec.generate_private_key(ec.SECP384R1())
    start, end = (datetime.now(UTC) + timedelta(days=each) for each in days)
    builder = x509.CertificateBuilder(
        x509.Name.from_rfc4514_string(f"CN={issuer}"),
        x509.Name.from_rfc4514_string("CN=Example Root"),
        key.public_key(),
        x509.random_serial_number(),
        start,
        end,
    )
    if strict:
        builder = builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False)
        extensions += (x509.KeyUsage(False, False, False, False, False, True, True, False, False),)
    for extension in (x509.BasicConstraints(is_ca, None), *extensions):
        builder = builder.add_extension(extension, critical=True)
    certificate = builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM)
    plain = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    return certificate.decode(), plain.decode()
