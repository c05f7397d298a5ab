"""The certificates of pipelines, and the call by which they update a service."""

from collections.abc import Sequence

from covey.v1 import control_pb2 as pb
from covey.wire.services import ControlService

from .cluster import ClusterClient
from .host import Host
from .older_managers import require_known_options
from .retry import change_once


def is_pipeline(host: Host) -> bool:
    """Tell whether calls to a host are made with the certificate of a pipeline."""
    if host.remote is None or not host.remote.is_tcp:
        return False
    # Here, because commands on the host itself need no cryptography.
    from covey.identity.remote_certificates import read_operator

    from . import certificate_files

    certificate = read_operator(certificate_files.load().certificate_pem)
    return certificate is not None and certificate.is_pipeline


async def issue_pipeline_certificate(
    cluster: ClusterClient, name: str, signing_request_pem: bytes, lifetime_ns: int, stack: str
) -> tuple[bytes, bytes]:
    """Return a certificate that changes the images of a stack, and the root. A lifetime of 0 is the default."""
    wanted = pb.IssueClientCertificateRequest(
        name=name, signing_request_pem=signing_request_pem.decode(), lifetime_ns=lifetime_ns
    )
    request = pb.IssuePipelineCertificateRequest(certificate=wanted, stack=stack)
    await require_known_options(cluster.channel, request)
    answer = await change_once(
        lambda: cluster.channel.call(ControlService.issue_pipeline_certificate, request)
    )
    return answer.certificate.certificate_pem.encode(), answer.certificate.root_certificate_pem.encode()


async def update_image(cluster: ClusterClient, service_id: str, version: int, image: str) -> Sequence[str]:
    """Give a service an image that exists, and return warnings. Raises Conflict if it changed since `version`."""
    request = pb.UpdateServiceImageRequest(service_id=service_id, version=version, image=image)
    answer = await change_once(lambda: cluster.channel.call(ControlService.update_service_image, request))
    return list(answer.warnings)
