"""A copy survives a second mishap, and a report of the trash that comes late."""

from msgspec.structs import replace

from covey.derived.known_copies import KnownCopies
from covey.model.objects import SpareCopy
from covey.model.states import NodeState, VolumeFault
from covey.wording.ways_back import ways_text
from tests.fakes.fake_volume_disk import TrashEntry
from tests.support.planners.problems import problems_of
from tests.support.planners.standby_cluster import TrashCluster


def test_a_second_old_disk_does_not_release_the_pin_of_the_first() -> None:
    cluster = TrashCluster()
    cluster.return_old_disk()
    cluster.keep(4)
    cluster.use("c")
    cluster.keep(20)
    cluster.return_old_disk()
    cluster.keep(20)
    assert cluster.problem("volume-gone-back")
    assert cluster.entry().is_pinned


def test_a_standby_that_is_in_the_trash_is_pinned_even_if_its_source_is_removed_before_that_is_reported() -> (
    None
):
    cluster = TrashCluster()
    report, cluster.node_disks.report = cluster.node_disks.report, lambda *_, **__: None
    cluster.remove_service()
    assert not cluster.entry().is_pinned
    cluster.turn("c", NodeState.DOWN)
    cluster.remove_node("c")
    cluster.node_disks.report = report
    cluster.keep(4)
    assert cluster.entry().is_pinned


def test_an_old_disk_with_the_entry_that_a_volume_was_restored_from_does_not_mean_that_it_was_removed() -> (
    None
):
    cluster = TrashCluster()
    node = cluster.nodes["c"]
    node.put_in_trash(TrashEntry("data", frozenset({"first"}), created_ns=node.volumes["data"].created_ns))
    cluster.lose_volume("c", "data")
    cluster.keep(4)
    assert cluster.location("c").fault is VolumeFault.VANISHED
    assert cluster.nodes[cluster.keeper].standby_rows("data") == {"first"}


def test_a_copy_of_an_unknown_moment_is_named_after_those_of_a_known_one() -> None:
    cluster = TrashCluster()
    cluster.set_standby(cluster.id, 0)
    cluster.keep(8)
    node = cluster.nodes[cluster.third]
    node.mount("data", has_standby=False)
    node.remove_volume("data", "unsent-writes", is_permanent=True)
    cluster.turn("c", NodeState.DOWN)
    known = KnownCopies(cluster.tables)
    text = ways_text(known, cluster.location("c"))
    assert text.index(cluster.entry().id) < text.index("an unknown moment")


def test_a_standby_that_is_turned_on_again_is_not_said_to_have_what_is_in_the_trash() -> None:
    cluster = TrashCluster()
    cluster.only("c", cluster.keeper)
    cluster.node_disks.report = lambda *_, **__: None
    cluster.set_standby(cluster.id, 0)
    cluster.keep(4)
    cluster.set_standby(cluster.id, 10**9)
    cluster.write(lambda draft: cluster.chores.planner.plan(draft, cluster.now_ms, cluster.now_ns()))
    assert (cluster.entry().rows, cluster.status().equal_at_ns) == ({"first"}, 0)


def test_a_pin_follows_from_the_present_state_and_not_from_what_was_known_at_the_loss() -> None:
    cluster = TrashCluster()
    cluster.turn("c", NodeState.DOWN)
    cluster.turn(cluster.keeper, NodeState.DOWN)
    cluster.start_empty(cluster.id)
    cluster.keep(8)
    (spare,) = cluster.tables.all(SpareCopy)
    cluster.write(lambda draft: draft.put(replace(spare, pinned_for="", files_ns=1, mark=None)))
    cluster.turn(cluster.keeper, NodeState.READY)
    cluster.keep(8)
    assert (cluster.entry().rows, cluster.entry().is_pinned) == ({"first"}, True)
    assert any(cluster.entry().id in each.text for each in problems_of(cluster))


def test_a_returning_node_keeps_its_snapshot_until_it_has_retired_the_volume() -> None:
    cluster = TrashCluster()
    cluster.turn("c", NodeState.DOWN)
    cluster.nodes["c"].in_use = lambda name: True  # its task has yet to stop
    move = cluster.begin_planned(cluster.recovery().switches[0].move)
    cluster.run(1)
    cluster.copy(move)
    assert cluster.end(move)
    cluster.keep(12)
    cluster.turn("c", NodeState.READY)
    cluster.nodes["c"].in_use = lambda name: False
    cluster.keep(4)
    assert [each.rows for each in cluster.nodes["c"].trash] == [{"first"}]
    assert (cluster.nodes["c"].snapshots, "writes that it lacks" in str(problems_of(cluster))) == ({}, False)
