"""Commands that reach a service while its canaries, or its old tasks, are still on their way."""

from msgspec.structs import replace

from covey.model.specs import Autoscale
from covey.model.states import Availability, TaskState
from covey.parse.canary import canary
from manager.control.services import changes
from tests.support.planners.trial_cluster import TrialCluster, endpoint, gathered


def start_nothing(shop: TrialCluster) -> None:
    shop.holds = lambda task, state: state is TaskState.RUNNING


def start_everything(shop: TrialCluster) -> None:
    shop.holds = lambda task, state: False
    shop.run(30)


def test_a_drain_does_not_leave_the_requests_to_canaries() -> None:
    shop = gathered(settings="all")
    start_nothing(shop)
    shop.set_node("x", availability=Availability.DRAIN)
    shop.run(6)
    shop.go_back()
    assert shop.served() == ["v1"]
    start_everything(shop)
    assert shop.served() == ["v1"] * 3


def test_a_forced_promotion_of_canaries_that_do_not_serve_keeps_to_the_parallelism() -> None:
    shop = TrialCluster()
    start_nothing(shop)
    shop.deploy("v2")
    shop.write(lambda draft: changes.promote_service(draft, shop.id, shop.now_ns(), force=True))
    shop.run(5)
    assert shop.served() == ["v1"] * 2
    start_everything(shop)
    assert shop.served() == ["v2"] * 3


def test_a_forced_promotion_counts_the_slot_that_a_restart_has_taken_down() -> None:
    shop = TrialCluster("1,preview=next")
    shop.deploy("v2")
    shop.holds = lambda task, state: (
        state is TaskState.RUNNING and (task.slot == 2 or shop.spec_of(task).task.container.image == "v2")
    )
    shop.ask(shop.spec, seconds=10, force=True)
    assert shop.served() == ["v1"] * 2
    shop.write(lambda draft: changes.promote_service(draft, shop.id, shop.now_ns(), force=True))
    shop.run(5)
    assert shop.served() == ["v1"] * 2
    start_everything(shop)
    assert shop.served() == ["v2"] * 3


def test_a_further_candidate_does_not_hurry_the_restart_of_the_old_tasks() -> None:
    shop = TrialCluster()
    shop.deploy("v2")
    start_nothing(shop)
    shop.ask(shop.spec, force=True)
    assert shop.served() == ["v1"] * 2
    shop.deploy("v3")
    assert shop.served() == ["v1"] * 2
    start_everything(shop)
    assert shop.images() == {"v1": 3, "v3*": 3}


def test_autoscaling_begins_with_the_tasks_that_serve_if_a_candidate_had_fewer() -> None:
    shop = TrialCluster()
    shop.deploy("v2", replicas=1)
    shop.ask(replace(shop.spec, autoscale=Autoscale(1, 5, connections=10), canary=canary("1")))
    shop.promote()
    assert shop.images() == {"v2": 3}


def test_a_hold_that_begins_during_a_revocation_does_not_stop_it() -> None:
    shop = TrialCluster()
    start_nothing(shop)
    shop.new_secret(b"fresh")
    shop.run(3)
    shop.deploy("v2")
    assert shop.served() == ["v1"] * 2
    start_everything(shop)
    assert (shop.images(), shop.versions()) == ({"v1": 3, "v2*": 3}, {2})


def test_a_hold_that_begins_right_after_a_promotion_keeps_what_was_promoted() -> None:
    shop = TrialCluster("1,preview=next")
    shop.scale_to(5)
    shop.deploy("v2", endpoint=endpoint(80, 9090, "new.test"))
    start_nothing(shop)
    shop.promote(seconds=1)
    assert shop.images()["v1"] == 3
    shop.deploy("v3")
    assert shop.reached()[:2] == ["9090->80", "new.test->80"]
    start_everything(shop)
    assert shop.images() == {"v2": 5, "v3*": 1}
    shop.go_back()
    assert shop.images() == {"v2": 5}
