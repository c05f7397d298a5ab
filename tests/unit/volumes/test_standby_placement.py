"""A standby goes to another node when its own no longer fits: at once for some causes, else after ten minutes."""

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.model.objects import Node, NodeReboot
from covey.model.states import Availability, NodeState, VolumeFault
from manager.volumes.standby_records import hasten_standbys_on
from tests.support.planners.standby_cluster import TrashCluster

OBSTACLE_S = limits.standby_obstacle_ms // 1000
OBSTACLES = {"down": {"state": NodeState.DOWN}, "drained": {"availability": Availability.DRAIN}}


@pytest.fixture
def cluster() -> TrashCluster:
    return TrashCluster()


def rows_on(cluster: TrashCluster, node_id: str) -> object:
    return cluster.nodes[node_id].standby_rows("data")


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_an_obstacle_must_last_ten_minutes_also_across_leaders(cluster: TrashCluster, obstacle: str) -> None:
    cluster.set_node(cluster.keeper, **OBSTACLES[obstacle])
    cluster.keep(6)
    cluster.keep(OBSTACLE_S - 60, step_s=60)
    cluster.new_leader()
    cluster.keep(30, step_s=30)
    assert cluster.status().node_id == cluster.keeper
    cluster.keep(60, step_s=20)
    assert (cluster.status().node_id, rows_on(cluster, cluster.third)) == (cluster.third, {"first"})
    cluster.turn(cluster.keeper, NodeState.READY)
    assert (rows_on(cluster, cluster.keeper), cluster.nodes[cluster.keeper].trash) == (None, [])
    assert cluster.listed() == [("current", "c"), ("standby", cluster.third)]


def test_the_time_begins_again_once_an_obstacle_has_ended(cluster: TrashCluster) -> None:
    for _ in range(2):
        cluster.set_node(cluster.keeper, NodeState.DOWN)
        cluster.keep(OBSTACLE_S - 60, step_s=60)
        cluster.set_node(cluster.keeper, NodeState.READY)
        cluster.keep(6)
    assert (cluster.status().node_id, cluster.calls["whole"]) == (cluster.keeper, 1)


def test_the_error_of_a_snapshot_is_not_shown_while_the_next_one_is_sent(cluster: TrashCluster) -> None:
    source, shown = cluster.nodes["c"], []
    source.is_full = True
    cluster.add_row("large")
    cluster.keep(12)
    assert cluster.status().fault
    source.is_full, commit = False, cluster.nodes[cluster.keeper]._commit_standbys

    def plan_and_commit(request):
        cluster.write(lambda draft: cluster.chores.planner.plan(draft, cluster.now_ms, cluster.now_ns()))
        shown.append(cluster.status().fault)
        return commit(request)

    cluster.nodes[cluster.keeper]._commit_standbys = plan_and_commit
    cluster.keep(40)
    assert set(shown) == {""}


def test_a_node_on_which_a_copy_did_not_fit_is_tried_again_if_no_other_is_left(cluster: TrashCluster) -> None:
    cluster.nodes[cluster.keeper].is_full = True
    cluster.add_row("large")
    cluster.keep(30)
    cluster.nodes[cluster.keeper].is_full = False
    cluster.turn(cluster.third, NodeState.DOWN)
    cluster.remove_node(cluster.third)
    cluster.keep(30)
    assert rows_on(cluster, cluster.keeper) == {"first", "large"}


def test_a_disk_without_the_volume_is_noticed_while_the_standby_changes_its_node(
    cluster: TrashCluster,
) -> None:
    cluster.errors["whole"] = Unavailable("too slow")
    cluster.set_node(cluster.keeper, NodeState.DOWN)
    cluster.keep(2 * OBSTACLE_S, step_s=120)
    cluster.lose_volume("c", "data")
    cluster.keep(4)
    assert (cluster.location("c").fault, cluster.status().node_id) == (VolumeFault.VANISHED, cluster.keeper)


def test_a_reboot_causes_no_new_copy(cluster: TrashCluster) -> None:
    cluster.set_node(cluster.keeper, NodeState.DOWN)
    node = cluster.tables.get(Node, cluster.keeper)
    cluster.write(lambda draft: draft.put(replace(node, reboot=NodeReboot())))
    cluster.keep(2 * OBSTACLE_S, step_s=120)
    assert cluster.status().node_id == cluster.keeper


def test_the_reboot_of_another_node_does_not_restart_the_time_of_an_obstacle(cluster: TrashCluster) -> None:
    def reboot(value: NodeReboot | None) -> None:
        cluster.write(lambda draft: draft.put(replace(draft.get(Node, cluster.third), reboot=value)))
        cluster.keep(OBSTACLE_S // 2, step_s=30)

    cluster.set_node(cluster.keeper, availability=Availability.DRAIN)
    cluster.keep(120, step_s=30)
    reboot(NodeReboot())
    reboot(None)
    assert cluster.status().node_id == cluster.third


@pytest.mark.parametrize("fault", ["down", "gone back"])
def test_no_copy_is_made_from_a_source_that_is_lost_or_has_gone_back(
    cluster: TrashCluster, fault: str
) -> None:
    if fault == "down":
        cluster.set_node("c", NodeState.DOWN)
    else:
        cluster.return_old_disk()
    cluster.keep(4)
    cluster.set_node(cluster.keeper, availability=Availability.DRAIN)
    cluster.write(lambda draft: hasten_standbys_on(draft, cluster.keeper))
    cluster.keep(2 * OBSTACLE_S, step_s=120)
    assert (cluster.status().node_id, cluster.calls["whole"]) == (cluster.keeper, 1)
    assert cluster.status().no_other_node


def test_a_drain_that_moves_volumes_moves_the_standby_at_once_or_learns_why_not(
    cluster: TrashCluster,
) -> None:
    cluster.set_node(cluster.keeper, availability=Availability.DRAIN)
    cluster.set_node(cluster.third, availability=Availability.PAUSE)
    cluster.write(lambda draft: hasten_standbys_on(draft, cluster.keeper))
    cluster.keep(2)
    assert cluster.status().no_other_node.startswith("no other node can keep it: ")
    cluster.set_node(cluster.third, availability=Availability.ACTIVE)
    cluster.keep(8)
    assert (rows_on(cluster, cluster.third), rows_on(cluster, cluster.keeper)) == ({"first"}, None)


@pytest.mark.parametrize("has_third", [True, False])
def test_after_a_loss_a_free_node_gets_the_standby_at_once(cluster: TrashCluster, has_third: bool) -> None:
    cluster.set_node(cluster.third, NodeState.READY if has_third else NodeState.DOWN)
    cluster.turn("c", NodeState.DOWN)
    move = cluster.begin_planned(cluster.recovery().switches[0].move)
    with pytest.raises(FailedPrecondition, match=r"waits for db\.1 to stop"):
        cluster.end(move)
    cluster.copy(move)
    assert cluster.end(move)
    cluster.keep(4)
    assert cluster.status().node_id == (cluster.third if has_third else "c")
    assert rows_on(cluster, cluster.third) == ({"first"} if has_third else None)


def test_a_copy_that_does_not_fit_goes_to_another_node_at_once(cluster: TrashCluster) -> None:
    cluster.nodes[cluster.keeper].is_full = True
    cluster.add_row("large")
    cluster.keep(15)
    assert (rows_on(cluster, cluster.third), rows_on(cluster, cluster.keeper)) == ({"first", "large"}, None)


def test_if_it_fits_nowhere_the_former_standby_stays_and_goes_on_once_there_is_room(
    cluster: TrashCluster,
) -> None:
    cluster.nodes[cluster.keeper].is_full = cluster.nodes[cluster.third].is_full = True
    cluster.add_row("large")
    cluster.keep(30)
    assert (cluster.status().node_id, rows_on(cluster, cluster.keeper)) == (cluster.keeper, {"first"})
    index = cluster.tables.index
    cluster.keep(20)
    assert cluster.tables.index == index
    cluster.nodes[cluster.keeper].is_full = False
    cluster.keep(35)
    assert rows_on(cluster, cluster.keeper) == {"first", "large"}


def test_a_full_disk_of_the_source_moves_no_standby(cluster: TrashCluster) -> None:
    cluster.nodes["c"].is_full = True
    cluster.keep(2 * OBSTACLE_S, step_s=120)
    assert cluster.status().node_id == cluster.keeper
