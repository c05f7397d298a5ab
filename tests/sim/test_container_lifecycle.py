"""A few seeds of the profile "containers", and planted bugs that it must find."""

import pytest

from covey.model.one_offs import one_off_state
from manager.control.services import changes
from tests.sim.planted import Plant, assert_detected
from tests.sim.single_containers import ContainersWorld


def test_only_valid_requests_remove_containers() -> None:
    worlds = [ContainersWorld(seed) for seed in range(1, 4)]
    for world in worlds:
        world.run()
    assert any(each.is_drill and each.removed["prune"] and each.removed["remove"] for each in worlds)


def trust_the_client(patch: pytest.MonkeyPatch) -> None:
    """The leader checks no precondition, as in release 0.5.0."""
    patch.setattr(changes, "check_request", lambda name, state, request: None)


def overlook_the_restart_policy(patch: pytest.MonkeyPatch) -> None:
    """A container counts as exited until its next task is planned."""
    patch.setattr(changes, "one_off_state", lambda service, task, policy: one_off_state(service, task))


@pytest.mark.parametrize(
    ("plant", "expected"),
    [
        (trust_the_client, "is removed, but it was started"),
        pytest.param(overlook_the_restart_policy, "is removed, but", marks=pytest.mark.campaign),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_a_planted_bug_removes_a_container(plant: Plant, expected: str) -> None:
    assert_detected(plant, "containers", expected)
