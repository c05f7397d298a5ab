"""Orders that are proved by DNS: their records, the hosts below a wildcard, and the secret with the zones."""

from collections.abc import Callable
from typing import Any

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.objects import StoredFile
from covey.model.specs import StoredFileSpec
from covey.model.states import CertificateIssuer
from covey.problems.routes import certificates
from manager.certificates.authority import renew_now
from manager.certificates.calls import (
    AddRecord,
    AdvanceOrder,
    CaAnswer,
    CallFailed,
    CheckRecord,
    PlaceOrder,
    RecordDone,
    RecordMissing,
    RecordNeeded,
    RemoveRecord,
)
from manager.certificates.dns_records import record_texts
from manager.certificates.dns_zones import challenge_records, set_dns_secret
from manager.store.lookup import get_cluster
from tests.support.planners.problems import texts_of
from tests.support.routes.certificate_cluster import CertificateCluster

SECRET = StoredFileSpec(name="zones")
ZONE = "[Shop.test.]\nprovider = any\nauth-token = hunter2\n"
WILDCARD = "*.shop.test"


class DnsCluster(CertificateCluster):
    """`in_dns` are the values that the provider has. `faults` replace the answers to kinds of calls."""

    def __init__(self) -> None:
        super().__init__()
        self.in_dns, self.faults = set[str](), dict[type, CaAnswer]()
        self.ca = self._answer
        self.put_secret(SECRET, ZONE.encode())
        self.acme()
        self.write(lambda draft: set_dns_secret(draft, *draft.all(StoredFile)))

    def _answer(self, call: Any) -> CaAnswer:
        if isinstance(call, AdvanceOrder) and call.zones and not call.served_value:
            return RecordNeeded(f"for-{call.order.url}", "shop.test", "_acme-challenge.shop.test")
        if isinstance(call, AddRecord):  # also if its answer is lost
            self.in_dns.add(call.record.value)
        if type(call) in self.faults:
            return self.faults[type(call)]
        if isinstance(call, RemoveRecord):
            self.in_dns.discard(call.record.value)
        if isinstance(call, AdvanceOrder) and call.zones:
            assert call.served_value in self.in_dns
        return RecordDone() if hasattr(call, "record") else self.willing_ca(call)

    @property
    def ordered(self) -> list[str]:
        return sorted(call.host for _, call in self.calls if isinstance(call, PlaceOrder))


def test_hosts_below_a_wildcard_share_its_certificate_and_its_renewals() -> None:
    cluster, below = DnsCluster(), [f"h{number}.shop.test" for number in range(30)]
    cluster.secret("own", "own.shop.test")
    others = [WILDCARD, "a.b.shop.test", "myshop.test", "shop.test"]
    cluster.route(*below, *others, "own.shop.test", "off.shop.test,acme=false")
    for times in (1, 2):
        cluster.run(60, elect=True)
        assert cluster.ordered == sorted(others * times)
        assert {cluster.of(each).served for each in below} == {cluster.of(WILDCARD).served}
        assert (cluster.in_dns, challenge_records(cluster.tables)) == (set(), [])
        assert cluster.of("own.shop.test").issuer is CertificateIssuer.SECRET
        assert cluster.of("off.shop.test").issuer is CertificateIssuer.CLUSTER
        cluster.skip(61)
    assert {call.host for _, call in cluster.calls if isinstance(call, AddRecord)} == {*others} - {
        "myshop.test"
    }
    with pytest.raises(FailedPrecondition, match="renew that"):
        cluster.write(lambda draft: renew_now(draft, below[0]))


def test_a_host_outlives_the_wildcard_and_can_leave_it() -> None:
    cluster = DnsCluster()
    cluster.route(WILDCARD, "a.shop.test", "b.shop.test")
    cluster.run(60)
    shared = cluster.of(WILDCARD).served
    cluster.route("a.shop.test", "b.shop.test,acme=false")
    cluster.run(60)
    assert cluster.of("a.shop.test").served == shared != cluster.of("b.shop.test").served
    cluster.skip(61)
    assert cluster.ordered == [WILDCARD, "a.shop.test"]


def test_a_wildcard_that_has_lost_its_zone_warns_before_it_ends() -> None:
    cluster = DnsCluster()
    cluster.route(WILDCARD)
    cluster.run(60)
    cluster.write(lambda draft: set_dns_secret(draft, None))
    cluster.skip(80)
    assert "nothing renews it" in str(cluster.of(WILDCARD).problem)


ENDS: dict[str, Callable[[DnsCluster], object]] = {
    "nothing": lambda _: None,
    "route": lambda cluster: cluster.route(),
    "account": lambda cluster: cluster.acme(""),
    "other CA": lambda cluster: cluster.acme("https://other.test/"),
    "zones": lambda cluster: cluster.write(lambda draft: set_dns_secret(draft, None)),
    "own certificate": lambda cluster: cluster.secret("own", WILDCARD),
}


@pytest.mark.parametrize("end", ENDS)
@pytest.mark.parametrize("steps", range(6))
def test_no_record_stays_if_the_leader_dies_in_any_call(end: str, steps: int) -> None:
    cluster = DnsCluster()
    cluster.route(WILDCARD)
    for step in range(steps + 1):
        cluster.now_ns += 31 * 10**9
        cluster.plan()
        (call,) = cluster.orders.take_calls(cluster.tables, cluster.now_ns)
        answer = cluster.ca(call)
        if step < steps:
            cluster.answer(call, answer)
    cluster.elect()
    ENDS[end](cluster)
    cluster.run(60)
    assert (cluster.in_dns, challenge_records(cluster.tables)) == (set(), [])


@pytest.mark.parametrize(
    ("call", "answer", "seconds", "kind"),
    [
        (AddRecord, CallFailed("dns-provider"), 30, "dns-provider"),
        (CheckRecord, RecordMissing("ns2 lacks it"), 361, "dns-not-served"),
        (AdvanceOrder, CallFailed("dns-not-seen", ends_order=True), 60, "dns-not-seen"),
    ],
)
def test_no_record_stays_after_a_failure(call: type, answer: CaAnswer, seconds: int, kind: str) -> None:
    cluster = DnsCluster()
    cluster.faults[call] = answer
    cluster.route(WILDCARD)
    cluster.run(seconds)
    assert kind in str(cluster.of(WILDCARD).problem)
    assert (cluster.in_dns, challenge_records(cluster.tables)) == (set(), [])


def test_a_removal_is_repeated_and_keeps_its_secret() -> None:
    cluster = DnsCluster()
    cluster.faults[RemoveRecord] = CallFailed("dns-provider", "HTTP status 503")
    cluster.route(WILDCARD)
    cluster.run(35)
    with pytest.raises(FailedPrecondition, match="--dns none"):
        cluster.remove_secret("zones")
    cluster.acme("")
    with pytest.raises(FailedPrecondition, match="needed to remove the record"):
        cluster.remove_secret("zones")
    with pytest.raises(FailedPrecondition, match="needed to remove the record"):
        cluster.put_secret(SECRET, ZONE.replace("Shop", "other").encode())
    cluster.run(3_600)
    assert "could not be removed yet: HTTP status 503" in next(record_texts(cluster.tables))
    assert sum(isinstance(call, RemoveRecord) for _, call in cluster.calls) == 9
    assert "TXT for-order/1 cannot be removed" in str(texts_of(certificates, cluster.tables))
    cluster.faults.clear()
    cluster.run(3_600)
    assert not cluster.in_dns
    cluster.remove_secret("zones")


def test_a_zone_gets_one_change_at_a_time() -> None:
    cluster = DnsCluster()
    cluster.route(WILDCARD, "shop.test")
    cluster.now_ns += 5 * 10**9
    cluster.step()
    cluster.step()
    assert [type(each) for each in cluster.orders.take_calls(cluster.tables, cluster.now_ns)] == [AddRecord]


def test_a_restored_cluster_leaves_dns_alone_until_it_is_resumed() -> None:
    cluster = DnsCluster()
    cluster.write(lambda draft: draft.put(replace(get_cluster(draft), is_paused=True)))
    cluster.route(WILDCARD)
    cluster.run(60)
    assert not cluster.calls
    cluster.write(lambda draft: draft.put(replace(get_cluster(draft), is_paused=False)))
    cluster.run(60)
    assert cluster.of(WILDCARD).issuer is CertificateIssuer.ACME


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("hunter2", "line 1 is not in a zone"),
        (ZONE + "  hunter2", "line 4 is neither"),
        (ZONE + ZONE, "line 4 repeats"),
        (ZONE + ZONE.lower(), "a zone is listed twice"),
        (ZONE + "ttl = hunter2", "ttl is not valid"),
        (ZONE + "name_servers = hunter2:99999", "a server is not valid"),
        (ZONE + "zone_id =", "has no value"),
        (ZONE.replace("any", "localzone"), "give it a provider"),
        (ZONE.replace("any", "rfc2136"), "needs server, key_name, key_secret"),
        ("[*.shop.test]", "is not a zone"),
        ("[shop.test]\nprovider = cname", "no zone to write to"),
    ],
)
def test_bad_zones_are_refused_without_quoting_values(text: str, words: str) -> None:
    with pytest.raises(InvalidArgument, match=words) as caught:
        DnsCluster().put_secret(SECRET, text.encode())
    assert "hunter2" not in str(caught.value)


def test_a_record_is_removed_where_it_was_added() -> None:
    cluster, renewed = DnsCluster(), ZONE.replace("hunter2", "new")
    cluster.route(WILDCARD)
    cluster.run(10)
    for moved in (ZONE.replace("any", "other"), ZONE + "server = b", renewed + "name_servers = b"):
        with pytest.raises(FailedPrecondition, match="needed to remove the record"):
            cluster.put_secret(SECRET, moved.encode())
    for same in (renewed, renewed + "name_servers = b"):
        cluster.put_secret(SECRET, same.encode())
    cluster.put_secret(StoredFileSpec(name="next"), ZONE.replace("any", "other").encode())
    cluster.write(
        lambda draft: set_dns_secret(draft, *(f for f in draft.all(StoredFile) if f.spec != SECRET))
    )
    cluster.acme()
    cluster.run(60)
    changes = [call.zone for _, call in cluster.calls if isinstance(call, AddRecord | RemoveRecord)]
    assert [zone and zone.provider for zone in changes] == ["any", "any", "other", "other"]


@pytest.mark.parametrize("elect", [False, True])
def test_a_refused_record_is_forgotten_unless_another_leader_may_have_added_it(elect: bool) -> None:
    cluster = DnsCluster()
    cluster.faults = dict.fromkeys((AddRecord, RemoveRecord), CallFailed("dns-provider", wrote_nothing=True))
    cluster.route(WILDCARD)
    cluster.run(10, elect=elect)
    assert bool(challenge_records(cluster.tables)) == elect


def test_the_ca_is_asked_at_the_timeout_if_only_an_unreachable_server_lacks_the_record() -> None:
    cluster = DnsCluster()
    cluster.faults[CheckRecord] = RecordMissing("ns2: no answer in time", only_unreachable=True)
    cluster.route(WILDCARD)
    cluster.run(290)
    assert cluster.of(WILDCARD).issuer is CertificateIssuer.CLUSTER
    cluster.run(130)
    assert (cluster.of(WILDCARD).issuer, cluster.ordered) == (CertificateIssuer.ACME, [WILDCARD])
