"""In a restored cluster, no service with backups starts without its data until somebody says so."""

from contextlib import nullcontext

import pytest

from covey.backups.selection import ChosenBackup
from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSeries, Cluster, Volume
from covey.model.reasons import TaskReason
from covey.model.states import NodeState
from covey.model.volume_marks import mark_of
from manager.backups.planner import request_backups, stamp_attempt
from manager.backups.restore_plan import plan_restore
from manager.backups.restore_progress import note_loaded
from manager.control.nodes import remove_node
from manager.group.bootstrap.content import restored_content
from manager.store.tables import Tables
from tests.support.planners.backup_clusters import MINUTE_S, BackupCluster, backup_of
from tests.support.planners.data_cluster import mount, with_mounts

EITHER_WAY = pytest.mark.parametrize("removed", [True, False], ids=["removed", "down"])


class RecoveredCluster(BackupCluster):
    """It begins on the nodes a, b and c, and is restored on x, y and z."""

    def with_backups(self, name: str = "db", words: str = "", *mounts, command: str = "") -> str:
        return self.back_up(self.deploy(name, words, *mounts), "* * * * *", command)

    def state(self) -> list:
        return backup_of(self)

    def come_back(self, state: list, on: str, name: str = "") -> None:
        old = next(each for each in state if isinstance(each, Cluster))
        content = restored_content(old, state, on, name or on, self.now_ns())
        self.tables = Tables()
        self.write(lambda draft: [draft.put(each) for each in content.objects()])
        self.new_leader()

    def lose_all(self, *, removed: bool) -> None:
        self.old_series = sorted(self.tables.all(BackupSeries), key=lambda each: each.id)
        self.come_back(self.state(), "x")
        for name in "abc":
            self.set_node(name, state=NodeState.DOWN)
        self.set_node("x", state=NodeState.READY)
        for name in "yz":
            self.node(name, cpus=2, memory=1 << 30)
        for name in "xyz":
            self.describe(name, feature_level=FEATURE_LEVEL)
            self.report_volumes(name)
        self.run(1)
        for name in "abc" * removed:
            self.remove_node(name)
        self.wait(400)

    def load(self, series: BackupSeries, node: str = "", *, force: bool = False) -> str:
        """Do as the leader does for `backup restore`, and return the node."""
        plan = self.restore(series, node, force=force)
        self.wait(40)
        if plan.dump:
            self.write(lambda draft: note_loaded(draft, plan))
        return plan.node.id

    def new_nodes(self, id: str) -> list[str]:
        return [node for node in self.where(id) if node in "xyz"]


@pytest.fixture
def cluster() -> RecoveredCluster:
    return RecoveredCluster()


@EITHER_WAY
@pytest.mark.parametrize("command", ["", "dump"])
@pytest.mark.parametrize("words", ["", "data-wait=0s", "data-wait=10s"])
def test_a_task_waits_for_its_backup_and_its_series_goes_on(
    cluster: RecoveredCluster, removed: bool, command: str, words: str
) -> None:
    id = cluster.with_backups("db", words, command=command)
    cluster.lose_all(removed=removed)
    (task,) = cluster.waiting(id)
    assert (cluster.new_nodes(id), task.status.reason) == ([], TaskReason.AWAITS_DATA_FOREVER)
    assert "covey node recover a" in task.status.err
    node = cluster.load(cluster.old_series[0])
    assert (cluster.new_nodes(id), cluster.binding().replaced_id) == ([node], "")
    cluster.set_cluster(is_paused=False)
    assert [(each.series.id, each.obstacle) for each in cluster.begun(MINUTE_S)] == [
        (cluster.old_series[0].id, "")
    ]


def test_the_files_of_the_restoring_host_are_offered_once(cluster: RecoveredCluster) -> None:
    id = cluster.deploy("db")
    home = cluster.tables.get(Volume, cluster.binding().volume_id)
    cluster.come_back(cluster.state(), "x", home.home)
    for name in "abc":
        cluster.set_node(name, state=NodeState.DOWN)
    cluster.set_node("x", state=NodeState.READY)
    cluster.describe("x", feature_level=FEATURE_LEVEL)
    cluster.volume("x", "data", used=True, mark=mark_of(home))
    cluster.wait(400)
    (task,) = cluster.waiting(id)
    assert task.status.err.count("covey restore db --from x") == 1, task.status.err


@pytest.mark.parametrize("has_backup", [True, False])
def test_the_earlier_node_of_the_restoring_host_is_removed_like_the_others(
    cluster: RecoveredCluster, has_backup: bool
) -> None:
    id = cluster.deploy("db")
    if has_backup:
        cluster.back_up(id)
        cluster.finish(*cluster.begun(MINUTE_S))
    cluster.come_back(cluster.state(), "x", "a")
    cluster.set_node("x", state=NodeState.READY)
    cluster.describe("x", feature_level=FEATURE_LEVEL)
    cluster.report_volumes("x")
    for name in "bc":
        cluster.remove_node(name)
    cluster.run(2)
    with nullcontext() if has_backup else pytest.raises(FailedPrecondition, match="is risky"):
        cluster.risks_of(lambda: cluster.write(lambda draft: remove_node(draft, "a", force=True)))


@EITHER_WAY
@pytest.mark.parametrize("words", ["", "mode=global"])
def test_it_starts_empty_when_somebody_says_so(cluster: RecoveredCluster, removed: bool, words: str) -> None:
    id = cluster.with_backups("db", words)
    cluster.lose_all(removed=removed)
    cluster.start_empty(id)
    cluster.wait(40)
    assert len(cluster.new_nodes(id)) == (3 if words else 1)
    cluster.begun()
    new = {each.id for each in cluster.tables.all(BackupSeries) if each.node_id in "xyz"}
    assert new
    assert new.isdisjoint(each.id for each in cluster.old_series)


@EITHER_WAY
def test_each_slot_gets_its_own_backup(cluster: RecoveredCluster, removed: bool) -> None:
    id = cluster.back_up(cluster.deploy_separate(3))
    cluster.lose_all(removed=removed)
    cluster.load(cluster.old_series[1], "y")
    assert [(task.slot, task.node_id) for task in cluster.running(id) if task.node_id in "xyz"] == [(2, "y")]
    cluster.start_empty(id, 3)
    cluster.wait(40)
    assert [task.slot for task in cluster.waiting(id)] == [1]
    assert len(set(cluster.new_nodes(id))) == 2, "the empty one does not share the restored copy"


@EITHER_WAY
def test_a_slot_waits_for_all_its_volumes_under_their_new_names(
    cluster: RecoveredCluster, removed: bool
) -> None:
    id = cluster.with_backups("db", "", mount("data"), mount("logs-{{.Node.Hostname}}"))
    cluster.lose_all(removed=removed)
    cluster.load(cluster.old_series[0], "z")
    assert cluster.new_nodes(id) == []
    assert cluster.load(cluster.old_series[1]) == "z"
    assert (cluster.new_nodes(id), cluster.homes("logs-z")) == (["z"], {"db/1": "z"})


@EITHER_WAY
def test_a_global_service_runs_only_where_its_data_is_back(cluster: RecoveredCluster, removed: bool) -> None:
    id = cluster.with_backups("db", "mode=global")
    cluster.lose_all(removed=removed)
    assert cluster.new_nodes(id) == []
    cluster.load(cluster.old_series[0], "y")
    assert cluster.new_nodes(id) == ["y"]
    cluster.crash(id)
    cluster.load(cluster.old_series[1], "x")
    assert sorted(cluster.new_nodes(id)) == ["x", "y"]
    cluster.load(cluster.old_series[2], "z")
    assert sorted(cluster.new_nodes(id)) == ["x", "y", "z"]


def test_a_global_service_does_not_start_empty_while_its_last_volume_is_restored(
    cluster: RecoveredCluster,
) -> None:
    id = cluster.with_backups("db", "mode=global")
    cluster.lose_all(removed=True)
    cluster.load(cluster.old_series[0], "x")
    cluster.load(cluster.old_series[1], "y")
    last = cluster.old_series[2]
    chosen = [ChosenBackup(SeriesEntry(last.id, last.source), Backup("0123abcd"))]
    plan = plan_restore(cluster.tables, chosen, "z", "", force=False)
    cluster.begin_restore(plan)
    cluster.wait(40)
    assert sorted(cluster.new_nodes(id)) == ["x", "y"]
    cluster.carry_out(plan)
    cluster.wait(40)
    assert sorted(cluster.new_nodes(id)) == ["x", "y", "z"]


@EITHER_WAY
def test_a_service_that_shares_the_volume_waits_too_and_follows(
    cluster: RecoveredCluster, removed: bool
) -> None:
    db, web = cluster.with_backups(), cluster.deploy("web", "data-wait=0s")
    cluster.lose_all(removed=removed)
    assert cluster.new_nodes(web) == []
    cluster.load(cluster.old_series[0], "z")
    assert cluster.new_nodes(db) == cluster.new_nodes(web) == ["z"]


@EITHER_WAY
def test_a_dumped_service_without_a_volume_is_closed_until_its_dump_is_loaded(
    cluster: RecoveredCluster, removed: bool
) -> None:
    id = cluster.with_backups(command="dump")
    cluster.update(id, with_mounts)
    cluster.wait(40)
    cluster.begun()
    cluster.lose_all(removed=removed)
    assert (cluster.service(id).unloaded, cluster.problems()[-1].partition(":")[0]) == (
        ("1",),
        "dump-not-loaded",
    )
    cluster.load(cluster.old_series[0], force=True)
    assert (len(cluster.new_nodes(id)), cluster.service(id).unloaded) == (1, ())


def test_neither_a_new_deploy_nor_a_second_restore_ends_the_wait(cluster: RecoveredCluster) -> None:
    id = cluster.with_backups()
    cluster.lose_all(removed=True)
    cluster.remove(id)
    cluster.wait(40)
    id = cluster.deploy(id="again")
    cluster.come_back(cluster.state(), "x")
    for node in "xyz":
        cluster.report_volumes(node)
    cluster.wait(40)
    assert (cluster.new_nodes(id), len(cluster.waiting(id))) == ([], 1)


@EITHER_WAY
def test_a_copy_that_somebody_brings_ends_the_wait_once_it_is_chosen(
    cluster: RecoveredCluster, removed: bool
) -> None:
    id = cluster.with_backups()
    cluster.lose_all(removed=removed)
    cluster.volume("y", "data", used=True, restored_ns=5)
    cluster.wait(40)
    assert cluster.new_nodes(id) == []
    cluster.use("y")
    cluster.wait(40)
    assert cluster.new_nodes(id) == ["y"]


@pytest.mark.parametrize("words", ["", "mode=global"])
@pytest.mark.parametrize("has_data", [True, False])
def test_nodes_that_return_with_their_data_go_on(
    cluster: RecoveredCluster, words: str, has_data: bool
) -> None:
    id = cluster.with_backups("db", f"data-wait=1s {words}")
    before, state = sorted(cluster.where(id)), cluster.state()
    if not has_data:
        cluster.lose_volume(before[0], "data")
    cluster.come_back(state, "b")
    cluster.crash(id)
    for node in "abc":
        cluster.report_volumes(node)
    cluster.wait(40)
    assert sorted(cluster.where(id)) == before[not has_data :]


def test_nothing_is_saved_while_paused_nor_from_a_copy_in_doubt(cluster: RecoveredCluster) -> None:
    cluster.only("c")
    id = cluster.with_backups()
    cluster.only("a", "b", "c")
    state, directory = cluster.state(), cluster.disks["c"]["data"]
    cluster.move("a")
    cluster.disks["c"]["data"] = directory  # it has not gone to the trash yet
    cluster.come_back(state, "b")
    for node in "abc":
        cluster.report_volumes(node)
    cluster.wait(120)
    assert cluster.begun() == []
    with pytest.raises(FailedPrecondition, match="making backups is paused"):
        cluster.call(lambda draft: request_backups(draft, cluster.service(id), cluster.now_ns()))
    cluster.set_cluster(is_paused=False)
    (attempt,) = cluster.begun()
    assert "may be an old copy" in attempt.obstacle


def test_the_older_of_two_rivals_pushes_out_no_backup_of_the_newer(cluster: RecoveredCluster) -> None:
    cluster.only("c")
    cluster.with_backups()
    cluster.only("a", "b", "c")
    state, directory = cluster.state(), cluster.disks["c"]["data"]
    cluster.move("a")
    later = Backup("0123abcd", marks=(cluster.disks["a"]["data"].mark,))
    cluster.disks["c"]["data"] = directory
    cluster.come_back(state, "b")
    for node in "abc":
        cluster.report_volumes(node)
    cluster.use("c")
    cluster.set_cluster(is_paused=False)
    (attempt,) = cluster.begun(MINUTE_S)
    stamped = cluster.call(lambda draft: stamp_attempt(draft, attempt, [later], cluster.now_ns()))
    assert (stamped.item.node_id, stamped.gone_back.backup_id) == ("c", later.id)
