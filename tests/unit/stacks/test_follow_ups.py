"""The leader carries out `--rollback-on-failure` and its `--prune`, and no automatic rollback takes data away."""

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Release, Service, StoredFile, Task
from covey.model.specs import FileReference, StoredFileSpec
from covey.model.stacks import NAMESPACE_LABEL, NewFile
from covey.model.states import TaskState, UpdateState
from manager.control.stacks.rollback import roll_back_stack
from tests.support.planners.problems import problems_of, summary
from tests.support.planners.scenario import spec_with
from tests.support.planners.stack_file import STACK
from tests.support.stacks.stack_clusters import FailingStack, with_volume


@pytest.fixture
def stack() -> FailingStack:
    return FailingStack()


@pytest.mark.parametrize("new_leader_after_s", [0, 1, 3])
def test_a_failed_release_is_undone_with_all_that_it_created(
    stack: FailingStack, new_leader_after_s: int
) -> None:
    before, web = stack.images, stack.file.services["web"]
    stack.files = (NewFile(StoredFileSpec(name="key", labels={NAMESPACE_LABEL: STACK}), b"1"),)
    container = replace(web.task.container, secrets=(FileReference("key", "key"),))
    stack.file.services["web"] = replace(web, task=replace(web.task, container=container))
    stack.deploy(web="image=bad", db="image=web:2", new="image=web:2", prunes=("old",))
    stack.run(new_leader_after_s)
    stack.new_leader()
    stack.run(15, step_ms=250)
    assert (stack.images, list(stack.tables.all(StoredFile))) == (before, [])
    assert (stack.release(2).follow_up, stack.release(3).restores) == (None, 1)


def test_a_job_that_runs_again_is_named(stack: FailingStack) -> None:
    stack.deploy(job="mode=replicated-job restart=none", careful=False)
    stack.run(5)
    stack.deploy(job="image=bad")
    stack.run(10, step_ms=250)
    tasks = (each for each in stack.tables.all(Task) if each.service_id == "svc-job")
    assert sorted(stack.image_of(each.revision_id) for each in tasks) == ["bad", "web:1", "web:1"]
    assert stack.release(3).notes[0].startswith("Job job runs again in its earlier version")


def test_a_good_release_prunes_what_nobody_has_changed(stack: FailingStack) -> None:
    stack.deploy(web="image=web:2", prunes=("old", "db"))
    stack.update("svc-db", lambda spec: spec_with(spec, ["image=web:3"]))
    stack.plan()
    assert "old" in stack.images
    stack.run(4)
    assert stack.images == {"web": "web:2", "db": "web:3"}
    assert (stack.release(2).pruned, stack.release(2).notes) == (
        ("old",),
        ("Did not prune db: it was changed after the deploy",),
    )


@pytest.mark.parametrize("image", ["bad", "web:2"])
def test_a_later_release_cancels_both(stack: FailingStack, image: str) -> None:
    stack.deploy(web=f"image={image}", prunes=("old",))
    stack.deploy(db="image=web:2", careful=False)
    stack.run(10, step_ms=250)
    assert stack.images == {"web": image, "db": "web:2", "old": "web:1"}


def test_a_service_that_was_changed_since_stays(stack: FailingStack) -> None:
    stack.deploy(web="image=bad", old="image=web:2", new="image=web:2")
    for id in ("svc-old", "svc-new"):
        stack.update(id, lambda spec: spec_with(spec, ["image=web:3"]))
    stack.run(10, step_ms=250)
    assert stack.images == {"web": "web:1", "db": "web:1", "old": "web:3", "new": "web:3"}


def test_a_failed_first_deploy_leaves_nothing() -> None:
    stack = FailingStack()
    for name in list(stack.file.services):
        stack.remove(f"svc-{name}")
    stack.file.services.clear()
    stack.run(2)
    stack.files = (NewFile(StoredFileSpec(name="key", labels={NAMESPACE_LABEL: STACK}), b"1"),)
    stack.deploy(new="image=bad")
    stack.run(90, step_ms=1000)
    assert [list(stack.tables.all(kind)) for kind in (Service, StoredFile, Release)] == [[], [], []]


def test_a_rollback_by_hand_goes_on_past_an_earlier_failed_deploy(stack: FailingStack) -> None:
    stack.deploy(web="image=bad", old="image=web:2", careful=False)
    stack.run(4)
    stack.deploy(db="image=bad", old="image=web:3")
    stack.run(12, step_ms=250)
    assert stack.images == {"web": "bad", "db": "web:1", "old": "web:2"}
    stack.write(lambda draft: roll_back_stack(draft, STACK, stack.rng, stack.now_ns(), "ada"))
    assert set(stack.images.values()) == {"web:1"}


def test_a_database_that_has_written_to_a_new_volume_is_skipped(stack: FailingStack) -> None:
    stack.file.services["db"] = with_volume(stack.file.services["db"], "new")
    stack.deploy(web="image=bad")
    stack.run(10, step_ms=250)
    assert (stack.images["web"], stack.volume_of_db) == ("web:1", "new")
    assert stack.release(2).notes == ("Skipped db: that would put its data at /data at risk (other-files)",)
    assert "rollback-skipped:db rollback-skipped warning" in summary(stack)


def test_a_second_replica_goes_again_since_it_has_shared_the_volume(stack: FailingStack) -> None:
    stack.node("b")
    stack.describe("b", feature_level=FEATURE_LEVEL)
    stack.deploy(db="replicas=2", web="image=bad")
    stack.run(10, step_ms=250)
    assert (stack.images["web"], stack.spread("svc-db")) == ("web:1", {"a": 1})


@pytest.mark.parametrize("is_kept", [False, True])
def test_the_failure_action_pauses_only_if_the_task_has_written(stack: FailingStack, is_kept: bool) -> None:
    stack.writes = lambda task, mount: is_kept
    stack.file.services["db"] = with_volume(stack.file.services["db"], "new")
    stack.deploy(db="action=rollback", careful=False)
    stack.run(2)
    (task,) = stack.running("svc-db")
    stack.report(task, TaskState.FAILED)
    stack.plan()
    update = stack.service("svc-db").update_status
    assert (stack.volume_of_db, update.state is UpdateState.PAUSED) == ("new" if is_kept else "old", is_kept)
    assert ("no rollback: that would put its data" in stack.release(2).reason) == is_kept
    remedies = " ".join(each.remedy for each in problems_of(stack))
    assert ("keeps the files of db" in remedies, "stack rollback" in remedies) == (is_kept, False)
