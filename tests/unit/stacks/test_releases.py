"""What the history of a stack stores, and where it takes a rollback."""

import json
from pathlib import Path
from random import Random

import msgspec
import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import Conflict, FailedPrecondition, NotFound
from covey.model.objects import (
    Cluster,
    FileContent,
    LastDeploy,
    Meta,
    Network,
    Release,
    Revision,
    Service,
    StoredFile,
    Task,
)
from covey.model.reasons import TaskReason
from covey.model.states import ReleaseKind, TaskState, UpdateState
from covey.model.updates.releases import numbered
from covey.model.updates.stable_revision import current_revision
from covey.wording.releases import history_table, outcome_text, target_text
from manager.control.stacks.rollback import listed_history, roll_back_stack
from manager.releases.automatic_rollback import roll_back_release
from manager.releases.stacks import services_of
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.earlier_data import upgrade_from
from tests.support.planners.scenario import World
from tests.support.stacks.release_scenarios import (
    JOB,
    complete,
    deployed,
    failed,
    history,
    roll_back,
    running,
    started,
    update,
)

STORED = Path(__file__).parents[2] / "compat" / "stored"


def outcomes(world: World) -> list[str]:
    return [outcome_text(each) for each in history(world)]


def images(world: World) -> list[str]:
    return running(world) + running(world, "worker")


# --- outcomes ---


@pytest.mark.parametrize("new_leader", ["", "leader"])
@pytest.mark.parametrize(
    ("script", "outcome", "reason"),
    [
        ("deploy app image=app:2", "succeeded", ""),
        ("deploy app replicas=3", "succeeded", ""),
        ("deploy app replicas=0 image=app:bad", "succeeded", ""),
        ("deploy new image=n:1 mode=global", "succeeded", ""),
        ("stop app\ndeploy app image=app:bad", "succeeded, not judged", ""),
        ("deploy app image=app:2 canary=1", "in progress", ""),
        (f"keep m:1\ndeploy migrate image=m:1 {JOB}", "in progress", ""),
        ("deploy app image=app:bad", "failed", "app: update paused"),
        ("deploy app image=app:bad action=rollback", "failed", "app: rolling back update"),
        ("deploy app image=app:bad action=continue restart-delay=0s", "failed", "app: task app.1 failed"),
        ("deploy app image=app:bad canary=1", "failed", "app: "),
        ("deploy new image=app:bad restart-delay=0s", "failed", "new: task new.1 failed"),
        ("deploy new image=app:bad restart=none", "failed", "new: task new.1 failed"),
        ("deploy new image=n:1 cpus=99 start-deadline=9s", "failed", "new: not running within 9"),
        (f"deploy migrate image=app:bad {JOB}", "failed", "migrate: task migrate.0 failed"),
    ],
)
def test_the_leader_records_the_outcome(script: str, outcome: str, reason: str, new_leader: str) -> None:
    world = started()
    world.play(f"{script}\n{new_leader}\nrun 20s")
    assert outcomes(world) == ["succeeded", outcome]
    last = history(world)[-1]
    assert last.reason.startswith(reason)
    assert (bool(last.reason), bool(last.ended_at_ns)) == (bool(reason), outcome != "in progress")


def test_the_release_after_a_failed_one_has_a_deadline_of_its_own() -> None:
    world = started()
    world.play("hold n:1 preparing\ndeploy new image=n:1 start-deadline=9s\nrun 20s")
    world.play("deploy new replicas=2\nrun 5s")
    assert outcomes(world) == ["succeeded", "failed", "in progress"]
    world.run(10)
    assert outcomes(world) == ["succeeded", "failed", "failed"]


@pytest.mark.parametrize(
    ("script", "outcome"),
    [
        ("deploy app image=app:2 canary=1\nrun 2s", "abandoned"),
        ("deploy app image=app:2 monitor=60s\nrun 2s", "replaced"),
        ("deploy app replicas=2\nrun 2s\ndeploy app image=app:2 delay=60s\nrun 2s", "replaced"),
        ("hold app:2 preparing\ndeploy app image=app:2\nrun 1s", "abandoned"),
    ],
)
def test_a_release_that_is_replaced_before_its_end(script: str, outcome: str) -> None:
    world = started()
    world.play(f"{script}\ndeploy app image=app:3")
    assert outcomes(world)[-2] == outcome


def test_a_task_that_first_runs_after_the_update_is_watched_too() -> None:
    world = started()
    world.play("nodes b\ndrain b\ndeploy app image=app:2 monitor=5s\nrun 2s")
    world.play("hold app:2 preparing\nactivate b\ndown a\nrun 8s")
    assert world.service("svc-app").update_status.state is UpdateState.COMPLETED
    world.play("release app:2\nrun 1s")
    assert (running(world), outcomes(world)[-1]) == (["app:2"], "in progress")
    world.run(3)
    assert outcomes(world)[-1] == "succeeded"


@pytest.mark.parametrize("options", ["", "canary=1,promote=5s"])
def test_a_power_cut_does_not_fail_a_good_release(options: str) -> None:
    world = started()
    world.play(f"deploy app image=app:2 monitor=10s action=rollback {options}\nrun 2s")
    (new,) = (each for each in world.tables.all(Task) if each.revision_id == world.revision("svc-app").id)
    world.report(new, TaskState.FAILED, "lost: the host restarted", TaskReason.LOST)
    world.run(60)
    assert (running(world), outcomes(world)[-1]) == (["app:2"], "succeeded")


def test_a_later_failure_does_not_change_an_outcome() -> None:
    world = started()
    world.play("deploy app image=app:2\nrun 3s\nbreak app:2\nfail app.1\nrun 60s")
    assert outcomes(world) == ["succeeded", "succeeded"]


def test_a_release_recovers_if_its_migration_passes_at_the_second_try() -> None:
    world = failed(app="monitor=1s")
    world.broken.clear()
    world.play("deploy\nrun 1s")
    complete(world)
    world.run(3)
    assert outcomes(world)[1:] == ["failed, recovered"]


def test_a_held_update_belongs_to_the_release_that_fixes_its_migration() -> None:
    world = failed(app="monitor=1s")
    world.play("break app:2\ndeploy migrate image=m:3\nrun 5s")
    assert outcomes(world)[1:] == ["failed", "failed"]
    assert history(world)[-1].reason.startswith("app: update paused")


def test_a_release_whose_held_update_the_next_one_takes_over_is_no_target() -> None:
    world = deployed(app="monitor=1s")
    world.play("deploy worker image=w:1 monitor=1s\nrun 3s\nkeep m:2")
    world.play("deploy app image=app:2; migrate image=m:2; worker image=w:2\nrun 3s")
    world.play("deploy migrate image=m:3\nrun 6s")
    assert (outcomes(world)[2:], images(world)) == (["abandoned", "succeeded"], ["app:2", "w:2"])
    assert (roll_back(world).target, images(world)) == (2, ["app:1", "w:1"])


def test_a_release_whose_canaries_the_next_one_takes_over_is_no_target() -> None:
    world = started()
    world.play("deploy app image=app:2 canary=1\nrun 2s\ndeploy app replicas=2\nrun 2s")
    assert outcomes(world) == ["succeeded", "abandoned", "in progress"]
    assert roll_back(world).target == 1


def test_the_history_is_bounded_and_goes_with_its_stack() -> None:
    world, kept = started(), limits.releases_kept_per_stack
    for tag in range(2, kept + 3):
        world.play(f"deploy worker image=w:{tag}")
    for tag in range(2, kept + 3):
        update(world, "app", f"image=app:{tag}")
    assert [each.number for each in numbered(history(world))] == list(range(3, kept + 3))
    assert len(history(world)) == 2 * kept
    world.play("remove app\nrun 2s")
    assert history(world)
    world.play("remove worker\nrun 2s")
    assert not list(world.tables.all(Release))


# --- rollbacks ---


def test_a_service_that_keeps_crashing_fails_only_the_release_that_brought_it() -> None:
    world = started()
    world.play("deploy worker image=w:2; exporter image=app:bad\nrun 4s")
    for tag in "34":
        world.play(f"deploy worker image=w:{tag}\nrun 60s")
    assert outcomes(world) == ["succeeded", "failed", "succeeded", "succeeded"]
    done = roll_back(world)
    assert (done.target, done.risks, images(world)) == (3, (), ["app:1", "w:3"])


@pytest.mark.parametrize("failures", [1, 2])
def test_undoing_more_than_two_deploys_is_a_risk(failures: int) -> None:
    world = started("action=rollback")
    for tag in range(failures):
        world.play(f"deploy app image=app:bad; worker image=w:1{tag}\nrun 4s")
    world.play("deploy app image=app:2; worker image=w:2\nrun 4s")
    named = target_text(history(world), 0, world.now_ns())
    assert named.startswith("Target: release 1 of stack stack")
    assert named.endswith(f"This undoes releases 2 to {failures + 2}.")
    assert not roll_back_stack(Draft(world.tables), "stack", world.rng, 1, to=1).risks
    done = roll_back(world)
    assert ("--to RELEASE" in "".join(done.risks)) == (failures == 2)
    assert images(world) == ["app:1", "w:1"]


def test_any_release_can_be_chosen_and_a_second_call_changes_nothing() -> None:
    world = started()
    world.play("deploy app image=app:2 replicas=2\nrun 4s\ndeploy worker image=w:3\nrun 3s")
    for to, wanted in ((1, "app:1 w:1"), (3, "app:2 app:2 w:3"), (2, "app:2 app:2 w:1"), (4, "app:1 w:1")):
        assert not roll_back(world, to=to).notes
        assert images(world) == wanted.split()
        assert (history(world)[-1].kind, history(world)[-1].restores) == (ReleaseKind.ROLLBACK, to)
        for again in (to, 0):
            roll_back_stack(draft := Draft(world.tables), "stack", world.rng, 1, to=again)
            assert not draft.transaction()
    assert set(outcomes(world)) == {"succeeded"}


def test_a_number_of_replicas_that_was_set_by_hand_outlasts_rollbacks() -> None:
    world = started("action=rollback")
    world.play("deploy app image=app:bad; worker image=w:2\nrun 4s")
    update(world, "app", "replicas=2")
    for _ in range(2):
        roll_back(world, to=1)
        assert images(world) == ["app:1", "app:1", "w:1"]
    assert "release 2 did not complete" in roll_back(world, to=2).warnings[0]


def test_a_target_that_cannot_be_restored_is_refused() -> None:
    world = started()
    for tag in range(2, limits.revisions_kept_per_service + 4):
        world.play(f"deploy worker image=w:{tag}\nrun 2s")
    with pytest.raises(FailedPrecondition, match="revision 1 of worker is no longer kept"):
        roll_back(world, to=1)
    marks = [each.unrestorable for each in listed_history(world.tables, "stack")]
    assert (marks[0], marks[-1]) == (True, False)
    with pytest.raises(NotFound, match="no release 99; `covey stack history stack`"):
        roll_back(world, to=99)
    with pytest.raises(Conflict, match="a deploy has just made release 13"):
        roll_back(world, last_release=12)


@pytest.mark.parametrize("to", [0, 1])
@pytest.mark.parametrize("app", ["app:1", "app:2"])
def test_an_image_that_another_client_has_changed_is_listed_and_only_to_undoes_it(app: str, to: int) -> None:
    world = started()
    world.play(f"deploy app image={app}; worker image=w:2\nrun 3s")
    update(world, "worker", "replicas=2")
    update(world, "app", "image=app:3")
    first, second = history_table(history(world), world.now_ns()).splitlines()[1:3]
    assert (first.split()[0], first.split()[-5:]) == ("-", ["ci", "succeeded", "app", "app:3", "[image]"])
    assert second.strip() == "image changed outside a deploy"
    assert len(history(world)) == 3
    (risk,) = roll_back(world, to=to).risks
    assert "service app got the image app:3 after the last deploy" in risk
    assert ("undoes that too" if to else "skips it") in risk
    assert roll_back(world, to=to).skipped == ()
    assert images(world) == ["app:1" if to else "app:3", "w:1", "w:1"]


def test_to_names_what_was_changed_in_more_than_its_image() -> None:
    world = started()
    update(world, "app", "image=app:3")
    update(world, "app", "monitor=7s")
    done = roll_back(world, to=1)
    assert (done.skipped, done.parts, images(world)[0]) == (("app",), (), "app:3")


def test_a_rollback_says_if_it_returns_to_an_image_of_a_pipeline() -> None:
    world = started()
    update(world, "app", "image=app:2")
    world.play("deploy app image=app:3\nrun 3s")
    assert roll_back(world).notes == (
        "Service app goes back to the image app:2, which it got after release 1",
    )


# --- the records of 0.6.0 ---


def test_a_deploy_from_before_the_upgrade_is_rolled_back() -> None:
    world = World()
    world.play("nodes a")
    for tag in "123":
        world.play(f"deploy app image=app:{tag} monitor=1s; worker image=w:1\nrun 3s")
    upgrade_from(world, 6)
    assert not list(world.tables.all(Release))
    assert world.service("svc-app").last_deploy == LastDeploy(3, changed=True, revision_before=2)
    done = roll_back(world)
    assert (done.target, images(world)) == (2, ["app:2", "w:1"])
    assert outcomes(world) == ["unknown", "unknown", "succeeded"]
    roll_back(world)
    assert images(world) == ["app:2", "w:1"]
    roll_back(world, to=3)
    assert images(world) == ["app:3", "w:1"]


def test_the_stack_that_release_0_6_0_has_stored_is_rolled_back() -> None:
    stored = json.loads((STORED / "51fd0811" / "contents.json").read_text())["objects"]
    draft = Draft(tables := Tables())
    for kind in (Cluster, Network, StoredFile, FileContent, Service, Revision):
        for each in stored[kind.__name__].values():
            draft.put(replace(msgspec.convert(each, kind), meta=Meta()))
    tables.commit(draft.transaction())
    done = roll_back_stack(draft := Draft(tables), "blog", Random(1), 1)
    assert (done.target, [(each.name, each.restores) for each in done.parts]) == (1, [("blog_front", 1)])
    assert (
        current_revision(draft, services_of(draft, "blog")["blog_front"]).spec.task.container.image[-5:]
        == "web:1"
    )


def test_an_old_record_of_many_merged_deploys_is_a_risk() -> None:
    world = World()
    world.play("nodes a\n" + "".join(f"deploy app image=app:{tag}\nrun 1s\n" for tag in "1234"))
    merged = LastDeploy(2, changed=True, revision_before=1, failed_before=2)
    world.write(lambda draft: draft.put(replace(draft.get(Service, "svc-app"), last_deploy=merged)))
    upgrade_from(world, 6)
    assert "undoes 3 deploys" in roll_back(world).risks[0]
    assert running(world) == ["app:1"]


# --- what a planner can do with a release ---


def fail(world: World) -> Release:
    number = history(world)[-1].number
    world.write(lambda draft: roll_back_release(draft, history(world)[-1], "errors", world.rng, 1))
    world.run(4)
    return next(each for each in history(world) if each.number == number)


def test_a_planner_rolls_back_one_release_without_its_job_and_database() -> None:
    world = deployed(app="monitor=1s")
    world.play("deploy db image=postgres:16 volume=data monitor=1s; worker image=w:1 monitor=1s\nrun 2s")
    world.play("break x:1\ndeploy worker image=w:2; exporter image=x:1 restart=none\nrun 3s")
    world.play("deploy app image=app:2 replicas=2; migrate image=m:2; db image=postgres:17")
    world.run(6)
    release = fail(world)
    assert (outcomes(world)[-3:], release.reason) == (["failed", "failed", "succeeded"], "errors")
    assert [note.partition(":")[0] for note in release.notes] == ["Skipped migrate", "Skipped db"]
    assert images(world) + running(world, "db") == ["app:1", "w:2", "postgres:17"]
    assert world.service("svc-app").update_status.state is UpdateState.ROLLBACK_COMPLETED
    assert (history(world)[-1].author, history(world)[-1].restores) == ("covey", 3)


def test_a_planner_rolls_back_nothing_if_one_service_cannot_go_back() -> None:
    world = started("publish=81:80")
    world.file.services["app"] = replace(
        world.file.services["app"], endpoint=world.file.services["worker"].endpoint
    )
    world.play("deploy worker image=w:2\nrun 1s\ncreate new image=n:1 publish=81:80")
    world.run(6)
    assert fail(world).notes == ("Nothing was rolled back: service new has taken a port of app",)
    assert images(world) == ["app:1", "w:2"]


# --- after a first deploy that failed in part, and after changes by hand ---


def test_a_service_of_a_failed_first_release_returns_to_its_first_version_that_worked() -> None:
    world = World()
    world.play("nodes a\nbreak app:bad")
    world.play("deploy app image=app:bad restart-delay=0s monitor=1s; worker image=w:1 monitor=1s\nrun 20s")
    world.play("deploy app image=app:2; worker image=w:2\nrun 20s")
    assert outcomes(world) == ["failed", "succeeded"]
    roll_back(world)
    assert images(world) == ["app:2", "w:1"]


def test_a_repeated_rollback_does_not_call_a_service_rolled_back_that_was_changed_since() -> None:
    world = started()
    world.play("deploy app image=app:2; worker image=w:2\nrun 3s")
    roll_back(world)
    update(world, "app", "image=app:3")
    done = roll_back(world)
    assert [each.name for each in done.parts] == ["worker"]
    assert [each.partition(";")[0] for each in done.notes] == [
        "Skipped app: it was changed after that rollback",
        "`covey stack rollback --to 3 stack` returns app to what release 3 has deployed",
    ]
    assert images(world) == ["app:3", "w:1"]
