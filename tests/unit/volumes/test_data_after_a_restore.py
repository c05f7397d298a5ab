"""After a restore of the cluster, no task starts on a copy while a node may have a newer one."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from covey.derived.doubts import rivals
from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.data_reports import left_data
from covey.model.data_waits import waits_for_ever
from covey.model.objects import Binding, Node, Object, Volume
from covey.model.specs import ClusterSpec
from covey.model.states import NodeState, TaskState, VolumeState
from covey.problems.stored_data import volumes_in_doubt
from manager.control.nodes import remove_node
from manager.volumes.data_notes import left_notes
from tests.support.planners.backup_clusters import backup_of, restore
from tests.support.planners.data_cluster import NEW_CLUSTER
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.problems import texts_of

USE_A, USE_C = (f"covey restore db --from {node}" for node in "ac")


def with_backup(
    words: str = "", spec: ClusterSpec = NEW_CLUSTER, **options: int
) -> tuple[MovingCluster, str, Sequence[Object]]:
    cluster = MovingCluster(spec, **options)
    cluster.only("c")
    id = cluster.deploy("db", words)
    cluster.only("a", "b", "c")
    return cluster, id, backup_of(cluster)


def why(cluster: MovingCluster, id: str) -> str:
    (task,) = cluster.waiting(id)
    return task.status.err


def test_a_restore_without_news_asks_nothing() -> None:
    cluster, id, backup = with_backup()
    restore(cluster, backup)
    assert (cluster.where(id), texts_of(volumes_in_doubt, cluster.tables)) == (["c"], [])


def move_unseen(cluster: MovingCluster, to: str = "a") -> None:
    """Move the volume, and write to it. Its old node has not put its directory into the trash yet."""
    source = cluster.homes()[""]
    left = cluster.disks[source]["data"]
    cluster.move(to)
    cluster.disks[source]["data"] = left


@pytest.mark.parametrize("chosen", "ac")
def test_a_slot_that_has_moved_since_waits_and_names_both_copies(chosen: str) -> None:
    cluster, id, backup = with_backup()
    move_unseen(cluster)
    restore(cluster, backup)
    cluster.new_leader()
    cluster.wait(200)
    assert waits_for_ever(cluster.waiting(id)[0])
    for text in (why(cluster, id), *texts_of(volumes_in_doubt, cluster.tables)):
        assert "the backup has it on node c, and files that may be newer are on node a" in text
        assert text.index(USE_A) < text.index(USE_C)
    with pytest.raises(FailedPrecondition, match="may be newer"):
        cluster.begin("b")
    cluster.use(chosen)
    assert (cluster.where(id), texts_of(volumes_in_doubt, cluster.tables)) == ([chosen], [])
    assert [each.name for each in cluster.node_disks.trash["c" if chosen == "a" else "a"]][-1:] == ["data"]
    cluster.crash(id)
    cluster.run(10)
    assert cluster.where(id) == [chosen]


@pytest.mark.parametrize("created_again", [False, True])
def test_a_slot_whose_copy_was_removed_since_does_not_start_empty(created_again: bool) -> None:
    cluster, id, backup = with_backup()
    cluster.move("a")
    if created_again:
        cluster.volume("c", "data")
    restore(cluster, backup, "abcc")
    assert "on node c, where it is gone" in why(cluster, id)
    assert USE_A in why(cluster, id)
    cluster.use("a")
    assert cluster.where(id) == ["a"]


def test_data_that_is_gone_everywhere_needs_a_word_too() -> None:
    cluster, id, backup = with_backup()
    del cluster.disks["c"]["data"]
    restore(cluster, backup)
    assert "covey service start --empty db" in why(cluster, id)
    cluster.start_empty(id)
    cluster.run(2)
    assert (len(cluster.where(id)), texts_of(volumes_in_doubt, cluster.tables)) == (1, [])


def test_a_slot_may_have_gone_back_to_a_copy_that_the_backup_knows_as_old() -> None:
    cluster, id, _ = with_backup()
    cluster.move("a")
    backup = backup_of(cluster)
    cluster.disks["c"]["data"] = cluster.node_disks.trash["c"].pop()
    cluster.report_volumes("c")
    cluster.use("c")
    restore(cluster, backup)
    assert USE_C in why(cluster, id)
    cluster.use("c")
    assert cluster.where(id) == ["c"]


@pytest.mark.parametrize(("heard", "said"), [("ac", "manager b is about to"), ("c", "wait: node a may have")])
def test_nobody_is_told_to_remove_the_manager_that_restores(heard: str, said: str) -> None:
    cluster, _, backup = with_backup()
    restore(cluster, backup, heard)
    (text,) = texts_of(volumes_in_doubt, cluster.tables)
    assert said in text
    assert "node rm b" not in text


@pytest.mark.parametrize("way", ["report", "remove", "use"])
def test_a_slot_waits_for_a_node_that_has_not_said_what_it_has(way: str) -> None:
    cluster, id, backup = with_backup()
    restore(cluster, backup, "bc")
    cluster.set_node("a", NodeState.DOWN)
    cluster.wait(200)
    assert "node a may have newer data" in why(cluster, id)
    assert "covey node rm a" in texts_of(volumes_in_doubt, cluster.tables)[0]
    match way:
        case "report":
            cluster.report_volumes("a")
        case "remove":
            cluster.write(lambda draft: remove_node(draft, "a", False))
        case _:
            cluster.use("c")
    cluster.run(2)
    assert (cluster.where(id), texts_of(volumes_in_doubt, cluster.tables)) == (["c"], [])


def test_the_own_data_wait_of_a_service_ends_the_doubt_and_says_what_it_left() -> None:
    cluster, id, backup = with_backup("data-wait=30s")
    cluster.move("a")
    restore(cluster, backup)
    assert "starts without it after 30s" in why(cluster, id)
    cluster.wait(30)
    (task,) = cluster.running(id)
    assert (left_data(task).node_id, cluster.binding().replaced_id != "") == ("c", True)
    assert cluster.location("a").state is not VolumeState.OLD or cluster.node_disks.trash["a"]


def test_a_task_that_still_runs_goes_on_and_its_service_tells_of_the_doubt() -> None:
    cluster, id, backup = with_backup()
    cluster.volume("a", "data", used=True)
    restore(cluster, backup, ended=False)
    assert cluster.where(id) == ["c"]
    (note,) = left_notes(cluster.tables, cluster.service(id), cluster.tasks(id))
    assert note.startswith("the next task of service db will wait: volume data may be out of date")


def test_a_task_that_was_about_to_start_waits_too() -> None:
    cluster, id, _ = with_backup()
    cluster.holds = lambda task, state: state is TaskState.STARTING
    cluster.crash(id)
    cluster.run(10)
    backup = backup_of(cluster)
    cluster.holds = lambda task, state: False
    cluster.move("a")
    restore(cluster, backup)
    assert (cluster.where(id), USE_A in why(cluster, id)) == ([], True)


def test_the_next_run_of_a_job_waits() -> None:
    cluster, id, backup = with_backup("mode=replicated-job")
    cluster.move("a")
    cluster.node_disks.write_to("a", "data")
    restore(cluster, backup)
    cluster.update(id, lambda spec: spec, force=True)
    cluster.run(5)
    assert USE_A in why(cluster, id)


def test_a_service_that_the_backup_lacks_does_not_pick_one_of_its_copies() -> None:
    cluster = MovingCluster()
    backup = backup_of(cluster)
    cluster.deploy_on_c()
    move_unseen(cluster)
    restore(cluster, backup)
    id = cluster.deploy()
    assert "has files on nodes a, c" in why(cluster, id)
    cluster.use("a")
    assert cluster.where(id) == ["a"]


def test_a_node_that_joined_after_the_backup_is_compared_when_it_joins_again() -> None:
    cluster, id, backup = with_backup()
    moved = cluster.disks["c"].pop("data")
    restore(cluster, backup)
    cluster.node("d")
    cluster.describe("d", feature_level=FEATURE_LEVEL)
    cluster.disks["d"]["data"] = moved
    cluster.run(2)
    assert "covey restore db --from d" in why(cluster, id)


def test_the_files_of_a_host_that_is_a_new_node_now_are_named_with_its_id() -> None:
    cluster, id, backup = with_backup()
    cluster.silent.add("c")
    restore(cluster, backup, "ab", on=("new", "c"), ended=False)
    cluster.set_node("new", NodeState.READY)
    cluster.describe(
        "new", feature_level=FEATURE_LEVEL, platform=cluster.tables.get(Node, "c").description.platform
    )
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    cluster.disks["new"]["data"] = cluster.disks["c"].pop("data")
    cluster.run(2)
    assert "covey restore db --from new" in why(cluster, id)
    cluster.use("new")
    cluster.run(10)
    assert (cluster.where(id), texts_of(volumes_in_doubt, cluster.tables)) == (["new"], [])


def test_a_service_that_had_no_data_at_the_backup_waits_for_the_reports_too() -> None:
    cluster = MovingCluster()
    backup = backup_of(cluster)
    cluster.deploy_on_c()
    restore(cluster, backup, "ab")
    id = cluster.deploy()
    assert "node c may have newer data" in cluster.live(id)[0].status.err
    cluster.report_volumes("c")
    cluster.run(1)
    assert cluster.where(id) == ["c"]


def test_other_files_of_the_same_name_are_not_the_first_advice() -> None:
    cluster, _, backup = with_backup()
    stray = cluster.disks["c"]["data"]
    cluster.disks["a"]["data"] = replace(
        stray, mark=replace(stray.mark, id="stray", stamp=stray.mark.stamp + 9)
    )
    restore(cluster, backup)
    (text,) = texts_of(volumes_in_doubt, cluster.tables)
    assert text.index(USE_C) < text.index(USE_A)


def test_of_separate_volumes_the_one_that_has_turned_up_elsewhere_is_the_first_rival() -> None:
    one, two, found = (Volume(id, name="data", state=VolumeState.IN_DOUBT) for id in ("one", "two", "found"))
    bindings = [Binding(owner=f"db/{slot}", volume_id=each.id) for slot, each in enumerate((one, two), 1)]
    assert rivals([one, two, replace(found, origin="two")], bindings)[:2] == [two, one]
