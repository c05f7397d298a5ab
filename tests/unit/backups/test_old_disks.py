"""An old disk costs no backup, whether the managers remember the newer one or have gone back with it."""

from collections.abc import AsyncGenerator, Sequence
from datetime import UTC

import pytest
from msgspec.structs import replace

from covey.backups.retention import expired, next_backup
from covey.backups.selection import ChosenBackup
from covey.backups.tags import backup_of, tags_of
from covey.model.backups import Backup, SeriesEntry, series_name
from covey.model.objects import (
    BackupSeries,
    BackupSettings,
    BackupSource,
    Cluster,
    Node,
    NodeDescription,
    NodeStatus,
    Revision,
)
from covey.model.states import NodeState, VolumeFault
from covey.model.volume_marks import SNAPSHOT_STEP
from covey.parse.backup import backup_policy
from covey.v1.backups_pb2 import SaveBackup, SavedBackup
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wording.backups import backups_table
from manager.backups.planner import (
    BackupPlanner,
    record_end,
    record_removal,
    record_saved_marks,
    record_success,
    stamp_attempt,
)
from manager.backups.restore_plan import plan_restore
from manager.backups.runner.attempts import Attempts
from manager.control.lost_nodes import find_lost_service
from manager.control.node_recovery import plan_recovery
from manager.group.bootstrap.content import restored_content
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners import backup_clusters
from tests.support.planners.backup_clusters import MINUTE_S, BackupCluster
from tests.support.planners.problems import problems_of
from tests.support.releases.old_records import OldRecords


class SavedCluster(BackupCluster):
    """The service `db` runs on node c, and keeps its last two backups. `backups` are those at the destination."""

    def __init__(self, command: str = "") -> None:
        super().__init__()
        self.backups, self.count = list[Backup](), 0
        self.only("c")
        self.id = self.back_up(self.deploy(), "* * * * * keep-last=2", command)

    def save(self, *, is_recorded: bool = True) -> str:
        """Take the leader's steps. The node raises its stamp, and does not get to report that."""
        (attempt,) = self.begun(MINUTE_S)
        assert not attempt.obstacle
        del self.running_attempts[attempt.series.id]
        attempt = self.call(lambda draft: stamp_attempt(draft, attempt, self.backups, self.now_ns()))
        self.disks["c"]["data"] = replace(self.disks["c"]["data"], mark=attempt.marks[0])
        self.write(lambda draft: record_saved_marks(draft, attempt, attempt.marks))
        self.count += 1
        made = Backup(
            f"{self.count:08x}", self.now_ns(), generation=attempt.item.generation, marks=tuple(attempt.marks)
        )
        made = next_backup(made, self.backups, guards_size=True, gone_back=attempt.gone_back)
        self.backups.append(backup_of(made.id, made.at_ns, tags_of(made)))
        if is_recorded:
            self.write(lambda draft: record_success(draft, attempt, "s3:there", made))
            old = expired(self.backups, attempt.policy.keep, UTC, made.id)
            self.backups = [each for each in self.backups if each not in old]
            self.write(lambda draft: record_end(draft, attempt, "", failed=False))
        return made.id

    def lose_future(self, saves: int = 2) -> list[str]:
        """Take an image of the server, make backups, and boot the image. Returns the backups."""
        state, directory = backup_clusters.backup_of(self), self.disks["c"]["data"]
        later = [self.save() for _ in range(saves)]
        self.tables, self.planner, self.disks["c"]["data"] = Tables(), BackupPlanner(), directory
        self.write(lambda draft: [draft.put(replace(e, meta=replace(e.meta, version=0))) for e in state])
        self.new_leader()
        return later

    def kept(self) -> list[str]:
        return [each.id for each in self.backups]

    def alarms(self) -> Sequence[str]:
        return [each.text for each in problems_of(self) if each.kind == "backup-newer"]


@pytest.mark.parametrize("command", ["", "dump"])
def test_a_disk_from_before_the_last_backup_is_not_saved(command: str) -> None:
    cluster = SavedCluster(command)
    cluster.save()
    image = cluster.disks["c"]["data"]
    cluster.save()
    cluster.disks["c"]["data"] = image
    cluster.report_volumes("c")
    cluster.run(8)
    (attempt,) = cluster.begun(MINUTE_S)
    assert (cluster.location("c").fault, cluster.where(cluster.id)) == (VolumeFault.GONE_BACK, [])
    assert "has older files than before" in attempt.obstacle


def test_a_recovery_without_a_backup_names_the_older_files_before_an_empty_start() -> None:
    cluster = SavedCluster()
    cluster.save()
    image = cluster.disks["c"]["data"]
    cluster.save()
    cluster.write(lambda draft: record_removal(draft, cluster.series()[0].id, []))
    cluster.disks["c"]["data"] = image
    cluster.report_volumes("c")
    cluster.run(8)
    (step,) = plan_recovery(cluster.tables, find_lost_service(cluster.tables, "db"), [], ()).steps
    assert "keep its present files (covey restore db --from c)" in step.skipped


@pytest.mark.parametrize("command", ["", "dump"])
@pytest.mark.parametrize("saves_before", [0, 1])
def test_a_server_that_has_gone_back_keeps_its_later_backups_for_good(
    command: str, saves_before: int
) -> None:
    cluster = SavedCluster(command)
    for _ in range(saves_before):
        cluster.save()
    later = cluster.lose_future()
    for _ in range(9):  # the old disk catches up
        cluster.node_disks.write_to("c", "data")
    cluster.report_volumes("c")
    cluster.save()
    (alarm,) = cluster.alarms()
    assert "2 later backups" in alarm
    assert f"covey restore db --from {cluster.series()[0].id}:{later[-1]}" in alarm
    cluster.now_ms += 400 * 86_400_000
    since = [cluster.save() for _ in range(3)]
    assert cluster.kept() == [*later, *since[1:]]
    assert (
        backups_table([SeriesEntry(backups=tuple(cluster.backups))], cluster.now_ns()).count("went back") == 2
    )


def test_they_stay_if_the_backup_that_found_them_is_not_recorded_or_is_removed() -> None:
    cluster = SavedCluster()
    later = cluster.lose_future()
    cluster.save(is_recorded=False)
    cluster.backups.pop()
    cluster.save()
    cluster.backups.pop()
    cluster.write(lambda draft: record_removal(draft, cluster.series()[0].id, cluster.backups))
    since = [cluster.save() for _ in range(3)]
    assert cluster.kept() == [*later, *since[1:]]


@pytest.mark.parametrize("answer", ["restore", "early restore", "removal"])
def test_the_problem_ends_with_the_user_s_answer(answer: str) -> None:
    cluster = SavedCluster()
    cluster.lose_future()
    newest, (series,) = cluster.backups[-1], cluster.series()
    if answer != "early restore":
        cluster.save()
    if answer == "removal":
        cluster.backups.remove(newest)
        cluster.write(lambda draft: record_removal(draft, series.id, cluster.backups))
    else:
        cluster.stop(cluster.id)
        cluster.run(2)
        chosen = ChosenBackup(SeriesEntry(series.id, series.source, backups=tuple(cluster.backups)), newest)
        cluster.carry_out(plan_restore(cluster.tables, [chosen], "", "", force=True))
        assert cluster.location("c").stamp > cluster.backups[-1].marks[0].stamp
        cluster.stop(cluster.id, stopped=False)
        cluster.run(8)
    cluster.save()
    assert cluster.alarms() == []


def test_neither_a_lost_leader_nor_a_restored_cluster_raises_an_alarm() -> None:
    cluster = SavedCluster()
    cluster.save(is_recorded=False)
    cluster.save()
    state = backup_clusters.backup_of(cluster)
    cluster.save()
    old = next(each for each in state if isinstance(each, Cluster))
    cluster.tables = Tables()
    content = restored_content(old, state, "b", "b", cluster.now_ns())
    cluster.write(lambda draft: [draft.put(each) for each in content.objects()])
    cluster.new_leader()
    for node in "abc":
        cluster.report_volumes(node)
    cluster.set_cluster(is_paused=False)
    since = [cluster.save() for _ in range(2)]
    assert (cluster.kept(), cluster.alarms()) == (since, [])


def test_backups_of_earlier_releases_and_unusable_marks_show_nothing() -> None:
    cluster = SavedCluster()
    tags = ["whole", f"volume={cluster.location('c').id}:1:{2**63 - 1}", "volume=x:y", "keeps-through=-"]
    cluster.backups = [backup_of("aa", 1, tags), backup_of("bb", 2, ["whole"])]
    since = [cluster.save() for _ in range(2)]
    assert (cluster.kept(), cluster.alarms()) == (since, [])


@pytest.mark.anyio
@pytest.mark.parametrize(("is_migrated", "agent"), [(False, 9), (True, 8), (True, 9)])
async def test_a_series_of_the_last_release_goes_on_and_names_its_volume_only_after_the_upgrade(
    is_migrated: bool, agent: int
) -> None:
    old, source = (
        OldRecords(feature_level=8 + is_migrated, backups=BackupSettings("secret", "s3:there")),
        BackupSource("db", "1", "data", "abc"),
    )
    old.database(lineage="abc", generation=7)
    old.put(Node("a", description=NodeDescription(feature_level=agent), status=NodeStatus(NodeState.READY)))
    is_stamped = is_migrated and agent == 9
    revision = old.tables().get(Revision, "db")
    old.put(replace(revision, spec=replace(revision.spec, backup=backup_policy("@daily"))))
    old.put(BackupSeries(series_name("cluster", source), source=source, owed_ns=1, good_id="aa"))
    draft, sent = Draft(old.result() if is_migrated else old.tables()), list[NodeCallRequest]()

    async def call_node(request: NodeCallRequest) -> AsyncGenerator[NodeCallResponse, None]:
        sent.append(request)
        yield NodeCallResponse(saved_backup=SavedBackup(snapshot_id="bb"))

    (attempt,) = (each for each in BackupPlanner().plan(draft, {}, 0, 10**18) if each.item.source == source)
    assert (attempt.series.good_id, attempt.obstacle, attempt.item.generation) == ("aa", "", "7")
    attempt = stamp_attempt(draft, attempt, [], 10**18)
    await Attempts(draft, None, call_node, None)._write_on_node(attempt, SaveBackup())
    expected = {name: (each.id, each.generation) for name, each in sent[0].save_backup.expected.items()}
    assert (expected, sent[0].save_backup.stamp) == (({"data": ("abc", 7)}, 1) if is_stamped else ({}, 0))
    assert any(each.stamp for each in draft.get(BackupSeries, attempt.series.id).stamps) is is_stamped


def test_a_backup_of_a_full_disk_follows_the_snapshot_whose_stamp_that_still_has() -> None:
    cluster = SavedCluster()
    (attempt,) = cluster.begun(MINUTE_S)
    attempt = cluster.call(lambda draft: stamp_attempt(draft, attempt, [], cluster.now_ns()))
    unraised = [replace(attempt.marks[0], stamp=SNAPSHOT_STEP)]
    attempt = cluster.call(lambda draft: record_saved_marks(draft, attempt, unraised))
    volume = cluster.location("c")
    assert (volume.stamp, volume.owed_stamp) == (SNAPSHOT_STEP, SNAPSHOT_STEP + 1)
    assert attempt.marks[0].stamp == volume.owed_stamp
