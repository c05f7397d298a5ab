"""The certificates of routes: the parts of a manager that wait. `manager.certificates` decides.

The server answers people. The issuing loop runs on the leader: it commits the plans, and makes the calls to the CA.
"""

# shell: serves requests, follows the store, commits plans, and calls the CA

import asyncio
import logging
import time
from collections.abc import Callable
from contextlib import suppress

from msgspec.structs import replace

from covey import limits
from covey.errors import Conflict, FailedPrecondition, ResourceExhausted
from covey.io.waiting import within
from covey.model.objects import Cluster, Revision, RouteAuthority, RouteCertificate, Service, StoredFile
from covey.model.route_certificates import AcmeRegistration, minute_text, problem_text
from covey.model.states import FileKind
from covey.model.updates.canaries import settings_revision_id
from covey.v1 import objects_pb2
from covey.v1 import route_certificates_pb2 as pb
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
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
from manager.certificates.calls import (
    AskForHint,
    CaAnswer,
    CaCall,
    CallFailed,
    DnsCall,
    OrderCompleted,
    OrderPlaced,
    RemoveRecord,
)
from manager.certificates.dns_records import record_texts
from manager.certificates.dns_zones import dns_secret_id, set_dns_secret, zones_in
from manager.certificates.io.ca_calls import call_ca, check_zones, make_call
from manager.certificates.io.keys import KEYS
from manager.certificates.orders import Orders, begin_orders, record
from manager.certificates.planner import CertificatePlanner
from manager.certificates.status import statuses
from manager.control.files.changes import check_unused
from manager.control.services.details import author_of
from manager.store.draft import Draft
from manager.store.lookup import find_file, name_of_any
from manager.store.store import Store
from manager.store.transaction import Change
from manager.store.view import View
from manager.store.watch_queue import Lagged

log = logging.getLogger(__name__)

PLAN_REST_FACTOR = 10  # of the processor time that a plan took: so thousands of hosts leave time for the rest
COMMIT_RETRY_S = 2.0

_RELEVANT = (Cluster, StoredFile, RouteAuthority, RouteCertificate)


def affects_certificates(view: View, change: Change) -> bool:
    """Tell whether a change needs a plan. A revision that `view` no longer has was deleted by a change of its own."""
    for item in (change.before, change.after):
        revision = view.get(Revision, settings_revision_id(item)) if isinstance(item, Service) else item
        if isinstance(revision, Revision) and revision.spec.endpoint.routes:
            return True
    return change.kind in _RELEVANT


class IssuingLoop:
    """Keeps the certificates of routes. `are_nodes_ready` tells whether all would answer the CA for a new route."""

    def __init__(self, store: Store, are_nodes_ready: Callable[[], bool]) -> None:
        self._store = store
        self._are_nodes_ready = are_nodes_ready
        self._planner = CertificatePlanner(KEYS)
        self._orders = Orders()
        self._due = asyncio.Event()
        self._plan_s = 0.0

    async def run(self) -> None:
        """Run until cancelled, or until this manager no longer leads."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._follow_store(), name="changes of routes")
            while True:
                self._due.clear()
                await self._commit(self._plan)
                now_ns = time.time_ns()
                for call in self._orders.take_calls(self._store, now_ns):
                    group.create_task(self._make(call), name=f"certificate of {call.host}")
                pause_s = (self._orders.wake_at_ns(self._store, now_ns) - now_ns) / 1e9
                await asyncio.sleep(self._plan_s * PLAN_REST_FACTOR)
                await within(pause_s - (time.time_ns() - now_ns) / 1e9, self._due.wait())

    def _plan(self, draft: Draft) -> None:
        """Plan as much as one commit takes. If there is more, that commit starts the next plan."""
        begun_s, now_ns, known = time.thread_time(), time.time_ns(), self._planner.own.unreadable
        if self._planner.plan(draft, now_ns):  # or else a host may not know yet that a wildcard covers it
            begin_orders(draft, KEYS, self._are_nodes_ready, now_ns)
        self._plan_s = time.thread_time() - begun_s
        for name, reason in self._planner.own.unreadable.items() - known.items():
            log.warning("secret %s cannot be used for routes: it %s", name, reason)

    async def _follow_store(self) -> None:
        while True:
            watch = self._store.watch()
            self._due.set()
            try:
                with suppress(Lagged):  # each plan reads everything
                    while commits := await watch.batch():
                        if any(
                            affects_certificates(self._store, each)
                            for commit in commits
                            for each in commit.changes
                        ):
                            self._due.set()
                    return
            finally:
                watch.close()

    async def _make(self, call: CaCall | DnsCall) -> None:
        answer = await make_call(call)
        self._log(call, answer)
        await self._commit(lambda draft: record(draft, call, answer, time.time_ns()))
        self._orders.finished(call, answer, time.time_ns())
        self._due.set()

    def _log(self, call: CaCall | DnsCall, answer: CaAnswer) -> None:
        if isinstance(answer, OrderPlaced):
            log.info("ordered a certificate for %s", call.host)
        elif isinstance(answer, OrderCompleted):
            log.info("got a certificate for %s, until %s", call.host, minute_text(answer.keyed.expires_at_ns))
        elif isinstance(answer, CallFailed) and isinstance(call, RemoveRecord):
            left, why = call.record, problems.one_line(answer.detail)
            is_last = left.failures + 1 >= limits.acme_dns_removals_max
            state = "could not be removed; remove it manually" if is_last else "is not removed yet"
            log.warning("the record %s TXT %s %s: %s", left.name, left.value, state, why)
        elif isinstance(answer, CallFailed):
            what = "hint on renewal" if isinstance(call, AskForHint) else "certificate"
            log.warning(
                "no %s for %s: %s", what, call.host, problem_text(problems.of_failure(self._store, answer))
            )

    async def _commit(self, change: Callable[[Draft], None]) -> None:
        """Commit, however long the disk is full: to drop an answer of the CA would mean to ask again."""
        while True:
            try:
                return await self._store.update(change)
            except (Conflict, ResourceExhausted) as error:
                log.warning("cannot store the certificates of routes now: %s", error)
                await asyncio.sleep(COMMIT_RETRY_S)


class CertificateServer:
    """Answers people. `node_id` is this manager's."""

    def __init__(self, store: Store, node_id: str) -> None:
        self._store = store
        self._node_id = node_id

    def bindings(self) -> list[BoundMethod]:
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
        authority = await self._store.update(lambda draft: ensure_authority(draft, KEYS, time.time_ns()))
        return pb.CreateRouteRootResponse(certificate_pem=authority.root.certificate_pem)

    async def _get_acme(self, request: pb.GetAcmeRequest, caller: Caller) -> pb.GetAcmeResponse:
        secret_id = dns_secret_id(self._store)
        dns = pb.DnsChallenges(
            secret=name_of_any(self._store, secret_id),
            zones=[zone.name for zone in zones_in(self._store, secret_id)],
            records=record_texts(self._store),
        )
        if (account := find_account(self._store)) is None:
            return pb.GetAcmeResponse(dns=dns)
        settings = to_message(account.settings, objects_pb2.AcmeSettings)
        return pb.GetAcmeResponse(settings=settings, account_url=account.url, dns=dns)

    async def _enable_acme(self, request: pb.EnableAcmeRequest, caller: Caller) -> pb.EnableAcmeResponse:
        wanted, present = (
            checked_registration(from_message(request, AcmeRegistration)),
            find_account(self._store),
        )
        is_same = present is not None and present.settings.directory_url == wanted.directory_url
        key_pem = present.key_pem if present is not None and is_same else KEYS.new_key()
        secret = _dns_secret(self._store, wanted)
        if secret and (fault := await check_zones(zones_in(self._store, secret.id))):
            raise self._unchanged(fault)
        registered = await call_ca(lambda client: client.register(wanted, key_pem))
        if isinstance(registered, CallFailed):
            raise self._unchanged(registered)
        author = author_of(self._store, caller, self._node_id)
        settings = replace(registered.settings, agreed_by=author, agreed_at_ns=time.time_ns())
        account = replace(registered, settings=settings)

        def enable(draft: Draft) -> None:
            if wanted.dns_secret is not None:
                set_dns_secret(draft, _dns_secret(draft, wanted))
            set_account(draft, account, KEYS, time.time_ns())

        await self._store.update(enable)
        return pb.EnableAcmeResponse(settings=to_message(settings, objects_pb2.AcmeSettings))

    def _unchanged(self, failure: CallFailed) -> FailedPrecondition:
        problem = problems.of_registration(self._store, failure)
        return FailedPrecondition(f"nothing was changed, because {problem_text(problem)}")

    async def _disable_acme(self, request: pb.DisableAcmeRequest, caller: Caller) -> pb.DisableAcmeResponse:
        if find_account(self._store) is not None:
            await self._store.update(lambda draft: set_account(draft, None, KEYS, time.time_ns()))
        return pb.DisableAcmeResponse()

    async def _renew(
        self, request: pb.RenewRouteCertificateRequest, caller: Caller
    ) -> pb.RenewRouteCertificateResponse:
        await self._store.update(lambda draft: renew_now(draft, request.host))
        return pb.RenewRouteCertificateResponse()


def _dns_secret(view: View, wanted: AcmeRegistration) -> StoredFile | None:
    if not wanted.dns_secret:
        return None
    secret = find_file(view, FileKind.SECRET, wanted.dns_secret, in_spec=True)
    check_unused(view, secret, "the credentials for DNS", "--dns")
    return secret
