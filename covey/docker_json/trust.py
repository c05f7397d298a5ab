"""The certificate authority of the cluster in Docker's JSON. `docker node ls` compares it with that of each node."""

from functools import lru_cache

from msgspec.structs import replace

from covey.model.cluster.root_rotation import RotationPhase, is_awaited, phase_of, target_root, trusted_roots
from covey.model.objects import Cluster, Node

from .common import DockerPart


class DockerTlsInfo(DockerPart, frozen=True):
    """The certificate authority that a node trusts. The last two are sent as base64."""

    TrustRoot: str = ""
    CertIssuerSubject: bytes = b""
    CertIssuerPublicKey: bytes = b""


def cluster_tls_info(cluster: Cluster) -> DockerTlsInfo:
    """Translate the root of a cluster. As in Docker, the issuer is the root that a rotation leads to."""
    return replace(tls_info(target_root(cluster).certificate_pem), TrustRoot=cluster.root_ca.certificate_pem)


def node_tls_info(cluster: Cluster, node: Node) -> DockerTlsInfo:
    """Translate the root of a node. Docker's clients count the nodes that have the cluster's issuer and trust root.

    While a node trusts several roots, its `TrustRoot` has them all; one that was dropped is not known any more.
    """
    phase, trusted = phase_of(cluster), trusted_roots(cluster)
    if phase is None:
        return tls_info(cluster.root_ca.certificate_pem)
    reported = node.description.trust.roots
    pems = {root.digest: root.certificate_pem for root in trusted}
    if phase is RotationPhase.DISTRUST:
        known = tls_info(cluster.root_ca.certificate_pem)
        return replace(known, TrustRoot="") if is_awaited(cluster, node) else known
    if not reported or reported[0] not in pems:  # it has reported nothing in this rotation
        return tls_info((*cluster.root_rotation.former_roots, cluster.root_ca)[0].certificate_pem)
    return replace(tls_info(pems[reported[0]]), TrustRoot="".join(pems.get(each, "") for each in reported))


@lru_cache(maxsize=8)
def tls_info(certificate_pem: str) -> DockerTlsInfo:
    """Translate the root certificate of the cluster. An empty one means that it is unknown."""
    if not certificate_pem:
        return DockerTlsInfo()
    # Here, because they take a tenth of a second to load, and most commands do not need them.
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    root = x509.load_pem_x509_certificate(certificate_pem.encode())
    key = root.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return DockerTlsInfo(certificate_pem, root.subject.public_bytes(), key)
