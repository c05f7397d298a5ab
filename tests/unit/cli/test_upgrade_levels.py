"""No host is changed if its new release would not work with those of the others."""

import pytest
from msgspec.structs import replace

from cli.hosts.upgrade_levels import check_levels, check_new_host
from covey.client.views import ClusterStatus, ManagerStatus, Reachability
from covey.errors import FailedPrecondition
from covey.feature_level import OLDEST_LEVEL
from covey.model.objects import Node, NodeDescription, NodeStatus
from covey.model.reasons import NodeReason
from covey.supported_releases import OLDEST_RELEASE, release_of
from covey.version import VERSION
from tests.support.releases.released import LATEST, LEVELS, REPORTED

OLD = OLDEST_LEVEL - 1
OLD_RELEASE = release_of(OLD)


def node(name: str, level: int) -> Node:
    return Node(id=name, description=NodeDescription(hostname=name, engine_version="1", feature_level=level))


def check(
    m1: int, w1: Node, version: str = VERSION, *, together: bool = False, skip: str = "", is_up: bool = True
) -> list[str]:
    reachability = Reachability.REACHABLE if is_up else Reachability.UNREACHABLE
    status = ClusterStatus(managers=(ManagerStatus(node_id="m1", reachability=reachability),))
    return check_levels(m1, [node("m1", m1), w1], status, {"m1", "w1"} - {skip}, version, together=together)


def test_the_oldest_supported_release_is_the_last_one() -> None:
    assert (LEVELS[LATEST], REPORTED[LATEST]) == (OLDEST_LEVEL, OLDEST_RELEASE)


def test_the_last_release_and_a_node_that_never_connected_go_host_by_host() -> None:
    assert check(OLDEST_LEVEL, node("w1", OLDEST_LEVEL)) == []
    assert check(OLDEST_LEVEL, Node(id="w1")) == []


@pytest.mark.parametrize(
    ("m1", "w1", "named"),
    [
        (OLD, node("w1", OLDEST_LEVEL), f"m1 ({OLD_RELEASE})"),
        (OLDEST_LEVEL, node("w1", 2), "w1 (0.2.0)"),
        (
            OLDEST_LEVEL,
            replace(node("w1", OLDEST_LEVEL), status=NodeStatus(reason=NodeReason.TOO_OLD)),
            f"w1 (older than {OLDEST_RELEASE})",
        ),
    ],
)
def test_older_hosts_go_together_or_through_the_last_release(m1: int, w1: Node, named: str) -> None:
    with pytest.raises(FailedPrecondition, match="--together") as refused:
        check(m1, w1)
    assert f": {named}." in str(refused.value)
    assert check(m1, w1, together=True) == check(m1, w1, OLDEST_RELEASE) == []


def test_an_old_host_can_be_left_out_unless_it_is_a_manager_that_runs() -> None:
    (warning,) = check(OLDEST_LEVEL, node("w1", OLD), skip="w1")
    assert warning.startswith(f"w1 ({OLD_RELEASE}) is left out")
    assert len(check(OLD, node("w1", OLD), together=True, skip="m1", is_up=False)) == 1
    with pytest.raises(FailedPrecondition, match="beside m1"):
        check(OLD, node("w1", OLD), together=True, skip="m1")


def test_a_new_host_and_its_cluster_are_at_most_one_release_apart() -> None:
    for version, cluster in ((VERSION, OLDEST_RELEASE), (OLDEST_RELEASE, VERSION), ("0.4.0", "0.4.0")):
        check_new_host("w1", version, cluster)
    with pytest.raises(FailedPrecondition, match=f"w1 would get Covey {OLD_RELEASE}.*a newer --package"):
        check_new_host("w1", OLD_RELEASE, VERSION)
    with pytest.raises(FailedPrecondition, match=f"its manager runs {OLD_RELEASE}.*--together"):
        check_new_host("w1", VERSION, OLD_RELEASE)
