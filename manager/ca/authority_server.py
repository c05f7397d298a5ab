"""Serves the certificate authority's RPCs, on the bootstrap port and on the control port."""

# shell: serves the certificate authority's RPCs

import logging
import time
from collections.abc import Callable, Sequence
from typing import Protocol, TypeVar

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.identity import Identity, RootAuthority, node_id_of, read_certificate, sign_request
from covey.io.logs import RepeatFilter
from covey.model.cluster.root_rotation import certificates_pem, other_roots
from covey.model.networks.encryption import protection_of
from covey.model.objects import Cluster, Node
from covey.model.states import Availability
from covey.v1 import bootstrap_pb2, ca_pb2, types_pb2
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import TOO_MANY_JOINS, BootstrapService, NodeCaService, StoreKeepingService
from covey.wire.status import RateLimited
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import View

from .admission import (
    admit,
    cancel_admission,
    check_clock,
    next_identity,
    readmit,
    record_expiry,
    role_of_token,
)
from .rate_limit import RateLimit

BOOTSTRAP_HOSTS_REMEMBERED = 4096

log = logging.getLogger(__name__)
R = TypeVar("R")


class AuthorityStore(View, Protocol):
    """What the authority needs of the store."""

    async def update(self, change: Callable[[Draft], R]) -> R:
        """Commit a change. It is tried again after a conflict."""
        ...

    async def barrier(self) -> object:
        """Wait until the store has every change that was acknowledged."""
        ...


class AuthorityServer:
    """Signs certificates with the root key in `store`.

    `managers` returns the control addresses that a joining host is told. `store_access` gives what a new manager needs to
    reach the state if that is in etcd. `clock_s` is the clock of the rate limit. With `join_refusal`, no host may join.
    """

    def __init__(
        self,
        store: AuthorityStore,
        managers: Callable[[], Sequence[str]],
        store_access: Callable[[], bytes] = bytes,
        clock_s: Callable[[], float] = time.monotonic,
        join_refusal: str = "",
    ) -> None:
        self._join_refusal = join_refusal
        self._store = store
        self._managers = managers
        self._store_access = store_access
        self._clock_s = clock_s
        self._refusals = RepeatFilter()
        self._limit = RateLimit(
            host_burst=limits.bootstrap_host_burst,
            host_per_s=limits.bootstrap_host_requests_per_s,
            total_burst=limits.bootstrap_burst,
            total_per_s=limits.bootstrap_requests_per_s,
            hosts_max=BOOTSTRAP_HOSTS_REMEMBERED,
        )

    def bootstrap_bindings(self) -> list[BoundMethod]:
        """List the methods for the bootstrap port."""
        return [
            bind(BootstrapService.get_root_certificate, self.get_root_certificate),
            bind(BootstrapService.issue_node_certificate, self.issue_node_certificate),
            bind(BootstrapService.cancel_join, self.cancel_join),
            bind(BootstrapService.reissue_node_certificate, self.reissue_node_certificate),
        ]

    def control_bindings(self) -> list[BoundMethod]:
        """List the methods for the control port."""
        return [
            bind(NodeCaService.renew_certificate, self.renew_certificate),
            bind(StoreKeepingService.get_store_access, self.get_store_access),
        ]

    async def get_root_certificate(
        self, request: bootstrap_pb2.GetRootCertificateRequest, caller: Caller
    ) -> bootstrap_pb2.GetRootCertificateResponse:
        """Send the root certificate to anybody. Hosts with a token can check whether it is the right one."""
        self.limit_rate(caller)
        root = get_cluster(self._store).root_ca.certificate_pem
        return bootstrap_pb2.GetRootCertificateResponse(certificate_pem=root)

    async def issue_node_certificate(
        self, request: bootstrap_pb2.IssueNodeCertificateRequest, caller: Caller
    ) -> bootstrap_pb2.IssueNodeCertificateResponse:
        """Sign the request of a host with a valid token, and make it a node."""
        self.limit_rate(caller)
        try:
            node_id = node_id_of(request.signing_request_pem.encode())
            availability = _availability(request.availability)
            if self._join_refusal:
                role_of_token(get_cluster(self._store), request.token)  # the reason is not for anybody
                raise FailedPrecondition(self._join_refusal)
            check_clock(get_cluster(self._store), request.now_ns, time.time_ns())
            cluster, identity, certificate = await self._store.update(
                lambda draft: _admit_and_sign(draft, request, node_id, availability)
            )
        except CoveyError as error:
            log.warning("%s was refused a certificate: %s", caller.host, error)
            raise
        # For a host that asks again. For a new one there is nothing left to write.
        await self._record(certificate)
        log.info("node %s (%s, %s) joined", identity.node_id, request.hostname, caller.host)
        return bootstrap_pb2.IssueNodeCertificateResponse(
            certificate_pem=certificate,
            node_id=identity.node_id,
            cluster_id=identity.cluster_id,
            role=types_pb2.NodeRole.Name(identity.role),
            managers=self._managers(),
            vxlan_port=cluster.spec.vxlan_port,
            protection=protection_of(cluster.spec),
            other_roots_pem=certificates_pem(other_roots(cluster)),
        )

    async def cancel_join(
        self, request: bootstrap_pb2.CancelJoinRequest, caller: Caller
    ) -> bootstrap_pb2.CancelJoinResponse:
        """Remove the node of a host that could not finish its join."""
        self.limit_rate(caller)
        node_id = node_id_of(request.signing_request_pem.encode())
        if await self._store.update(lambda draft: cancel_admission(draft, request.token, node_id)):
            log.info("node %s (%s) was removed, since its join has failed", node_id, caller.host)
        return bootstrap_pb2.CancelJoinResponse()

    async def reissue_node_certificate(
        self, request: bootstrap_pb2.ReissueNodeCertificateRequest, caller: Caller
    ) -> bootstrap_pb2.ReissueNodeCertificateResponse:
        """Sign the next certificate of a node that has a valid token and its key, but no valid certificate."""
        self.limit_rate(caller)
        signing_request = request.signing_request_pem.encode()
        try:
            id_of_key = node_id_of(signing_request)
            cluster, identity = readmit(self._store, request.token, request.node_id, id_of_key)
            check_clock(cluster, request.now_ns, time.time_ns())
        except CoveyError as error:
            log.warning("%s was refused a certificate: %s", caller.host, error)
            raise
        certificate = _sign(cluster, signing_request, identity)
        await self._record(certificate)
        log.info("node %s (%s) got a new certificate with a join token", identity.node_id, caller.host)
        return bootstrap_pb2.ReissueNodeCertificateResponse(
            certificate_pem=certificate,
            managers=self._managers(),
            other_roots_pem=certificates_pem(other_roots(cluster)),
        )

    async def renew_certificate(
        self, request: ca_pb2.RenewCertificateRequest, caller: Caller
    ) -> ca_pb2.RenewCertificateResponse:
        """Sign a node's next certificate. It is for the calling node, whatever the request says."""
        signing_request = request.signing_request_pem.encode()
        # A deposed leader would hand out the roots of an earlier step of a rotation.
        await self._store.barrier()
        cluster, identity = next_identity(self._store, caller.node_id)
        certificate = _sign(cluster, signing_request, identity)
        await self._record(certificate)
        log.info("the certificate of node %s was renewed", identity.node_id)
        return ca_pb2.RenewCertificateResponse(
            certificate_pem=certificate,
            root_certificate_pem=cluster.root_ca.certificate_pem,
            other_roots_pem=certificates_pem(other_roots(cluster)),
        )

    async def get_store_access(
        self, request: ca_pb2.GetStoreAccessRequest, caller: Caller
    ) -> ca_pb2.GetStoreAccessResponse:
        """Send a manager what it needs to reach the state in etcd, and to encrypt its files."""
        if access := self._store_access():
            log.info("node %s gets the credentials for etcd", caller.node_id)
        unlock_key = get_cluster(self._store).unlock_keys.current
        return ca_pb2.GetStoreAccessResponse(access=access, unlock_key=unlock_key)

    async def _record(self, certificate: str) -> None:
        """Store when a certificate expires. The node gets it even if that fails, as on a full disk."""
        signed = read_certificate(certificate.encode())
        try:
            await self._store.update(lambda draft: record_expiry(draft, signed))
        except CoveyError as error:
            log.warning(
                "cannot store when the certificate of node %s expires: %s", signed.identity.node_id, error
            )

    def limit_rate(self, caller: Caller) -> None:
        """Raise `RateLimited` if the caller asks too often."""
        if not self._limit.admits(caller.host, int(self._clock_s() * 1000)):
            if self._refusals.is_new(TOO_MANY_JOINS):
                log.warning("%s; joins are being delayed, including that of %s", TOO_MANY_JOINS, caller.host)
            raise RateLimited(f"{TOO_MANY_JOINS}; wait a few seconds and try again")


def _availability(number: int) -> Availability:
    try:
        return Availability(number)
    except ValueError:
        raise InvalidArgument(f"availability {number} is unknown; use active, pause or drain") from None


def _admit_and_sign(
    draft: Draft, request: bootstrap_pb2.IssueNodeCertificateRequest, node_id: str, availability: Availability
) -> tuple[Cluster, Identity, str]:
    """Write a new node together with the times of its certificate, so that a join is one commit."""
    is_new = draft.get(Node, node_id) is None
    level = request.feature_level or 1
    cluster, identity = admit(draft, request.token, node_id, request.hostname, availability, level)
    certificate = _sign(cluster, request.signing_request_pem.encode(), identity)
    if is_new:
        record_expiry(draft, read_certificate(certificate.encode()))
    return cluster, identity, certificate


def _sign(cluster: Cluster, signing_request: bytes, identity: Identity) -> str:
    root = RootAuthority(cluster.root_ca.certificate_pem.encode(), cluster.root_ca.key_pem.encode())
    lifetime_ns = cluster.spec.node_certificate_ns
    return sign_request(root, signing_request, identity, time.time_ns(), lifetime_ns).decode()
