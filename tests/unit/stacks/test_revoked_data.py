"""What a deploy does with data that was revoked, or set by hand."""

import hashlib

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from covey import limits
from covey.cli.show.files import stack_warning
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, FileContent, StoredFile
from manager.control.files.changes import update_file
from manager.control.files.revoked_data import newest_content
from manager.control.stacks.rollback import roll_back_stack
from manager.store.draft import Draft
from tests.support.planners.cluster_objects import change
from tests.unit.stacks.test_deploy_stack import World, secret, service, stack

KEPT = "stays at version"
BY_HAND = "which was set by hand"
UNSURE = "covey secret update --revoke shop_key"


class Shop(World):
    def set_level(self, level: int) -> None:
        change(self.tables, replace(self.tables.get(Cluster, "c"), feature_level=level))

    def deploy_key(self, key: bytes, image: str = "a:1") -> str:
        return "".join(
            self.deploy(stack(service("web", image, ("shop_key",)), files=(secret(key),))).warnings
        )

    def set_key(self, key: bytes | None, *, revoke: bool = False) -> None:
        (file,), draft = self.tables.all(StoredFile), Draft(self.tables)
        update_file(draft, file.id, file.meta.version, file.spec, key, self.rng, 1, revoke=revoke)
        self.tables.commit(draft.transaction())

    @property
    def key(self) -> bytes:
        (file,) = self.tables.all(StoredFile)
        assert self.spec("web").task.container.secrets[0].version == file.versions[-1].number
        return newest_content(self.tables, file).data


@pytest.fixture
def shop() -> Shop:
    made = Shop()
    made.set_level(FEATURE_LEVEL)
    made.deploy_key(b"leaked")
    return made


@pytest.mark.parametrize(("old", "again"), [(b"old\n", b"old"), (b"old", b"old\n"), (b"old\r\n", b"old\n")])
def test_another_end_of_the_line_does_not_bring_revoked_data_back(
    shop: Shop, old: bytes, again: bytes
) -> None:
    shop.deploy_key(old)
    shop.set_key(b"new", revoke=True)
    assert KEPT in shop.deploy_key(again)
    assert shop.key == b"new"
    shop.set_key(again)
    assert not shop.deploy_key(again)


def test_a_deploy_keeps_the_current_version_and_does_the_rest(shop: Shop) -> None:
    shop.set_key(b"new", revoke=True)
    warning = shop.deploy_key(b"leaked", "a:2")
    assert f"{KEPT} 2" in warning
    assert "covey secret update shop_key FILE" in warning
    assert (shop.key, shop.spec("web").task.container.image) == (b"new", "a:2")
    assert BY_HAND in shop.deploy_key(b"newer")
    shop.set_key(None, revoke=True)
    for old in (b"leaked", b"new"):
        assert KEPT in shop.deploy_key(old)
    assert shop.key == b"newer"
    stored = msgpack.encode(list(shop.tables.all(FileContent)))
    assert b"leaked" not in stored
    assert hashlib.sha256(b"leaked").digest() not in stored


def test_revoked_data_can_be_set_on_purpose(shop: Shop) -> None:
    shop.set_key(b"new", revoke=True)
    shop.set_key(b"leaked")
    for key in (b"leaked", b"other", b"leaked"):
        assert not shop.deploy_key(key)
        assert shop.key == key


def test_what_equals_the_newest_version_is_not_revoked(shop: Shop) -> None:
    shop.set_key(b"new")
    assert BY_HAND in shop.deploy_key(b"leaked")
    shop.set_key(None, revoke=True)
    assert not shop.deploy_key(b"leaked")
    assert KEPT in shop.deploy_key(b"new")


@pytest.mark.parametrize("again", [False, True])
def test_a_revocation_from_before_the_upgrade_keeps_its_warning(shop: Shop, again: bool) -> None:
    shop.set_level(6)
    shop.set_key(b"new", revoke=True)
    assert "restores the revoked data" in stack_warning(secret(b"").spec, 6)
    assert "restores" not in stack_warning(secret(b"").spec, FEATURE_LEVEL)
    shop.set_level(FEATURE_LEVEL)
    assert not shop.deploy_key(b"new")
    if again:
        shop.set_key(b"newer", revoke=True)
    assert UNSURE in shop.deploy_key(b"leaked")
    assert not shop.deploy_key(b"newest")


def test_the_hashes_are_bounded(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "revoked_versions_max", 2)
    for key in (b"2", b"3", b"4"):
        shop.set_key(key, revoke=True)
    assert KEPT in shop.deploy_key(b"2")
    assert UNSURE in shop.deploy_key(b"leaked")


def test_a_deploy_warns_once_that_it_replaces_a_version_that_was_set_by_hand(shop: Shop) -> None:
    shop.set_key(b"rotated")
    warning = shop.deploy_key(b"leaked")
    assert warning.startswith(f"secret shop_key: this deploy replaces version 2, {BY_HAND}; ")
    assert ("rotated" in warning, shop.key) == (False, b"leaked")
    assert not shop.deploy_key(b"leaked")
    assert not shop.deploy_key(b"other")


def rolled_back_to_rotated(shop: Shop) -> None:
    shop.set_key(b"rotated")
    shop.deploy_key(b"leaked", "a:2")
    draft = Draft(shop.tables)
    roll_back_stack(draft, "shop", shop.rng, 1, "")
    shop.tables.commit(draft.transaction())
    assert shop.spec("web").task.container.secrets[0].version == 2


@pytest.mark.parametrize("key", [b"leaked", b"other"])
def test_a_deploy_warns_again_if_a_rollback_has_brought_that_version_back(shop: Shop, key: bytes) -> None:
    rolled_back_to_rotated(shop)
    assert f"this deploy replaces version 2, {BY_HAND}" in shop.deploy_key(key, "a:3")
    assert shop.key == key
    assert not shop.deploy_key(key, "a:4")


def test_a_version_that_came_back_is_no_longer_set_by_hand_once_the_files_have_it(shop: Shop) -> None:
    rolled_back_to_rotated(shop)
    assert not shop.deploy_key(b"rotated")
    assert not shop.deploy_key(b"other")


def test_data_that_a_deploy_has_had_is_no_longer_set_by_hand(shop: Shop) -> None:
    shop.set_key(b"rotated")
    done = shop.deploy(stack(service("web", "a:1", ("shop_key",)), files=(secret(b"rotated"),)))
    assert (done.warnings, done.release) == ((), 0)
    assert not shop.deploy_key(b"other")


def test_older_managers_are_not_given_the_mark(shop: Shop) -> None:
    shop.set_level(7)
    shop.set_key(b"rotated")
    assert b"by_hand" not in msgpack.encode(list(shop.tables.all(StoredFile)))
    assert not shop.deploy_key(b"leaked")
