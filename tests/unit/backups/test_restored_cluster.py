"""In a restored cluster, no service with backups starts without its data until somebody says so."""

import pytest
from manager.volumes.awaited_backups import awaited_backups
from msgspec.structs import replace

from covey.backups.selection import ChosenBackup
from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.backups import Backup, SeriesEntry
from covey.model.data_waits import waits_for_ever
from covey.model.missing_data import left_data
from covey.model.objects import KINDS, BackupSeries, BackupSettings, Cluster, StoredFile
from covey.model.states import NodeState
from covey.parse.backup import backup_policy
from manager.backups.planner import BackupAttempt, BackupPlanner, request_backups
from manager.backups.restore_plan import plan_restore
from manager.backups.restore_progress import note_loaded, note_written, set_awaits_dump
from manager.control.nodes import remove_node
from manager.control.volumes.empty_start import start_empty
from manager.group.bootstrap.content import restored_content
from manager.store.tables import Tables
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.moving_cluster import MovingCluster

EITHER_WAY = pytest.mark.parametrize("removed", [True, False], ids=["removed", "down"])


class RecoveredCluster(MovingCluster):
    """It begins on the nodes a, b and c, and is restored on x, y and z."""

    def saved(self, name: str = "db", words: str = "", *mounts, command: str = "") -> str:
        id = self.deploy(name, words, *mounts)
        policy = backup_policy("* * * * *")
        self.update(id, lambda spec: replace(spec, backup=policy, backup_command=command))
        self.set_cluster(backups=BackupSettings("the-secret", "s3:there"))
        self.run(1)
        self.begun()
        return id

    def begun(self) -> list[BackupAttempt]:
        return self.call(lambda draft: BackupPlanner(self.rng).plan(draft, {}, self.now_ms, self.now_ns()))

    def state(self) -> list:
        return [each for kind in KINDS for each in self.tables.all(kind)]

    def come_back(self, state: list, on: str) -> None:
        old = next(each for each in state if isinstance(each, Cluster))
        content = restored_content(old, state, on, on, self.now_ns())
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
            self.write(lambda draft, name=name: remove_node(draft, name, force=True))
        self.wait(400)

    def load(self, series: BackupSeries, node: str = "", *, force: bool = False) -> str:
        """Do as the leader does for `backup restore`, and return the node."""
        chosen = [ChosenBackup(SeriesEntry(series.id, series.source), Backup("0123abcd"))]
        is_dump = not series.source.volume
        plan = plan_restore(self.tables, chosen, node, "psql" * is_dump, force=force)
        if is_dump:
            self.write(lambda draft: set_awaits_dump(draft, plan, True))
        for volume in plan.volumes:
            self.volume(plan.node.id, volume.name, used=True, restored_ns=self.now_ns())
            self.write(lambda draft, volume=volume: note_written(draft, plan, volume, is_whole=not is_dump))
        self.wait(40)
        if is_dump:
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
    id = cluster.saved("db", words, command=command)
    cluster.lose_all(removed=removed)
    (task,) = cluster.waiting(id)
    assert (cluster.new_nodes(id), waits_for_ever(task)) == ([], True)
    assert f"(covey backup restore db.1{' --command COMMAND' * bool(command)})" in task.status.err
    node = cluster.load(cluster.old_series[0])
    assert (cluster.new_nodes(id), awaited_backups(cluster.tables)) == ([node], ())
    assert left_data(cluster.running(id)[-1]) is None
    cluster.set_cluster(is_paused=False)
    assert [(each.series.id, each.obstacle) for each in cluster.begun()] == [(cluster.old_series[0].id, "")]


@EITHER_WAY
@pytest.mark.parametrize("words", ["", "mode=global"])
def test_it_starts_empty_when_somebody_says_so(cluster: RecoveredCluster, removed: bool, words: str) -> None:
    id = cluster.saved("db", words)
    cluster.lose_all(removed=removed)
    cluster.write(lambda draft: start_empty(draft, id))
    cluster.wait(40)
    assert len(cluster.new_nodes(id)) == (3 if words else 1)
    cluster.begun()
    new = {each.id for each in cluster.tables.all(BackupSeries) if each.node_id in "xyz"}
    assert new
    assert new.isdisjoint(each.id for each in cluster.old_series)


@EITHER_WAY
def test_each_slot_gets_its_own_backup(cluster: RecoveredCluster, removed: bool) -> None:
    id = cluster.saved("db", "replicas=3")
    cluster.lose_all(removed=removed)
    cluster.load(cluster.old_series[1], "y")
    assert [(task.slot, task.node_id) for task in cluster.running(id) if task.node_id in "xyz"] == [(2, "y")]
    cluster.write(lambda draft: start_empty(draft, id, 3))
    cluster.wait(40)
    assert [task.slot for task in cluster.waiting(id)] == [1]
    assert len(set(cluster.new_nodes(id))) == 2, "the empty one does not share the restored copy"


@EITHER_WAY
def test_a_slot_waits_for_all_its_volumes_under_their_new_names(
    cluster: RecoveredCluster, removed: bool
) -> None:
    id = cluster.saved("db", "", mount("data"), mount("logs-{{.Node.Hostname}}"))
    cluster.lose_all(removed=removed)
    cluster.load(cluster.old_series[0], "z")
    assert cluster.new_nodes(id) == []
    assert cluster.load(cluster.old_series[1]) == "z"
    assert (cluster.new_nodes(id), cluster.location("z", "logs-z").lineage) == (
        ["z"],
        cluster.old_series[1].source.lineage,
    )


@EITHER_WAY
def test_a_global_service_runs_only_where_its_data_is_back(cluster: RecoveredCluster, removed: bool) -> None:
    id = cluster.saved("db", "mode=global")
    cluster.lose_all(removed=removed)
    assert cluster.new_nodes(id) == []
    assert (
        "covey backup restore db.a --node x"
        in next(t for t in cluster.waiting(id) if t.node_id == "x").status.err
    )
    cluster.load(cluster.old_series[0], "y")
    assert cluster.new_nodes(id) == ["y"]
    cluster.crash(id)
    cluster.load(cluster.old_series[1], "x")
    assert sorted(cluster.new_nodes(id)) == ["x", "y"]
    cluster.load(cluster.old_series[2], "z")
    assert (sorted(cluster.new_nodes(id)), awaited_backups(cluster.tables)) == (["x", "y", "z"], ())


@EITHER_WAY
def test_a_service_that_shares_the_volume_waits_too_and_follows(
    cluster: RecoveredCluster, removed: bool
) -> None:
    db, web = cluster.saved(), cluster.deploy("web", "data-wait=0s")
    cluster.lose_all(removed=removed)
    assert cluster.new_nodes(web) == []
    with pytest.raises(FailedPrecondition, match="and service db are waiting"):
        cluster.write(lambda draft: start_empty(draft, web))
    cluster.load(cluster.old_series[0], "z")
    assert cluster.new_nodes(db) == cluster.new_nodes(web) == ["z"]


@EITHER_WAY
def test_a_dumped_service_without_a_volume_waits_too(cluster: RecoveredCluster, removed: bool) -> None:
    id = cluster.saved(command="dump")
    cluster.update(id, with_mounts)
    cluster.wait(40)
    cluster.begun()
    cluster.lose_all(removed=removed)
    assert (cluster.new_nodes(id), len(cluster.waiting(id))) == ([], 1)
    cluster.load(cluster.old_series[0], "y", force=True)
    assert (len(cluster.new_nodes(id)), cluster.waiting(id)) == (1, [])


def test_neither_a_new_deploy_nor_a_second_restore_ends_the_wait(cluster: RecoveredCluster) -> None:
    id = cluster.saved()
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
    id = cluster.saved()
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
    id = cluster.saved("db", f"data-wait=1s {words}")
    before, state = sorted(cluster.where(id)), cluster.state()
    if not has_data:
        cluster.remove_volume(before[0], "data")
    cluster.come_back(state, "b")
    cluster.crash(id)
    for node in "abc":
        cluster.report_volumes(node)
    cluster.wait(40)
    assert sorted(cluster.where(id)) == before[not has_data :]


def test_nothing_is_saved_while_paused_nor_from_a_copy_in_doubt(cluster: RecoveredCluster) -> None:
    cluster.only("c")
    id = cluster.saved()
    cluster.only("a", "b", "c")
    state = cluster.state()
    cluster.move("a")
    cluster.come_back(state, "b")
    for node in "abc":
        cluster.report_volumes(node)
    cluster.wait(120)
    assert cluster.begun() == []
    cluster.write(lambda draft: draft.put(StoredFile("the-secret")))
    with pytest.raises(FailedPrecondition, match="making backups is paused"):
        cluster.call(lambda draft: request_backups(draft, cluster.service(id), cluster.rng, cluster.now_ns()))
    cluster.set_cluster(is_paused=False)
    (attempt,) = cluster.begun()
    assert "may be an old copy" in attempt.obstacle


def test_the_copy_that_somebody_chooses_among_rivals_begins_a_new_series(cluster: RecoveredCluster) -> None:
    cluster.only("c")
    cluster.saved()
    cluster.only("a", "b", "c")
    state, (before,) = cluster.state(), cluster.tables.all(BackupSeries)
    cluster.move("a")
    cluster.come_back(state, "b")
    for node in "abc":
        cluster.report_volumes(node)
    cluster.use("c")
    cluster.begun()
    (series,) = cluster.tables.all(BackupSeries)
    assert (series.node_id, series.id != before.id) == ("c", True)
