"""Serves `covey.v1.RouteCertificates`."""

# shell: serves requests, and registers at the CA

import logging
import time

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.feature_level import ROUTE_CERTIFICATES
from covey.model.route_certificates import AcmeRegistration
from covey.v1 import objects_pb2
from covey.v1 import route_certificates_pb2 as pb
from covey.wire.codec import from_message, to_message
from covey.wire.method import Binding, Caller, bind
from covey.wire.services import RouteCertificatesService as Calls
from manager.certificates import problems
from manager.certificates.authority import (
    checked_registration,
    ensure_authority,
    find_account,
    find_authority,
    renew_now,
    set_account,
)
from manager.certificates.calls import CallFailed
from manager.certificates.io.ca_calls import call_ca
from manager.certificates.io.keys import KEYS
from manager.certificates.status import problem_text, statuses
from manager.control.services.details import author_of
from manager.control.services.spec_checker import RequireFeature
from manager.store.store import Store

log = logging.getLogger(__name__)


class CertificateServer:
    """Answers people. `node_id` is this manager's."""

    def __init__(self, store: Store, require_feature: RequireFeature, node_id: str) -> None:
        self._store = store
        self._require_feature = require_feature
        self._node_id = node_id

    def bindings(self) -> list[Binding]:
        """List the methods this serves."""
        return [
            bind(Calls.list_route_certificates, self._list),
            bind(Calls.get_route_root, self._get_root),
            bind(Calls.create_route_root, self._create_root),
            bind(Calls.get_acme, self._get_acme),
            bind(Calls.enable_acme, self._enable_acme),
            bind(Calls.disable_acme, self._disable_acme),
            bind(Calls.renew_route_certificate, self._renew),
        ]

    async def _list(
        self, request: pb.ListRouteCertificatesRequest, caller: Caller
    ) -> pb.ListRouteCertificatesResponse:
        found = [to_message(each, pb.CertificateStatus) for each in statuses(self._store, time.time_ns())]
        return pb.ListRouteCertificatesResponse(statuses=found)

    async def _get_root(self, request: pb.GetRouteRootRequest, caller: Caller) -> pb.GetRouteRootResponse:
        authority = find_authority(self._store)
        return pb.GetRouteRootResponse(certificate_pem=authority.root.certificate_pem if authority else "")

    async def _create_root(
        self, request: pb.CreateRouteRootRequest, caller: Caller
    ) -> pb.CreateRouteRootResponse:
        self._require_feature(*ROUTE_CERTIFICATES)
        authority = await self._store.update(lambda draft: ensure_authority(draft, KEYS, time.time_ns()))
        return pb.CreateRouteRootResponse(certificate_pem=authority.root.certificate_pem)

    async def _get_acme(self, request: pb.GetAcmeRequest, caller: Caller) -> pb.GetAcmeResponse:
        if (account := find_account(self._store)) is None:
            return pb.GetAcmeResponse()
        settings = to_message(account.settings, objects_pb2.AcmeSettings)
        return pb.GetAcmeResponse(settings=settings, account_url=account.url)

    async def _enable_acme(self, request: pb.EnableAcmeRequest, caller: Caller) -> pb.EnableAcmeResponse:
        self._require_feature(*ROUTE_CERTIFICATES)
        wanted, present = (
            checked_registration(from_message(request, AcmeRegistration)),
            find_account(self._store),
        )
        is_same = present is not None and present.settings.directory_url == wanted.directory_url
        key_pem = present.key_pem if present is not None and is_same else KEYS.new_key()
        registered = await call_ca(lambda client: client.register(wanted, key_pem))
        if isinstance(registered, CallFailed):
            problem = problems.of_registration(self._store, registered)
            raise FailedPrecondition(f"nothing was changed, because {problem_text(problem)}")
        author = author_of(self._store, caller, self._node_id)
        settings = replace(registered.settings, agreed_by=author, agreed_at_ns=time.time_ns())
        account = replace(registered, settings=settings)
        await self._store.update(lambda draft: set_account(draft, account, KEYS, time.time_ns()))
        log.info("%s turned ACME on, and agreed to the terms %s", caller, settings.terms_url or "of the CA")
        return pb.EnableAcmeResponse(settings=to_message(settings, objects_pb2.AcmeSettings))

    async def _disable_acme(self, request: pb.DisableAcmeRequest, caller: Caller) -> pb.DisableAcmeResponse:
        if find_account(self._store) is not None:
            await self._store.update(lambda draft: set_account(draft, None, KEYS, time.time_ns()))
            log.info("%s turned ACME off", caller)
        return pb.DisableAcmeResponse()

    async def _renew(
        self, request: pb.RenewRouteCertificateRequest, caller: Caller
    ) -> pb.RenewRouteCertificateResponse:
        await self._store.update(lambda draft: renew_now(draft, request.host))
        log.info("%s asked for a new certificate for %s", caller, request.host)
        return pb.RenewRouteCertificateResponse()
