"""Orders at an ACME CA: how many, when, and what people are told of failures."""

from collections.abc import Sequence

import pytest

from covey.errors import InvalidArgument
from covey.model.objects import Node, NodeDescription, NodeNetworking, NodeStatus, RouteCertificate
from covey.model.route_certificates import AcmeRegistration
from covey.model.states import CertificateIssuer
from manager.certificates import problems
from manager.certificates.authority import SECOND_NS, checked_registration, renew_now
from manager.certificates.calls import (
    AdvanceOrder,
    AskForHint,
    CaAnswer,
    CaCall,
    CallFailed,
    HintReceived,
    OrderPending,
    OrderPlaced,
    PlaceOrder,
)
from manager.certificates.status import certificate_advice
from manager.metrics.cluster_metrics import cluster_families
from tests.support.planners.cluster_objects import change
from tests.support.routes.certificate_cluster import DIRECTORY, CertificateCluster
from tests.support.routes.host_certificates import example_root

HOST = "shop.example.com"
HOUR_S, DAY_NS = 3_600, 86_400 * SECOND_NS
CLOSED = CallFailed("connection", "connection refused", True, address="192.0.2.1")


def ordering(*routes: str, answer: CaAnswer | None = None) -> CertificateCluster:
    """A cluster with ACME, whose orders end with `answer`, or else with a certificate."""
    cluster = CertificateCluster()
    if answer is not None:
        cluster.ca = lambda call: answer if isinstance(call, AdvanceOrder) else cluster.willing_ca(call)
    cluster.acme()
    cluster.route(*routes or (HOST,))
    return cluster


def most_within(times_s: Sequence[int], window_s: int) -> int:
    return max(sum(first <= each <= first + window_s for each in times_s) for first in times_s)


def test_nothing_is_ordered_before_somebody_has_agreed() -> None:
    cluster = CertificateCluster()
    cluster.route(HOST, "localhost", "shop.localhost", "http://plain.test")
    cluster.run(HOUR_S)
    assert not cluster.calls
    cluster.acme()
    cluster.run(5)
    assert {call.host for _, call in cluster.calls} == {HOST}


@pytest.mark.parametrize("elect", [False, True])
def test_a_host_gets_one_order_however_often_the_leader_changes(elect: bool) -> None:
    cluster = ordering(HOST, f"{HOST}/api")
    assert cluster.of(HOST).issuer is CertificateIssuer.CLUSTER
    cluster.run(HOUR_S, elect=elect)
    assert [type(call) for _, call in cluster.calls] == [PlaceOrder, AdvanceOrder]
    assert (cluster.of(HOST).issuer, cluster.of(HOST).order) == (CertificateIssuer.ACME, None)


def test_a_call_whose_leader_died_is_repeated_for_the_same_order() -> None:
    cluster = ordering()
    cluster.now_ns += 5 * SECOND_NS
    cluster.step()
    (lost,) = cluster.orders.take_calls(cluster.tables, cluster.now_ns)
    assert not cluster.orders.take_calls(cluster.tables, cluster.now_ns)
    cluster.elect()
    assert cluster.orders.take_calls(cluster.tables, cluster.now_ns) == [lost]


def test_an_order_waits_for_the_nodes_but_not_for_ever() -> None:
    cluster = ordering()
    cluster.are_nodes_ready = False
    cluster.run(30)
    assert not cluster.calls
    cluster.run(5)
    assert len(cluster.ordered_s) == 1


def test_a_certificate_is_renewed_with_a_third_left() -> None:
    cluster = ordering()
    cluster.run(5)
    first = cluster.of(HOST).served
    cluster.skip(59.9)
    assert cluster.of(HOST).served == first
    cluster.skip(0.2)
    assert cluster.of(HOST).served.key_pem != first.key_pem
    assert len(cluster.ordered_s) == 2


@pytest.mark.parametrize(("hinted_day", "renewed_day"), [(10, 10), (75, 75), (500, 81)])
def test_the_hint_of_the_ca_decides_within_bounds(hinted_day: int, renewed_day: int) -> None:
    cluster = ordering()
    hint = HintReceived(cluster.now_ns + hinted_day * DAY_NS, 0)
    cluster.ca = lambda call: hint if isinstance(call, AskForHint) else cluster.willing_ca(call)
    cluster.run(5)
    cluster.skip(1)
    cluster.skip(renewed_day - 1.1)
    assert len(cluster.ordered_s) == 1
    cluster.skip(0.2)
    assert len(cluster.ordered_s) == 2


@pytest.mark.parametrize(("hint", "orders"), [(HintReceived(1, 0), 4), (CallFailed("serverInternal"), 1)])
def test_bad_hints_make_no_loop(hint: CaAnswer, orders: int) -> None:
    cluster = ordering()
    cluster.ca = lambda call: hint if isinstance(call, AskForHint) else cluster.willing_ca(call)
    cluster.run(20 * HOUR_S)
    assert (len(cluster.ordered_s), len(cluster.calls)) == (orders, 2 * orders + 3)
    assert cluster.of(HOST).problem is None


@pytest.mark.parametrize("elect", [False, True])
def test_failures_back_off_within_the_limits_of_the_ca(elect: bool) -> None:
    cluster = ordering(answer=CLOSED)
    cluster.run(17 * HOUR_S, elect=elect)
    assert [(each - cluster.ordered_s[0]) // 60 for each in cluster.ordered_s] == [
        0,
        1,
        4,
        14,
        44,
        104,
        224,
        584,
        944,
    ]


@pytest.mark.parametrize("away_h", [4, 8, 11.5])
def test_a_short_certificate_does_not_expire_if_the_ca_is_back_before_its_end(away_h: float) -> None:
    cluster = ordering()
    cluster.lifetime_days = 1
    cluster.run(5)
    first, cluster.ca = cluster.of(HOST).served, lambda _: CallFailed(problems.UNREACHABLE)
    cluster.run((12 + away_h) * HOUR_S)
    assert cluster.ordered_s[1] - cluster.ordered_s[0] == pytest.approx(12 * HOUR_S, abs=5)
    cluster.ca = cluster.willing_ca
    cluster.run((first.expires_at_ns - cluster.now_ns) / SECOND_NS - 1)
    assert cluster.of(HOST).served != first


def test_attempts_around_the_end_keep_within_the_limits_and_become_rare_again() -> None:
    cluster = ordering()
    cluster.run(5)
    cluster.ca = lambda call: CLOSED if isinstance(call, AdvanceOrder) else cluster.willing_ca(call)
    cluster.skip(89.5)
    cluster.run(24 * HOUR_S)
    assert most_within(cluster.ordered_s, HOUR_S) == 5
    cluster.skip(3)
    assert cluster.of(HOST).retry_at_ns // SECOND_NS - cluster.ordered_s[-1] == 6 * HOUR_S


def test_many_hosts_keep_within_the_limit_of_the_account() -> None:
    cluster = ordering(*(f"h{number}.test" for number in range(70)), answer=CLOSED)
    cluster.run(30)
    assert len(cluster.ordered_s) == 70
    cluster.now_ns += 60 * SECOND_NS
    cluster.run(5, elect=True)
    assert len(cluster.ordered_s) == 101
    for _ in range(18):
        cluster.now_ns += 595 * SECOND_NS
        cluster.run(5)
    assert 270 < most_within(cluster.ordered_s, 3 * HOUR_S) <= 300


def test_retry_after_is_followed_and_people_can_end_the_wait() -> None:
    cluster = ordering()
    cluster.ca = lambda _: CallFailed("rateLimited", retry_at_ns=cluster.now_ns + DAY_NS)
    cluster.run(5)
    cluster.skip(0.9)
    assert len(cluster.calls) == 1
    cluster.ca = cluster.willing_ca
    cluster.write(lambda draft: renew_now(draft, HOST))
    cluster.run(1)
    assert (cluster.of(HOST).issuer, cluster.of(HOST).problem) == (CertificateIssuer.ACME, None)


def test_an_order_outlasts_an_outage_of_the_ca() -> None:
    cluster = ordering(answer=CallFailed(problems.UNREACHABLE))
    cluster.run(120)
    cluster.ca = cluster.willing_ca
    cluster.run(180)
    assert (len(cluster.ordered_s), cluster.of(HOST).issuer) == (1, CertificateIssuer.ACME)


def test_an_order_that_never_ends_is_read_rarely_and_given_up() -> None:
    cluster = ordering(answer=OrderPending())
    cluster.run(HOUR_S + 180)
    assert len(cluster.ordered_s) == 2
    assert len(cluster.calls) < 120


def test_a_failed_renewal_leaves_the_certificate() -> None:
    cluster = ordering()
    cluster.run(5)
    first, cluster.ca = cluster.of(HOST).served, lambda _: CLOSED
    cluster.skip(61)
    assert (cluster.of(HOST).served, cluster.of(HOST).failures) == (first, 1)


@pytest.mark.parametrize("answer", [None, CLOSED])
def test_a_route_that_comes_back_costs_no_order(answer: CaAnswer | None) -> None:
    cluster = ordering(answer=answer)
    for _ in range(3):
        cluster.route(HOST)
        cluster.run(5)
        cluster.route()
    cluster.skip(91)
    assert len(cluster.ordered_s) == 1
    assert not cluster.tables.all(RouteCertificate)


def test_another_directory_orders_anew_and_the_old_answer_is_dropped() -> None:
    cluster = ordering()
    cluster.run(5)
    cluster.write(lambda draft: renew_now(draft, HOST))
    cluster.plan()
    calls: list[CaCall] = cluster.orders.take_calls(cluster.tables, cluster.now_ns)
    cluster.acme("https://other.test/directory")
    cluster.answer(calls[0], OrderPlaced("old"))
    assert cluster.of(HOST).order is None
    cluster.run(5)
    assert cluster.of(HOST).source == "https://other.test/directory"


def test_without_acme_its_certificate_serves_to_its_end() -> None:
    cluster = ordering()
    cluster.run(5)
    cluster.acme("")
    cluster.skip(80)
    problem = cluster.of(HOST).problem
    assert problem is not None
    assert (cluster.of(HOST).source, problem.kind) == (DIRECTORY, "expiring")
    cluster.skip(11)
    assert (cluster.of(HOST).issuer, cluster.of(HOST).problem) == (CertificateIssuer.CLUSTER, None)


@pytest.mark.parametrize(
    ("failure", "kind", "words"),
    [
        (CLOSED, "port-closed", "port 80 of node n1 (192.0.2.1) is closed to the CA (connection refused)"),
        (
            CallFailed("connection", address="192.0.2.2"),
            "name-points-elsewhere",
            "n2 (192.0.2.2), which serves no",
        ),
        (
            CallFailed("connection", address="192.0.2.9"),
            "name-points-elsewhere",
            "192.0.2.9, which is not the",
        ),
        (CallFailed("connection"), "port-closed", "cannot connect to port 80"),
        (CallFailed(problems.WRONG_ANSWER), "name-points-elsewhere", "another server answered"),
        (CallFailed("dns"), "name-unknown", "finds no address"),
        (CallFailed("new", "a\n\x1b[2Jb" + "c" * 9_999), "refused", "has refused the order (a [2Jbccc"),
    ],
)
def test_why_and_the_metrics_name_the_cause(failure: CallFailed, kind: str, words: str) -> None:
    cluster = ordering(answer=failure)
    for number in (1, 2):
        description = NodeDescription(f"n{number}", networking=NodeNetworking(serves_routes=number == 1))
        status = NodeStatus(address=f"192.0.2.{number}")
        change(cluster.tables, Node(id=f"n{number}", description=description, status=status))
    cluster.run(5)
    (advice,) = certificate_advice(cluster.tables, cluster.route(HOST))
    assert words in advice
    assert advice.endswith(f"the next attempt is at 2027-01-15 08:01 UTC, or now: covey route renew {HOST}")
    assert len(advice) < 700
    families = {each.name: each for each in cluster_families(cluster.tables.objects(), "n1")}
    assert repr((HOST, kind))[:-1] in repr(families["covey_route_certificate_problem"])


@pytest.mark.parametrize(
    ("wanted", "message"),
    [
        *[
            (AcmeRegistration(url), "--directory .* is not valid")
            for url in ("", "ca.test", "http://ca.test/d")
        ],
        *[
            (AcmeRegistration(f"https://{rest}"), "is not valid")
            for rest in ("", "[", "ca.test:x", "ca.test/a\nb")
        ],
        (
            AcmeRegistration("https://me:hunter2@ca.test/d"),
            "^--directory has a user or password; ACME uses none",
        ),
        (AcmeRegistration(DIRECTORY, email="a@b.test,c@d.test"), "give one address"),
        (AcmeRegistration(DIRECTORY, ca_pem="garbage"), "--ca-file has no certificate in PEM"),
        (AcmeRegistration(DIRECTORY, eab_key_id="id"), "needs both"),
        (AcmeRegistration(DIRECTORY, eab_key_id="id", eab_key="key: hunter2"), "in base64url"),
    ],
)
def test_bad_settings_are_refused(wanted: AcmeRegistration, message: str) -> None:
    with pytest.raises(InvalidArgument, match=message) as refused:
        checked_registration(wanted)
    assert "hunter2" not in str(refused.value)


def test_a_key_in_the_ca_file_is_not_kept() -> None:
    root, key = example_root()
    assert (
        checked_registration(AcmeRegistration(DIRECTORY, (key + root).replace("\n", "\r\n"))).ca_pem == root
    )
