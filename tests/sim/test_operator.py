"""A few seeds of the profile "operator", and planted bugs that its promises must find."""

import pytest

from covey.model.canaries import settings_revision_id
from manager.orchestrator import trials
from tests.sim.__main__ import run_seeds, world_of
from tests.sim.operations.operator import COMMANDS
from tests.sim.operations.world import OperatorWorld
from tests.sim.planted import Plant, assert_detected


def test_the_promises_hold_whatever_the_operator_types() -> None:
    assert run_seeds(1, 8, "operator") == []


def test_a_seed_gives_the_same_commands_again() -> None:
    runs = [world_of(2, "operator") for _ in range(2)]
    for world in runs:
        world.run()
    assert runs[0].safety.applied == runs[1].safety.applied


@pytest.mark.campaign
def test_each_command_takes_effect_in_some_run() -> None:
    missing = set(COMMANDS)
    for seed in range(1, 301):
        world = OperatorWorld(seed)
        world.run()
        if not (missing := missing - world.operator.accepted):
            return
    pytest.fail(f"these were always refused, or had nothing to do: {[each.__name__ for each in missing]}")


def forget_rejected_canaries(patch: pytest.MonkeyPatch) -> None:
    """A candidate that was never promoted is a revision like any other."""
    patch.setattr(trials, "mark_candidates", lambda draft, service, but="": None)


def publish_the_ports_of_canaries(patch: pytest.MonkeyPatch) -> None:
    """The ports and routes of a candidate count before its promotion."""
    patch.setattr("covey.model.canaries.settings_revision_id", lambda service: service.revision_id)


def roll_back_limits(patch: pytest.MonkeyPatch) -> None:
    """An automatic rollback restores the allow list and login of its target."""
    patch.setattr("manager.orchestrator.rollout_outcome.with_limits_kept", lambda restored, present: restored)


def limit_at_the_promotion(patch: pytest.MonkeyPatch) -> None:
    """A candidate's allow list and login wait for its promotion, as its ports do."""
    patch.setattr("covey.model.access.access_revision_ids", lambda service: (settings_revision_id(service),))


def trust_the_backup(patch: pytest.MonkeyPatch) -> None:
    """After a restore, slots return to the copies that the backup knows."""
    patch.setattr(
        "manager.group.bootstrap.content.with_doubts", lambda cluster, objects, _: (cluster, objects)
    )


@pytest.mark.parametrize(
    ("plant", "expected"),
    [
        (publish_the_ports_of_canaries, "is reached while it holds"),
        (limit_at_the_promotion, "which its allow list excludes|has the login"),
        pytest.param(roll_back_limits, "nothing loosens the limits", marks=pytest.mark.campaign),
        (trust_the_backup, "starts on an (old|empty) copy"),
        pytest.param(  # few seeds show it, so the search is long once the known one is stale
            forget_rejected_canaries, "a rollback of .* which nobody promoted", marks=pytest.mark.campaign
        ),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_a_planted_bug_breaks_a_promise(plant: Plant, expected: str) -> None:
    assert_detected(plant, "operator", expected)
