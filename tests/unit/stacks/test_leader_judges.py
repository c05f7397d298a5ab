"""The leader ends a release for all that a command would give up on, and agrees with the status."""

from msgspec.structs import replace

from covey.model.objects import Task
from covey.model.reasons import TaskReason
from covey.model.states import ReleaseOutcome, TaskState
from manager.store.draft import Draft
from tests.support.planners.scenario import World
from tests.support.stacks.release_scenarios import history, started


def end(world: World, name: str, state: TaskState, then_s: float) -> None:
    for task in world.running(f"svc-{name}"):
        world.report(task, state)
    world.run(then_s)


def test_a_command_that_keeps_completing_fails_its_release_at_once() -> None:
    world = started()
    world.play("deploy once image=o:1 restart-delay=1s\nrun 1s")
    for _ in range(3):
        end(world, "once", TaskState.COMPLETE, 1.5)
    assert history(world)[-1].outcome is ReleaseOutcome.FAILED
    assert history(world)[-1].reason.startswith("once: the command of task once.1 exits with code 0")


def test_one_crash_delays_the_success_until_the_status_is_clean() -> None:
    world = started()
    world.play("deploy new image=n:1 restart-delay=0s\nrun 1s")
    end(world, "new", TaskState.FAILED, 6)
    assert history(world)[-1].outcome is ReleaseOutcome.IN_PROGRESS
    world.run(7)
    assert history(world)[-1].outcome is ReleaseOutcome.SUCCEEDED


def test_a_change_that_keeps_the_tasks_does_not_succeed_while_they_keep_failing() -> None:
    world = started("restart-delay=0s")
    end(world, "app", TaskState.FAILED, 1)
    world.play("deploy app monitor=2s")
    for _ in range(6):
        end(world, "app", TaskState.FAILED, 4)
    assert [each.outcome for each in history(world)[1:]] == [ReleaseOutcome.FAILED]


def test_a_failing_service_that_it_left_alone_does_not_count() -> None:
    world = started()
    world.play("deploy app image=app:bad\nrun 5s\ndeploy worker image=w:2\nrun 5s")
    assert [each.outcome for each in history(world)[1:]] == [ReleaseOutcome.FAILED, ReleaseOutcome.SUCCEEDED]


def test_files_that_another_server_keeps_fail_the_release() -> None:
    world = started()
    world.play("hold n:1 starting\ndeploy new image=n:1\nrun 1s")

    def wait(draft: Draft) -> None:
        (task,) = (each for each in draft.all(Task) if each.service_id == "svc-new")
        draft.put(
            replace(task, status=replace(task.status, err="db has them", reason=TaskReason.AWAITS_SERVER))
        )

    world.write(wait)
    world.run(10)
    assert history(world)[-1].outcome is ReleaseOutcome.IN_PROGRESS
    world.run(10)
    assert history(world)[-1].outcome is ReleaseOutcome.FAILED
    assert "db has them" in history(world)[-1].reason
