"""The leader judges updates and releases by the answers of routes, and rolls back those that fail."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import AnswerCounts, ErrorWatch
from covey.model.specs import EndpointSpec, ErrorLimit, HttpRoute
from covey.model.states import TaskState
from covey.model.updates.error_limits import RouteAnswers, WatchOutcome
from covey.validation.validate import check_service
from manager.control.services.changes import promote_service
from manager.control.stacks.rollback import roll_back_stack
from manager.releases.stacks import stored_history
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.scenario import FRESH, spec_with
from tests.support.planners.stack_file import STACK, StackFile

ROUTED = replace(
    FRESH, name="nginx", endpoint=EndpointSpec(routes=(HttpRoute("shop.test"),)), error_limit=ErrorLimit(5)
)


class Shop(PlannerCluster):
    """nginx has the route, and depends on web, and that on db. Requests fail while a task of web has the image `bad`."""

    def __init__(self) -> None:
        super().__init__(ingress=True)
        self.node("a")
        self.describe("a", feature_level=FEATURE_LEVEL)
        self.file = StackFile(self)
        self.file.services["nginx"] = ROUTED
        self.deploy(
            db="image=postgres:16", migrate="mode=replicated-job", web="depends=db", nginx="depends=web"
        )
        self.run(10)
        self.serve(10)

    def deploy(self, **words: str) -> None:
        for name, text in words.items():
            self.file.services[name] = spec_with(
                self.file.services.get(name, replace(FRESH, name=name)), text.split()
            )
        self.file.deploy()
        self.plan()

    def image(self, name: str) -> str:
        return self.revision(f"svc-{name}").spec.task.container.image

    def is_broken(self) -> bool:
        return "bad" in (self.image("web"), self.image("nginx")) or not self.running("svc-db")

    def serve(self, seconds: int, fails: Callable[[], bool] | None = None, requests: int = 10) -> None:
        for _ in range(seconds):
            errors = requests * (fails or self.is_broken)()
            self.route_counts.record([RouteAnswers("nginx", requests, errors)], self.now_ms)
            self.run(1, step_ms=500)

    @property
    def watch(self) -> ErrorWatch:
        return self.service("svc-nginx").error_watch or ErrorWatch(outcome="none")

    @property
    def outcomes(self) -> list[str]:
        return [
            f"{each.kind.name} {each.outcome.name}".lower() for each in stored_history(self.tables, STACK)
        ][1:]

    def change(self, name: str, words: str) -> None:
        self.update(f"svc-{name}", lambda spec: spec_with(spec, words.split()))


@pytest.fixture
def shop() -> Shop:
    return Shop()


def test_a_release_fails_by_a_service_behind_the_route(shop: Shop) -> None:
    assert shop.watch.outcome == "none", "the first deploy is not judged"
    shop.deploy(web="image=bad", migrate="image=bad", db="image=postgres:17")
    shop.serve(70)
    assert [shop.image(each) for each in ("web", "migrate", "db")] == ["web:1", "bad", "postgres:17"]
    assert shop.outcomes == ["deploy failed", "rollback succeeded"]
    assert (shop.watch.outcome, shop.watch.rolled_back) == (WatchOutcome.FAILED, ("svc-web",))
    assert [each.partition(":")[0] for each in shop.watch.notes] == ["Skipped db", "Skipped migrate"]
    assert "200 of 200 requests with a server error (limit: 5%; before: 0 of 100" in shop.watch.reason


def test_only_the_failed_release_is_rolled_back_and_it_fails_again(shop: Shop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(70)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.PASSED, ["deploy succeeded"])
    for _ in range(2):
        shop.deploy(web="image=bad")
        shop.serve(35)
        assert (shop.watch.outcome, shop.image("web")) == (WatchOutcome.FAILED, "web:2")


def test_counts_do_not_enter_the_log(shop: Shop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(15)
    index = shop.tables.index
    shop.serve(40)
    assert (shop.tables.index, shop.outcomes) == (index, ["deploy in_progress"])


def test_a_good_release_stays_while_the_database_restarts(shop: Shop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(10)
    shop.holds = lambda task, state: task.service_id == "svc-db" and state is TaskState.RUNNING
    shop.report(shop.running("svc-db")[0], TaskState.FAILED)
    shop.serve(50)
    shop.holds = lambda task, state: False
    shop.serve(80)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.PASSED, ["deploy succeeded"])


def test_errors_of_the_old_version_after_a_migration_do_not_count(shop: Shop) -> None:
    shop.holds = lambda task, state: task.service_id == "svc-web" and state is TaskState.READY
    shop.deploy(web="image=web:2", migrate="image=web:2")
    shop.serve(60, lambda: True)
    shop.holds = lambda task, state: False
    shop.serve(90)
    assert (shop.watch.outcome, shop.image("web")) == (WatchOutcome.PASSED, "web:2")


def test_a_new_leader_goes_on_with_the_stored_baseline(shop: Shop) -> None:
    shop.serve(70, lambda: True)
    shop.deploy(web="image=web:2")
    shop.serve(10, lambda: True)
    shop.new_leader()
    shop.serve(70, lambda: True)
    assert shop.watch.outcome == WatchOutcome.PASSED
    assert shop.watch.before == AnswerCounts(550, 550)


def test_a_new_leader_finds_the_failure(shop: Shop) -> None:
    shop.deploy(web="image=bad")
    shop.serve(10)
    shop.new_leader()
    shop.serve(40)
    assert shop.outcomes == ["deploy failed", "rollback succeeded"]


def test_without_requests_nothing_is_judged(shop: Shop) -> None:
    shop.deploy(web="image=bad")
    shop.serve(70, requests=0)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.NOT_JUDGED, ["deploy succeeded"])
    assert "too few requests" in shop.watch.reason


def test_a_later_release_is_judged_in_place_of_an_open_one(shop: Shop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(15)
    shop.deploy(web="image=bad")
    shop.serve(40)
    assert shop.outcomes == ["deploy replaced", "deploy failed", "rollback succeeded"]
    assert shop.image("web") == "web:2"


@pytest.mark.parametrize("seconds", [1, 8, 18])
@pytest.mark.parametrize("has_new_leader", [False, True])
def test_a_faulty_release_does_not_escape_by_the_next_one(
    shop: Shop, seconds: int, has_new_leader: bool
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


def test_a_fix_during_the_watch_of_a_faulty_release_stays(shop: Shop) -> None:
    shop.deploy(web="image=bad")
    shop.serve(15)
    shop.deploy(web="image=web:2")
    shop.serve(70)
    assert (shop.outcomes, shop.image("web")) == (["deploy replaced", "deploy succeeded"], "web:2")


def test_a_faulty_update_does_not_escape_by_the_next_one(shop: Shop) -> None:
    shop.change("nginx", "image=bad")
    shop.serve(15)
    shop.change("nginx", "image=web:2")
    shop.serve(40, lambda: True)
    assert (shop.watch.outcome, shop.image("nginx")) == (WatchOutcome.FAILED, "web:1")


def test_a_rollback_by_hand_is_not_undone(shop: Shop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(15)
    shop.write(lambda draft: roll_back_stack(draft, STACK, shop.rng, shop.now_ns()))
    shop.serve(40, lambda: True)
    assert shop.watch.outcome == WatchOutcome.CANCELLED
    assert shop.outcomes == ["deploy replaced", "rollback succeeded"]


def test_a_failed_release_stays_while_its_routes_answer(shop: Shop) -> None:
    shop.fails = lambda task: (
        TaskState.FAILED if task.service_id == "svc-web" and shop.generation(task) > 1 else None
    )
    shop.deploy(web="image=bad")
    shop.serve(80, lambda: False)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.CANCELLED, ["deploy failed"])


def test_an_update_of_the_service_itself_is_rolled_back(shop: Shop) -> None:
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


def test_canaries_are_judged_after_their_promotion(shop: Shop) -> None:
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
