"""A few seeds of the profile "standbys", and planted bugs that its checks must find."""

from collections import Counter

import pytest

from covey.derived import waits
from covey.model.objects import Retirement
from manager.control.volumes import moves
from manager.standbys.progress import StandbyProgress
from tests.fakes.fake_standbys import FakeStandbys
from tests.sim.__main__ import run_seeds
from tests.sim.planted import Plant, assert_detected
from tests.sim.standbys.rows import RowChecker
from tests.sim.standbys.world import StandbysWorld


def test_slots_start_on_complete_snapshots_that_are_not_older_than_reported() -> None:
    assert run_seeds(1, 5, "standbys") == []


def test_a_seed_gives_the_same_run_again() -> None:
    runs = [StandbysWorld(3) for _ in range(2)]
    for world in runs:
        world.run()
    assert runs[0].safety.applied == runs[1].safety.applied


@pytest.mark.campaign
def test_each_kind_of_event_happens_in_some_run() -> None:
    missing = {"whole copy", "difference", "restart", "planned switch", "switch after a loss", "cancel"}
    missing |= {"rows given up", "removed node", "standby while a node is away", "switch under a new leader"}
    missing |= {"move by copying", "choice from the trash"}
    for seed in range(1, 201):
        world = StandbysWorld(seed)
        world.run()
        if not (missing := missing - set(world.seen + Counter())):
            return
    pytest.fail(f"these never happened: {missing}")


def understate_the_lag(patch: pytest.MonkeyPatch) -> None:
    note_held = StandbyProgress.note_held
    patch.setattr(
        StandbyProgress,
        "note_held",
        lambda self, id, at_ns, mark: note_held(self, id, at_ns and at_ns + 10**9, mark),
    )


def switch_before_the_tasks_stop(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(moves, "mounting_tasks", lambda *_: ())


def let_data_waits_end(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(waits, "_is_never_left", lambda *_: False)


def let_unsent_writes_expire(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(moves, "Retirement", lambda *_, **__: Retirement())


def accept_a_cut_stream(patch: pytest.MonkeyPatch) -> None:
    """A node takes a part of a stream for a snapshot. Only the check of starts looks."""
    receive = FakeStandbys.receive
    patch.setattr(
        FakeStandbys, "receive", lambda self, volume, rows: receive(self, volume, frozenset(sorted(rows)[1:]))
    )
    patch.setattr(RowChecker, "check_reported", lambda *_: None)


def give_the_target_a_stamp_that_it_lacks(patch: pytest.MonkeyPatch) -> None:
    patch.setattr("manager.standbys.switches.to_message", lambda mark, kind: kind(id=mark.id))


def leave_standbys_where_they_are(patch: pytest.MonkeyPatch) -> None:
    patch.setattr("manager.standbys.planner._awaits_reboot", lambda *_: True)


PLANTED: dict[Plant, str] = {
    understate_the_lag: "older than reported",
    switch_before_the_tasks_stop: "starts without|older than reported",
    give_the_target_a_stamp_that_it_lacks: "for lost|\\(4\\)",
    leave_standbys_where_they_are: "has no standby while",
    let_data_waits_end: "start empty, although",
    let_unsent_writes_expire: "have vanished",
    accept_a_cut_stream: "starts without|of different moments",
}


@pytest.mark.parametrize("plant", PLANTED, ids=lambda each: each.__name__)
def test_a_planted_bug_is_found(plant: Plant) -> None:
    assert_detected(plant, "standbys", PLANTED[plant])
