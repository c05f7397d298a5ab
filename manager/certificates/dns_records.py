"""The life of the TXT records that prove hosts by DNS (RFC 8555, 8.4).

    stored ──AddRecord──► added ──CheckRecord, repeated──► on all name servers ──► the CA validates
       └────────── its order has ended, in whichever way ──RemoveRecord, repeated──► forgotten

A record is stored before it is added, and apart from its order. So whoever leads finds and removes it, also when its
route or the account is gone. Records are added and removed by value: a wildcard and its apex share one name.

If some name servers still do not answer after the zone's `timeout`, and all others have the record, the CA is asked
anyway. A removal that fails is retried for a week. After three failures it is a problem, and the secret may be
removed; the record must then be deleted by hand. While a zone has a record, its server and provider cannot be
changed in the secret, since the removal needs them: that takes a new secret.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from covey import limits
from covey.model.objects import ChallengeRecord, RouteCertificate
from covey.statemachine.backoff import doubled
from manager.store.draft import Draft
from manager.store.view import View

from . import problems
from .authority import SECOND_NS, find_authority
from .calls import AddRecord, CaAnswer, CallFailed, CheckRecord, RecordMissing, RemoveRecord
from .dns_zones import CNAME, DnsZone, challenge_records, zones_in

REMOVAL_PAUSE_S = (10, 3_600)  # after the first failure, and at most


def is_needed(view: View, record: ChallengeRecord) -> bool:
    """Tell whether the order of a record is still under way. Its URL would not tell: a CA may hand one out again."""
    found = view.get(RouteCertificate, record.host)
    return found is not None and found.order is not None and found.order.begun_at_ns == record.ordered_at_ns


def zone_of_record(view: View, record: ChallengeRecord) -> DnsZone | None:
    """Return the zone with its present credentials; None if the secret no longer has them."""
    zones = zones_in(view, record.secret_id)
    return next((each for each in zones if each.name == record.zone and each.provider != CNAME), None)


def due_removals(view: View, now_ns: int) -> Iterator[RemoveRecord]:
    """Yield a call for each record that no order needs."""
    for each in challenge_records(view):
        is_waiting = each.failures and now_ns < each.due_at_ns <= now_ns + REMOVAL_PAUSE_S[1] * SECOND_NS
        if not is_needed(view, each) and not is_waiting:
            yield RemoveRecord(each.host, each, zone_of_record(view, each))


def put_record(draft: Draft, record: ChallengeRecord, *, is_gone: bool = False) -> None:
    """Store a record in place of the one with its name and value, or forget it."""
    authority = find_authority(draft)
    assert authority is not None, "it is never removed"
    others = tuple(
        each for each in authority.records if (each.name, each.value) != (record.name, record.value)
    )
    if is_gone or record not in authority.records:
        draft.put(replace(authority, records=others if is_gone else (*others, record)))


def after_record_step(
    draft: Draft, call: AddRecord | CheckRecord, answer: CaAnswer, now_ns: int
) -> CallFailed | None:
    """Store how far a record is. Returns the failure that ends its order, if there is one."""
    record = call.record
    if isinstance(answer, CallFailed):
        if isinstance(call, AddRecord) and call.is_first and answer.wrote_nothing:
            put_record(draft, record, is_gone=True)
        return answer
    has_timed_out = now_ns - record.added_at_ns > call.zone.timeout_ns
    if isinstance(call, AddRecord):
        put_record(draft, replace(record, added_at_ns=now_ns))
    elif not isinstance(answer, RecordMissing) or (has_timed_out and answer.only_unreachable):
        # The CA needs only one server. But it may reach one that the leader does not, so that one gets all its time.
        put_record(draft, replace(record, was_seen=True, due_at_ns=now_ns + call.zone.delay_ns, detail=""))
    elif has_timed_out:
        return CallFailed(problems.DNS_NOT_SERVED, answer.detail)
    else:
        put_record(draft, replace(record, detail=problems.one_line(answer.detail)))
    return None


def after_removal(draft: Draft, call: RemoveRecord, answer: CaAnswer, now_ns: int) -> None:
    """Forget a record that is gone, or plan the next attempt."""
    record = call.record
    is_gone = not isinstance(answer, CallFailed | RecordMissing)
    if isinstance(answer, RecordMissing) and call.zone is not None:  # one that nobody has seen may yet appear
        is_gone = (
            record.was_seen or now_ns - max(record.ordered_at_ns, record.added_at_ns) > call.zone.timeout_ns
        )
    if isinstance(answer, CallFailed | RecordMissing):
        due_at_ns = now_ns + doubled(*REMOVAL_PAUSE_S, record.failures) * SECOND_NS
        detail = problems.one_line(answer.detail)
        record = replace(record, failures=record.failures + 1, due_at_ns=due_at_ns, detail=detail)
    put_record(draft, record, is_gone=is_gone or record.failures >= limits.acme_dns_removals_max)


def record_texts(view: View) -> Iterator[str]:
    """Say of each record what it waits for."""
    for each in challenge_records(view):
        state = "waits for the name servers" if each.added_at_ns else "is being added"
        if not is_needed(view, each):
            state = "could not be removed yet" if each.failures else "is being removed"
            state = state if each.added_at_ns else f"may not exist, and {state}"
        elif each.was_seen:
            state = "waits for the CA"
        yield f"{each.name} TXT {each.value} {state}{each.detail and f': {each.detail}'}"
