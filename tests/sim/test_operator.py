"""A few seeds of the profile "operator", and planted bugs that its promises must find."""

import pytest
from msgspec.structs import replace

from covey.backups.io import catalog
from covey.model.backups import slot_name
from covey.model.canaries import settings_revision_id
from covey.model.objects import Cluster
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
    await_no_backups(patch)  # or that wait would hide it


def await_no_backups(patch: pytest.MonkeyPatch) -> None:
    """In a restored cluster, a service with backups starts empty once its node is removed."""
    patch.setattr("manager.group.bootstrap.content.data_to_await", lambda cluster, objects: ())


def save_during_a_drill(patch: pytest.MonkeyPatch) -> None:
    """A restored cluster is not paused."""
    patch.setattr(
        "manager.group.bootstrap.content.storable",
        lambda value, level: replace(value, is_paused=False) if isinstance(value, Cluster) else value,
    )


def count_failed_backups(patch: pytest.MonkeyPatch) -> None:
    """Retention counts every snapshot."""
    whole = catalog._whole
    patch.setattr(catalog, "_whole", lambda found: whole(replace(each, tags=("whole",)) for each in found))


def name_series_by_slot(patch: pytest.MonkeyPatch) -> None:
    """A task that has started without its data goes on with the series of its slot."""
    patch.setattr("manager.backups.planner.series_name", lambda cluster_id, source: slot_name(source))


@pytest.mark.parametrize(
    ("plant", "expected"),
    [
        (publish_the_ports_of_canaries, "is reached while it holds"),
        (limit_at_the_promotion, "which its allow list excludes|has the login"),
        pytest.param(roll_back_limits, "nothing loosens the limits", marks=pytest.mark.campaign),
        (trust_the_backup, "starts on an (old|empty) copy"),
        (await_no_backups, "starts on an empty copy"),
        *(
            pytest.param(*each, marks=pytest.mark.campaign)
            for each in (
                (save_during_a_drill, "while the cluster is paused"),
                (count_failed_backups, "has lost the good backups"),
                (name_series_by_slot, "goes on with a copy that lacks"),
            )
        ),
        pytest.param(  # few seeds show it, so the search is long once the known one is stale
            forget_rejected_canaries, "a rollback of .* which nobody promoted", marks=pytest.mark.campaign
        ),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_a_planted_bug_breaks_a_promise(plant: Plant, expected: str) -> None:
    assert_detected(plant, "operator", expected)
