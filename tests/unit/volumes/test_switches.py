"""A switch is a move to a standby: planned, or after a loss. The real planner of standbys places them."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.data_reports import left_data
from covey.model.objects import Retirement
from covey.model.specs import Mount
from covey.model.states import Availability, MountKind, NodeState
from covey.wording.node_recovery import plan_text, switch_warnings, to_do_text
from manager.control.lost_nodes import find_lost_node
from manager.control.node_recovery import lost_switches
from manager.control.nodes import remove_node
from manager.control.volumes.move_plan import plan_drain, plan_moves, plan_standby_moves
from manager.standbys.planner import StandbyPlanner
from manager.volumes import records
from tests.support.planners.data_cluster import mount
from tests.support.planners.switching_cluster import SwitchingCluster


@pytest.fixture
def cluster() -> SwitchingCluster:
    return SwitchingCluster()


def test_a_move_to_the_standby_swaps_the_nodes(cluster: SwitchingCluster) -> None:
    id = cluster.covered("db", mount("data"), mount("wal"))
    (planned,) = plan_moves(cluster.tables, ["data"], "b")
    assert planned.standby_volumes == planned.volumes == ("data", "wal")
    move = cluster.begin_planned(planned)
    assert cluster.renew(move) == "db.1 to stop"
    cluster.promote(move)
    assert (cluster.where(id), cluster.standbys()) == (["b"], {"data": ("b", "c"), "wal": ("b", "c")})
    assert cluster.retirements["data"] == Retirement()


def test_a_switch_back_begins_only_once_the_old_copy_is_retired(cluster: SwitchingCluster) -> None:
    id = cluster.covered("data")
    cluster.copy(move := cluster.begin("b"))
    cluster.end(move)
    (back,) = plan_moves(cluster.tables, ["data"], "c")
    with pytest.raises(FailedPrecondition, match="node c still has the old copy of data"):
        cluster.begin_planned(back)
    cluster.run(1)
    cluster.switch(back)
    assert (cluster.where(id), cluster.standbys()) == (["c"], {"data": ("c", "b")})


def test_a_cancelled_switch_leaves_source_and_standby_as_they_were(cluster: SwitchingCluster) -> None:
    id = cluster.covered("data")
    before = cluster.location("c").standby
    move = cluster.begin("b")
    cluster.copy(move)
    assert not cluster.end(move, verified=False)
    cluster.run(2)
    assert (cluster.where(id), cluster.location("c").standby, cluster.disks["b"]) == (["c"], before, {})


def test_a_switch_after_a_cancelled_one_begins_a_new_generation_of_the_same_volume(
    cluster: SwitchingCluster,
) -> None:
    id = cluster.covered("data")
    before = cluster.location("c")
    cluster.lose()
    cancelled = cluster.begin_planned(cluster.recover().switches[0].move)
    cluster.copy(cancelled)
    assert not cluster.end(cancelled, verified=False)
    assert "still has the old copy" in cluster.recover().switches[0].skipped
    cluster.run(1)
    cluster.switch(cluster.recover().switches[0].move)
    after = cluster.location("b")
    assert (cluster.where(id), after.id, after.generation) == (["b"], before.id, before.generation + 1)


def test_a_switch_needs_an_upgraded_target_but_no_source(cluster: SwitchingCluster) -> None:
    id = cluster.covered("data")
    cluster.lose()
    cluster.remove_node("c")
    cluster.describe("b", feature_level=FEATURE_LEVEL - 1)
    assert "upgrade" in cluster.recover("data").switches[0].skipped
    cluster.describe("b", feature_level=FEATURE_LEVEL)
    cluster.switch(cluster.recover("data").switches[0].move)
    assert (cluster.where(id), cluster.standbys()) == (["b"], {"data": ("b", "")})


@pytest.mark.parametrize(("to", "standby"), [("a", "b"), ("b", "")])
def test_a_move_that_copies_pins_the_old_copy(cluster: SwitchingCluster, to: str, standby: str) -> None:
    """That is a move to a third node, or one whose standby cannot be updated."""
    cluster.covered("data")
    (planned,) = plan_moves(cluster.tables, ["data"], to)
    assert bool(planned.standby_volumes) == (to == "b")
    cluster.promote(cluster.begin_planned(replace(planned, standby_volumes=())))
    assert (cluster.retirements["data"], cluster.standbys()) == (records.PINNED, {"data": (to, standby)})


def test_a_drain_prefers_the_standby_and_leaves_none_on_the_node(cluster: SwitchingCluster) -> None:
    id = cluster.covered("data")
    cluster.deploy("load", "replicas=3 constraint=node.hostname==b", mount("other"))
    (planned,) = plan_drain(cluster.tables, "c", {})
    cluster.set_node("b", availability=Availability.PAUSE)
    assert [(e.to_node_id, e.standby_volumes) for e in plan_drain(cluster.tables, "c", {})] == [("a", ())]
    cluster.set_node("b", availability=Availability.ACTIVE)
    cluster.switch(planned)
    assert (cluster.where(id), cluster.standbys()) == (["b"], {"data": ("b", "")})


@pytest.mark.parametrize(("has_btrfs", "chosen"), [(True, "a"), (False, "c")])
def test_the_node_that_is_being_drained_gets_the_standby_only_if_no_other_can(
    cluster: SwitchingCluster, has_btrfs: bool, chosen: str
) -> None:
    cluster.covered("data")
    cluster.describe("a", takes_snapshots=has_btrfs)
    cluster.deploy("load", "replicas=3 constraint=node.hostname==a", mount("other"))
    cluster.copy(move := cluster.begin_planned(*plan_drain(cluster.tables, "c", {})))
    cluster.end(move)
    cluster.write(lambda draft: StandbyPlanner().plan(draft, cluster.now_ms, cluster.now_ns()))
    assert cluster.standbys() == {"data": ("b", chosen)}


def test_before_a_reboot_only_standbys_with_all_data_are_used(cluster: SwitchingCluster) -> None:
    socket, folder = (Mount(MountKind.BIND, path, path) for path in ("/var/run/docker.sock", "/srv/files"))
    cluster.covered("db", mount("db"), socket)
    cluster.covered("wiki", mount("wiki"), folder)
    cluster.only("c")
    cluster.add("plain", saved=False)
    cluster.only("a", "b", "c")
    moves, notes = plan_standby_moves(cluster.tables, "c")
    assert [(each.standby_volumes, each.to_node_id, each.leaves_node) for each in moves] == [
        (("db",), "b", False)
    ]
    assert notes == ["the standby of wiki is not used: it lacks folder /srv/files of wiki.1"]
    cluster.send(is_late=True)
    moves, notes = plan_standby_moves(cluster.tables, "c")
    assert (moves, notes[0]) == ([], "the standby of db is not used: its copy of volume db is not up to date")


def test_after_a_loss_all_that_share_volumes_switch_together(cluster: SwitchingCluster) -> None:
    ids = [cluster.covered("app", mount("files")), cluster.covered("worker", mount("files"), mount("queue"))]
    ids.append(cluster.deploy("reader", "", mount("files", read_only=True)))
    other = cluster.covered("other")
    cluster.now_ms += 7_000
    cluster.lose()
    assert "switch to the standby on b (covey node recover c)" in cluster.waiting(ids[0])[0].status.err
    assert "app (standby on b)" in cluster.problem("node-down:c")
    assert len(cluster.recover().switches) == 2
    plan = cluster.recover("app")
    assert cluster.recover("reader") == plan
    (switch,) = plan.switches
    assert (switch.slots, plan.steps) == (("app.1", "reader.1", "worker.1"), ())
    assert "gives up what was written after " in plan_text(plan, cluster.now_ns())
    assert ["only cut off" in each for each in switch_warnings(plan)] == [True]
    cluster.switch(switch.move)
    assert [cluster.where(id) for id in (*ids, other)] == [["b"], ["b"], ["b"], []]
    assert not any(left_data(task) for id in ids for task in cluster.running(id))
    assert cluster.retirements["queue"] == Retirement(cluster.equal_at["queue"], is_permanent=True)
    assert [each.slots for each in cluster.recover().switches] == [("other.1",)]
    cluster.set_node("c", NodeState.READY)
    cluster.run(3)
    assert [cluster.where(id) for id in (*ids, other)] == [["b"], ["b"], ["b"], ["c"]]


@pytest.mark.parametrize("begun", [False, True])
def test_a_node_that_is_back_keeps_its_data(cluster: SwitchingCluster, begun: bool) -> None:
    id = cluster.covered("data")
    with pytest.raises(FailedPrecondition, match="is on node c, which is not down"):
        cluster.recover("data")
    cluster.lose()
    move = cluster.recover().switches[0].move
    if begun:
        move = cluster.begin_planned(move)
        cluster.copy(move)
    cluster.set_node("c", NodeState.READY)
    with pytest.raises(FailedPrecondition, match="node c is not down"):
        (cluster.end if begun else cluster.begin_planned)(move)
    assert not cluster.end(move, verified=False)
    cluster.run(3)
    assert cluster.where(id) == ["c"]


def test_a_volume_that_has_vanished_from_a_node_that_is_up(cluster: SwitchingCluster) -> None:
    id = cluster.covered("data")
    cluster.covered("other")
    cluster.volume("c", "data", used=True, lost=True)
    plan = cluster.recover("data")
    assert "has lost a volume" in plan_text(plan, cluster.now_ns())
    (switch,) = plan.switches
    move = cluster.begin_planned(switch.move)
    assert cluster.renew(move) == "data.1 to stop"
    cluster.promote(move)
    assert cluster.where(id) == ["b"]


def test_the_newer_of_standby_and_backup_is_taken(cluster: SwitchingCluster) -> None:
    cluster.covered("data", saved=True)
    cluster.now_ms += 60_000
    cluster.lose_c()
    plan = cluster.recover()
    assert (plan.switches, [bool(each.backups) for each in plan.steps]) == ((), [True])
    assert "has a better copy" in cluster.recover(unreadable="no route").switches[0].skipped
    cluster.send()
    plan = cluster.recover()
    assert ([each.skipped for each in plan.switches], plan.steps) == ([""], ())


def test_a_standby_that_cannot_be_read_is_not_replaced_by_a_backup(cluster: SwitchingCluster) -> None:
    """The time in the store is that of the last transition, so the backup only seems to be newer."""
    cluster.covered("data", saved=True)
    cluster.lose_c()
    cluster.equal_at.clear()
    plan = cluster.recover()
    assert (plan.steps, switch_warnings(plan)) == ((), [])
    assert "data.1: cannot read its standby on node b" in to_do_text(plan, [])


def test_a_destination_that_does_not_answer_is_not_called_a_missing_backup(cluster: SwitchingCluster) -> None:
    cluster.add("files")
    cluster.covered("data")
    cluster.lose_c()
    plan = cluster.recover(unreadable="no route")
    assert [each.skipped for each in (*plan.switches, *plan.steps)] == [
        "",
        "cannot read its backups: no route",
    ]


def test_a_volume_without_a_standby_is_restored_beside_the_others(cluster: SwitchingCluster) -> None:
    id = cluster.covered("db", mount("data"), mount("wal"), saved=True)
    cluster.lose_c()
    cluster.send()
    cluster.write(lambda draft: records.amend(draft, replace(cluster.location("c", "wal"), standby=None)))
    plan = cluster.recover()
    (switch,), (step,) = plan.switches, plan.steps
    assert (switch.move.volumes, step.node_id, step.force, step.skipped) == (("data",), "b", False, "")
    assert [each.split(".")[2] for each in step.backups] == ["wal"]
    cluster.switch(switch.move)
    assert (cluster.where(id), cluster.recover().steps) == ([], plan.steps)
    cluster.take(step)
    assert cluster.where(id) == ["b"]


def test_a_standby_whose_node_cannot_run_the_tasks_is_skipped(cluster: SwitchingCluster) -> None:
    cluster.covered("data")
    cluster.lose()
    move = cluster.recover().switches[0].move
    cluster.set_node("b", availability=Availability.DRAIN)
    assert "node b is drained" in cluster.recover().switches[0].skipped
    with pytest.raises(FailedPrecondition, match="node b is drained"):
        cluster.begin_planned(move)


def test_if_the_standby_is_lost_too_each_service_gets_a_step_that_works(cluster: SwitchingCluster) -> None:
    cluster.covered("bare")
    cluster.covered("web", saved=True)
    cluster.deploy("reader", "", mount("web", read_only=True))
    cluster.lose_c()
    cluster.equal_at.clear()
    bare, web = cluster.recover().switches
    assert bare.skipped.endswith("has no known backup (covey service start --empty bare)")
    assert web.skipped.endswith(f"(covey restore web --from {cluster.series()[0].id})")


def test_the_standby_of_a_lost_volume_is_removed_only_by_force(cluster: SwitchingCluster) -> None:
    cluster.covered("data")
    cluster.set_node("b", NodeState.DOWN)
    assert "last copy" not in cluster.problem("node-down:b")
    cluster.lose()
    assert "standby of volume data, which may be the last copy" in cluster.problem("node-down:b")
    with pytest.raises(FailedPrecondition, match="covey restore data"):
        cluster.write(lambda draft: remove_node(draft, "b", force=False))
    cluster.write(lambda draft: remove_node(draft, "b", force=True))


def test_a_standby_does_not_keep_the_node_of_a_stopped_service_that_is_restored(
    cluster: SwitchingCluster,
) -> None:
    id = cluster.covered("data", saved=True)
    cluster.now_ms += 60_000
    cluster.lose_c()
    cluster.stop(id)
    cluster.run(1)
    (step,) = cluster.recover().steps
    cluster.take(step)
    assert cluster.remove_c() == []
    cluster.stop(id, False)
    cluster.run(2)
    assert cluster.where(id) == [step.node_id]


def test_a_switch_does_not_name_slots_that_were_scaled_away(cluster: SwitchingCluster) -> None:
    id = cluster.covered("app", mount("files"), words="replicas=3")
    cluster.change(id, "replicas=1")
    cluster.run(3)
    cluster.lose()
    (switch,) = cluster.recover().switches
    assert switch.slots == ("app.1",)
    cluster.switch(switch.move)
    cluster.change(id, "replicas=3")
    cluster.run(3)
    assert cluster.where(id) == ["b"] * 3


def test_the_own_volume_of_a_slot_that_was_scaled_away_is_switched_too(cluster: SwitchingCluster) -> None:
    id = cluster.covered("app", mount("files-{{.Task.Slot}}"), words="replicas=2")
    cluster.change(id, "replicas=1")
    cluster.run(3)
    cluster.lose()
    assert [each.slots for each in cluster.recover().switches] == [("app.1",), ("app.2",)]


@pytest.mark.parametrize("is_complete", [True, False])
def test_a_switch_names_a_volume_whose_first_copy_has_not_arrived(
    cluster: SwitchingCluster, is_complete: bool
) -> None:
    cluster.covered("db", mount("rows"), mount("uploads"))
    if not is_complete:
        cluster.make_incomplete("rows")
    cluster.set_node("c", NodeState.DOWN)
    (switch,) = lost_switches(cluster.tables, find_lost_node(cluster.tables, "c"), cluster.equal_at)
    assert ["db.1 also uses volume rows," in each for each in switch.warnings] == [True] * (not is_complete)


@pytest.mark.parametrize(("volume", "to"), [("uploads", "c"), ("rows", "b")])
def test_a_move_reunites_the_volumes_that_such_a_switch_has_parted(
    cluster: SwitchingCluster, volume: str, to: str
) -> None:
    id = cluster.covered("db", mount("rows"), mount("uploads"))
    cluster.covered("web", mount("uploads"))
    cluster.make_incomplete("rows")
    cluster.lose()
    cluster.switch(cluster.recover().switches[0].move)
    cluster.set_node("c", NodeState.READY)
    cluster.run(3)
    advice = "hint: move the volume (covey volume move rows --to b --from c)"
    assert advice in cluster.waiting(id)[0].status.err
    (planned,) = plan_moves(cluster.tables, [volume], to)
    cluster.complete(cluster.begin_planned(replace(planned, standby_volumes=())))
    cluster.run(3)
    assert cluster.where(id) == [to]
