"""What the history of a stack says that each release has changed."""

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Release
from covey.model.specs import ServiceSpec
from covey.model.stacks import IMAGE_LABEL
from covey.wording.releases import history_json, history_table
from manager.releases.stacks import stored_history
from tests.support.stacks.release_scenarios import history, roll_back, started
from tests.support.stacks.stack_store import StoreWithSecret, secret, service, stack


def web(*env: str, digest: str = "") -> ServiceSpec:
    spec = service("web", "a:1", ("shop_key",))
    container = replace(spec.task.container, env=env, image_digest=digest)
    return replace(spec, task=replace(spec.task, container=container))


@pytest.fixture
def shop() -> StoreWithSecret:
    made = StoreWithSecret()
    made.set_level(FEATURE_LEVEL)
    made.deploy(stack(web(), files=(secret(b"first"),)))
    return made


def table(shop: StoreWithSecret) -> str:
    return history_table(stored_history(shop.tables, "shop"), 1)


def test_each_line_names_the_settings_without_their_values(shop: StoreWithSecret) -> None:
    shop.deploy(stack(web("TOKEN=hunter2"), files=(secret(b"first"),)))
    shop.deploy(stack(web("TOKEN=hunter2"), files=(secret(b"hunter3"),)))
    built = web("TOKEN=hunter2", digest="sha256:" + "a" * 64)
    shop.deploy(stack(replace(built, labels=built.labels | {IMAGE_LABEL: "a:1"})))
    said = [line.partition("[")[2] for line in table(shop).splitlines()[1:]]
    assert said == ["image]", "secret shop_key]", "env TOKEN]", "created]"]
    assert b"hunter" not in msgpack.encode(list(shop.tables.all(Release)))
    assert "'changes': ['env TOKEN']" in str(history_json(stored_history(shop.tables, "shop")))


def test_many_long_names_are_bounded_and_fit_the_table(shop: StoreWithSecret) -> None:
    shop.deploy(stack(web(*(f"V{number}_{'X' * 500}=1" for number in range(100)))))
    (entry,) = stored_history(shop.tables, "shop")[-1].services
    assert (len(entry.changes), entry.changes[-1]) == (9, "and more")
    assert max(map(len, table(shop).splitlines())) <= 120


def test_a_release_that_changes_no_service_says_what_it_changes(shop: StoreWithSecret) -> None:
    shop.deploy(stack(service("web")))
    shop.deploy(stack(service("web"), files=(secret(b"second"),)))
    assert "changed: secret shop_key" in table(shop)


def test_a_rollback_names_what_it_takes_back() -> None:
    world = started()
    world.play("deploy app image=app:2 replicas=2\nrun 3s")
    roll_back(world)
    assert sorted(history(world)[-1].services[0].changes) == ["image", "replicas"]
