"""Makes the blocking calls to the ACME CA in threads, and those to DNS, each with a timeout."""

import asyncio
import sys
import threading
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Future
from importlib import import_module
from typing import Protocol, TypeVar, cast

from covey import limits
from covey.model.objects import AcmeAccount
from covey.model.route_certificates import AcmeRegistration
from manager.certificates import problems
from manager.certificates.calls import AdvanceOrder, CaAnswer, CaCall, CallFailed, DnsCall, RecordNeeded
from manager.certificates.dns_zones import DnsZone

ZONES_AT_ONCE = 8  # each may need a process of 40 MB

R = TypeVar("R")


class AcmeClient(Protocol):
    """The module `acme_client`."""

    def make_call(self, call: CaCall) -> CaAnswer:
        """Make a call about a certificate."""
        ...

    def register(self, wanted: AcmeRegistration, key_pem: str) -> AcmeAccount | CallFailed:
        """Register an account, or update it."""
        ...


class DnsCalls(Protocol):
    """The module `dns_calls`."""

    async def make_call(self, call: DnsCall) -> CaAnswer:
        """Make a call about a record."""
        ...

    async def locate(self, zones: Sequence[DnsZone], host: str, value: str) -> RecordNeeded | CallFailed:
        """Find where the record for a host belongs."""
        ...

    async def check_zone(self, zone: DnsZone) -> CallFailed | None:
        """Ask the servers of a zone, and log in at its provider."""
        ...


async def make_call(call: CaCall | DnsCall) -> CaAnswer:
    """Make any call that `orders` asks for."""
    if isinstance(call, DnsCall):
        return await _call_dns(lambda dns: dns.make_call(call))
    answer = await call_ca(lambda client: client.make_call(call))
    if isinstance(call, AdvanceOrder) and isinstance(answer, RecordNeeded):
        return await _call_dns(lambda dns: dns.locate(call.zones, call.host, answer.value))
    return answer


async def check_zones(zones: Sequence[DnsZone]) -> CallFailed | None:
    """Return the first fault that shows without a change of these zones."""
    places = asyncio.Semaphore(ZONES_AT_ONCE)

    async def check(zone: DnsZone) -> CallFailed | None:
        try:
            async with asyncio.timeout(limits.acme_call_timeout_s), places:
                return await _call_dns(lambda dns: dns.check_zone(zone))
        except TimeoutError:
            return CallFailed(
                problems.DNS_PROVIDER, f"zone {zone.name}: no answer within {limits.acme_call_timeout_s:g} s"
            )

    return next(filter(None, await asyncio.gather(*map(check, zones))), None)


async def _call_dns(work: Callable[[DnsCalls], Awaitable[R]]) -> R | CallFailed:
    try:
        module = await asyncio.to_thread(import_module, "manager.certificates.io.dns_calls")
    except ImportError as error:
        return CallFailed(problems.NO_PACKAGE, f"{error}: {sys.executable} -m pip install dns-lexicon")
    return await work(cast(DnsCalls, module))


async def call_ca(work: Callable[[AcmeClient], R]) -> R | CallFailed:
    """Run `work` in a daemon thread. After a timeout it is abandoned, and does not delay the manager's exit."""
    done = Future[R | CallFailed]()

    def in_thread() -> None:
        if done.set_running_or_notify_cancel():
            try:
                done.set_result(_with_client(work))
            except Exception as error:  # noqa: BLE001  the caller gets it
                done.set_exception(error)

    threading.Thread(target=in_thread, name="covey-acme", daemon=True).start()
    try:
        async with asyncio.timeout(limits.acme_call_timeout_s):
            return await asyncio.wrap_future(done)
    except TimeoutError:
        return CallFailed(problems.UNREACHABLE, f"no answer within {limits.acme_call_timeout_s:g} s")


def _with_client(work: Callable[[AcmeClient], R]) -> R | CallFailed:
    try:
        client = cast(AcmeClient, import_module("manager.certificates.io.acme_client"))
    except ImportError as error:
        return CallFailed(problems.NO_PACKAGE, f"{error}: {sys.executable} -m pip install acme")
    return work(client)
