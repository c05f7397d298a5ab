"""The state machine of orders at the ACME CA. All that an election must not lose is in the store.

    due ──begin_orders──► order with a key ──PlaceOrder──► with a URL ──AdvanceOrder, repeated──► certificate
     ▲                          │                              │
     └───────── backoff ◄───────┴────────── failure ◄──────────┘

Each step is committed before the next call. A leader that dies between the CA's answer to `PlaceOrder` and that commit
leaves an order behind for which nothing was validated or issued. For a host that is proved by DNS, the steps of
`dns_records` come between two of `AdvanceOrder`.

The back-off (`limits.acme_retry_minutes`) and the rate (`limits.acme_orders_burst`) keep within the limits of Let's
Encrypt: 5 failed validations of a host in an hour, and 300 orders of an account in three hours. Its limit of 50 new
certificates for a registered domain in a week is not counted here: the CA's refusal says when to try again.

A certificate is renewed when the CA suggests it, or else after two thirds of its lifetime; halfway if that is under
10 days. Near its expiry, the back-off is capped at an eighth of the time to or since then, or at 15 minutes if that
is longer. Orders do not name the certificate that they replace (ARI's `replaces`), so renewals count towards Let's
Encrypt's limit for the same name.
"""

from collections.abc import Callable, Iterator

from msgspec.structs import replace

from covey import limits
from covey.model.objects import AcmeAccount, AcmeOrder, ChallengeRecord, Cluster, RouteCertificate
from covey.model.states import CertificateIssuer
from manager.store.draft import Draft
from manager.store.view import View

from . import problems
from .authority import SECOND_NS, KeyMaker, find_account, find_authority, takes_acme
from .calls import (
    AddRecord,
    AdvanceOrder,
    AskForHint,
    CaAnswer,
    CaCall,
    CallFailed,
    CheckRecord,
    DnsCall,
    HintReceived,
    OrderCompleted,
    OrderPending,
    OrderPlaced,
    PlaceOrder,
    RecordDone,
    RecordMissing,
    RecordNeeded,
    RemoveRecord,
)
from .dns_records import after_record_step, after_removal, due_removals, is_needed, put_record, zone_of_record
from .dns_zones import DELAY_S_MAX, challenge_records, dns_secret_id, zones_in
from .planner import CHANGES_PER_PLAN, renewal_time

CALLS_AT_ONCE = 4
NODES_AWAITED_NS = 30 * SECOND_NS  # then an order begins although some nodes lag
POLL_NS = (SECOND_NS, 60 * SECOND_NS)  # the shortest and longest pause between reads of an order
HINT_NS = (60 * SECOND_NS, 86_400 * SECOND_NS)  # the same between requests for ARI hints (RFC 9773, 4.3.2)
HINT_USUAL_NS = 6 * 3_600 * SECOND_NS
RETRY_PARTS = 8  # a pause takes at most one of so many parts of the time until a certificate ends
# Near a certificate's end, retries may be this far apart: Let's Encrypt forgives a failure every 12 minutes.
RETRY_NS_NEAR_END = 15 * 60 * SECOND_NS
RETRY_NS_MAX = 7 * 86_400 * SECOND_NS  # caps Retry-After. A later time was written with a wrong clock


def wants_order(certificate: RouteCertificate, account: AcmeAccount | None, now_ns: int) -> bool:
    """Tell whether a host should get a new certificate from the CA."""
    if account is None or not takes_acme(certificate):
        return False
    return certificate.source != account.settings.directory_url or certificate.renew_at_ns <= now_ns


def begin_orders(draft: Draft, keys: KeyMaker, are_nodes_ready: Callable[[], bool], now_ns: int) -> None:
    """Store the orders that are due, as far as the rate allows. Hosts that keep failing come last."""
    authority = find_authority(draft)
    if authority is None or authority.account is None:
        return
    due = [
        each
        for each in draft.all(RouteCertificate)
        if each.order is None
        and wants_order(each, authority.account, now_ns)
        and not _is_backing_off(each, now_ns)
        and not (each.by_dns and _is_paused(draft))
    ]
    if due and not are_nodes_ready():
        due = [each for each in due if each.by_dns or now_ns >= each.retry_at_ns + NODES_AWAITED_NS]
    interval_ns = limits.acme_order_interval_s * SECOND_NS
    burst_ns = limits.acme_orders_burst * interval_ns
    paced_ns = min(max(authority.orders_paced_ns, now_ns), now_ns + burst_ns)
    due.sort(key=lambda each: (each.failures, each.served.expires_at_ns))
    begun = due[: min(CHANGES_PER_PLAN, (now_ns + burst_ns - paced_ns) // interval_ns)]
    for each in begun:
        draft.put(replace(each, order=AcmeOrder(keys.new_key(), begun_at_ns=now_ns)))
    if begun or paced_ns < authority.orders_paced_ns:
        draft.put(replace(authority, orders_paced_ns=paced_ns + len(begun) * interval_ns))


def _is_paused(view: View) -> bool:
    return any(cluster.is_paused for cluster in view.all(Cluster))


def _is_backing_off(certificate: RouteCertificate, now_ns: int) -> bool:
    return now_ns < certificate.retry_at_ns <= now_ns + RETRY_NS_MAX


class Orders:
    """Which calls are under way, and when orders are read again. Each term of a leader has a new one."""

    def __init__(self) -> None:
        self._running = dict[str, str]()  # by host: the zone that its call changes, if any
        self._new_records = set[str]()  # the hosts whose records this leader has just stored
        self._poll_at_ns: dict[str, int] = {}

    def take_calls(self, view: View, now_ns: int) -> list[CaCall | DnsCall]:
        """Return the calls to make now, one for a host at most. `record` each answer, then call `finished`."""
        self._poll_at_ns = {
            host: at_ns for host, at_ns in self._poll_at_ns.items() if now_ns < at_ns <= now_ns + POLL_NS[1]
        }
        calls = list[CaCall | DnsCall]()
        for call in sorted(_due_calls(view, now_ns), key=lambda call: isinstance(call, AskForHint)):
            if len(self._running) == CALLS_AT_ONCE:
                break
            # Many providers read a set of records and write it back, so two changes at once would lose one.
            zone = call.record.zone if isinstance(call, AddRecord | RemoveRecord) else ""
            is_busy = call.host in self._running or (zone and zone in self._running.values())
            if not is_busy and (isinstance(call, RemoveRecord) or call.host not in self._poll_at_ns):
                self._running[call.host] = zone
                is_new = call.host in self._new_records
                calls.append(replace(call, is_first=is_new) if isinstance(call, AddRecord) else call)
        return calls

    def finished(self, call: CaCall | DnsCall, answer: CaAnswer, now_ns: int) -> None:
        """Note that the answer to a call has been committed. The polling interval grows with the order's age."""
        del self._running[call.host]
        (self._new_records.add if isinstance(answer, RecordNeeded) else self._new_records.discard)(call.host)
        if isinstance(call, AdvanceOrder) and isinstance(answer, OrderPending):
            pause_ns = max((now_ns - call.order.begun_at_ns) // 5, answer.retry_at_ns - now_ns)
            self._poll_at_ns[call.host] = now_ns + _clamp(POLL_NS, pause_ns)
        elif isinstance(call, CheckRecord) and isinstance(answer, RecordMissing):
            self._poll_at_ns[call.host] = now_ns + _clamp(POLL_NS, (now_ns - call.record.added_at_ns) // 5)

    def wake_at_ns(self, view: View, now_ns: int) -> int:
        """Return when to look again if nothing happens. What waits for nodes or for the rate is looked at each second."""
        account, times = find_account(view), [now_ns + POLL_NS[1], *self._poll_at_ns.values()]
        times += (each.due_at_ns for each in challenge_records(view))
        for each in view.all(RouteCertificate):
            times += (each.renew_at_ns, each.hint_at_ns, each.retry_at_ns, each.served.expires_at_ns)
            if (
                each.order is None
                and wants_order(each, account, now_ns)
                and not _is_backing_off(each, now_ns)
            ):
                times.append(now_ns + SECOND_NS)
        return min(each for each in times if each > now_ns)


def _due_calls(view: View, now_ns: int) -> Iterator[CaCall | DnsCall]:
    if not (is_paused := _is_paused(view)):
        yield from due_removals(view, now_ns)
    if (account := find_account(view)) is None:
        return
    zones = zones_in(view, dns_secret_id(view))
    records = {each.host: each for each in challenge_records(view) if is_needed(view, each)}
    for each in view.all(RouteCertificate):
        call = _due_call(each, account, now_ns)
        if call is None or (each.by_dns and (is_paused or not zones)):
            continue
        if not each.by_dns or not isinstance(call, AdvanceOrder):
            yield call
        elif (found := records.get(each.id)) is None:
            yield replace(call, zones=zones)
        elif not found.was_seen and (zone := zone_of_record(view, found)) is not None:
            yield (CheckRecord if found.added_at_ns else AddRecord)(each.id, found, zone)
        elif not now_ns < found.due_at_ns <= now_ns + DELAY_S_MAX * SECOND_NS:
            yield replace(call, zones=zones, served_value=found.value)


def _due_call(certificate: RouteCertificate, account: AcmeAccount, now_ns: int) -> CaCall | None:
    if (order := certificate.order) is not None:
        if _is_backing_off(certificate, now_ns):
            return None
        if order.url:
            return AdvanceOrder(certificate.id, account, order)
        return PlaceOrder(certificate.id, account, order)
    if (
        certificate.unused
        or wants_order(certificate, account, now_ns)
        or not 0 < certificate.hint_at_ns <= now_ns
    ):
        return None
    return AskForHint(certificate.id, account, certificate.served.chain_pem)


def record(draft: Draft, call: CaCall | DnsCall, answer: CaAnswer, now_ns: int) -> None:
    """Store the result of a call, unless its order or certificate has been dropped meanwhile."""
    present = draft.get(RouteCertificate, call.host)
    if isinstance(call, RemoveRecord):
        after_removal(draft, call, answer, now_ns)
    elif present is None:
        return
    elif isinstance(call, AddRecord | CheckRecord):
        failure = after_record_step(draft, call, answer, now_ns)
        if failure is not None and is_needed(draft, call.record):
            draft.put(_after_failure(draft, present, call, failure, now_ns))
    elif isinstance(call, AskForHint):
        if present.served.chain_pem == call.chain_pem and present.hint_at_ns:
            draft.put(_after_hint(present, answer, now_ns))
    elif present.order == call.order:
        draft.put(_after_step(draft, present, call, answer, now_ns))
        if isinstance(call, AdvanceOrder) and isinstance(answer, RecordNeeded):
            _store_record(draft, call, answer)


def _store_record(draft: Draft, call: AdvanceOrder, needed: RecordNeeded) -> None:
    """If the zones have changed during the call, nothing is stored, and so it is made again."""
    if zones_in(draft, secret_id := dns_secret_id(draft)) == call.zones:
        where = secret_id, needed.zone, needed.name
        put_record(draft, ChallengeRecord(call.host, call.order.begun_at_ns, *where, needed.value))


def _after_step(
    view: View, present: RouteCertificate, call: PlaceOrder | AdvanceOrder, answer: CaAnswer, now_ns: int
) -> RouteCertificate:
    match answer:
        case OrderPlaced(url):
            return replace(present, order=replace(call.order, url=url))
        case OrderCompleted(keyed):
            # The first hint comes after a while, so that one which is always "now" cannot make a loop of orders.
            hint_at_ns = now_ns + min(HINT_USUAL_NS, (keyed.expires_at_ns - now_ns) // 4)
            source, renew_at_ns = call.account.settings.directory_url, renewal_time(keyed, now_ns)
            fresh = RouteCertificate(present.id, present.meta, keyed, CertificateIssuer.ACME, source)
            return replace(fresh, renew_at_ns=renew_at_ns, hint_at_ns=hint_at_ns, by_dns=present.by_dns)
        case CallFailed():
            return _after_failure(view, present, call, answer, now_ns)
        case OrderPending() if _is_overdue(call.order, now_ns):
            return _after_failure(view, present, call, CallFailed(problems.UNFINISHED), now_ns)
        case OrderPending() | HintReceived() | RecordNeeded() | RecordDone() | RecordMissing():
            return present


def _is_overdue(order: AcmeOrder, now_ns: int) -> bool:
    return now_ns - order.begun_at_ns > limits.acme_order_timeout_s * SECOND_NS


def _after_failure(
    view: View, present: RouteCertificate, call: CaCall | DnsCall, failure: CallFailed, now_ns: int
) -> RouteCertificate:
    pause_ns = _clamp((_backoff_ns(present, now_ns), RETRY_NS_MAX), failure.retry_at_ns - now_ns)
    goes_on = (
        isinstance(call, AdvanceOrder) and not failure.ends_order and not _is_overdue(call.order, now_ns)
    )
    return replace(
        present,
        order=present.order if goes_on else None,
        failures=present.failures + 1,
        retry_at_ns=now_ns + pause_ns,
        problem=problems.of_failure(view, failure),
    )


def _backoff_ns(present: RouteCertificate, now_ns: int) -> int:
    """Return the pause after a failure. It is short around the certificate's end, and grows again long after it."""
    minutes = limits.acme_retry_minutes[min(present.failures, len(limits.acme_retry_minutes) - 1)]
    fitting_ns = max(abs(present.served.expires_at_ns - now_ns) // RETRY_PARTS, RETRY_NS_NEAR_END)
    return min(minutes * 60 * SECOND_NS, fitting_ns)


def _after_hint(present: RouteCertificate, answer: CaAnswer, now_ns: int) -> RouteCertificate:
    """Follow a hint, but leave a tenth of the lifetime for failures. Without one, the time of renewal stays."""
    if not isinstance(answer, HintReceived):
        return replace(present, hint_at_ns=now_ns + HINT_USUAL_NS)
    served = present.served
    latest_ns = served.expires_at_ns - (served.expires_at_ns - served.begins_at_ns) // 10
    return replace(
        present,
        renew_at_ns=min(answer.renew_at_ns, latest_ns) or present.renew_at_ns,
        hint_at_ns=now_ns + _clamp(HINT_NS, answer.next_at_ns - now_ns),
    )


def _clamp(bounds: tuple[int, int], value: int) -> int:
    return min(max(value, bounds[0]), bounds[1])
