"""Compares the records of one name with the stored states of the addresses, and corrects them. Pure.

A round is a generator: it yields a call, and is sent the answer or thrown its `Unavailable`. It asks the name servers
first, and the provider only if they give something else than they should. So a late call of an earlier leader is
repaired like any other difference, and at rest the provider gets only the daily test.

The write test of `rfc2136` removes from the name an address that it does not have. That of other providers adds
192.0.2.1 and 192.0.2.2 to `covey-write-test.ZONE`, or to the wildcard below it, and removes them one by one; if it
fails, the next test removes them. For `desec`, `gandi` and `route53` it also writes the name's own records back,
which finds a key that is limited to other names. For the rest it does not cover the apex.

A TTL that is too long is lowered. At Cloudflare that drops the record's comment and tags. At untested providers it
is done by removing and adding one record at a time, so people must lower that of a single record themselves. An
AAAA record does not stand in for the last A record. A secondary name server that lags delays each withdrawal by as
much.
"""

import re
from collections.abc import Generator, Set
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, TypeVar

from msgspec.structs import replace

from covey import limits
from covey.errors import Unavailable
from covey.model.names import listed
from covey.model.objects import PublishedName
from covey.model.quantity import duration_text
from covey.model.routing.address_records import WantedAddresses, in_order
from covey.statemachine.backoff import doubled
from manager.certificates.dns_zones import DnsZone

RETRY_MS, RETRY_MS_MAX = 1_000, 120_000  # while the records are not right
FAILURES_TOLERATED = 2  # in a row, before people are told
FIRST_TEST_MS = 3_600_000  # after an election
TEST_RETRY_MS = 300_000
TTL_SPREAD_MS = (
    30_000  # for the name servers to give a new TTL; if they do not, the provider has a higher minimum
)


class Served(NamedTuple):
    """The addresses that any answering name server gives, those that all give, the longest TTL, and each answer."""

    by_any: frozenset[str] = frozenset()
    by_all: frozenset[str] = frozenset()
    ttl_s: int = 0
    by_server: tuple[tuple[str, frozenset[str]], ...] = ()


@dataclass(frozen=True, slots=True)
class AskServers:
    """Query the name servers. The answer is `Served`."""

    name: str


@dataclass(frozen=True, slots=True)
class ConfirmLead:
    """Have a majority confirm that this manager leads, or end the round. The answer is the `WantedAddresses` of then."""


@dataclass(frozen=True, slots=True)
class CallProvider:
    """List or change addresses, or test that changes are taken. The answer is what the provider lists afterwards.

    A provider that can do so makes the change only while the name has exactly the `expected` addresses.
    """

    name: str
    action: Literal["list", "add", "remove", "ttl", "test"]
    addresses: frozenset[str] = frozenset()
    expected: frozenset[str] = frozenset()


T = TypeVar("T")
RecordCall = AskServers | ConfirmLead | CallProvider
RecordSteps = Generator[RecordCall, Any, T]


class RecordsFault(Exception):
    """Why the records of a name cannot be kept. Only `detail` has words of others."""

    def __init__(self, cause: str, detail: object = "") -> None:
        super().__init__(cause)
        self.cause, self.detail = cause, " ".join(str(detail).split())[:300]


def ask_servers(name: str) -> RecordSteps[Served]:
    """Query the name servers."""
    try:
        served: Served = yield AskServers(name)
    except Unavailable as error:
        raise RecordsFault("its name servers give no usable answer", error) from None
    return served


def call_provider(call: CallProvider) -> RecordSteps[frozenset[str]]:
    """Make a call to the provider."""
    try:
        found: frozenset[str] = yield call
    except Unavailable as error:
        verb = {"list": "list its records", "test": "take a test change"}.get(
            call.action, "change its records"
        )
        raise RecordsFault(f"the DNS provider does not {verb}; {_remedy(str(error))}", error) from None
    return found


def _remedy(error: str) -> str:
    """Notifications leave out the provider's words, so this must fit them."""
    if not (status := re.search(r"HTTP status (\d{3})", error)):
        return "check that the managers reach it, and the credentials and their rights"
    if status[1] == "429":
        return "it limits the rate of calls: wait, and check what else uses the account"
    if status[1] >= "500":
        return "it reports a fault of its own: see its status page or its log"
    return "check the credentials and their rights"


def checked_list(
    name: str, zone: DnsZone, served: Served, own: Set[str] | None
) -> RecordSteps[frozenset[str]]:
    """Return what the provider lists, if the name servers agree. They may lag for the `own` addresses; None: for none.

    They may then also lag for the others, if all give a listed address: a proxy would hide each one.
    """
    found = yield from call_provider(CallProvider(name, "list"))
    if own is not None and served.by_all & found:
        return found
    differing = served.by_any ^ found if own is None else served.by_any - found - own
    # A wildcard answers until the name has a record of its own. For a wildcard, that is one further up.
    if differing and not found and (base := name.removeprefix("*.")) != zone.name:
        wildcard = yield from ask_servers(f"_covey-no-name.{base.partition('.')[2]}")
        differing -= wildcard.by_any
    if differing and not found and (name == zone.name or name.startswith("*.")):
        raise RecordsFault(
            f"its name servers give {_text(served.by_any)}, but the provider lists no address; wait if the records "
            "have just changed; otherwise remove an alias of the name, and check that the zone is served by this "
            "provider. If it is, dns-lexicon cannot find an apex or a wildcard there: leave the name out, or move "
            "the zone to a tested provider"
        )
    if differing:
        raise RecordsFault(
            f"its name servers give {_text(served.by_any, found)}, but the provider lists "
            f"{_text(found, served.by_any)}; wait if the records have just changed; otherwise turn a proxy such as "
            "Cloudflare's off for the name, and check that the zone is served by this provider"
        )
    return found


def _text(addresses: Set[str], others: Set[str] = frozenset()) -> str:
    """Those that the `others` lack come first, because a long list is cut."""
    return listed(sorted(in_order(addresses), key=others.__contains__)) or "no address"


def _wrong_answer_text(served: Served, wanted: WantedAddresses) -> str:
    """Name the first server that is wrong, and how."""
    for server, given in served.by_server:
        ways = {"still gives": given & wanted.removable(served.by_any), "lacks": wanted.present - given}
        if said := [f"{verb} {_text(each)}" for verb, each in ways.items() if each]:
            return f": {server} {', and '.join(said)}"
    return ""


def _is_right(served: Served, wanted: WantedAddresses) -> bool:
    return wanted.present <= served.by_all and not wanted.removable(served.by_any)


class NameKeeper:
    """Keeps one name in one zone, for one leader. Run a `round` when it `is_due`, and store what `finish` returns."""

    def __init__(
        self, stored: PublishedName, zone: DnsZone, now_ms: int, *, is_new_login: bool = False
    ) -> None:
        self.name, self.zone = stored.name, zone
        self.served: Served | None = None  # in the last round
        self._wanted = WantedAddresses(frozenset(), frozenset(), frozenset())
        self._due_ms = self._begun_ms = now_ms
        self._retries = self._failures = 0
        self._wrong_since_ms: int | None = None
        self._fault: RecordsFault | None = None
        self._test_fault: RecordsFault | None = None
        self._test_ms = now_ms + (0 if stored.error or is_new_login else FIRST_TEST_MS)
        self._ttl_set_ms: int | None = None
        self._ttl_spared = frozenset[str]()  # they were no node's when the TTL was set

    def is_due(self, wanted: WantedAddresses, now_ms: int) -> bool:
        """Tell whether a round should begin."""
        return now_ms >= self._due_ms or wanted != self._wanted

    def round(self, wanted: WantedAddresses, now_ms: int) -> RecordSteps[None]:
        """Compare, and correct."""
        if wanted != (earlier := self._wanted):
            self._retries = 0
        self._wanted, self._fault, self.served, self._begun_ms = wanted, None, None, now_ms
        try:
            self.served = served = yield from ask_servers(self.name)
            if wanted != earlier and _is_right(served, earlier):  # the last change has arrived in a pause
                self._wrong_since_ms = None
            if served.ttl_s <= self.zone.address_ttl_s or self._ttl_spared & wanted.healthy:
                self._ttl_set_ms, self._ttl_spared = None, frozenset()
            if not _is_right(served, wanted) or self._needs_ttl(served):
                yield from self._correct(served, now_ms)
            if now_ms >= self._test_ms:
                yield from self._test(now_ms)
        except RecordsFault as fault:
            self._fault = fault

    def make_due(self) -> None:
        """Have the next round begin at once, as after one that was not run to its end."""
        self._due_ms = 0

    def _needs_ttl(self, served: Served) -> bool:
        is_long = served.ttl_s > self.zone.address_ttl_s
        return is_long and self._ttl_set_ms is None and bool(self._wanted.healthy)

    def _correct(self, served: Served, now_ms: int) -> RecordSteps[None]:
        found = yield from checked_list(
            self.name, self.zone, served, self._wanted.present | self._wanted.absent
        )
        self._wanted = yield ConfirmLead()
        fault, before = None, served  # a new record's short TTL may hide the long ones
        if missing := self._wanted.present - found:
            try:
                found, served = yield from self._change("add", missing, found)
            except RecordsFault as refused:  # a dead host can be removed nevertheless
                fault = refused
            self._wanted = yield ConfirmLead()
        if extra := self._wanted.removable(found - (self._wanted.healthy - served.by_any)):
            found, served = yield from self._change("remove", extra, found)
            self._wanted = yield ConfirmLead()
        if fault is not None:
            raise fault
        # Last, because it is least urgent. Not while a node is silent: some providers need to remove a record for it.
        if any(map(self._needs_ttl, (before, served))) and self._wanted.healthy == self._wanted.present:
            yield from self._change("ttl", self._wanted.healthy & found, found)
            self._ttl_set_ms, self._ttl_spared = now_ms, found - self._wanted.healthy

    def _change(
        self, action: Literal["add", "remove", "ttl"], addresses: frozenset[str], expected: frozenset[str]
    ) -> RecordSteps[tuple[frozenset[str], Served]]:
        found = yield from call_provider(CallProvider(self.name, action, addresses, expected))
        self.served = served = yield from ask_servers(self.name)
        return found, served

    def _test(self, now_ms: int) -> RecordSteps[None]:
        yield ConfirmLead()
        try:
            yield from call_provider(CallProvider(self.name, "test"))
            self._test_fault, self._test_ms = None, now_ms + limits.dns_write_test_ms
        except RecordsFault as fault:
            self._test_fault, self._test_ms = fault, now_ms + TEST_RETRY_MS

    def finish(self, stored: PublishedName, now_ms: int, now_ns: int) -> PublishedName:
        """End a round, and return what to store of the name."""
        served, fault = self.served, self._fault
        is_right = served is not None and fault is None and _is_right(served, self._wanted)
        is_spreading = self._ttl_set_ms is not None and now_ms < self._ttl_set_ms + TTL_SPREAD_MS
        is_settled = is_right and not (served and is_spreading and served.ttl_s > self.zone.address_ttl_s)
        self._due_ms = now_ms + (
            limits.dns_check_ms if is_settled else doubled(RETRY_MS, RETRY_MS_MAX, self._retries)
        )
        self._retries = 0 if is_settled else self._retries + 1
        self._failures = self._failures + 1 if fault else 0
        self._wrong_since_ms = (
            None if is_right else self._begun_ms if self._wrong_since_ms is None else self._wrong_since_ms
        )
        stored = replace(with_answer(stored, served, now_ns) if served else stored, is_settled=is_settled)
        if is_right and now_ms < self._test_ms:
            return _with_fault(stored, self._test_fault, now_ns)
        since_ms = self._wrong_since_ms
        is_overdue = since_ms is not None and (now_ms - since_ms) * 10**6 >= self.zone.timeout_ns
        if fault is not None:  # a provider that hangs takes minutes for each failure
            is_told = is_overdue or self._failures > FAILURES_TOLERATED
            return _with_fault(stored, fault, now_ns) if is_told else stored
        if is_overdue:
            cause = (
                f"its name servers do not give the right addresses after {duration_text(self.zone.timeout_ns)}"
                f"{_wrong_answer_text(served or Served(), self._wanted)}; check that all get the zone from this "
                "provider, and that nothing else changes the records"
            )
            return _with_fault(stored, RecordsFault(cause), now_ns)
        return stored


def with_answer(stored: PublishedName, served: Served, now_ns: int) -> PublishedName:
    """Return a name with what its name servers give."""
    until_ns = stored.cached_until_ns
    if served.ttl_s < stored.ttl_s:
        until_ns = max(until_ns, now_ns + stored.ttl_s * 10**9)
    return replace(stored, addresses=in_order(served.by_any), ttl_s=served.ttl_s, cached_until_ns=until_ns)


def _with_fault(stored: PublishedName, fault: RecordsFault | None, now_ns: int) -> PublishedName:
    if fault is None:
        return replace(stored, error="", detail="", failing_since_ns=0)
    if fault.cause == stored.error:  # a provider's words may differ each time, and need no new commit
        return stored
    since_ns = stored.failing_since_ns or now_ns
    return replace(stored, error=fault.cause, detail=fault.detail, failing_since_ns=since_ns)
