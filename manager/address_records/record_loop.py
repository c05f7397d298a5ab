"""The leader's work for address records: it stores the planner's states, and runs probes and rounds."""

# shell: commits plans, and calls nodes, name servers and providers

import asyncio
import logging
import sys
import time
from collections import defaultdict
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AsyncExitStack, aclosing
from importlib import import_module
from typing import Any, TypeVar

from msgspec.structs import replace

from covey import limits
from covey.errors import Conflict, CoveyError, FailedPrecondition, NotLeader, ResourceExhausted, Unavailable
from covey.io.call_errors import failure_text
from covey.io.clock import now_ms
from covey.io.waiting import aligned_s, within
from covey.model.objects import AddressRecords, Cluster, Node, PublishedName, StoredFile
from covey.model.routing.address_records import WantedAddresses, wanted_addresses
from covey.model.routing.routes import route_settings
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.route_traffic_pb2 import ProbeRouteHealth
from covey.wording.address_records import error_text, served_text, state_text
from manager.certificates.dns_zones import DnsZone, writable_zone, zones_in
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store
from manager.store.view import View

from .planner import AddressPlanner, AddressProbe
from .rounds import AskServers, CallProvider, ConfirmLead, NameKeeper, RecordCall, RecordSteps

log = logging.getLogger(__name__)

PLAN_PERIOD_S = 1.0
OFF_PERIOD_S = 30.0  # a command that was interrupted during its commit has not called `restart`
PROBE_CALL_S = limits.dns_probe_timeout_s + 7

T = TypeVar("T")
NodeCaller = Callable[[NodeCallRequest], AsyncGenerator[NodeCallResponse, None]]


class _RoundEnded(Exception):
    """No majority confirms the lead, or the name is no longer kept as it was."""


class RecordCalls:
    """Makes the calls of rounds and probes. A zone gets one call at a time: some providers rewrite all of it."""

    def __init__(self, store: Store, call_node: NodeCaller) -> None:
        self._store, self._call_node = store, call_node
        self.zone_locks = defaultdict[str, asyncio.Lock](asyncio.Lock)

    async def call(self, zone: DnsZone, call: AskServers | CallProvider) -> object:
        """Make a call to DNS."""
        try:
            module = await asyncio.to_thread(import_module, f"{__package__}.dns_calls")
        except ImportError as error:
            raise Unavailable(f"{error}: {sys.executable} -m pip install dns-lexicon") from None
        try:
            return await module.make_call(zone, call)
        except Exception as error:  # noqa: BLE001  whatever a server has said, only this call fails
            raise Unavailable(failure_text(f"a call about {call.name}", error)) from None

    async def probe(self, probe: AddressProbe) -> str:
        """Return why a probe fails, or nothing."""
        port = route_settings(self._store.all(Cluster)).http_port
        target = ProbeRouteHealth(address=probe.address, port=port)
        request = NodeCallRequest(node_id=probe.by_node_id, probe_route_health=target)
        try:
            async with asyncio.timeout(PROBE_CALL_S), aclosing(self._call_node(request)) as responses:
                _ = [each async for each in responses]
        except FailedPrecondition as error:
            return f"another node does not reach it ({str(error)[:100]})"
        except (CoveyError, TimeoutError):
            return "no other node could be asked to test it"
        return ""


async def drive(steps: RecordSteps[T], make: Callable[[RecordCall], Awaitable[Any]]) -> T:
    """Make the calls of a generator of `rounds`, and return its result."""
    try:
        call = next(steps)
        while True:
            try:
                answer = await make(call)
            except Unavailable as error:
                call = steps.throw(error)
            else:
                call = steps.send(answer)
    except StopIteration as end:
        result: T = end.value
        return result


class RecordLoop:
    """Runs for one term of a leader. Call `restart` when the feature is turned on or off."""

    def __init__(self, store: Store, calls: RecordCalls) -> None:
        self._store, self._calls = store, calls
        self._changed = asyncio.Event()
        self._planner = AddressPlanner()
        self._keepers = dict[str, NameKeeper]()
        self._rounds = dict[str, asyncio.Task[None]]()
        self._settings: tuple[StoredFile, list[str]] | None = None

    async def run(self) -> None:
        """Run until cancelled, or until this manager no longer leads."""
        async with asyncio.TaskGroup() as group:
            while True:
                self._changed.clear()
                self._follow_settings()
                if self._keepers:
                    await self._commit(self._plan)
                    self._begin_calls(group)
                is_on = get_cluster(self._store).address_records is not None
                await within(aligned_s(PLAN_PERIOD_S if is_on else OFF_PERIOD_S), self._changed.wait())

    def _read_settings(self) -> tuple[StoredFile, list[str]] | None:
        cluster = get_cluster(self._store)
        if (records := cluster.address_records) is None or cluster.is_paused:
            return None
        secret = self._store.get(StoredFile, records.secret_id)
        assert secret is not None, "a secret cannot be removed while it has the zones"
        return secret, [each.name for each in records.names]

    def _follow_settings(self) -> None:
        """Start again with other names or credentials. That ends the calls under way."""
        if (settings := self._read_settings()) == self._settings:
            return
        for each in self._rounds.values():
            each.cancel()
        is_new_login = bool(
            self._settings and settings and self._settings[0].versions != settings[0].versions
        )
        self._settings, self._keepers, self._rounds = settings, {}, {}
        if settings is None or (records := get_cluster(self._store).address_records) is None:
            self._planner = AddressPlanner()
            return
        zones = zones_in(self._store, records.secret_id)
        for name in records.names:
            zone = writable_zone(zones, name.name, settings[0].spec.name)
            self._keepers[name.name] = NameKeeper(name, zone, now_ms(), is_new_login=is_new_login)

    def restart(self) -> None:
        """Check all names now, as after a command."""
        self._follow_settings()
        for each in self._keepers.values():
            each.make_due()
        self._changed.set()

    def _plan(self, records: AddressRecords) -> AddressRecords:
        return self._planner.plan(records, list(self._store.all(Node)), now_ms(), time.time_ns())

    def _begin_calls(self, group: asyncio.TaskGroup) -> None:
        if (records := get_cluster(self._store).address_records) is None:
            return
        nodes = list(self._store.all(Node))
        for probe in self._planner.take_probes(records, nodes):
            group.create_task(self._probe(probe), name=f"probe of {probe.address}")
        wanted = wanted_addresses(records, nodes)
        for name, keeper in self._keepers.items():
            if (name not in self._rounds or self._rounds[name].done()) and keeper.is_due(wanted, now_ms()):
                self._rounds[name] = group.create_task(self._round(keeper), name=f"records of {name}")

    async def _probe(self, probe: AddressProbe) -> None:
        self._planner.probed(probe, await self._calls.probe(probe))

    def _wanted(self) -> WantedAddresses:
        records = get_cluster(self._store).address_records
        if records is None or self._read_settings() != self._settings:
            raise _RoundEnded
        return wanted_addresses(records, list(self._store.all(Node)))

    async def _round(self, keeper: NameKeeper) -> None:
        lock, turn, begun_ms = self._calls.zone_locks[keeper.zone.name], AsyncExitStack(), now_ms()
        has_turn = False

        async def make(call: RecordCall) -> object:
            """The lead is confirmed within the zone's turn, so that the change follows at once."""
            nonlocal has_turn
            if not has_turn and not isinstance(call, AskServers):
                await turn.enter_async_context(lock)
            has_turn = isinstance(call, ConfirmLead)
            if not isinstance(call, ConfirmLead):
                async with turn:
                    return await self._calls.call(keeper.zone, call)
            try:
                await confirm_lead(self._store)
            except Unavailable as error:
                raise _RoundEnded from error
            return self._wanted()

        try:
            async with turn:
                await drive(keeper.round(self._wanted(), begun_ms), make)
        except _RoundEnded:
            keeper.make_due()
            return
        if (old := _stored_name(self._store, keeper.name)) is None:
            return
        new = keeper.finish(old, now_ms(), time.time_ns())
        is_stored = await self._commit(
            lambda records: replace(
                records, names=tuple(new if each == old else each for each in records.names)
            )
        )
        if is_stored and keeper.served is not None:
            self._planner.name_asked(keeper.name, begun_ms)

    async def _commit(self, change: Callable[[AddressRecords], AddressRecords]) -> bool:
        def write(draft: Draft) -> tuple[AddressRecords, AddressRecords] | None:
            cluster = get_cluster(draft)
            if (before := cluster.address_records) is None or (after := change(before)) == before:
                return None
            draft.put(replace(cluster, address_records=after))
            return before, after

        try:
            if changed := await self._store.update(write):
                _log(*changed)
        except (Conflict, ResourceExhausted) as error:
            log.warning("cannot store the state of address records now: %s", error)
            return False
        return True


async def confirm_lead(store: Store) -> None:
    """Raise `Unavailable` unless a majority of the managers answers, and this one leads."""
    await store.barrier()
    if not store.leader_status.leads:
        raise NotLeader("this manager is no longer the leader; try again")


def _stored_name(view: View, name: str) -> PublishedName | None:
    records = get_cluster(view).address_records or AddressRecords()
    return next((each for each in records.names if each.name == name), None)


def _log(before: AddressRecords, after: AddressRecords) -> None:
    states = {each.address: each.state for each in before.addresses}
    for each in after.addresses:
        if states.get(each.address) != each.state:
            log.info("DNS: %s of %s is %s", each.address, each.node_name, state_text(each))
    for old, new in zip(before.names, after.names, strict=True):
        if (old.addresses, old.ttl_s) != (new.addresses, new.ttl_s):
            log.info("DNS: %s", served_text(after, new))
        if new.error not in ("", old.error):
            log.warning("DNS: %s", error_text(new))
