"""`covey volume use`: which bindings get the files that are named, and what becomes of those that they leave."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.objects import Node, Service, VolumeMark
from covey.model.specs import Mount
from covey.model.states import Availability, MountKind, NodeState, TaskState, VolumeFault, VolumeState
from covey.model.volume_marks import mark_of
from manager.control.volumes.choices import InTrash, use_files
from manager.volumes.reports import write_report
from tests.support.planners.backup_clusters import backup_of, restore
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.standby_cluster import StandbyCluster

SHORT = "data-wait=1s"


def trash(cluster: MovingCluster, node: str) -> list[str]:
    return [each.name for each in cluster.node_disks.trash[node]]


def fail_over(cluster: MovingCluster, node: str = "c") -> None:
    cluster.set_node(node, NodeState.DOWN)
    cluster.run(3)
    cluster.set_node(node, NodeState.READY)
    cluster.run(1)


def test_a_slot_goes_back_and_forth_and_its_tasks_never_overlap() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", SHORT)
    first = cluster.location("c").id
    fail_over(cluster)
    assert (cluster.binding().replaced_id, trash(cluster, "c")) == (first, ["data"])
    cluster.crash(id)  # the task that started empty is history
    cluster.run(6)
    assert cluster.where(id) == ["a"]
    cluster.holds = lambda task, state: state is TaskState.SHUTDOWN
    done = cluster.use("c")
    assert (done.service_ids, [(each.home, each.retirement.is_permanent) for each in done.left]) == (
        [id],
        [("a", False)],
    )
    assert (cluster.where(id), trash(cluster, "a")) == ([], [])
    cluster.holds = lambda task, state: False
    cluster.run(6)
    (task,) = cluster.running(id)
    assert (task.node_id, task.volume_ids, cluster.binding().replaced_id) == ("c", (first,), "")
    assert trash(cluster, "a") == ["data"]
    assert cluster.use("c") == ([], [])
    assert cluster.running(id) == [task]
    cluster.use("a")
    cluster.run(6)
    assert cluster.where(id) == ["a"]


def test_of_several_replicas_only_the_one_that_left_returns() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_separate(SHORT)
    fail_over(cluster)
    assert cluster.where(id) == ["b", "a"]
    first = cluster.running(id)[0]
    cluster.use("c")
    assert (cluster.where(id), cluster.running(id)[0]) == (["b", "c"], first)
    assert cluster.location("b").state is VolumeState.READY


def test_all_volumes_of_the_slot_return_with_the_services_that_share_them() -> None:
    cluster = MovingCluster()
    db = cluster.deploy_on_c("db", SHORT, mount("data"), mount("wal"))
    fail_over(cluster)
    app = cluster.deploy("app", "", mount("wal"))
    reader = cluster.deploy("reader", "", mount("data", read_only=True))
    done = cluster.use("c")
    assert [each.name for each in done.left] == ["data", "wal"]
    assert [cluster.where(id) for id in (db, app, reader)] == [["c"], ["c"], ["c"]]


def test_a_renamed_service_goes_to_the_copy_that_it_left_under_its_earlier_name() -> None:
    cluster = MovingCluster()
    old = cluster.deploy_on_c("db", SHORT)
    fail_over(cluster)
    cluster.remove(old)
    cluster.run(3)
    new = cluster.deploy("renamed", SHORT)
    fail_over(cluster, "a")
    assert cluster.where(new) == ["b"]
    assert cluster.use("c").service_ids == [new]
    assert cluster.where(new) == ["c"]


def test_a_move_can_be_undone_also_while_the_service_is_stopped() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.move("a")
    cluster.stop(id)
    cluster.run(1)
    assert cluster.use("c").service_ids == []
    cluster.stop(id, stopped=False)
    cluster.run(1)
    assert cluster.where(id) == ["c"]


def test_a_slot_returns_from_a_node_that_is_down() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.move("a")
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(1)
    cluster.use("c")
    assert cluster.where(id) == ["c"]


def test_for_a_restored_copy_the_slot_is_chosen_by_its_node() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_separate()
    cluster.volume("a", "data", used=True, restored_ns=1)
    with pytest.raises(InvalidArgument, match="on each of b, c; use --from"):
        cluster.use("a")
    with pytest.raises(InvalidArgument, match="no task has another copy of volume data on node a"):
        cluster.use("a", source="a")
    cluster.use("a", source="c")
    assert cluster.where(id) == ["b", "a"]


def test_a_copy_that_no_slot_has_becomes_the_one_that_later_services_follow() -> None:
    cluster = MovingCluster()
    for node in "ac":
        cluster.volume(node, "data", used=True)
    id = cluster.deploy()
    assert cluster.where(id) == []
    assert cluster.use("c").left == []
    assert (cluster.where(id), cluster.where(cluster.deploy("later"))) == (["c"], ["c"])


def test_what_cannot_work_is_refused_and_the_task_goes_on() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", f"cpus=1 {SHORT}")
    fail_over(cluster)
    tasks = cluster.running(id)
    with pytest.raises(NotFound, match="no volume data on node b"):
        cluster.use("b")
    cluster.volume("b", "data")
    with pytest.raises(FailedPrecondition, match="is empty; to bring the data there: covey volume move"):
        cluster.use("b")
    cluster.set_node("c", availability=Availability.DRAIN)
    with pytest.raises(FailedPrecondition, match="node c is drained; hint: covey node update"):
        cluster.use("c")
    cluster.set_node("c", availability=Availability.ACTIVE)
    cluster.describe("c", nano_cpus=10**8)
    with pytest.raises(FailedPrecondition, match=r"node c cannot run db\.1 \(resources"):
        cluster.use("c")
    assert cluster.running(id) == tasks
    cluster.update(id, lambda spec: with_mounts(spec, mount("data"), mount("new")))
    cluster.run(8)
    with pytest.raises(FailedPrecondition, match=r"db\.1 also needs volume new, and node c has no copy"):
        cluster.use("c")
    cluster.begin("b")
    with pytest.raises(FailedPrecondition, match="is being moved to node b"):
        cluster.use("c")


def test_a_slot_is_not_sent_back_against_its_constraints() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.move("a")
    cluster.change(id, "constraint=node.hostname==a")
    cluster.run(8)
    with pytest.raises(FailedPrecondition, match=r"node c cannot run db\.1 \(constraint.*--constraint-rm"):
        cluster.use("c")
    assert (cluster.where(id), trash(cluster, "c")) == (["a"], ["data"]), "nothing is half done"


def test_a_slot_that_has_dropped_a_volume_does_not_follow_it_with_its_other_data() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", "", mount("data"), mount("old"))
    cluster.move("a")
    cluster.update(id, lambda spec: with_mounts(spec, mount("data")))
    cluster.wait(20)
    (task,) = cluster.running(id)
    done = cluster.use("c", "old")
    assert (done.service_ids, [each.name for each in done.left]) == ([], ["old"])
    assert cluster.running(id) == [task]
    assert cluster.location("a").state is VolumeState.READY


def test_replicas_that_share_a_volume_return_together_also_those_that_came_later() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    other = cluster.deploy("other")
    cluster.move("a")
    cluster.scale(id, 2)
    cluster.wait(20)
    assert cluster.where(id) == ["a", "a"]
    cluster.use("c")
    cluster.wait(20)
    assert (cluster.where(id), cluster.where(other)) == (["c", "c"], ["c"])
    assert trash(cluster, "a") == ["data"]


def test_the_old_copy_of_a_move_is_another_volume_and_rewinds_its_service() -> None:
    cluster = StandbyCluster()
    id = cluster.deploy_on_c()
    moved = cluster.move("a").marks[0].id
    cluster.holds = lambda task, state: state is TaskState.RUNNING
    cluster.use("c")
    assert cluster.binding().volume_id != moved
    assert cluster.tables.get(Service, id).rewind.slots == (1,)
    cluster.use("a")
    assert cluster.binding().volume_id == moved


def test_files_that_are_on_their_way_to_the_trash_are_awaited() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    move = cluster.begin("a")
    cluster.copy(move)
    cluster.end(move)
    with pytest.raises(InTrash, match="restore them first: covey trash restore --node c data"):
        cluster.write(lambda draft: use_files(draft, "data", "c", 0))
    cluster.set_node("c", NodeState.DOWN)
    with pytest.raises(FailedPrecondition, match="node c is down; start it"):
        cluster.use("c")


def test_a_directory_that_was_retired_since_its_node_listed_it_is_not_chosen() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    version, listed = cluster.location("c").meta.version, cluster.directories("c", ["data"])
    cluster.move("a")
    with pytest.raises(InTrash) as refusal:
        cluster.write(lambda d: use_files(d, "data", "c", 0, directories=listed, known_version=version))
    assert refusal.value.entries == {"data": ""}


@pytest.mark.parametrize("has_id", [True, False])
def test_older_or_copied_files_are_accepted_in_place_as_another_volume(has_id: bool) -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    lost = cluster.location("c")
    cluster.volume("c", "data", mark=VolumeMark(lost.id if has_id else ""), created_ns=1)
    cluster.crash(id)
    cluster.run(6)
    assert cluster.location("c").fault is (VolumeFault.GONE_BACK if has_id else VolumeFault.REPLACED)
    assert (cluster.where(id), cluster.use("c").left) == ([], [])
    cluster.run(6)
    (task,) = cluster.running(id)
    assert (task.volume_ids, trash(cluster, "c")) == ((cluster.disks["c"]["data"].mark.id,), [])
    assert (lost.id in task.volume_ids, [e.service for e in cluster.binding().users]) == (False, ["db"])


def test_a_restored_standby_that_its_node_has_just_marked_has_not_gone_back() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    source = VolumeMark(cluster.location("c").id, 1, 5)
    cluster.set_node("c", NodeState.DOWN)
    found = ReportedVolume("data", used=True, is_written=True, mark=VolumeMark(), source=source)
    cluster.write(lambda draft: write_report(draft, "a", VolumeReport((found,))))
    cluster.disks["a"]["data"] = replace(
        found, mark=mark_of(cluster.location("a"))
    )  # its report is under way
    cluster.write(lambda d: use_files(d, "data", "a", 0, directories=[cluster.disks["a"]["data"]]))
    cluster.run(6)
    assert (cluster.location("a").fault, cluster.where(id)) == (VolumeFault.NONE, ["a"])


def test_a_directory_that_has_vanished_cannot_be_chosen() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    cluster.lose_volume("c", "data")
    with pytest.raises(FailedPrecondition, match="have vanished from node c"):
        cluster.use("c")
    with pytest.raises(FailedPrecondition, match="If you have copied them back, upgrade this command"):
        cluster.write(lambda draft: use_files(draft, "data", "c", 0))


@pytest.mark.parametrize("home", ["down", "removed", "up"])
@pytest.mark.parametrize("is_older", [False, True])
def test_a_host_that_has_joined_again_keeps_the_volume_if_it_has_all_of_it(home: str, is_older: bool) -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    volume, directory = cluster.location("c"), cluster.disks["c"]["data"]
    if home != "up":
        cluster.set_node("c", NodeState.DOWN)
    if home == "removed":
        cluster.remove_node("c")
    cluster.disks["a"]["data"] = replace(
        directory, mark=replace(directory.mark, stamp=volume.stamp - is_older)
    )
    cluster.run(2)
    assert (cluster.location("a").state, cluster.homes()) == (VolumeState.OLD, {"": "c"})
    cluster.use("a")
    cluster.run(6)
    assert cluster.where(id) == ["a"]
    assert (cluster.binding().volume_id == volume.id) == (home != "up" and not is_older)


def test_a_host_that_has_joined_again_also_brings_the_volume_that_is_still_empty() -> None:
    cluster = MovingCluster()
    cluster.writes = lambda _task, mount: mount.source == "data"
    id = cluster.deploy_on_c("db", "", mount("data"), mount("wal"))
    disk = dict(cluster.disks["c"])
    cluster.remove_node("c")
    again = cluster.tables.get(Node, "a")
    cluster.write(
        lambda draft: draft.put(replace(again, description=replace(again.description, hostname="c")))
    )
    cluster.disks["a"].update(disk)
    cluster.run(2)
    cluster.use("a")
    cluster.run(6)
    assert cluster.where(id) == ["a"]


@pytest.mark.parametrize("chosen", ["a", "b"])
def test_a_choice_ends_the_doubt_after_a_restore_and_retires_the_rivals(chosen: str) -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    backup, volume = backup_of(cluster), cluster.location("c")
    cluster.move("a")
    cluster.volume("b", "data", used=True)
    restore(cluster, backup)
    assert {cluster.location(node).state for node in "abc"} == {VolumeState.IN_DOUBT}
    cluster.use(chosen)
    cluster.run(6)
    assert (cluster.where(id), cluster.binding().volume_id == volume.id) == ([chosen], chosen == "a")
    assert [node for node in "abc" if "data" in cluster.disks[node]] == [chosen]


def test_the_volume_of_a_global_task_on_another_node_stays() -> None:
    cluster = MovingCluster()
    id = cluster.deploy("agent", "mode=global")
    tasks, homes = cluster.running(id), cluster.homes()
    assert cluster.use("c") == ([], [])
    assert (cluster.running(id), cluster.homes()) == (tasks, homes)


def test_a_task_goes_on_waiting_for_another_volume_that_is_lost() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", "", mount("data"), mount("wal"))
    cluster.volume("a", "data", used=True)
    with pytest.raises(FailedPrecondition, match="also needs volume wal"):
        cluster.use("a", alone=True)
    cluster.set_node("c", NodeState.DOWN)
    cluster.volume("a", "wal", used=True)
    cluster.use("a", alone=True)
    assert (cluster.where(id), cluster.homes("wal")) == ([], {"": "c"})
    cluster.use("a", "wal", alone=True)
    assert cluster.where(id) == ["a"]


def test_a_written_folder_follows_if_the_node_had_it_and_is_a_risk_otherwise() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", SHORT, mount("data"), Mount(MountKind.BIND, "/srv/files", "/files"))
    fail_over(cluster)
    assert cluster.risks_of(lambda: cluster.use("c")) == []
    assert (cluster.where(id), cluster.homes("/srv/files")) == (["c"], {"db/1": "c"})
    cluster.volume("b", "data", used=True)
    with pytest.raises(FailedPrecondition, match="/srv/files"):
        cluster.risks_of(lambda: cluster.use("b"))
    cluster.risks_of(lambda: cluster.use("b"), accepted=True)
    assert cluster.where(id) == ["b"]
