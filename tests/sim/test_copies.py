"""A few seeds of the profile "copies", and planted bugs that its checks must find."""

import sys
from collections import Counter

import pytest
from msgspec.structs import replace

from covey.derived.known_copies import KnownCopies, KnownCopy
from covey.model import volume_marks
from covey.model.objects import Volume
from covey.model.states import VolumeFault
from manager.control import node_recovery, recovery_choice
from manager.volumes import spares
from tests.sim.__main__ import run_seeds
from tests.sim.copies.storage import Disk
from tests.sim.copies.world import CopiesWorld
from tests.sim.planted import Plant, assert_detected


def test_the_newest_copy_survives_and_the_advice_ends_on_it() -> None:
    assert run_seeds(1, 2, "copies") == []


@pytest.mark.campaign
def test_no_backup_or_task_gets_an_old_disk_before_the_leader_knows_of_it() -> None:
    assert run_seeds(813543, 1, "copies") == []


@pytest.mark.campaign
def test_a_backup_whose_last_answer_was_lost_is_listed() -> None:
    assert run_seeds(840693, 1, "copies") == []


@pytest.mark.campaign
def test_a_backup_that_only_the_destination_knows_is_offered() -> None:
    assert run_seeds(840898, 1, "copies") == []


@pytest.mark.campaign
def test_the_advice_for_a_lost_volume_leaves_one_that_is_back() -> None:
    assert run_seeds(840923, 1, "copies") == []


@pytest.mark.campaign
def test_files_from_a_trash_keep_their_history_if_they_are_chosen_before_their_report() -> None:
    assert run_seeds(1492140, 1, "copies") == []


@pytest.mark.campaign
def test_a_seed_gives_the_same_run_again() -> None:
    runs = [CopiesWorld(3) for _ in range(2)]
    for world in runs:
        world.run()
    assert runs[0].safety.applied == runs[1].safety.applied


@pytest.mark.campaign
def test_each_kind_of_event_happens_in_some_run() -> None:
    missing = {"switch after a loss", "restored backup", "restored dump", "restored entry", "volume use"}
    missing |= {
        "old disk",
        "expiry",
        "eviction",
        "empty start",
        "removed node",
        "removed volume",
        "deleted entry",
        "wrong clock",
        "recovered cluster",
    }
    for seed in range(1, 201):
        world = CopiesWorld(seed)
        world.run()
        if not (missing := missing - set(world.seen + Counter())):
            return
    pytest.fail(f"these never happened: {missing}")


def pin_nothing(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(spares, "update_pins", lambda *_, **__: None)


def prefer_any_standby(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(node_recovery, "volumes_from_backups", lambda *_: set())
    patch.setattr(recovery_choice, "beats", lambda *_: False)
    patch.setattr(KnownCopies, "_series", {})


def forget_the_trash_and_backups(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(KnownCopies, "_spares", {})
    patch.setattr(KnownCopies, "_series", {})


def say_nothing_of_copies(patch: pytest.MonkeyPatch) -> None:
    patch.setattr("covey.wording.ways_back.advice_command", lambda *_: "")


def compare_no_stamps(patch: pytest.MonkeyPatch) -> None:
    fault_of = volume_marks.fault_of

    def lenient(volume: Volume, *rest: object) -> VolumeFault:
        return fault_of(replace(volume, stamp=0), *rest)

    for module in [each for each in list(sys.modules.values()) if vars(each).get("fault_of") is fault_of]:
        patch.setattr(module, "fault_of", lenient)


def keep_the_stamp_of_a_restored_volume_low(patch: pytest.MonkeyPatch) -> None:
    replace_files = Disk.replace_files

    def low(self: Disk, name: str, *rest: object, **more: object) -> None:
        replace_files(self, name, *rest, **more)
        self.volumes[name].mark = replace(self.volumes[name].mark, stamp=0)

    patch.setattr(Disk, "replace_files", low)


def pin_for_ever(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(KnownCopies, "pin_of", lambda _known, copy, present: present or copy.history_id)


def order_by_clocks(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(KnownCopy, "position", property(lambda copy: (copy.latest_ns,)))


def name_no_diverged_copy(patch: pytest.MonkeyPatch) -> None:
    patch.setattr("covey.problems.copies._is_settled", lambda *_: False)


PLANTED: dict[Plant, str] = {
    pin_nothing: r"\(a\) (expiry|eviction) deletes",
    prefer_any_standby: r"\(b\) the advice ends on",
    forget_the_trash_and_backups: r"\(b\) a text does not name",
    say_nothing_of_copies: r"\(b\) (a text does not name|all advice was followed)",
    compare_no_stamps: r"\(d\) an old disk overwrites",
    keep_the_stamp_of_a_restored_volume_low: r"\(d\) a false alarm",
    pin_for_ever: r"\(d\) .* stays pinned",
    order_by_clocks: r"\(b\) the advice ends on",
    name_no_diverged_copy: r"\(e\) .* nobody is told",
}
QUICK = (say_nothing_of_copies, compare_no_stamps)  # most seeds find them, so a stale one costs little


@pytest.mark.parametrize(
    "plant",
    [each if each in QUICK else pytest.param(each, marks=pytest.mark.campaign) for each in PLANTED],
    ids=lambda each: each.__name__,
)
def test_a_planted_bug_is_found(plant: Plant) -> None:
    assert_detected(plant, "copies", PLANTED[plant])


@pytest.mark.parametrize("plant", PLANTED, ids=lambda each: each.__name__)
def test_a_plant_finds_what_it_patches(plant: Plant) -> None:
    with pytest.MonkeyPatch.context() as patch:
        plant(patch)
