"""Turns the keeping of address records on and off. Turning it on first checks all that can be checked."""

# shell: serves requests, and calls nodes, name servers and providers

import asyncio
import time
from collections.abc import AsyncIterator, Mapping, Sequence

from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.io.clock import now_ms
from covey.model.cluster.pause import RESUME_COMMAND
from covey.model.objects import AddressRecords, Node, PublishedName, StoredFile
from covey.model.states import FileKind
from covey.v1 import address_records_pb2 as pb
from covey.v1 import objects_pb2
from covey.validation.routes import check_host
from covey.wire.codec import to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import DnsRecordsService as Calls
from covey.wording.address_records import error_text
from manager.certificates.dns_zones import DnsZone, writable_zone, zones_in
from manager.control.files.changes import check_unused
from manager.store.draft import Draft
from manager.store.lookup import find_file, get_cluster
from manager.store.store import Store
from manager.store.view import View

from .planner import AddressPlanner
from .record_loop import NodeCaller, RecordCalls, RecordLoop, confirm_lead, drive
from .rounds import (
    CallProvider,
    ConfirmLead,
    RecordCall,
    RecordsFault,
    RecordSteps,
    Served,
    ask_servers,
    call_provider,
    checked_list,
    with_answer,
)

CHECKS_TIMEOUT_S = 300


class RecordServer:
    """Answers people, and runs the loop while this manager leads."""

    def __init__(self, store: Store, call_node: NodeCaller) -> None:
        self._store = store
        self._calls = RecordCalls(store, call_node)
        self._loop = RecordLoop(store, self._calls)

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [bind(Calls.enable_dns_records, self._enable), bind(Calls.disable_dns_records, self._disable)]

    async def run(self) -> None:
        """Keep the records until cancelled."""
        self._loop = RecordLoop(self._store, self._calls)
        await self._loop.run()

    async def _enable(
        self, request: pb.EnableDnsRecordsRequest, caller: Caller
    ) -> AsyncIterator[pb.EnableDnsRecordsResponse]:
        if get_cluster(self._store).is_paused and not request.plan:
            raise FailedPrecondition(
                f"the cluster was restored, and changes nothing in DNS; if it is no test, run `{RESUME_COMMAND}`"
            )
        _, zones = _zones(self._store, request)
        try:
            async with asyncio.timeout(CHECKS_TIMEOUT_S):
                answers = {
                    name: await self._check(name, zone, writes=not request.plan)
                    for name, zone in zones.items()
                }
        except TimeoutError:
            raise FailedPrecondition(
                f"nothing was changed, because DNS has not answered within {CHECKS_TIMEOUT_S} s; try again"
            ) from None
        planner = AddressPlanner()

        def plan(view: View) -> AddressRecords:
            secret, present = _zones(view, request)
            if present != zones:
                raise FailedPrecondition(f"secret {secret.spec.name} has changed meanwhile; try again")
            records = _with_names(get_cluster(view).address_records or AddressRecords(), secret.id, answers)
            return planner.plan(records, list(view.all(Node)), now_ms(), time.time_ns())

        def enable(draft: Draft) -> AddressRecords:
            records = plan(draft)
            draft.touch(_zones(draft, request)[0])  # a concurrent change, use or removal of it conflicts
            draft.put(replace(get_cluster(draft), address_records=records))
            return records

        probes = planner.take_probes(plan(self._store), list(self._store.all(Node)))
        for probe, error in zip(probes, await asyncio.gather(*map(self._calls.probe, probes)), strict=True):
            planner.probed(probe, error)
        if request.plan:
            records = plan(self._store)
        else:
            records = await self._store.update(enable)
            self._loop.restart()
        ttls_s = {name: zone.address_ttl_s for name, zone in zones.items()}
        yield pb.EnableDnsRecordsResponse(
            records=to_message(records, objects_pb2.AddressRecords), ttls_s=ttls_s
        )

    async def _check(self, name: str, zone: DnsZone, *, writes: bool) -> Served:
        """Return what the name servers give, but not from a wildcard: the name's first record ends that.

        Keys may be limited to some names, so each one is tested.
        """
        kept = get_cluster(self._store).address_records or AddressRecords()
        is_changing = any(each.name == name and not each.is_settled for each in kept.names)
        lagging = {each.address for each in kept.addresses} if is_changing else None

        def steps() -> RecordSteps[Served]:
            served = yield from ask_servers(name)
            found = yield from checked_list(name, zone, served, lagging)
            if writes:
                yield ConfirmLead()
                yield from call_provider(CallProvider(name, "test"))
            return served if found else Served(ttl_s=served.ttl_s)

        async def make(call: RecordCall) -> object:
            return await (
                confirm_lead(self._store) if isinstance(call, ConfirmLead) else self._calls.call(zone, call)
            )

        try:
            async with self._calls.zone_locks[zone.name]:
                return await drive(steps(), make)
        except RecordsFault as fault:
            text = error_text(PublishedName(name, error=fault.cause, detail=fault.detail))
            raise FailedPrecondition(f"nothing was changed, because of {text}") from None

    async def _disable(
        self, request: pb.DisableDnsRecordsRequest, caller: Caller
    ) -> pb.DisableDnsRecordsResponse:
        await self._store.update(lambda draft: draft.put(replace(get_cluster(draft), address_records=None)))
        self._loop.restart()
        return pb.DisableDnsRecordsResponse()


def _zones(view: View, request: pb.EnableDnsRecordsRequest) -> tuple[StoredFile, dict[str, DnsZone]]:
    """Return the secret, and the zone of each name."""
    names: Sequence[str] = sorted(set(request.names))
    if not 0 < len(names) <= limits.dns_names_max:
        raise InvalidArgument(
            f"{len(names)} names were given; give 1 to {limits.dns_names_max}, and make the others CNAMEs of these"
        )
    for name in names:
        check_host(name)
    secret = find_file(view, FileKind.SECRET, request.secret, in_spec=True)
    check_unused(view, secret, "the credentials for DNS", "--zones")
    zones = zones_in(view, secret.id)
    return secret, {name: writable_zone(zones, name, secret.spec.name) for name in names}


def _with_names(records: AddressRecords, secret_id: str, answers: Mapping[str, Served]) -> AddressRecords:
    """Of the names that were kept before, only the TTL counts: resolvers may still have it."""
    old = {
        each.name: replace(each, is_settled=False, error="", detail="", failing_since_ns=0)
        for each in records.names
    }
    now_ns = time.time_ns()
    names = (
        with_answer(old.get(name, PublishedName(name)), served, now_ns) for name, served in answers.items()
    )
    return replace(records, secret_id=secret_id, names=tuple(names))
