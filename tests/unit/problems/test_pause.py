"""The pause after a restore of the cluster."""

import pytest

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster
from covey.model.specs import ClusterSpec
from covey.problems import pause
from manager.control.clusters import resume
from manager.group.bootstrap.content import make_sole_manager, restored_content
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.tables import Tables
from tests.support.planners.problems import texts_of


def restored(spec: ClusterSpec, level: int = FEATURE_LEVEL) -> Draft:
    draft = Draft(Tables())
    for item in restored_content(Cluster(id="c", spec=spec, feature_level=level), [], "m", "m", 0).objects():
        draft.put(item)
    return draft


def test_the_pause_is_a_problem_until_the_cluster_is_resumed() -> None:
    draft = restored(ClusterSpec(notify_secret="alerts"))
    (text,) = texts_of(pause.after_restore, draft)
    assert text.startswith("notifications are paused")
    assert text.endswith("`covey cluster resume`")
    assert resume(draft) == ["notifications"]
    assert not get_cluster(draft).is_paused
    assert not texts_of(pause.after_restore, draft)
    assert resume(draft) == []


@pytest.mark.parametrize("level", [1, 3, FEATURE_LEVEL])
def test_a_pause_that_holds_nothing_back_is_no_problem(level: int) -> None:
    draft = restored(ClusterSpec(), level)
    assert get_cluster(draft).is_paused
    assert not texts_of(pause.after_restore, draft)


def test_a_forced_new_cluster_is_not_paused() -> None:
    draft = Draft(Tables())
    draft.put(Cluster(id="c", spec=ClusterSpec(notify_secret="alerts"), feature_level=FEATURE_LEVEL))
    assert make_sole_manager(draft, "m", 9)
    assert not get_cluster(draft).is_paused
