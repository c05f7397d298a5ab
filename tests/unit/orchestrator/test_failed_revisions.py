"""While an update is paused, its revision takes the place of no healthy task."""

import pytest

from covey import limits
from covey.model.objects import Revision
from covey.model.states import UpdateState
from manager.control.services.change_warnings import SpecChange, SpecOrigin, change_warnings
from manager.control.services.changes import update_service
from manager.control.stacks.rollback import listed_history
from manager.store.view import BY_SERVICE
from tests.support.planners.scenario import World, spec_with
from tests.support.stacks.release_scenarios import roll_back, running, started, update, update_app


def paused(words: str = "replicas=2", nodes: str = "a b c") -> World:
    world = World()
    world.play(f"nodes {nodes}\nbreak app:bad\ncreate app image=app:1 restart-delay=1s {words}\nrun 1s")
    world.play("update app image=app:bad\nrun 3s")
    assert world.service("svc-app").update_status.state is UpdateState.PAUSED
    return world


def wanted(world: World) -> list[str]:
    world.run(4)
    assert world.service("svc-app").update_status.state is UpdateState.PAUSED
    revisions = (world.tables.get(Revision, each.revision_id) for each in world.live("svc-app"))
    return sorted(each.spec.task.container.image for each in revisions)


@pytest.mark.parametrize(
    ("words", "nodes"), [("replicas=2", "a b"), ("replicas=4", "a b c"), ("replicas=2 volume=shared", "a")]
)
def test_scaling_down_removes_the_broken_task(words: str, nodes: str) -> None:
    world = paused(words, nodes)
    healthy = {each.id for each in world.running("svc-app")}
    world.play(f"scale app {len(healthy)}")
    assert wanted(world) == ["app:1"] * len(healthy)
    assert {each.id for each in world.running("svc-app")} == healthy


def test_scaling_down_keeps_an_old_task_rather_than_a_new_one_that_runs_for_now() -> None:
    world = paused()
    world.broken.clear()
    world.run(8)
    assert running(world) == ["app:1", "app:bad"]
    world.play("scale app 1")
    assert wanted(world) == ["app:1"]


def test_further_replicas_and_nodes_get_the_revision_that_works() -> None:
    world = paused()
    world.play("scale app 4")
    assert wanted(world) == ["app:1"] * 3 + ["app:bad"]
    world = paused("mode=global", "a b")
    world.play("nodes c")
    assert wanted(world) == ["app:1"] * 2 + ["app:bad"]


@pytest.mark.parametrize("mode", ["replicas=2", "mode=global"])
@pytest.mark.parametrize(
    "script",
    [
        "stop app\nrun 2s\nstart app",
        "drain a 0s\nrun 2s\nactivate a",
        "down a\nrun 5s\nup a",
        "drain a\nrun 5s\nactivate a",
    ],
)
def test_a_slot_in_which_the_new_task_has_failed_keeps_the_old_revision(mode: str, script: str) -> None:
    world = paused(f"{mode} order=start-first parallelism=2", "a b")
    world.play(script)
    assert wanted(world) == ["app:1"] * 2


def test_scaling_to_the_same_number_does_not_continue_but_an_empty_update_does() -> None:
    world = paused()
    for scale in (True, False):
        service, spec = world.service("svc-app"), world.revision("svc-app").spec
        world.write(
            lambda draft, service=service, spec=spec, scale=scale: update_service(
                draft, service.id, service.meta.version, spec, world.rng, scale=scale
            )
        )
        assert world.service("svc-app").update_status.state.paused is scale


def test_a_restart_says_what_it_rolls_out_and_a_scale_what_stays() -> None:
    world = paused()
    spec = world.revision("svc-app").spec

    def said(*words: str, force: bool = False) -> str:
        change = SpecChange(spec_with(spec, list(words)), spec, force=force)
        return " ".join(change_warnings(world.tables, SpecOrigin.UPDATE, [change]))

    assert "a restart rolls out its failed update (image app:bad) to all tasks" in said(force=True)
    assert "stays paused" in said("replicas=1")
    assert said("image=app:2", force=True) == ""


def test_scaling_and_restarts_use_up_no_release() -> None:
    world = started()
    world.play("deploy app image=app:2\nrun 3s\ndeploy app image=app:3\nrun 3s")
    for number in range(limits.revisions_kept_per_service):
        update(world, "app", f"replicas={2 - number % 2}")
        update_app(world, force=True)
    assert not any(each.unrestorable for each in listed_history(world.tables, "stack"))
    assert len(world.tables.find(Revision, BY_SERVICE, "svc-app")) == limits.revisions_kept_per_service + 3
    roll_back(world, to=1)
    assert running(world) == ["app:1"]
