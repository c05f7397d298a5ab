"""How often a node asks a registry for an image whose layers never arrive."""

from contextlib import suppress

from agent.images.store.failed_pulls import FailedPulls
from covey.errors import Unavailable
from covey.model.images.reference import parse

IMAGE = parse("registry.test/web:1")


def pulls_in_six_hours(failed: FailedPulls) -> int:
    pulls = 0
    for now_ms in range(0, 6 * 3_600_000, 1_000):
        with suppress(Unavailable):
            failed.require_due(IMAGE, now_ms)
            failed.note_failure(IMAGE, Unavailable("no layers"), now_ms)
            pulls += 1
    return pulls


def test_a_node_uses_less_than_a_quarter_of_docker_hubs_allowance_and_never_gives_up() -> None:
    assert 12 <= pulls_in_six_hours(FailedPulls()) < 25


def test_a_success_ends_the_pause_and_other_images_have_none() -> None:
    pulls_in_six_hours(failed := FailedPulls())
    failed.require_due(parse("registry.test/web:2"), 0)
    failed.note_success(IMAGE)
    assert pulls_in_six_hours(failed) == pulls_in_six_hours(FailedPulls())
