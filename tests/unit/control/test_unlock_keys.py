"""The cluster's unlock key: managers use only one that somebody has been shown, and readers never see it."""

import pytest

from covey.errors import FailedPrecondition
from covey.model.objects import Cluster, UnlockKeys
from covey.model.specs import ClusterSpec
from manager.control.clusters import confirm_unlock_key, offer_unlock_key, update_cluster
from manager.control.visible import visible
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.tables import Tables


def update(draft: Draft, spec: ClusterSpec) -> Cluster:
    return update_cluster(draft, get_cluster(draft).meta.version, spec)


@pytest.fixture
def draft() -> Draft:
    """A cluster in which autolock has just been turned on."""
    made = Draft(Tables())
    made.put(Cluster(id="c1"))
    update(made, ClusterSpec(autolock=True))
    return made


def test_a_key_is_used_once_it_is_confirmed(draft: Draft) -> None:
    first = get_cluster(draft).unlock_keys
    assert not first.current
    for _ in range(2):
        confirm_unlock_key(draft, first.offered)
    second, third = offer_unlock_key(draft), offer_unlock_key(draft)
    assert third.current == first.offered
    with pytest.raises(FailedPrecondition, match="rotated the key"):
        confirm_unlock_key(draft, second.offered)
    assert b"SWMKEY" not in visible(get_cluster(draft)).SerializeToString()
    confirm_unlock_key(draft, third.offered)
    assert get_cluster(draft).unlock_keys == UnlockKeys(current=third.offered)


@pytest.mark.parametrize("autolock", [None, True], ids=["older client", "newer client"])
def test_other_updates_keep_autolock_and_its_key(draft: Draft, autolock: bool | None) -> None:
    keys = get_cluster(draft).unlock_keys
    changed = update(draft, ClusterSpec(task_history_per_slot=1, autolock=autolock))
    assert (changed.spec.autolock, changed.unlock_keys) == (True, keys)


def test_turning_it_off_deletes_the_key(draft: Draft) -> None:
    confirm_unlock_key(draft, get_cluster(draft).unlock_keys.offered)
    changed = update(draft, ClusterSpec(autolock=False))
    assert (changed.spec, changed.unlock_keys) == (ClusterSpec(), UnlockKeys())
    with pytest.raises(FailedPrecondition, match="autolock is off"):
        offer_unlock_key(draft)
