"""The state machine of orders at the ACME CA. All that an election must not lose is in the store.

    due ──begin_orders──► order with a key ──PlaceOrder──► with a URL ──AdvanceOrder, repeated──► certificate
     ▲                          │                              │
     └───────── backoff ◄───────┴────────── failure ◄──────────┘

Each step is committed before the next call. A leader that dies between the CA's answer to `PlaceOrder` and that commit
leaves an order behind for which nothing was validated or issued.

The back-off (`limits.acme_retry_minutes`) and the rate (`limits.acme_orders_burst`) keep within the limits of Let's
Encrypt: 5 failed validations of a host in an hour, and 300 orders of an account in three hours. Its limit of 50 new
certificates for a registered domain in a week is not counted here: the CA's refusal says when to try again.
"""

from collections.abc import Callable

from msgspec.structs import replace

from covey import limits
from covey.model.objects import AcmeAccount, AcmeOrder, RouteCertificate
from covey.model.states import CertificateIssuer
from manager.store.draft import Draft
from manager.store.view import View

from . import problems
from .authority import SECOND_NS, KeyMaker, find_account, find_authority, takes_acme
from .calls import (
    AdvanceOrder,
    AskForHint,
    CaAnswer,
    CaCall,
    CallFailed,
    HintReceived,
    OrderCompleted,
    OrderPending,
    OrderPlaced,
    PlaceOrder,
)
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
    ]
    if due and not are_nodes_ready():
        due = [each for each in due if now_ns >= each.retry_at_ns + NODES_AWAITED_NS]
    interval_ns = limits.acme_order_interval_s * SECOND_NS
    burst_ns = limits.acme_orders_burst * interval_ns
    paced_ns = min(max(authority.orders_paced_ns, now_ns), now_ns + burst_ns)
    due.sort(key=lambda each: (each.failures, each.served.expires_at_ns))
    begun = due[: min(CHANGES_PER_PLAN, (now_ns + burst_ns - paced_ns) // interval_ns)]
    for each in begun:
        draft.put(replace(each, order=AcmeOrder(keys.new_key(), begun_at_ns=now_ns)))
    if begun or paced_ns < authority.orders_paced_ns:
        draft.put(replace(authority, orders_paced_ns=paced_ns + len(begun) * interval_ns))


def _is_backing_off(certificate: RouteCertificate, now_ns: int) -> bool:
    return now_ns < certificate.retry_at_ns <= now_ns + RETRY_NS_MAX


class Orders:
    """Which calls are under way, and when orders are read again. Each term of a leader has a new one."""

    def __init__(self) -> None:
        self._running = set[str]()
        self._poll_at_ns: dict[str, int] = {}

    def take_calls(self, view: View, now_ns: int) -> list[CaCall]:
        """Return the calls to make now, one for a host at most. `record` each answer, then call `finished`."""
        if (account := find_account(view)) is None:
            return []
        self._poll_at_ns = {
            host: at_ns for host, at_ns in self._poll_at_ns.items() if now_ns < at_ns <= now_ns + POLL_NS[1]
        }
        busy = self._running | self._poll_at_ns.keys()
        due = (_due_call(each, account, now_ns) for each in view.all(RouteCertificate) if each.id not in busy)
        calls: list[CaCall] = [call for call in due if call is not None]
        calls.sort(key=lambda call: isinstance(call, AskForHint))
        calls = calls[: CALLS_AT_ONCE - len(self._running)]
        self._running.update(call.host for call in calls)
        return calls

    def finished(self, call: CaCall, answer: CaAnswer, now_ns: int) -> None:
        """Note that the answer to a call has been committed. The polling interval grows with the order's age."""
        self._running.remove(call.host)
        if isinstance(call, AdvanceOrder) and isinstance(answer, OrderPending):
            pause_ns = max((now_ns - call.order.begun_at_ns) // 5, answer.retry_at_ns - now_ns)
            self._poll_at_ns[call.host] = now_ns + _clamp(POLL_NS, pause_ns)

    def wake_at_ns(self, view: View, now_ns: int) -> int:
        """Return when to look again if nothing happens. What waits for nodes or for the rate is looked at each second."""
        account, times = find_account(view), [now_ns + POLL_NS[1], *self._poll_at_ns.values()]
        for each in view.all(RouteCertificate):
            times += (each.renew_at_ns, each.hint_at_ns, each.retry_at_ns, each.served.expires_at_ns)
            if (
                each.order is None
                and wants_order(each, account, now_ns)
                and not _is_backing_off(each, now_ns)
            ):
                times.append(now_ns + SECOND_NS)
        return min(each for each in times if each > now_ns)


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


def record(draft: Draft, call: CaCall, answer: CaAnswer, now_ns: int) -> None:
    """Store the result of a call, unless its order or certificate has been dropped meanwhile."""
    present = draft.get(RouteCertificate, call.host)
    if present is None:
        return
    if isinstance(call, AskForHint):
        if present.served.chain_pem == call.chain_pem and present.hint_at_ns:
            draft.put(_after_hint(present, answer, now_ns))
    elif present.order == call.order:
        draft.put(_after_step(draft, present, call, answer, now_ns))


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
            return replace(fresh, renew_at_ns=renew_at_ns, hint_at_ns=hint_at_ns)
        case CallFailed():
            return _after_failure(view, present, call, answer, now_ns)
        case OrderPending() if _is_overdue(call.order, now_ns):
            return _after_failure(view, present, call, CallFailed(problems.UNFINISHED), now_ns)
        case OrderPending() | HintReceived():
            return present


def _is_overdue(order: AcmeOrder, now_ns: int) -> bool:
    return now_ns - order.begun_at_ns > limits.acme_order_timeout_s * SECOND_NS


def _after_failure(
    view: View, present: RouteCertificate, call: PlaceOrder | AdvanceOrder, failure: CallFailed, now_ns: int
) -> RouteCertificate:
    pause_ns = _clamp((_backoff_ns(present, now_ns), RETRY_NS_MAX), failure.retry_at_ns - now_ns)
    goes_on = (
        isinstance(call, AdvanceOrder) and not failure.ends_order and not _is_overdue(call.order, now_ns)
    )
    return replace(
        present,
        order=call.order if goes_on else None,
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
