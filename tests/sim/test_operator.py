"""A few seeds of the profile "operator", and planted bugs that its promises must find."""

import pytest
from msgspec.structs import replace

from covey.backups import retention
from covey.derived.wanted_volumes import WantedVolumes
from covey.errors import FailedPrecondition
from covey.model.backups import slot_name
from covey.model.cluster.bootstrap import content_of
from covey.model.states import VolumeFault
from covey.model.updates.canaries import settings_revision_id
from manager.backups import planner, restore_plan
from manager.orchestrator import trials
from manager.store.view import View
from tests.sim.__main__ import run_seed, run_seeds, world_of
from tests.sim.operations.operator import BACKUP_COMMANDS, COMMANDS, PAIR_EVERY, RELEASE_COMMANDS
from tests.sim.operations.world import OperatorWorld
from tests.sim.planted import Plant, assert_detected


def test_the_promises_hold_whatever_the_operator_types() -> None:
    assert run_seeds(1, 8, "operator") == []


def test_a_sidecar_that_outlives_its_owner_breaks_a_promise(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.tasks.sidecars._is_inside", lambda sidecar: False)
    seeds = range(PAIR_EVERY, 10 * PAIR_EVERY, PAIR_EVERY)
    assert any("is stopped before its sidecar" in run_seed(seed, "operator") for seed in seeds)


def test_a_seed_gives_the_same_commands_again() -> None:
    runs = [world_of(2, "operator") for _ in range(2)]
    for world in runs:
        world.run()
    assert runs[0].safety.applied == runs[1].safety.applied


@pytest.mark.campaign
def test_each_command_takes_effect_in_some_run() -> None:
    missing = {*COMMANDS, *BACKUP_COMMANDS, *RELEASE_COMMANDS}
    for seed in range(1, 301):
        world = OperatorWorld(seed)
        world.run()
        if not (missing := missing - world.operator.accepted):
            return
    pytest.fail(f"these were always refused, or had nothing to do: {[each.__name__ for each in missing]}")


def forget_rejected_canaries(patch: pytest.MonkeyPatch) -> None:
    """A candidate that was never promoted is a revision like any other."""
    patch.setattr(trials, "mark_candidates", lambda draft, service, but="": None)


def roll_back_to_held_revisions(patch: pytest.MonkeyPatch) -> None:
    """An automatic rollback skips only canaries that were never promoted, as in release 0.5.0."""
    patch.setattr("manager.orchestrator.revisions.is_skipped", lambda revision: revision.unpromoted)


def publish_the_ports_of_canaries(patch: pytest.MonkeyPatch) -> None:
    """The ports and routes of a candidate count before its promotion."""
    patch.setattr("covey.model.updates.canaries.settings_revision_id", lambda service: service.revision_id)


def roll_back_limits(patch: pytest.MonkeyPatch) -> None:
    """An automatic rollback restores the allow list and login of its target."""
    patch.setattr("manager.orchestrator.automatic_rollback.with_protections_kept", lambda back, current: back)


def limit_at_the_promotion(patch: pytest.MonkeyPatch) -> None:
    """A candidate's allow list and login wait for its promotion, as its ports do."""
    patch.setattr(
        "covey.model.routing.access.access_revision_ids", lambda service: (settings_revision_id(service),)
    )


def trust_the_backup(patch: pytest.MonkeyPatch) -> None:
    """After a restore, slots return to the homes that the backup knows, and no node notices that the files have left."""
    patch.setattr(
        "manager.group.bootstrap.content.mark_restored", lambda cluster, objects, _: (cluster, objects)
    )
    for module in ("covey.model.volume_marks", "agent.volumes.told_volumes"):
        patch.setattr(f"{module}.fault_of", lambda *_: VolumeFault.NONE)


def free_lost_volumes(patch: pytest.MonkeyPatch) -> None:
    """A service starts empty once the node of its volume is removed."""
    patch.setattr(WantedVolumes, "is_written", lambda self, volume: volume.is_written and not volume.fault)
    patch.setattr("tests.sim.volume_invariants.check_plan", lambda *_: None)  # or invariant 2 finds it first


def save_during_a_drill(patch: pytest.MonkeyPatch) -> None:
    """A restored cluster is not paused."""
    patch.setattr(
        "manager.group.bootstrap.content.content_of",
        lambda cluster, objects: content_of(replace(cluster, is_paused=False), objects),
    )


def count_all_backups_together(patch: pytest.MonkeyPatch) -> None:
    """The rules count a backup by hand as a scheduled one."""
    patch.setattr(planner.BackupAttempt, "by_hand", False)


def advise_a_backup_before_a_restore(patch: pytest.MonkeyPatch) -> None:
    """The refusal of a restore advises `backup run`, whose retention removes the backup that is to be restored."""
    check_node = restore_plan.check_node

    def advise(view: View, plan: restore_plan.RestorePlan, *, force: bool) -> None:
        try:
            check_node(view, plan, force=force)
        except FailedPrecondition as refusal:
            raise FailedPrecondition(
                str(refusal).replace("covey volume backup", "covey backup run")
            ) from None

    patch.setattr(restore_plan, "check_node", advise)
    count_all_backups_together(patch)


def overlook_restores(patch: pytest.MonkeyPatch) -> None:
    """The last backup before a restore expires like any other."""
    patch.setattr("manager.backups.sources._generations", lambda *_: "")


def overlook_shrinking(patch: pytest.MonkeyPatch) -> None:
    """The last backup before the data has shrunk expires like any other."""
    patch.setattr(retention, "_has_shrunk", lambda made, last: False)


def order_backups_by_time(patch: pytest.MonkeyPatch) -> None:
    """A backup that was made while the clock was ahead stays the newest."""
    patch.setattr(retention, "_order", lambda backup: backup.at_ns)


def name_series_by_slot(patch: pytest.MonkeyPatch) -> None:
    """A task that has started without its data goes on with the series of its slot."""
    patch.setattr("manager.backups.schedules.series_name", lambda cluster_id, source: slot_name(source))


def start_without_addresses(patch: pytest.MonkeyPatch) -> None:
    """An agent starts a task whose endpoint is on standby."""
    patch.setattr("agent.tasks.fixed_addresses.fixed_numbers", lambda spec: {})


def take_addresses_from_silent_lans(patch: pytest.MonkeyPatch) -> None:
    """A fixed address leaves a silent node at once, also on a LAN."""
    patch.setattr("manager.orchestrator.silent_addresses.LAN_DRIVERS", ())


@pytest.mark.parametrize(
    ("plant", "expected"),
    [
        (roll_back_to_held_revisions, "an automatic rollback .* was replaced while held"),
        (publish_the_ports_of_canaries, "is reached during its trial"),
        (limit_at_the_promotion, "which its allow list excludes|has the login"),
        pytest.param(roll_back_limits, "nothing loosens the limits", marks=pytest.mark.campaign),
        (trust_the_backup, "starts on an (old|empty) copy"),
        (free_lost_volumes, "starts on an empty copy"),
        (advise_a_backup_before_a_restore, "removes the one that is to be restored"),
        *(
            pytest.param(*each, marks=pytest.mark.campaign)
            for each in (
                (take_addresses_from_silent_lans, "loses its address on the LAN"),
                (start_without_addresses, "starts, and its address"),
                (save_during_a_drill, "while the cluster is paused"),
                (count_all_backups_together, "has lost the good backups"),
                (overlook_restores, "its last backup before a restore"),
                (overlook_shrinking, "its last backup before a shrinking"),
                (order_backups_by_time, "has lost the good backups"),
                (name_series_by_slot, "is pushed out by|goes on with a copy that lacks"),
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
