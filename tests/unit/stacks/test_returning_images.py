"""When a deploy warns that an image was rolled back."""

import pytest

from manager.store.lookup import history_of
from tests.support.planners.scenario import World
from tests.support.stacks.release_scenarios import roll_back, started, update

AGAIN = "service app gets the image app:{} (222222222222) again, which was rolled back after "


def deploy(world: World, words: str) -> str:
    """Deploy the app, and return what the deploy says of rollbacks."""
    said = world.play(f"deploy app {words}\nrun 3s")
    return "".join(line for line in said if "which was rolled back" in line)


def test_an_image_that_was_rolled_back_is_named_once_with_its_release() -> None:
    world = started("digest=1")
    assert not deploy(world, "digest=2")
    roll_back(world)
    assert AGAIN.format(1) + "release 2; unless" in deploy(world, "digest=2")
    assert not deploy(world, "monitor=2s")
    assert not deploy(world, "digest=3")
    assert not deploy(world, "digest=2"), "since then it was replaced, and not rolled back"


@pytest.mark.parametrize("again", ["digest=3", "digest=1"])
def test_another_image_under_the_same_tag_is_no_news(again: str) -> None:
    world = started("digest=1")
    deploy(world, "digest=2")
    roll_back(world)
    assert not deploy(world, again)


def test_a_tag_alone_does_not_tell() -> None:
    world = started()
    deploy(world, "image=app:2")
    roll_back(world)
    assert not deploy(world, "image=app:2")


def test_the_rollback_of_one_service_counts() -> None:
    world = started("digest=1 action=rollback")
    deploy(world, "image=app:bad digest=2")
    assert AGAIN.format("bad") + "release 2 had failed" in deploy(world, "image=app:bad digest=2")


def test_the_image_of_a_pipeline_counts() -> None:
    world = started("digest=1")
    update(world, "app", "digest=2")
    roll_back(world, to=1)
    assert AGAIN.format(1) + "an update outside a deploy" in deploy(world, "digest=2")


def test_the_warning_outlasts_the_revisions() -> None:
    world = started("digest=1")
    deploy(world, "digest=2")
    roll_back(world)
    for digest in "3456789abcdef":
        deploy(world, f"digest={digest}")
    assert 2 not in history_of(world.tables, "svc-app")
    assert AGAIN.format(1) + "release 2" in deploy(world, "digest=2")
