"""Every path that chooses the target of a rollback returns to what last served."""

from collections.abc import Callable

import pytest

from covey.model.objects import Revision
from covey.model.updates.history import previous_revision, rollback_target
from manager.control.services import changes
from manager.store.view import BY_SERVICE
from tests.support.planners.scenario import World
from tests.support.stacks.release_scenarios import complete, deployed, failed, running, update_app

APP = "replicas=2 monitor=1s"


def held() -> World:
    return failed(app=APP)


def paused() -> World:
    world = deployed(app=APP)
    world.play("break app:2\ndeploy app image=app:2\nrun 3s")
    assert world.service("svc-app").update_status.state.paused
    return world


def paused_and_scaled() -> World:
    world = paused()
    world.play("deploy app replicas=3\ndeploy app replicas=2")
    return world


def still_starting() -> World:
    world = deployed(app=APP)
    world.play("break app:2\ndeploy app image=app:2")
    return world


def held_beyond_the_history() -> World:
    world = held()
    for number in range(12):
        world.play(f"deploy app image=app:2.{number}")
    return world


bad_releases = pytest.mark.parametrize(
    "bad", [held, paused, paused_and_scaled, still_starting, held_beyond_the_history]
)


def history(world: World) -> dict[str, Revision]:
    return {each.id: each for each in world.tables.find(Revision, BY_SERVICE, "svc-app")}


def roll_back(world: World, number: int = 0, id: str = "svc-app") -> str:
    version = world.service(id).meta.version
    world.write(lambda draft: changes.roll_back_service(draft, id, version, number, world.rng, now_ns=0))
    return world.revision(id).spec.task.container.image


@bad_releases
def test_an_automatic_rollback_skips_a_release_that_never_served(bad: Callable[[], World]) -> None:
    world = bad()
    world.play("break app:3\ndeploy app image=app:3 action=rollback; migrate image=m:3\nrun 0.8s")
    complete(world)
    world.run(3)
    assert world.revision("svc-app").restores == 1
    assert running(world) == ["app:1", "app:1"]


@bad_releases
@pytest.mark.parametrize("migrates", [True, False])
def test_all_other_paths_skip_it(bad: Callable[[], World], migrates: bool) -> None:
    world = bad()
    world.play("deploy app image=app:3; migrate image=m:3")
    if migrates:
        world.run(5)
        assert running(world) == ["app:3", "app:3"]
    service, kept = world.service("svc-app"), history(world)
    assert previous_revision(service, kept[service.revision_id], kept).number == 1, "Docker's clients"
    assert rollback_target(service, kept.values()).number == 1, "the history and the dashboard"
    assert roll_back(world) == "app:1"


def test_a_skipped_revision_can_be_named() -> None:
    world = paused()
    update_app(world, "image=app:3")
    assert roll_back(world, 2) == "app:2"


@pytest.mark.parametrize("bad", [held, paused])
def test_an_update_that_completes_after_all_is_a_target(bad: Callable[[], World]) -> None:
    world = bad()
    world.broken.clear()
    world.run(10, step_ms=500)  # the restart delay
    update_app(world)
    world.run(5)
    assert world.service("svc-app").update_status.message == "update completed"
    update_app(world, "image=app:3")
    assert roll_back(world) == "app:2"


def test_a_job_does_not_return_to_a_run_that_failed() -> None:
    world = held()
    world.play("deploy\nrun 2s\ndeploy migrate image=m:3")
    assert roll_back(world, id="svc-migrate") == "m:1"
