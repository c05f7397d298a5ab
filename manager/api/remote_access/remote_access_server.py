"""Serves requests for certificates: of people on other machines, and of this host's port for Docker's clients."""

# shell: serves requests for certificates

import time

from covey import limits
from covey.errors import Bug
from covey.identity import RootAuthority
from covey.identity.remote_certificates import find_operator, read_operator, sign_operator, sign_server
from covey.model.objects import ClientCertificate, Cluster
from covey.model.states import ClientRole
from covey.v1 import control_pb2 as pb
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.ca.rotation import require_lasting_root
from manager.control.services.details import author_of
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store

from .client_certificates import (
    add_certificate,
    check_request,
    check_server_names,
    check_stack,
    revoke_certificate,
)

_DAY_NS = 24 * 3_600 * 1_000_000_000


class RemoteAccessServer:
    """Serves the methods of `covey.v1.Control` that are about certificates. `node_id` is this manager's."""

    def __init__(self, store: Store, node_id: str) -> None:
        self._store = store
        self._node_id = node_id

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [
            bind(ControlService.issue_client_certificate, self._issue_client),
            bind(ControlService.issue_viewer_certificate, self._issue_viewer),
            bind(ControlService.issue_pipeline_certificate, self._issue_pipeline),
            bind(ControlService.revoke_client_certificate, self._revoke_client),
            bind(ControlService.issue_server_certificate, self._issue_server),
        ]

    def find_operator(self, serial: str) -> ClientCertificate:
        """Return a person's certificate. Raises `Unauthenticated` if it was revoked or has expired."""
        return find_operator(get_cluster(self._store), serial, time.time_ns())

    async def _issue_client(
        self, request: pb.IssueClientCertificateRequest, caller: Caller
    ) -> pb.IssueClientCertificateResponse:
        return await self._issue(request, caller, ClientRole.OPERATOR)

    async def _issue_viewer(
        self, request: pb.IssueViewerCertificateRequest, caller: Caller
    ) -> pb.IssueViewerCertificateResponse:
        issued = await self._issue(request.certificate, caller, ClientRole.VIEWER)
        return pb.IssueViewerCertificateResponse(certificate=issued)

    async def _issue_pipeline(
        self, request: pb.IssuePipelineCertificateRequest, caller: Caller
    ) -> pb.IssuePipelineCertificateResponse:
        check_stack(self._store, request.stack)
        issued = await self._issue(request.certificate, caller, ClientRole.VIEWER, request.stack)
        return pb.IssuePipelineCertificateResponse(certificate=issued)

    async def _issue(
        self, request: pb.IssueClientCertificateRequest, caller: Caller, role: ClientRole, stack: str = ""
    ) -> pb.IssueClientCertificateResponse:
        days = limits.pipeline_certificate_days if stack else limits.client_certificate_days
        lifetime_ns = request.lifetime_ns or days * _DAY_NS
        check_request(request.name, lifetime_ns)
        cluster, now_ns = get_cluster(self._store), time.time_ns()
        signed = sign_operator(
            _root(cluster),
            request.signing_request_pem.encode(),
            request.name,
            cluster.id,
            now_ns,
            lifetime_ns,
            role,
            is_pipeline=bool(stack),
        )
        content = read_operator(signed)
        if content is None:
            raise Bug("the signed client certificate is not valid")
        author = author_of(self._store, caller, self._node_id)
        made = ClientCertificate(
            request.name, content.serial, now_ns, content.not_after_ns, author, role, stack
        )

        def add(draft: Draft) -> None:
            require_lasting_root(draft, cluster.root_ca)
            add_certificate(draft, made, now_ns)

        await self._store.update(add)
        return pb.IssueClientCertificateResponse(
            certificate_pem=signed.decode(), root_certificate_pem=cluster.root_ca.certificate_pem
        )

    async def _revoke_client(
        self, request: pb.RevokeClientCertificateRequest, caller: Caller
    ) -> pb.RevokeClientCertificateResponse:
        await self._store.update(lambda draft: revoke_certificate(draft, request.name, time.time_ns()))
        return pb.RevokeClientCertificateResponse()

    async def _issue_server(
        self, request: pb.IssueServerCertificateRequest, caller: Caller
    ) -> pb.IssueServerCertificateResponse:
        check_server_names(request.names)
        cluster = get_cluster(self._store)
        lifetime_ns = limits.server_certificate_days * _DAY_NS
        signing_request, names = request.signing_request_pem.encode(), list(request.names)
        signed = sign_server(_root(cluster), signing_request, names, cluster.id, time.time_ns(), lifetime_ns)
        return pb.IssueServerCertificateResponse(
            certificate_pem=signed.decode(), root_certificate_pem=cluster.root_ca.certificate_pem
        )


def _root(cluster: Cluster) -> RootAuthority:
    return RootAuthority(cluster.root_ca.certificate_pem.encode(), cluster.root_ca.key_pem.encode())
