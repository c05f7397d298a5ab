"""What a deploy does with data that was revoked, or set by hand."""

import hashlib

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import FileContent, Service, StoredFile
from manager.control.files.revoked_data import newest_content
from manager.control.services import roll_back_service
from manager.control.stacks.rollback import roll_back_stack
from manager.store.draft import Draft
from tests.support.planners.cluster_objects import change
from tests.support.planners.earlier_data import as_of_level
from tests.support.stacks.stack_store import StoreWithSecret, secret, service, stack

KEPT = "stays at version"
BY_HAND = "has not changed since that was set by hand"
UNSURE = "cannot tell whether that is the old data.*covey secret update shop_key FILE"


@pytest.fixture
def shop() -> StoreWithSecret:
    made = StoreWithSecret()
    made.set_level(FEATURE_LEVEL)
    made.deploy_key(b"leaked")
    return made


@pytest.mark.parametrize(("old", "again"), [(b"old\n", b"old"), (b"old", b"old\n"), (b"old\r\n", b"old\n")])
def test_another_end_of_the_line_does_not_bring_revoked_data_back(
    shop: StoreWithSecret, old: bytes, again: bytes
) -> None:
    shop.deploy_key(old)
    shop.set_key(b"new", revoke=True)
    assert KEPT in shop.deploy_key(again)
    assert shop.key == b"new"
    shop.set_key(again)
    assert not shop.deploy_key(again)


def test_a_deploy_keeps_the_current_version_and_does_the_rest(shop: StoreWithSecret) -> None:
    shop.set_key(b"new", revoke=True)
    warning = shop.deploy_key(b"leaked", "a:2")
    assert f"{KEPT} 2" in warning
    assert "covey secret update shop_key FILE" in warning
    assert (shop.key, shop.spec("web").task.container.image) == (b"new", "a:2")
    assert not shop.deploy_key(b"newer")
    shop.set_key(None, revoke=True)
    for old in (b"leaked", b"new"):
        assert KEPT in shop.deploy_key(old)
    assert shop.key == b"newer"
    stored = msgpack.encode(list(shop.tables.all(FileContent)))
    assert b"leaked" not in stored
    assert hashlib.sha256(b"leaked").digest() not in stored


def test_revoked_data_can_be_set_on_purpose(shop: StoreWithSecret) -> None:
    shop.set_key(b"new", revoke=True)
    shop.set_key(b"leaked")
    for key in (b"leaked", b"other", b"leaked"):
        assert not shop.deploy_key(key)
        assert shop.key == key


def test_what_equals_the_newest_version_is_not_revoked(shop: StoreWithSecret) -> None:
    shop.set_key(b"new")
    shop.set_key(b"leaked")
    shop.set_key(None, revoke=True)
    assert not shop.deploy_key(b"leaked")
    assert KEPT in shop.deploy_key(b"new")


@pytest.mark.parametrize("again", [False, True])
def test_a_revocation_from_before_the_upgrade_lets_no_other_data_in(
    shop: StoreWithSecret, again: bool
) -> None:
    shop.set_key(b"new", revoke=True)
    change(
        shop.tables, *(as_of_level(e, 6) for kind in (StoredFile, FileContent) for e in shop.tables.all(kind))
    )
    assert not shop.deploy_key(b"new")
    if again:
        shop.set_key(b"newer", revoke=True)
    with pytest.raises(FailedPrecondition, match=UNSURE):
        shop.deploy_key(b"leaked")
    shop.set_key(b"newest")
    assert not shop.deploy_key(b"newest")


def test_the_hashes_are_bounded(shop: StoreWithSecret, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "revoked_versions_max", 2)
    for key in (b"2", b"3", b"4"):
        shop.set_key(key, revoke=True)
    assert KEPT in shop.deploy_key(b"2")
    with pytest.raises(FailedPrecondition, match=UNSURE):
        shop.deploy_key(b"leaked")


@pytest.mark.parametrize("is_mounted", [True, False])
def test_data_that_was_set_by_hand_stays_until_the_files_change(is_mounted: bool) -> None:
    """No revision has the secret of a login."""
    (shop := StoreWithSecret()).set_level(FEATURE_LEVEL)

    def deploy(key: bytes, image: str) -> tuple[bytes, str]:
        web = service("web", image, ("shop_key",) if is_mounted else ())
        said = "".join(shop.deploy(stack(web, files=(secret(key),))).warnings)
        return shop.key if is_mounted else newest_content(
            shop.tables, *shop.tables.all(StoredFile)
        ).data, said

    deploy(b"leaked", "a:1")
    shop.set_key(b"first")
    shop.set_key(b"rotated")
    for image in ("a:1", "a:2"):
        key, said = deploy(b"leaked", image)
        assert (key, BY_HAND in said, "rotated" in said) == (b"rotated", True, False)
    assert deploy(b"other", "a:2") == (b"other", "")
    assert deploy(b"leaked", "a:2") == (b"leaked", "")


def test_a_deploy_does_not_guess_what_the_files_had_before_the_upgrade(shop: StoreWithSecret) -> None:
    shop.set_key(b"rotated")
    (file,) = shop.tables.all(StoredFile)
    change(shop.tables, replace(file, versions=file.versions[1:]))
    with pytest.raises(FailedPrecondition, match=UNSURE):
        shop.deploy_key(b"leaked")
    assert not shop.deploy_key(b"rotated")


def roll_back(shop: StoreWithSecret, number: int = 0) -> int:
    """Roll back the service, and return the version that it has then."""
    (web,), draft = shop.tables.all(Service), Draft(shop.tables)
    roll_back_service(draft, web.id, web.meta.version, number, shop.rng, now_ns=1)
    shop.tables.commit(draft.transaction())
    return shop.spec("web").task.container.secrets[0].version


def test_a_rollback_undoes_a_rotation_only_if_it_undoes_nothing_else(shop: StoreWithSecret) -> None:
    shop.deploy_key(b"leaked", "a:2")
    shop.set_key(b"rotated")
    assert (roll_back(shop, 1), shop.spec("web").task.container.image) == (2, "a:1")
    assert roll_back(shop, 1) == 1


def test_a_deploy_does_not_bring_back_data_that_was_rolled_back(shop: StoreWithSecret) -> None:
    shop.set_key(b"wrong")
    assert roll_back(shop) == 1
    assert not shop.deploy_key(b"leaked", "a:2")
    assert shop.spec("web").task.container.secrets[0].version == 1


def rolled_back_to_rotated(shop: StoreWithSecret) -> None:
    shop.set_key(b"rotated")
    shop.deploy_key(b"failing", "a:2")
    draft = Draft(shop.tables)
    roll_back_stack(draft, "shop", shop.rng, 1, "")
    shop.tables.commit(draft.transaction())
    assert shop.spec("web").task.container.secrets[0].version == 2


def test_a_version_that_a_rollback_has_brought_back_stays_with_the_earlier_files(
    shop: StoreWithSecret,
) -> None:
    rolled_back_to_rotated(shop)
    for image in ("a:1", "a:3"):
        assert BY_HAND in shop.deploy_key(b"leaked", image)
        assert shop.spec("web").task.container.secrets[0].version == 2
    assert (shop.deploy_key(b"failing", "a:4"), shop.key) == ("", b"failing")


def test_a_version_that_came_back_is_no_longer_set_by_hand_once_the_files_have_it(
    shop: StoreWithSecret,
) -> None:
    rolled_back_to_rotated(shop)
    assert not shop.deploy_key(b"rotated")
    assert not shop.deploy_key(b"other")


def test_data_that_a_deploy_has_had_is_no_longer_set_by_hand(shop: StoreWithSecret) -> None:
    shop.set_key(b"rotated")
    done = shop.deploy(stack(service("web", "a:1", ("shop_key",)), files=(secret(b"rotated"),)))
    assert (done.warnings, done.release) == ((), 0)
    assert not shop.deploy_key(b"other")
