"""With a limit on errors, a change is not excused by an outage of its own, but by a slow start or a lost node."""

import pytest

from covey.feature_level import FEATURE_LEVEL
from covey.model.states import NodeState, TaskState
from covey.model.updates.error_limits import WatchOutcome
from manager.releases.stacks import stored_history
from tests.support.planners.stack_file import STACK
from tests.support.stacks.stack_clusters import WatchedShop, keep_starting, push


@pytest.fixture
def shop() -> WatchedShop:
    shop = WatchedShop()
    shop.checked = False  # minutes pass, and `test_error_watches` checks the planners' invariants
    return shop


@pytest.mark.parametrize("requests", [10, 0])
def test_a_release_that_crashes_every_twelve_seconds_is_rolled_back(shop: WatchedShop, requests: int) -> None:
    shop.deploy(web="image=web:2")
    for _ in range(6):
        shop.serve(12, lambda: not shop.running("svc-web"), requests)
        if shop.image("web") == "web:2":
            shop.report(shop.running("svc-web")[0], TaskState.FAILED)
            keep_starting(shop, 4, requests)
    assert (shop.outcomes[0], shop.image("web")) == ("deploy failed", "web:1")
    assert shop.watch.reason.startswith("web went down ")
    assert ("requests" in shop.watch.reason) == bool(requests)


def test_a_release_that_stays_down_after_a_crash_is_rolled_back(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(12, lambda: False)
    shop.report(shop.running("svc-web")[0], TaskState.FAILED)
    keep_starting(shop, 45)
    assert (shop.outcomes[0], shop.image("web")) == ("deploy failed", "web:1")


@pytest.mark.parametrize("seconds", [90, 200])
def test_one_replica_that_starts_slowly_is_judged_afterwards(shop: WatchedShop, seconds: int) -> None:
    shop.deploy(web="image=web:2")
    keep_starting(shop, seconds)
    shop.serve(80)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.PASSED, ["deploy succeeded"])


def test_a_slow_start_after_a_crash_with_the_database_is_excused(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(20)
    shop.report(shop.running("svc-web")[0], TaskState.FAILED)
    shop.report(shop.running("svc-db")[0], TaskState.FAILED)
    keep_starting(shop, 90)
    shop.serve(80)
    assert (shop.outcomes, shop.image("web")) == (["deploy succeeded"], "web:2")


def test_a_slow_start_after_a_lost_host_is_excused(shop: WatchedShop) -> None:
    shop.node("b")
    shop.describe("b", feature_level=FEATURE_LEVEL)
    shop.deploy(web="image=web:2")
    shop.serve(20)
    assert [task.node_id for task in shop.running("svc-web")] == ["b"]
    shop.serve(5, lambda: True)
    shop.set_node("b", NodeState.DOWN)
    keep_starting(shop, 90)
    shop.serve(80)
    assert (shop.outcomes, shop.image("web")) == (["deploy succeeded"], "web:2")


def test_the_history_says_what_could_not_be_judged(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.serve(70, requests=0)
    assert stored_history(shop.tables, STACK)[-1].not_judged == "there were too few requests (it takes 40)"


@pytest.mark.parametrize("name", ["web", "nginx"])
def test_a_faulty_image_of_a_pipeline_is_undone_alone(shop: WatchedShop, name: str) -> None:
    shop.deploy(migrate="image=web:2")
    shop.serve(70)
    push(shop, name, "bad")
    shop.serve(60)
    assert shop.outcomes == ["deploy succeeded", "image_change failed", "image_change succeeded"]
    assert (shop.image(name), shop.image("migrate")) == ("web:1", "web:2")


def test_a_good_image_of_a_pipeline_succeeds_after_its_watch(shop: WatchedShop) -> None:
    push(shop, "web", "web:2")
    shop.serve(30)
    assert shop.outcomes == ["image_change in_progress"]
    shop.serve(45)
    assert shop.outcomes == ["image_change succeeded"]


def test_images_that_follow_each_other_are_judged_together_but_a_database_stays(shop: WatchedShop) -> None:
    push(shop, "web", "bad")
    push(shop, "db", "postgres:17")
    shop.serve(60)
    assert (shop.image("web"), shop.image("db")) == ("web:1", "postgres:17")
    assert [each.partition(":")[0] for each in shop.watch.notes] == ["Skipped db"]


def test_a_faulty_release_does_not_escape_by_an_image_of_a_pipeline(shop: WatchedShop) -> None:
    shop.deploy(web="image=bad")
    shop.serve(8)
    push(shop, "nginx", "web:2")
    shop.serve(60)
    assert (shop.outcomes[0], shop.image("web"), shop.image("nginx")) == ("deploy failed", "web:1", "web:1")
    assert shop.watch.release == 2
