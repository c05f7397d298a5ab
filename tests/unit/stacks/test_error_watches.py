"""The leader judges updates and releases by the answers of routes, and rolls back those that fail."""

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.objects import AnswerCounts
from covey.model.specs import EndpointSpec, ErrorLimit
from covey.model.states import TaskState
from covey.model.updates.error_limits import WatchOutcome
from covey.validation.validate import check_service
from manager.control.services.changes import promote_service
from manager.control.stacks.rollback import roll_back_stack
from manager.releases.stacks import stored_history
from tests.support.planners.stack_file import STACK
from tests.support.stacks.stack_clusters import ROUTED, WatchedShop


@pytest.fixture
def shop() -> WatchedShop:
    return WatchedShop()


def test_a_release_fails_by_a_service_behind_the_route(shop: WatchedShop) -> None:
    assert shop.watch.outcome == "none", "the first deploy is not judged"
    shop.deploy(web="image=bad", migrate="image=bad", db="image=postgres:17")
    shop.serve(70)
    assert [shop.image(each) for each in ("web", "migrate", "db")] == ["web:1", "bad", "postgres:17"]
    assert shop.outcomes == ["deploy failed", "rollback succeeded"]
    assert (shop.watch.outcome, shop.watch.rolled_back) == (WatchOutcome.FAILED, ("svc-web",))
    assert [each.partition(":")[0] for each in shop.watch.notes] == ["Skipped migrate", "Skipped db"]
    assert "200 of 200 requests with a server error (limit: 5%; before: 0 of 100" in shop.watch.reason


def test_only_the_failed_release_is_rolled_back_and_it_fails_again(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(70)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.PASSED, ["deploy succeeded"])
    for _ in range(2):
        shop.deploy(web="image=bad")
        shop.serve(35)
        assert (shop.watch.outcome, shop.image("web")) == (WatchOutcome.FAILED, "web:2")


def test_counts_do_not_enter_the_log(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(15)
    index = shop.tables.index
    shop.serve(40)
    assert (shop.tables.index, shop.outcomes) == (index, ["deploy in_progress"])


def test_a_good_release_stays_while_the_database_restarts(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(10)
    shop.holds = lambda task, state: task.service_id == "svc-db" and state is TaskState.RUNNING
    shop.report(shop.running("svc-db")[0], TaskState.FAILED)
    shop.serve(50)
    shop.holds = lambda task, state: False
    shop.serve(80)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.PASSED, ["deploy succeeded"])


def test_errors_of_the_old_version_after_a_migration_do_not_count(shop: WatchedShop) -> None:
    shop.holds = lambda task, state: task.service_id == "svc-web" and state is TaskState.READY
    shop.deploy(web="image=web:2", migrate="image=web:2")
    shop.serve(60, lambda: True)
    shop.holds = lambda task, state: False
    shop.serve(90)
    assert (shop.watch.outcome, shop.image("web")) == (WatchOutcome.PASSED, "web:2")


def test_a_new_leader_goes_on_with_the_stored_baseline(shop: WatchedShop) -> None:
    shop.serve(70, lambda: True)
    shop.deploy(web="image=web:2")
    shop.serve(10, lambda: True)
    shop.new_leader()
    shop.serve(70, lambda: True)
    assert shop.watch.outcome == WatchOutcome.PASSED
    assert shop.watch.before == AnswerCounts(550, 550)


def test_a_new_leader_finds_the_failure(shop: WatchedShop) -> None:
    shop.deploy(web="image=bad")
    shop.serve(10)
    shop.new_leader()
    shop.serve(40)
    assert shop.outcomes == ["deploy failed", "rollback succeeded"]


def test_without_requests_nothing_is_judged(shop: WatchedShop) -> None:
    shop.deploy(web="image=bad")
    shop.serve(70, requests=0)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.NOT_JUDGED, ["deploy succeeded"])
    assert "too few requests" in shop.watch.reason


def test_a_later_release_is_judged_in_place_of_an_open_one(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(15)
    shop.deploy(web="image=bad")
    shop.serve(40)
    assert shop.outcomes == ["deploy replaced", "deploy failed", "rollback succeeded"]
    assert shop.image("web") == "web:2"


@pytest.mark.parametrize("seconds", [1, 8, 18])
@pytest.mark.parametrize("has_new_leader", [False, True])
def test_a_faulty_release_does_not_escape_by_the_next_one(
    shop: WatchedShop, seconds: int, has_new_leader: bool
) -> None:
    shop.deploy(web="image=bad")
    shop.serve(seconds)
    for number in (2, 3):
        shop.deploy(migrate=f"image=web:{number}")
        shop.serve(2)
    if has_new_leader:
        shop.new_leader()
    shop.serve(50)
    assert shop.outcomes == ["deploy replaced", "deploy replaced", "deploy failed", "rollback succeeded"]
    assert (shop.image("web"), shop.watch.rolled_back) == ("web:1", ("svc-web",))
    assert "This also undoes release 2, whose errors had not been judged yet" in shop.watch.notes
    assert stored_history(shop.tables, STACK)[1].notes[0].startswith("Rolled back with release 4")


def test_a_fix_during_the_watch_of_a_faulty_release_stays(shop: WatchedShop) -> None:
    shop.deploy(web="image=bad")
    shop.serve(15)
    shop.deploy(web="image=web:2")
    shop.serve(70)
    assert (shop.outcomes, shop.image("web")) == (["deploy replaced", "deploy succeeded"], "web:2")


def test_a_faulty_update_does_not_escape_by_the_next_one(shop: WatchedShop) -> None:
    shop.change("nginx", "image=bad")
    shop.serve(15)
    shop.change("nginx", "image=web:2")
    shop.serve(40, lambda: True)
    assert (shop.watch.outcome, shop.image("nginx")) == (WatchOutcome.FAILED, "web:1")


def test_a_rollback_by_hand_is_not_undone(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(15)
    shop.write(lambda draft: roll_back_stack(draft, STACK, shop.rng, shop.now_ns()))
    shop.serve(40, lambda: True)
    assert shop.watch.outcome == WatchOutcome.CANCELLED
    assert shop.outcomes == ["deploy replaced", "rollback succeeded"]


def test_a_failed_release_stays_while_its_routes_answer(shop: WatchedShop) -> None:
    shop.fails = lambda task: (
        TaskState.FAILED if task.service_id == "svc-web" and shop.generation(task) > 1 else None
    )
    shop.deploy(web="image=bad")
    shop.serve(80, lambda: False)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.CANCELLED, ["deploy failed"])


def test_an_update_of_the_service_itself_is_rolled_back(shop: WatchedShop) -> None:
    shop.change("nginx", "replicas=2")
    assert shop.watch.outcome == "none"
    shop.change("nginx", "image=bad")
    shop.serve(10)
    shop.change("nginx", "replicas=3")
    shop.serve(40)
    assert (shop.watch.outcome, shop.image("nginx"), len(shop.running("svc-nginx"))) == (
        WatchOutcome.FAILED,
        "web:1",
        3,
    )


def test_canaries_are_judged_after_their_promotion(shop: WatchedShop) -> None:
    shop.deploy(nginx="image=bad canary=1")
    shop.serve(100)
    assert (shop.watch.outcome, shop.image("nginx")) == ("", "bad")
    shop.write(lambda draft: promote_service(draft, "svc-nginx", shop.now_ns()))
    shop.serve(40)
    assert (shop.watch.outcome, shop.image("nginx")) == (WatchOutcome.FAILED, "web:1")


def test_it_needs_a_route_and_a_sensible_time() -> None:
    with pytest.raises(InvalidArgument, match="set it on the service that has the route"):
        check_service(replace(ROUTED, endpoint=EndpointSpec()))
    with pytest.raises(InvalidArgument, match="use 30s to 1h"):
        check_service(replace(ROUTED, error_limit=ErrorLimit(5, 10**9)))


@pytest.mark.parametrize("worker", ["image=w:2 depends=mailer", "image=w:2 cpus=99"])
def test_a_service_that_the_route_does_not_need_excuses_nothing(shop: WatchedShop, worker: str) -> None:
    shop.deploy(mailer="constraint=node.id==nowhere", worker="image=w:1")
    shop.serve(400)
    shop.deploy(web="image=bad", worker=worker)
    shop.serve(40)
    assert (shop.watch.outcome, shop.image("web")) == (WatchOutcome.FAILED, "web:1")


@pytest.mark.parametrize("seconds", [1, 8])
@pytest.mark.parametrize("name", ["nginx", "web"])
def test_a_change_by_hand_is_undone_with_the_faulty_release(
    shop: WatchedShop, name: str, seconds: int
) -> None:
    before = shop.revision(f"svc-{name}").spec.task
    shop.deploy(web="image=bad")
    shop.serve(seconds)
    shop.change(name, "digest=a")
    shop.serve(50)
    assert (shop.watch.outcome, shop.image("web")) == (WatchOutcome.FAILED, "web:1")
    assert shop.revision(f"svc-{name}").spec.task == before
    assert shop.outcomes[-1] == "rollback succeeded"


def test_a_fix_by_hand_stays_and_is_no_success_of_the_release(shop: WatchedShop) -> None:
    shop.deploy(web="image=bad")
    shop.serve(15)
    shop.change("web", "image=web:2")
    shop.serve(80)
    assert (shop.outcomes, shop.image("web")) == (["deploy replaced"], "web:2")


def test_a_harmless_change_by_hand_lets_a_good_release_succeed(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(20)
    shop.change("nginx", "digest=a")
    shop.serve(80)
    assert shop.outcomes == ["deploy succeeded"]
