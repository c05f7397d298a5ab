"""A few seeds of the profile "releases", and planted bugs that its checkers must find."""

import pytest
from msgspec.structs import replace

from cli.show import release_verdict
from covey.model.objects import Release
from covey.model.states import ReleaseOutcome
from manager.orchestrator import rollback_data
from manager.releases import outcomes, records
from tests.sim.operations.release_world import ReleaseWorld
from tests.sim.operations.releases import OutcomesAreTrue, RollbacksReachTheirTarget
from tests.sim.planted import Plant, assert_detected


def test_stored_outcomes_are_true_while_leaders_change() -> None:
    seen, rollbacks, terms = set[ReleaseOutcome](), 0, 0
    for seed in range(1, 31):
        (world := ReleaseWorld(seed)).run()
        terms += len(world.safety.leaders) - 1
        for each in world.promises:
            seen |= each.seen.keys() if isinstance(each, OutcomesAreTrue) else set()
            rollbacks += each.rollbacks if isinstance(each, RollbacksReachTheirTarget) else 0
        if rollbacks and terms and seen == set(ReleaseOutcome) - {ReleaseOutcome.UNKNOWN}:
            return
    pytest.fail(f"30 seeds had {rollbacks} rollbacks, {terms} changes of leader, and only {seen}")


def blame_a_release_for_any_service(patch: pytest.MonkeyPatch) -> None:
    """A release is judged by all services of its stack, so one that keeps crashing fails each of them."""
    unchanged = records._unchanged
    patch.setattr(
        records, "_unchanged", lambda view, service: replace(unchanged(view, service), changed=True)
    )


def trust_new_services(patch: pytest.MonkeyPatch) -> None:
    """A service without a rolling update succeeds, whether or not its tasks run."""
    patch.setattr(
        outcomes, "_judge_tasks", lambda *_, **__: outcomes.ServiceOutcome(ReleaseOutcome.SUCCEEDED)
    )


def overlook_automatic_rollbacks(patch: pytest.MonkeyPatch) -> None:
    """A service that was rolled back counts as changed by somebody."""
    patch.setattr(outcomes, "AUTOMATIC", "nobody")
    patch.setattr(outcomes, "_has_failure", lambda tasks: False)


def undo_good_releases(patch: pytest.MonkeyPatch) -> None:
    """A rollback goes on past releases that have succeeded."""
    patch.setattr("covey.model.updates.releases.is_unfit", lambda release: release.number > 1)


def trust_whichever_release_runs(patch: pytest.MonkeyPatch) -> None:
    """A deploy exits with 0 although another has replaced it."""
    patch.setattr(
        release_verdict, "verdict_of", lambda *_: release_verdict.ReleaseVerdict(Release(), True, "")
    )


def judge_no_image_change(patch: pytest.MonkeyPatch) -> None:
    """A pipeline's image succeeds as soon as it is rolled out."""
    patch.setattr(records, "watch_image", lambda *_: False)


def roll_back_without_the_check_for_data(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(rollback_data, "find_risks", lambda draft: [])


def overlook_closed_routes(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(outcomes, "closed_route_text", lambda *_: "")


def let_tasks_be_ready_at_their_start(patch: pytest.MonkeyPatch) -> None:
    patch.setattr("covey.limits.task_listen_wait_ms", 0)


def continue_an_update_by_scaling(patch: pytest.MonkeyPatch) -> None:
    patch.setattr("manager.orchestrator.revisions.only_scales", lambda *_: False)


@pytest.mark.parametrize(
    ("plant", "expected"),
    [
        (blame_a_release_for_any_service, "claims to have changed"),
        (trust_new_services, "is stored as succeeded, but"),
        (overlook_automatic_rollbacks, "its update was paused or rolled back"),
        (continue_an_update_by_scaling, "a failed revision replaces a healthy task"),
        (undo_good_releases, "a rollback returns to release"),
        (trust_whichever_release_runs, "exits with 0, but"),
        (judge_no_image_change, "stored as succeeded, but its requests fail|the history says succeeded"),
        (roll_back_without_the_check_for_data, "an automatic rollback takes"),
        (overlook_closed_routes, "its routed port is closed"),
        (let_tasks_be_ready_at_their_start, "is ready, but does not listen yet"),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_a_planted_bug_is_found(plant: Plant, expected: str) -> None:
    assert_detected(plant, "releases", expected)
