"""Nothing automatic deletes or overwrites a copy that may be the newest, and an old disk is noticed."""

import pytest
from msgspec.structs import replace

from covey import limits
from covey.derived.known_copies import KnownCopies
from covey.derived.lost_data import choice_after_restore
from covey.errors import FailedPrecondition, Unavailable
from covey.model.assignments import ReportedTrash, TrashReport, VolumeReport
from covey.model.nodes.conditions import DISK_LOW
from covey.model.objects import BackupSeries, BackupSource, NodeCondition, SpareCopy
from covey.model.states import NodeState
from covey.v1 import standbys_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.standbys_pb2 import PromoteStandbys
from manager.control import nodes
from manager.volumes.data_notes import left_notes
from manager.volumes.reports import write_report
from tests.support.planners.data_cluster import mount
from tests.support.planners.problems import problems_of
from tests.support.planners.standby_cluster import StandbyCluster, TrashCluster

OBSTACLE_S = limits.standby_obstacle_ms // 1000


def remove_node(cluster: TrashCluster, node_id: str) -> list[str]:
    """Remove a node despite the risks, and return those."""
    risks = cluster.risks_of(
        lambda: cluster.write(lambda d: nodes.remove_node(d, node_id, force=False)), accepted=True
    )
    cluster.keep(4)
    return [each.text for each in risks]


def restore_entry(cluster: TrashCluster, node_id: str, entry_id: str = "") -> None:
    """Restore an entry on a node that lacks its volume. As in the client, that ends by choosing it if the own is lost."""
    entry = next(each for each in cluster.nodes[node_id].trash if entry_id in ("", each.id))
    cluster.take_from_trash(node_id, entry.id)
    cluster.report_volumes(node_id)
    if choice_after_restore(cluster.tables, entry.name, node_id):
        cluster.use(node_id, entry.name, alone=True)
    cluster.keep(8)


@pytest.fixture
def cluster() -> TrashCluster:
    return TrashCluster()


# --- former standbys ---


def test_a_standby_stays_until_its_successor_is_complete_and_returns_if_the_source_dies(
    cluster: TrashCluster,
) -> None:
    cluster.errors["whole"] = Unavailable("too slow")
    cluster.set_node(cluster.keeper, NodeState.DOWN)
    cluster.keep(OBSTACLE_S + 600, step_s=300)
    assert cluster.status().node_id == cluster.third
    cluster.turn(cluster.keeper, NodeState.READY)
    assert cluster.nodes[cluster.keeper].standby_rows("data") == {"first"}
    cluster.turn("c", NodeState.DOWN)
    (switch,) = cluster.recovery().switches
    assert (switch.move.to_node_id, switch.skipped) == (cluster.keeper, "")
    assert not cluster.nodes[cluster.keeper].trash


def test_a_standby_that_was_turned_off_while_its_node_was_down_can_still_be_switched_to(
    cluster: TrashCluster,
) -> None:
    cluster.turn(cluster.keeper, NodeState.DOWN)
    cluster.set_standby(cluster.id, 0)
    cluster.keep(4)
    cluster.turn("c", NodeState.DOWN)
    cluster.turn(cluster.keeper, NodeState.READY)
    assert [each.skipped for each in cluster.recovery().switches] == [""]


@pytest.mark.parametrize("is_on_again", [False, True])
def test_a_standby_that_went_to_the_trash_unreported_does_not_return(
    cluster: TrashCluster, is_on_again: bool
) -> None:
    cluster.set_standby(cluster.id, 0)
    StandbyCluster.keep(cluster, 4)  # without the reports of nodes
    assert cluster.nodes[cluster.keeper].standby_rows("data") is None
    cluster.set_node(cluster.keeper, NodeState.DOWN)
    if is_on_again:
        cluster.errors["whole"] = Unavailable("too slow")
        cluster.set_standby(cluster.id, 10**9)
        cluster.keep(4)
    cluster.turn("c", NodeState.DOWN)
    assert not any(each.equal_at_ns for each in cluster.statuses())
    cluster.turn(cluster.keeper, NodeState.READY)
    assert (("trash", cluster.keeper) in cluster.listed(), cluster.entry().is_pinned) == (True, True)


def test_what_a_cancelled_switch_has_made_from_a_former_standby_is_no_obstacle(cluster: TrashCluster) -> None:
    """It would keep the only other node from getting the standby."""
    node = cluster.nodes[cluster.keeper]
    node.answer(NodeCallRequest(promote_standbys=PromoteStandbys(names=["data"])))
    cluster.set_node(cluster.third, NodeState.DOWN)
    cluster.turn(cluster.keeper, NodeState.DOWN)
    for interval_ns in (0, 10**9):
        cluster.set_standby(cluster.id, interval_ns)
        cluster.keep(4)
    cluster.set_node(cluster.keeper, NodeState.READY)
    cluster.keep(16)
    assert (cluster.status().node_id, node.standby_rows("data")) == (cluster.keeper, {"first"})


def test_a_standby_that_is_left_on_the_source_goes_to_the_trash(cluster: TrashCluster) -> None:
    """The leader had not heard that it was complete when the volume was copied to its node."""
    source, keeper = cluster.nodes["c"], cluster.nodes[cluster.keeper]
    source.standbys["data"] = keeper.standbys["data"]._replace(source_node_id=cluster.third)
    cluster.add_row("new")
    cluster.keep(30)
    assert (source.standbys, [each.rows for each in source.trash]) == ({}, [{"first"}])
    assert keeper.standby_rows("data") == source.volumes["data"].rows == {"first", "new"}


def test_the_time_of_a_standby_is_stored_once_when_its_source_fails(cluster: TrashCluster) -> None:
    cluster.keep(30)
    exact = cluster.status().equal_at_ns
    cluster.turn("c", NodeState.DOWN)
    assert [
        each.at_ns for each in KnownCopies(cluster.tables).of_volume("data") if each.kind == "standby"
    ] == [exact]
    index = cluster.tables.index
    cluster.keep(10)
    assert cluster.tables.index == index


# --- pins ---


def test_the_best_copy_is_pinned_while_its_volume_is_out_of_reach_also_without_a_service(
    cluster: TrashCluster,
) -> None:
    cluster.remove_service()
    assert (cluster.listed(), cluster.entry().is_pinned) == (
        [("current", "c"), ("trash", cluster.keeper)],
        False,
    )
    cluster.turn("c", NodeState.DOWN)
    assert cluster.entry().is_pinned
    cluster.turn("c", NodeState.READY)
    assert not cluster.entry().is_pinned


def test_an_entry_is_not_pinned_beside_a_newer_standby_unless_that_is_out_of_reach_too(
    cluster: TrashCluster,
) -> None:
    cluster.set_standby(cluster.id, 0)
    cluster.keep(4)
    cluster.only("c", cluster.third)
    cluster.set_standby(cluster.id, 10**9)
    cluster.keep(12)
    cluster.turn("c", NodeState.DOWN)
    assert not cluster.entry().is_pinned
    cluster.turn(cluster.third, NodeState.DOWN)
    assert cluster.entry().is_pinned
    assert f"covey restore db --from {cluster.entry().id}" in cluster.recovery().switches[0].skipped


def test_the_removal_of_a_node_offers_no_copy_that_its_standby_supersedes(cluster: TrashCluster) -> None:
    cluster.set_standby(cluster.id, 0)
    cluster.keep(4)
    cluster.only("c", cluster.third)
    cluster.set_standby(cluster.id, 10**9)
    cluster.keep(12)
    cluster.turn("c", NodeState.DOWN)
    cluster.remove_service()
    remove_node(cluster, "c")
    text = cluster.waiting(cluster.deploy("again"))[0].status.err
    assert f"switch to the standby on {cluster.third} (covey node recover c)" in text
    assert (cluster.entry().id in text, cluster.entry().is_pinned) == (False, False)


def test_advice_restores_the_volumes_of_a_task_together_or_one_after_the_other(
    cluster: TrashCluster,
) -> None:
    id = cluster.add("pair", "", mount("one"), mount("two"))
    cluster.keep(12)
    cluster.set_standby(id, 0)
    cluster.keep(4)
    cluster.turn("c", NodeState.DOWN)
    one, two = sorted(cluster.tables.all(SpareCopy), key=lambda each: each.name)
    command = f"(covey restore pair --from {' --from '.join(sorted((one.entry_id, two.entry_id)))})"
    assert command in cluster.waiting(id)[0].status.err
    assert " ".join(each.skipped for each in cluster.recovery().steps).count(command) == 1

    restore_entry(cluster, one.node_id, one.entry_id)
    assert f"(covey restore pair --from {two.entry_id})" in cluster.waiting(id)[0].status.err
    restore_entry(cluster, two.node_id, two.entry_id)
    assert cluster.where(id) == [two.node_id]


def test_advice_names_no_entry_of_a_volume_that_its_service_does_not_mount(cluster: TrashCluster) -> None:
    ids = [cluster.add("app", "", mount("one")), cluster.add("pair", "", mount("one"), mount("two"))]
    cluster.keep(12)
    for id in ids:
        cluster.set_standby(id, 0)
    cluster.keep(4)
    cluster.turn("c", NodeState.DOWN)
    one, _ = sorted(cluster.tables.all(SpareCopy), key=lambda each: each.name)
    assert f"(covey restore app --from {one.entry_id})" in cluster.waiting(ids[0])[0].status.err


def test_all_advice_names_a_copy_in_the_trash(cluster: TrashCluster) -> None:
    cluster.set_standby(cluster.id, 0)
    cluster.keep(4)
    cluster.turn("c", NodeState.DOWN)
    (step,) = cluster.recovery().steps
    texts = [step.skipped, cluster.waiting(cluster.id)[0].status.err, cluster.problem("node-down")]
    for text in (*texts, *remove_node(cluster, "c")):
        assert f"(covey restore db --from {cluster.entry().id})" in text
        assert not any(each in text for each in ("no scheduled backup", "no known backup", "has no backup"))


@pytest.mark.parametrize("is_placed", [True, False])
def test_the_advice_of_a_waiting_task_follows_the_list(cluster: TrashCluster, is_placed: bool) -> None:
    cluster.set_standby(cluster.id, 0)
    cluster.keep(4)
    cluster.turn("c", NodeState.DOWN)
    for stopped in () if is_placed else (True, False):
        cluster.stop(cluster.id, stopped)
        cluster.run(2)
    cluster.turn(cluster.keeper, NodeState.DOWN)
    assert f"(node {cluster.keeper} is down)" in cluster.waiting(cluster.id)[0].status.err
    cluster.turn(cluster.keeper, NodeState.READY)
    assert "once it can be reached" not in cluster.waiting(cluster.id)[0].status.err
    cluster.nodes[cluster.keeper].trash.clear()
    cluster.keep(2)
    assert "in the trash" not in cluster.waiting(cluster.id)[0].status.err


def test_an_empty_start_names_the_standby_and_not_the_older_copy_that_a_move_has_left(
    cluster: TrashCluster,
) -> None:
    cluster.move(cluster.third)
    cluster.keep(30)
    cluster.add_row("second", cluster.third)
    cluster.keep(12)
    keeper = cluster.status().node_id
    cluster.turn(cluster.third, NodeState.DOWN)
    cluster.start_empty(cluster.id)
    cluster.keep(8)
    remove_node(cluster, cluster.third)
    (newest,) = (each for each in cluster.nodes[keeper].trash if "second" in each.rows)
    (moved,) = (each for each in cluster.nodes["c"].trash if each.is_permanent)
    (note,) = left_notes(cluster.tables, cluster.service(cluster.id), cluster.tasks(cluster.id))
    for text in (note, *(each.text for each in problems_of(cluster) if each.key == "data-left:db")):
        assert (newest.id in text, moved.id in text) == (True, False)


def test_the_standby_of_data_that_was_given_up_stays_until_the_user_deletes_it(cluster: TrashCluster) -> None:
    cluster.turn("c", NodeState.DOWN)
    cluster.only(cluster.third)
    cluster.start_empty(cluster.id)
    cluster.keep(8)
    assert (cluster.entry().rows, cluster.entry().is_pinned) == ({"first"}, True)
    assert f"covey trash rm {cluster.entry().id}" in cluster.problem("data-left")
    cluster.describe(cluster.keeper, conditions=(NodeCondition(kind=DISK_LOW),))
    assert f"covey trash rm {cluster.entry().id}" in cluster.problem("trash-pinned")
    cluster.nodes[cluster.keeper].trash.clear()
    cluster.keep(2)
    assert "trash" not in cluster.problem("data-left") + cluster.problem("trash-pinned")


def test_a_pin_is_needed_only_while_the_data_that_the_service_has_left_is_away(cluster: TrashCluster) -> None:
    cluster.turn("c", NodeState.DOWN)
    cluster.only(cluster.third)
    cluster.start_empty(cluster.id)
    cluster.keep(8)
    cluster.turn("c", NodeState.READY)
    assert (cluster.entry().is_pinned, "trash rm" in cluster.problem("data-left")) == (False, False)
    cluster.turn("c", NodeState.DOWN)
    assert f"covey trash rm {cluster.entry().id}" in cluster.problem("data-left")


def test_a_restore_that_the_service_does_not_use_ends_no_problem_and_keeps_its_moment(
    cluster: TrashCluster,
) -> None:
    cluster.turn("c", NodeState.DOWN)
    cluster.only(cluster.third)
    cluster.start_empty(cluster.id)
    cluster.keep(8)
    cluster.only("a", "b", "c")
    files_ns = cluster.entry().files_ns
    restore_entry(cluster, cluster.keeper)
    assert f"(covey restore db --from {cluster.keeper})" in cluster.problem("data-left")
    (restored,) = (e for e in KnownCopies(cluster.tables).of_volume("data") if e.node_id == cluster.keeper)
    assert (restored.at_ns, restored.is_doubtful) == (files_ns, False)
    cluster.use(cluster.keeper)
    cluster.keep(8)
    assert (cluster.where(cluster.id), cluster.problem("data-left")) == ([cluster.keeper], "")


@pytest.mark.parametrize("how", ["volume rm", "trash rm"])
def test_files_that_an_empty_start_has_left_are_missed_until_they_are_removed(
    cluster: TrashCluster, how: str
) -> None:
    cluster.set_standby(cluster.id, 0)
    cluster.keep(4)
    cluster.nodes[cluster.keeper].trash.clear()
    cluster.turn("c", NodeState.DOWN)
    cluster.start_empty(cluster.id)
    cluster.keep(8)
    cluster.turn("c", NodeState.READY)
    (entry,) = cluster.nodes["c"].trash
    assert entry.id in cluster.problem("data-left")
    if how == "volume rm":
        entry.is_permanent = False
    else:
        cluster.nodes["c"].trash.clear()
    cluster.keep(2)
    assert not cluster.problem("data-left")


def test_the_copy_that_a_switch_has_left_is_named_if_its_successor_is_lost_too(cluster: TrashCluster) -> None:
    cluster.only("c", cluster.keeper)
    cluster.turn("c", NodeState.DOWN)
    (switch,) = cluster.recovery().switches
    cluster.complete(cluster.begin_planned(switch.move))
    cluster.turn(cluster.keeper, NodeState.DOWN)
    remove_node(cluster, cluster.keeper)
    cluster.only(cluster.third)
    cluster.start_empty(cluster.id)
    cluster.turn("c", NodeState.READY)
    cluster.keep(4)
    (entry,) = cluster.nodes["c"].trash
    assert (entry.is_permanent, f"covey restore db --from {entry.id}" in cluster.problem("data-left")) == (
        True,
        True,
    )


# --- removed services and nodes ---


def test_the_standby_of_a_removed_service_outlasts_its_node_and_the_next_service_waits_for_it(
    cluster: TrashCluster,
) -> None:
    cluster.turn("c", NodeState.DOWN)
    cluster.remove_service()
    assert [(each.slots, each.skipped) for each in cluster.recovery().switches] == [(("db.1",), "")]
    remove_node(cluster, "c")
    id = cluster.deploy("renamed")
    cluster.keep(4)
    assert f"the standby on {cluster.keeper} (covey node recover c)" in cluster.waiting(id)[0].status.err
    (switch,) = cluster.recovery().switches
    cluster.complete(cluster.begin_planned(switch.move))
    cluster.keep(4)
    assert (cluster.where(id), cluster.nodes[cluster.keeper].rows_of("data")) == ([cluster.keeper], {"first"})


def test_the_removal_of_the_node_with_the_last_copy_is_reported(cluster: TrashCluster) -> None:
    cluster.remove_service()
    cluster.turn("c", NodeState.DOWN)
    cluster.turn(cluster.keeper, NodeState.DOWN)
    (warning,) = remove_node(cluster, cluster.keeper)
    assert "may have the newest data of volume data" in warning
    assert not list(cluster.tables.all(SpareCopy))


def test_the_next_service_does_not_start_empty_after_the_removal_of_the_node_with_all_copies(
    cluster: TrashCluster,
) -> None:
    cluster.remove_service()
    cluster.nodes["c"].trash.append(cluster.nodes[cluster.keeper].trash.pop())
    cluster.keep(8)
    cluster.turn("c", NodeState.DOWN)
    remove_node(cluster, "c")
    assert "trash" not in cluster.waiting(cluster.deploy("again"))[0].status.err


@pytest.mark.parametrize("waits", [True, False])
def test_data_that_the_user_has_removed_stays_listed_but_is_not_better(
    cluster: TrashCluster, waits: bool
) -> None:
    cluster.remove(cluster.id)
    cluster.run(2)
    cluster.keep(4 if waits else 0)
    cluster.remove_volume("c", "data")
    cluster.keep(4)
    assert sorted(cluster.listed()) == sorted([("trash", "c"), ("trash", cluster.keeper)])
    assert (cluster.entry().is_pinned, cluster.deploy_again()) == (False, [])


# --- old disks ---


def test_an_old_disk_does_not_overwrite_the_standby(cluster: TrashCluster) -> None:
    cluster.return_old_disk()
    cluster.add_row("diverged")
    cluster.keep(30)
    assert cluster.nodes[cluster.keeper].standby_rows("data") == {"first", "newer"}
    text = cluster.problem("volume-gone-back")
    assert "(covey restore db)" in text
    assert "(covey restore db --from c)" in text
    assert [(each.move.to_node_id, each.skipped) for each in cluster.recovery("db").switches] == [
        (cluster.keeper, "")
    ]
    with pytest.raises(FailedPrecondition, match="has older files than before"):
        cluster.begin(cluster.third)


def test_a_service_waits_for_an_old_disk_and_the_advice_works_without_the_service(
    cluster: TrashCluster,
) -> None:
    cluster.return_old_disk()
    cluster.keep(4)
    cluster.remove_service()
    assert "(covey service recover db)" in cluster.problem("volume-gone-back")
    assert [each.skipped for each in cluster.recovery("db").switches] == [""]
    assert "has older files than before" in cluster.waiting(cluster.deploy("again"))[0].status.err


def test_the_recovery_of_a_node_that_is_up_names_the_services_that_lack_data(cluster: TrashCluster) -> None:
    cluster.return_old_disk()
    cluster.keep(4)
    with pytest.raises(FailedPrecondition, match=r"lacks data; to get that back: covey restore db$"):
        cluster.recovery()


def test_it_is_noticed_while_the_standby_is_down(cluster: TrashCluster) -> None:
    cluster.return_old_disk()
    cluster.set_node("c", NodeState.DOWN)
    cluster.turn(cluster.keeper, NodeState.DOWN)
    cluster.new_leader()
    cluster.turn("c", NodeState.READY)
    assert cluster.problem("volume-gone-back")


def test_whoever_goes_on_with_the_older_files_keeps_the_newer_ones_in_the_trash(
    cluster: TrashCluster,
) -> None:
    cluster.return_old_disk()
    cluster.keep(4)
    cluster.use("c")
    cluster.keep(20)
    assert (cluster.entry().rows, cluster.entry().is_pinned) == ({"first", "newer"}, True)
    assert cluster.nodes[cluster.status().node_id].standby_rows("data") == {"first"}
    assert not cluster.problem("volume-gone-back")


def test_a_restore_of_other_files_ends_no_pin_although_the_volume_keeps_its_id(cluster: TrashCluster) -> None:
    id = cluster.location("c").id
    cluster.return_old_disk()
    cluster.keep(4)
    cluster.restore_volume("c", "data", ["archive"])
    cluster.keep(20)
    assert (cluster.location("c").id, cluster.where(cluster.id)) == (id, ["c"])
    assert (cluster.entry().rows, cluster.entry().is_pinned) == ({"first", "newer"}, True)
    assert f"covey trash rm {cluster.entry().id}" in cluster.problem("data-left")


def test_the_backups_of_an_empty_start_count_as_replaced_once_files_are_restored(
    cluster: TrashCluster,
) -> None:
    cluster.turn("c", NodeState.DOWN)
    cluster.only(cluster.keeper)
    cluster.start_empty(cluster.id)
    cluster.keep(8)
    source = BackupSource("db", "1", "data", cluster.location(cluster.keeper).id)
    cluster.write(
        lambda draft: draft.put(BackupSeries("s", source=source, good_id="a", good_at_ns=cluster.now_ns()))
    )
    cluster.restore_volume(cluster.keeper, "data", cluster.nodes[cluster.keeper].trash.pop().rows)
    assert [each.is_removed for each in KnownCopies(cluster.tables).of_volume("data") if each.id == "s"] == [
        True
    ]
    assert not cluster.problem("data-left")


def test_a_restored_entry_still_stands_for_the_older_ones(cluster: TrashCluster) -> None:
    cluster.set_standby(cluster.id, 0)
    cluster.keep(4)
    cluster.only("c", cluster.third)
    cluster.set_standby(cluster.id, 10**9)
    cluster.keep(12)
    cluster.set_standby(cluster.id, 0)
    cluster.keep(4)
    cluster.turn("c", NodeState.DOWN)
    assert cluster.nodes[cluster.third].trash[0].is_pinned
    restore_entry(cluster, cluster.third)
    assert cluster.where(cluster.id) == [cluster.third]
    assert not cluster.entry().is_pinned


def test_a_copy_that_the_user_has_turned_down_outranks_nothing(cluster: TrashCluster) -> None:
    cluster.volume(cluster.third, "data", used=True)
    cluster.use(cluster.third)
    (left,) = (each for each in KnownCopies(cluster.tables).of_volume("data") if each.node_id == "c")
    assert (left.is_removed, left.is_pinned, left.has_own_writes) == (True, False, False)


def test_a_copy_that_turns_up_on_an_old_disk_is_listed_last(cluster: TrashCluster) -> None:
    cluster.turn("c", NodeState.DOWN)
    cluster.keep(30)
    cluster.volume(cluster.third, "data", used=True)
    assert [kind for kind, _ in cluster.listed()] == ["current", "standby", "old"]


def test_a_disk_from_before_the_volume_existed_is_noticed(cluster: TrashCluster) -> None:
    cluster.lose_volume("c", "data")
    cluster.volume("c", "data", used=True)
    cluster.keep(30)
    assert cluster.nodes[cluster.keeper].standby_rows("data") == {"first"}
    assert [each.skipped for each in cluster.recovery("db").switches] == [""]


def test_a_boot_and_a_restore_raise_no_alarm(cluster: TrashCluster) -> None:
    cluster.nodes["c"].snapshots.clear()
    cluster.describe("c", boot_id="second")
    cluster.keep(12)
    cluster.restore_volume("c", "data", ["restored"])
    cluster.keep(12)
    assert cluster.nodes[cluster.keeper].standby_rows("data") == {"restored"}
    assert not problems_of(cluster)


# --- faulty nodes ---


@pytest.mark.parametrize("call", ["_read_standbys", "_take_snapshot"])
def test_an_answer_about_another_volume_fails_only_its_pass(cluster: TrashCluster, call: str) -> None:
    answer = NodeCallResponse(standbys=pb.StandbyList(standbys=[pb.HeldStandby(name="other")]))
    if call == "_take_snapshot":
        answer = NodeCallResponse(
            taken_snapshot=pb.TakenSnapshot(id="1", volumes=[pb.SnapshotVolume(name="other")])
        )
    for node in cluster.nodes.values():
        setattr(node, call, lambda _: answer)
    cluster.calls.clear()
    cluster.keep(12)
    assert "is not about volume data" in cluster.status().fault
    assert not cluster.calls["whole"]


def test_entries_whose_id_or_name_could_not_be_typed_are_not_stored(cluster: TrashCluster) -> None:
    cluster.remove_service()
    good = cluster.nodes[cluster.keeper].trash_report()
    (entry,) = good.entries
    report = replace(
        good, entries=(entry, replace(entry, id="x; reboot"), replace(entry, id="0" * 12, name="a b"))
    )
    cluster.write(lambda draft: write_report(draft, cluster.keeper, VolumeReport(trash=report)))
    assert [each.entry_id for each in cluster.tables.all(SpareCopy)] == [entry.id]


def test_a_report_keeps_an_entry_that_was_restored_while_the_volumes_were_listed() -> None:
    restored, other = ReportedTrash("a" * 12, "data"), ReportedTrash("b" * 12, "logs")
    now = TrashReport((other,), ("logs",))
    assert now.since(TrashReport((restored, other))) == TrashReport((other, restored), ("logs",))
    assert now.since(None) == now
