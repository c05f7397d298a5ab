"""Which messages the problems of a cluster make."""

import re

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.objects import NotificationReceiver, SentProblem
from covey.model.problem import ClusterProblem
from covey.model.states import Availability, NodeState, TaskState
from manager.control.clusters import resume
from manager.notifications.messages import news_message
from manager.notifications.news import Notice
from tests.support.planners.notified_cluster import HEARTBEAT, HOOK, MAIL, NotifiedCluster
from tests.support.planners.scenario import FRESH, spec_with

HOUR_S = 3_600
A, B = (ClusterProblem(key, "kind", "warning", key.upper(), "cause", "remedy") for key in "ab")


def with_problems(cluster: NotifiedCluster, seconds: float, *problems: ClusterProblem) -> list[str]:
    cluster.invented = lambda: list(problems)
    return cluster.watch(seconds, plans=False)


def test_a_lost_node_is_one_message_when_it_has_lasted_and_one_when_it_is_back() -> None:
    cluster = NotifiedCluster()
    cluster.deploy_on_c()
    cluster.set_node("c", NodeState.DOWN)
    assert cluster.watch(57) == []
    assert cluster.watch(180) == ["Node c is down"]
    (message,) = cluster.got[HOOK]
    assert "What to do: check that coveyd runs there" in message.body
    assert "As a result: db: waits for data, load-db: pending" in message.body
    cluster.set_node("c", NodeState.READY)
    assert cluster.watch(54) == []
    assert cluster.watch(180) == ["Resolved: Node c is down"]
    assert [each.kind for each in cluster.got[HOOK]] == ["failure", "success"]


def test_a_backup_that_has_shrunk_is_one_message_without_a_reminder_or_an_end() -> None:
    cluster, shrunk = NotifiedCluster(), replace(A, key="backup-shrunk:db.1:0123abcd")
    assert with_problems(cluster, 120, shrunk) == ["A"]
    cluster.now_ms += 13 * HOUR_S * 1000
    assert with_problems(cluster, 120, shrunk) + with_problems(cluster, 300) == []


def test_deploys_drains_and_short_outages_are_no_message() -> None:
    cluster = NotifiedCluster()
    web = cluster.create(spec_with(replace(FRESH, name="web"), ["replicas=3"]))
    for change in (lambda: cluster.change(web, "image=web:2"), lambda: cluster.roll_back(web)):
        change()
        cluster.set_node("b", NodeState.DOWN)
        cluster.watch(20)
        cluster.set_node("b", NodeState.READY)
        cluster.watch(66)
    cluster.set_node("a", NodeState.DOWN, Availability.DRAIN)
    cluster.watch(90)
    assert cluster.attempts == []


def test_a_crash_loop_is_one_message_and_hides_no_other_crash() -> None:
    cluster = NotifiedCluster()
    broken = {cluster.create(replace(FRESH, name="web"))}
    api = cluster.create(replace(FRESH, name="api"))
    cluster.fails = lambda task: (
        TaskState.FAILED if task.service_id in broken and task.status.state is TaskState.RUNNING else None
    )
    assert cluster.watch(400) == ["web: failing"]
    broken.add(api)
    assert cluster.watch(120) == ["api: failing"]


def test_what_begins_or_ends_within_half_a_minute_is_one_message_and_so_is_the_reminder() -> None:
    cluster = NotifiedCluster()
    assert with_problems(cluster, 27, A) == []
    assert with_problems(cluster, 120, A, B) == ["A, and 1 more"]
    c = replace(A, key="c", title="C")
    assert with_problems(cluster, 120, A, B, c) == ["C"]
    cluster.now_ms += (12 * HOUR_S - 300) * 1000
    assert with_problems(cluster, 60, A, B, c) == []
    assert with_problems(cluster, 600, A, B, c) == ["Still: A, and 2 more"]
    assert with_problems(cluster, 21, A) + with_problems(cluster, 200) == ["Resolved: C, and 2 more"]


def test_a_warning_that_becomes_critical_is_sent_once_more() -> None:
    cluster, worse = NotifiedCluster(), replace(A, severity="critical")
    assert with_problems(cluster, 90, A) + with_problems(cluster, 30, worse) + with_problems(
        cluster, 90, A
    ) == ["A"]
    assert with_problems(cluster, 90, worse) == ["Now critical: A"]
    assert with_problems(cluster, 90, A) + with_problems(cluster, 90, worse) == []


@pytest.mark.parametrize("still", [replace(A, severity="advice"), replace(A, caused_by="x")])
def test_what_is_still_listed_is_not_called_resolved(still: ClusterProblem) -> None:
    cluster = NotifiedCluster()
    assert with_problems(cluster, 90, A) + with_problems(cluster, 300, still) == ["A"]
    assert with_problems(cluster, 90) == ["Resolved: A"]


def test_a_problem_with_short_gaps_is_sent() -> None:
    cluster = NotifiedCluster()
    assert [t for _ in range(20) for t in with_problems(cluster, 21, A) + with_problems(cluster, 21)] == ["A"]


def test_a_new_leader_repeats_only_what_was_not_stored() -> None:
    cluster = NotifiedCluster()
    assert with_problems(cluster, 90, A) == ["A"]
    cluster.can_store = False
    assert with_problems(cluster, 300, A, B) == ["B"]
    cluster.can_store = True
    cluster.elect()
    assert with_problems(cluster, 15) == [], "nodes are not down again yet"
    assert with_problems(cluster, 300, A, B) == ["B"]
    cluster.elect()
    assert with_problems(cluster, 300, A) == ["Resolved: B"]


def test_a_failing_receiver_is_a_problem_that_the_others_hear_of() -> None:
    cluster = NotifiedCluster(f"{HOOK}\n{MAIL}")
    cluster.errors[MAIL] = "its host refuses the connection"
    assert with_problems(cluster, HOUR_S, A) == ["A", "Notifications to line 2 (mailto) fail"]
    assert 5 <= sum(each.receiver.url == MAIL for each in cluster.attempts) <= 8
    failure, _ = cluster.problems()
    assert "its host refuses the connection" in failure.cause
    assert "s3cret" not in repr((failure, cluster.attempts, list(cluster.tables.all(NotificationReceiver))))
    cluster.errors.clear()
    assert with_problems(cluster, 150, A, B) == ["B, and 1 more"]
    assert cluster.got[HOOK][-1].body.endswith("Resolved: Notifications to line 2 (mailto) fail")
    assert [each.title.partition(": ")[2] for each in cluster.got[MAIL]] == ["A, and 1 more"]


def test_a_failure_ends_also_if_there_is_nothing_to_say_any_more() -> None:
    cluster = NotifiedCluster()
    cluster.errors[HOOK] = "no"
    with_problems(cluster, 70, A)
    cluster.errors.clear()
    assert with_problems(cluster, 300) == ["Notifications are being delivered again"]
    assert cluster.problems() == []


def test_recipients_beside_a_refused_one_get_each_message_once_also_from_a_new_leader() -> None:
    cluster = NotifiedCluster()
    cluster.errors[HOOK], cluster.partial = "one is refused", {HOOK}
    assert with_problems(cluster, 600, A) == ["A"]
    assert "one is refused" in cluster.problems()[0].cause
    cluster.elect()
    assert with_problems(cluster, 600, A) + with_problems(cluster, 600) == ["Resolved: A"]
    cluster.errors.clear()
    cluster.partial.clear()
    assert with_problems(cluster, 90, B) == ["B"]
    assert cluster.problems() == [B]


def test_a_receiver_that_hangs_delays_no_other_and_has_one_delivery() -> None:
    cluster = NotifiedCluster(f"{MAIL}\n{HOOK}")
    cluster.hanging.add(MAIL)
    assert with_problems(cluster, 66, A) + with_problems(cluster, 66, A, B) == ["A", "B"]
    assert sum(each.receiver.url == MAIL for each in cluster.attempts) == 1


def test_the_heartbeat_is_called_each_minute_and_one_failure_is_no_problem() -> None:
    cluster = NotifiedCluster(f"heartbeat={HEARTBEAT}")
    with_problems(cluster, 300, A)
    assert len(cluster.got[HEARTBEAT]) == 5
    cluster.errors[HEARTBEAT] = "no"
    with_problems(cluster, 60)
    assert cluster.problems() == []
    with_problems(cluster, 60)
    assert [each.title for each in cluster.problems()] == ["Notifications to line 1 (heartbeat) fail"]
    cluster.errors.clear()
    with_problems(cluster, 60)
    assert cluster.problems() == []


def test_a_paused_cluster_disturbs_nobody_until_it_is_resumed() -> None:
    cluster = NotifiedCluster(f"{HOOK}\nheartbeat={HEARTBEAT}")
    cluster.set_cluster(is_paused=True)
    with_problems(cluster, 300, A)
    assert cluster.attempts == []
    cluster.write(resume)
    assert with_problems(cluster, 90, A) == ["A"]
    assert len(cluster.got[HEARTBEAT]) == 2


def test_only_a_new_url_is_told_what_lasts_and_nothing_stays_of_an_old_one() -> None:
    cluster = NotifiedCluster()
    with_problems(cluster, 90, A)
    cluster.set_urls(f"{MAIL}\n{HOOK}")
    assert with_problems(cluster, 90, A) == []
    assert len(cluster.got[MAIL]) == 1
    cluster.configure(notify_secret="")
    assert with_problems(cluster, 90, B) == []
    assert list(cluster.tables.all(NotificationReceiver)) == []


def test_the_delay_is_a_setting() -> None:
    cluster = NotifiedCluster()
    cluster.configure(notify_after_ns=300 * 10**9)
    assert with_problems(cluster, 294, A) == []
    assert with_problems(cluster, 12, A) == ["A"]
    with pytest.raises(InvalidArgument, match="use 10s to 1h"):
        cluster.configure(notify_after_ns=0)


def test_thousands_of_warnings_leave_room_for_a_critical_problem() -> None:
    cluster = NotifiedCluster()
    many = [replace(A, key=f"k{n}") for n in range(limits.notify_problems_max)]
    assert with_problems(cluster, 120, *many) == ["A, and 999 more"]
    assert with_problems(cluster, 66, replace(B, severity="critical"), *many) == ["B"]


@pytest.mark.parametrize("count", [1, 2, 8, 300])
@pytest.mark.parametrize("chars", [10, 9_000])
def test_a_message_fits_into_a_chat_and_counts_what_it_leaves_out(count: int, chars: int) -> None:
    long = replace(A, title="T" * chars, cause="c" * chars, remedy="r" * chars)
    news = Notice(begun=(long,) * count, ended=(SentProblem("x", "T" * chars),))
    message = news_message(news, {"a": [long] * 50}, "cluster", 0)
    assert len(message.title) + len(message.body) < 1_950
    assert "What to do: rrr" in message.body
    more = re.search(r"And (\d+) more;", message.body)
    assert message.body.count("\n\n") + (int(more[1]) if more else 1) == count + 1


def test_a_message_has_no_detail_and_mentions_nobody() -> None:
    name = "@everyone <!channel> <@1> [a](http://x.test)\r\nBcc: x \x1b[2J"
    problem = ClusterProblem("k", "kind", "warning", name, name, name, detail="PASSWORD=s3cret")
    message = news_message(Notice((problem,), ended=(SentProblem("x", name),)), {"k": [problem]}, "c", 0)
    assert not re.search(r"[@<\r\x1b]|\]\(|s3cret|\nBcc", message.title + message.body)
