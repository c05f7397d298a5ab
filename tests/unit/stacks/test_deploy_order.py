"""What a deploy holds, what ends a hold, and what people are told. The usual course is in `deploy_order.txt`."""

from collections.abc import Callable
from itertools import chain
from random import Random

import pytest

from cli.show.convergence import Convergence
from cli.show.service_convergence import ConvergeGoal, assess_service
from cli.show.stacks import summary_text
from covey.client.views import Progress, ServiceDetail
from covey.model.objects import Task
from covey.model.states import TaskState
from covey.wire.codec import from_message
from manager.control.diagnostics.explainer import explain
from manager.control.dryrun.dry_runner import dry_run
from manager.control.services import changes
from manager.control.services.details import service_detail
from manager.control.stacks.deploy import deploy_stack
from manager.control.stacks.parts import parts_of
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.scenario import World, spec_with
from tests.support.stacks.release_scenarios import (
    JOB,
    ONE_SHOT,
    complete,
    deployed,
    failed,
    running,
    update_app,
)


def paused_for(world: World) -> str:
    status = world.service("svc-app").update_status
    return status.message if status.state.paused else ""


@pytest.mark.parametrize(
    "job",
    [
        JOB,
        "mode=global-job restart=none",
        "mode=replicated-job restart=on-failure restart-delay=0s",
        "mode=replicated-job restart=on-failure restart-delay=0s max-attempts=1",
        ONE_SHOT,
        "restart=on-failure restart-delay=0s",
        "restart=none action=rollback",
    ],
)
def test_a_failed_job_of_any_kind_pauses_the_app_until_a_mended_file_is_deployed(job: str) -> None:
    world = failed(job)
    world.play("leader\nrun 5s")
    assert "waits for migrate to complete, but " in paused_for(world)
    assert running(world) == ["app:1"]
    world.play("deploy migrate image=m:3\nrun 0.8s")
    assert (paused_for(world), running(world)) == ("", ["app:1"])
    complete(world)
    assert running(world) == ["app:2"]


@pytest.mark.parametrize("job", [JOB, ONE_SHOT])
def test_the_same_file_runs_a_failed_job_again(job: str) -> None:
    world = failed(job)
    world.broken.clear()
    assert "warning: migrate runs again" in world.play("deploy\nrun 0.8s")[0]
    generation = world.revision("svc-migrate").restart_generation
    world.play("deploy")
    assert world.revision("svc-migrate").restart_generation == generation, "a try under way is left alone"
    assert running(world) == ["app:1"]
    complete(world)
    assert running(world) == ["app:2"]


def test_a_job_that_fails_slowly_and_without_end_counts_as_failed() -> None:
    world = deployed("mode=replicated-job restart=on-failure restart-delay=0s")
    world.play("keep m:2\ndeploy app image=app:2; migrate image=m:2")
    for _ in range(3):
        world.run(1)
        world.run(120, step_ms=60_000)
        assert not paused_for(world)
        world.play("fail migrate.0")
    assert "task migrate.0 failed" in paused_for(world)
    world.run(1)
    complete(world)
    assert running(world) == ["app:2"], "it got there after all"


def test_a_global_job_that_failed_on_one_node_has_not_completed() -> None:
    world = deployed("mode=global-job restart=none")
    world.play("deploy app image=app:2; migrate image=m:2\nrun 0.5s\nfail migrate.a\nrun 3s")
    assert "task migrate.a failed" in paused_for(world)


@pytest.mark.parametrize(("act", "why"), [("stop", "is stopped"), ("remove", "was removed")])
def test_getting_rid_of_the_job_does_not_start_the_app(act: str, why: str) -> None:
    world = failed()
    world.play(f"{act} migrate\nrun 12s")
    assert f"but migrate {why}" in paused_for(world)


@pytest.mark.parametrize("app", ["replicas=3", "mode=global"])
def test_a_new_app_never_starts_in_a_version_whose_job_failed(app: str) -> None:
    world, started = World(), set[str]()

    def note(task: Task, state: TaskState) -> bool:
        if task.service_id == "svc-app" and state is TaskState.STARTING:
            started.add(task.revision_id)
        return False

    world.holds = note
    world.play(
        f"nodes a b\nbreak m:1\ndeploy app depends=migrate:completed start-deadline=1s {app}; migrate image=m:1 {JOB}"
    )
    world.run(3)
    assert not started
    world.play("deploy app image=app:2; migrate image=m:2\nrun 3s")
    assert started == {world.revision("svc-app").id}


@pytest.mark.parametrize(
    ("act", "runs"),
    [
        (lambda world: update_app(world), ["app:2"]),
        (lambda world: update_app(world, force=True), ["app:2"]),
        (lambda world: update_app(world, "image=app:3"), ["app:3"]),
        (lambda world: update_app(world, "depends=app"), ["app:2"]),
        (lambda world: update_app(world, "replicas=2"), ["app:1", "app:1"]),
        (lambda world: [update_app(world, f"replicas={n}") for n in (0, 2)], ["app:1", "app:1"]),
        (lambda world: world.play("stop app\nrun 1s\nstart app\nrun 3s"), ["app:1"]),
        (lambda world: world.play("deploy app image=app:3\nrun 3s"), ["app:1"]),
    ],
)
def test_only_an_update_of_the_app_alone_goes_ahead(act: Callable[[World], object], runs: list[str]) -> None:
    world = failed()
    act(world)
    assert running(world) == runs


def test_a_rollback_returns_to_what_serves() -> None:
    world = failed()
    world.play("deploy app image=app:3\nrun 1s")
    tasks, version = world.running("svc-app"), world.service("svc-app").meta.version
    world.write(lambda draft: changes.roll_back_service(draft, "svc-app", version, 0, world.rng, now_ns=0))
    world.run(6, step_ms=1000)
    assert world.service("svc-app").update_status.message == "rollback completed"
    assert world.running("svc-app") == tasks


def test_a_rollback_to_a_revision_that_is_held_too_does_not_start_it() -> None:
    world = failed()
    world.play("deploy app image=app:3\nrollback app 2\nrun 2s")
    assert running(world) == ["app:1"]


def test_the_old_version_returns_after_a_power_loss() -> None:
    world = failed()
    world.play("down a\ndown b\nleader\nup a\nrun 4s")
    assert running(world) == ["app:1"]


@pytest.mark.parametrize("later", ["image=app:3", "image=app:3 canary=1"])
@pytest.mark.parametrize("job", ["m:1", "m:2"])
@pytest.mark.parametrize("loss", ["down", "drain", "delete"])
def test_a_replica_that_loses_its_node_is_replaced_also_after_a_rollback(
    later: str, job: str, loss: str
) -> None:
    """The newest task of its slot is then that of the update which was rolled back."""
    world = deployed(app="order=start-first action=rollback monitor=1s")
    world.play("break m:2\nlose app:2\ndeploy app image=app:2\nrun 5s")
    (old,) = world.running("svc-app")
    world.play(f"deploy app {later}; migrate image={job}\nrun 3s")
    before = running(world)
    world.play(f"{loss} {old.node_id}\nrun 10s")
    assert running(world) == before
    assert old.node_id not in {each.node_id for each in world.running("svc-app")}


def test_an_old_failure_of_a_job_only_warns_a_later_deploy() -> None:
    world = deployed()
    world.play("break m:2\ndeploy migrate image=m:2\nrun 1s")
    assert (
        "warning: depends-on: app does not wait for migrate"
        in world.play("deploy app image=app:2\nrun 1s")[0]
    )
    assert running(world) == ["app:2"]


@pytest.mark.parametrize("condition", ["", ":healthy"])
def test_an_update_waits_for_the_new_tasks_of_a_dependency_also_behind_an_unchanged_one(
    condition: str,
) -> None:
    world = World()
    world.play(
        f"nodes a b\ndeploy app image=app:1 depends=api; api depends=db{condition}; db monitor=1s\nrun 2s"
    )
    world.play("hold db:2 preparing\ndeploy app image=app:2; db image=db:2\nrun 2s")
    assert running(world) == ["app:1"]
    world.play("release db:2\nrun 3s")
    assert running(world) == ["app:2"]


def test_an_update_does_not_follow_one_that_was_rolled_back() -> None:
    world = World()
    world.play("nodes a\ndeploy app image=app:1 depends=db; db action=rollback monitor=1s\nrun 1s")
    world.play("break db:2\ndeploy app image=app:2; db image=db:2\nrun 4s\nscale db 2\nrun 1s")
    assert "db was rolled back" in paused_for(world)


def test_new_services_start_at_their_deadline_and_cycles_hold_nobody() -> None:
    world = World()
    world.play("nodes a\nhold db:1 preparing")
    world.play(
        "deploy app image=app:1 depends=db:healthy,b start-deadline=1s; db image=db:1; b depends=app\nrun 2s"
    )
    assert running(world) == ["app:1"]
    world.play("deploy app image=app:2; b image=b:2\nrun 1s")
    assert running(world) + running(world, "b") == ["app:2", "b:2"]


def test_a_stack_in_several_parts_is_ordered_too() -> None:
    world = deployed()
    for name, image in (("app", "app:2"), ("migrate", "m:2")):
        world.file.services[name] = spec_with(world.file.services[name], [f"image={image}"])
    for part in parts_of(world.file.wanted(), bytes_max=1):
        world.file.deploy(part)
    assert world.service("svc-app").hold


# --- what people are told ---


def assessed(world: World, goal: ConvergeGoal, revision_before: int = 0) -> Convergence:
    revision = world.revision("svc-app")
    detail = ServiceDetail(world.service("svc-app"), revision, desired=revision.spec.mode.replicas)
    return assess_service(Progress(detail, tuple(world.tasks("svc-app"))), goal, revision_before)


def test_the_command_waits_and_then_fails_with_the_reason_but_a_scale_succeeds() -> None:
    world = deployed()
    world.play("deploy app image=app:2; migrate image=m:2\nrun 0.5s")
    state = assessed(world, ConvergeGoal.UPDATE)
    assert (state.converged, state.failure, state.summary) == (False, "", "waits for migrate to complete")
    world.report(world.running("svc-migrate")[0], TaskState.FAILED, "exit code 3")
    world.plan()
    failure = assessed(world, ConvergeGoal.UPDATE).failure
    assert "task migrate.0 failed (exit code 3; `covey service logs migrate`" in failure
    assert failure.endswith("`covey service logs migrate` shows its output)")
    assert assessed(world, ConvergeGoal.TASKS, revision_before=2).failure == failure, "the same file again"
    assert assessed(world, ConvergeGoal.TASKS).converged
    why = explain(world.tables, "app")
    assert why.summary == f"1 of 1 tasks of app are running; its update {paused_for(world)}"
    assert why.advice[0].startswith("go back with `covey stack rollback stack`")


@pytest.mark.parametrize("job", [JOB, ONE_SHOT])
def test_a_plan_shows_the_new_tasks_and_what_they_wait_for(job: str) -> None:
    world = deployed(job)
    for name, image in (("app", "app:2"), ("migrate", "m:2")):
        world.file.services[name] = spec_with(world.file.services[name], [f"image={image}"])

    def write(draft: Draft, rng: Random) -> list[str]:
        return [part.id for part in deploy_stack(draft, world.file.wanted(), rng, 0).parts]

    tables = Tables(
        world.tables.index, chain.from_iterable(rows.values() for rows in world.tables.objects().values())
    )
    app, _ = dry_run(tables, write, Random(1), world.now_ns(), lambda: False)
    assert [step.reason for step in app.steps] == [
        "waits for migrate to complete",
        "replaced by another task",
    ]
    assert not app.warnings


def held_for_a_promotion() -> World:
    """One deploy changes `api`, which has a canary, `app`, which depends on it, and `front`, which depends on that."""
    world = World()
    world.play("nodes a b")
    world.play(
        "deploy api image=api:1 canary=1; app image=app:1 depends=api; front image=front:1 depends=app\nrun 3s"
    )
    world.play("deploy api image=api:2; app image=app:2; front image=front:2\nrun 5s")
    return world


def test_a_deploy_that_waits_for_a_promotion_says_so_and_returns() -> None:
    world = held_for_a_promotion()
    names = ("api", "app", "front")
    details = [
        from_message(service_detail(world.tables, world.service(f"svc-{n}")), ServiceDetail) for n in names
    ]
    for detail in details:
        state = assess_service(Progress(detail, tuple(world.tasks(detail.service.id))), ConvergeGoal.UPDATE)
        assert (state.converged, state.failure) == (True, "")
    waits = "waits for the promotion of api: `covey service promote api`"
    assert summary_text("shop", details, {}).splitlines()[-2:] == [f"app {waits}", f"front {waits}"]
    assert running(world) == ["app:1"]
    world.write(lambda draft: changes.promote_service(draft, "svc-api", 1))
    world.run(30)
    assert [running(world, name) for name in names] == [["api:2"], ["app:2"], ["front:2"]]


@pytest.mark.parametrize("restarted", [False, True])
def test_the_rollback_of_a_canary_does_not_release_its_dependents(restarted: bool) -> None:
    world = held_for_a_promotion()
    if restarted:
        version, spec = world.service("svc-api").meta.version, world.revision("svc-api").spec
        world.write(
            lambda draft: changes.update_service(draft, "svc-api", version, spec, world.rng, force=True)
        )
        world.run(15)
    version = world.service("svc-api").meta.version
    world.write(lambda draft: changes.roll_back_service(draft, "svc-api", version, 0, world.rng, now_ns=1))
    world.run(15)
    assert running(world) == ["app:1"]
    assert "api was rolled back" in paused_for(world)


def test_a_deploy_that_only_stops_canaries_holds_nothing() -> None:
    world = deployed(app="canary=1")
    update_app(world, "image=app:2")
    assert running(world) == ["app:1", "app:2"]
    world.play("deploy app image=app:1; migrate image=m:2\nrun 1s")
    assert (world.service("svc-app").hold, running(world)) == (None, ["app:1"])
