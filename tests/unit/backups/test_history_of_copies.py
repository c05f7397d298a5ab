"""Copies with marks rank by their history, whatever the clocks say, and a recovery takes only the best."""

from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from covey.derived.known_copies import KnownCopies, KnownCopy, down_at_ns
from covey.derived.lost_data import backups_of
from covey.derived.recovery_plan import RecoveryStep
from covey.errors import FailedPrecondition
from covey.model.backups import Backup, SeriesEntry, series_name
from covey.model.objects import BackupSeries, BackupSource, Fork, Meta, Node, SpareCopy, Volume, VolumeMark
from covey.model.states import NodeState, VolumeFault
from covey.model.volume_history import VolumeHistory
from covey.model.volume_marks import AS_RESTORED, SNAPSHOT_STEP, mark_of, retired_position
from manager.backups.planner import BackupAttempt, record_end, record_removal, record_success, stamp_attempt
from manager.backups.runner.series_server import SeriesServer
from manager.backups.stamps import next_marks
from manager.control.lost_nodes import find_lost_node, find_lost_service
from manager.control.node_recovery import lost_switches, plan_recovery
from manager.control.nodes import remove_node
from manager.store.lookup import get_cluster
from manager.volumes.doubts import doubt_all
from manager.volumes.standby_records import with_standbys
from tests.support.planners.backup_clusters import POSTGRES
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.problems import problems_of
from tests.support.planners.standby_cluster import TrashCluster
from tests.support.planners.switching_cluster import SwitchingCluster

HOUR_NS = 3_600 * 10**9


class StampingCluster(SwitchingCluster):
    """Its backups and standbys have marks. `ahead_ns` is the error of the clock that dates the backups."""

    ahead_ns = 0

    def raise_stamp(self, volume: Volume, at_least: int = 0) -> VolumeMark:
        mark = replace(mark_of(volume), stamp=max(volume.stamp + 1, at_least))
        self.volume(volume.home, volume.name, mark=mark)
        return mark

    def finish(self, attempt: BackupAttempt, error: str = "") -> None:
        name, source = attempt.series.id, attempt.series.source
        del self.running_attempts[name]
        series = next((each for each in self.listed if each.name == name), SeriesEntry(name, source))
        attempt = self.call(lambda draft: stamp_attempt(draft, attempt, series.backups, self.now_ns()))
        for volume, mark in zip(attempt.item.volumes, attempt.marks, strict=True):
            self.raise_stamp(self.tables.get(Volume, volume.id), mark.stamp)
        made = Backup(f"{self.tables.index:08x}", self.now_ns() + self.ahead_ns, marks=tuple(attempt.marks))
        if not source.volume:
            beside = tuple(each.id for each in self.series() if each.source in attempt.item.beside)
            made = replace(made, database="postgres", beside=beside)
        self.write(lambda draft: record_success(draft, attempt, "s3:there", made))
        self.write(lambda draft: record_end(draft, attempt, "", failed=False))
        others = (each for each in self.listed if each.name != name)
        self.listed = [*others, replace(series, backups=(*series.backups, made))]

    def save(self, ahead_ns: int = 0) -> str:
        """Back everything up, and name the last backup."""
        self.only("a", "b", "c")
        self.ahead_ns = ahead_ns
        self.saved()
        while begun := self.begun():
            self.finish(*begun)
        return f"{self.listed[-1].name}:{self.listed[-1].backups[-1].id}"

    def send(self, **state: bool) -> None:
        for each in list(with_standbys(self.tables)):
            self.equal_at[each.name], mark = self.now_ns(), self.raise_stamp(each)
            self.set_standby_state(self.tables.get(Volume, each.id), equal_at_ns=self.now_ns(), mark=mark)

    def go_back(self, backup: str) -> None:
        self.take(RecoveryStep("db", "1", backups=(backup,), node_id="c", force=True, stop=("db",)))

    def lose_node(self, node_id: str) -> None:
        self.only(*{"a", "b", "c"} - {node_id})
        self.set_node(node_id, NodeState.DOWN)
        self.run(2)

    def forget_backups_since(self, state: list[BackupSeries]) -> None:
        """Have the series as a cluster does that was recovered from an earlier state."""
        self.write(lambda draft: [draft.delete(BackupSeries, e.id) for e in self.tables.all(BackupSeries)])
        self.write(lambda draft: [draft.put(replace(each, meta=Meta())) for each in state])
        self.write(doubt_all)

    def copies(self) -> list[KnownCopy]:
        return KnownCopies(self.tables).of_volume("data")


@pytest.fixture
def cluster() -> StampingCluster:
    return StampingCluster()


def test_a_backup_from_a_fast_clock_does_not_outrank_a_later_standby(cluster: StampingCluster) -> None:
    cluster.covered("db", mount("data"), saved=True)
    cluster.save(ahead_ns=HOUR_NS)
    cluster.send()
    cluster.lose()
    assert [each.kind for each in cluster.copies()] == ["current", "standby", "backup"]
    plan = cluster.recover()
    assert ([(each.skipped, each.warnings) for each in plan.switches], plan.steps) == ([("", ())], ())


def test_a_backup_from_a_slow_clock_outranks_an_earlier_standby(cluster: StampingCluster) -> None:
    cluster.covered("db", mount("data"), saved=True)
    cluster.now_ms += 2 * HOUR_NS // 10**6
    cluster.send()
    backup = cluster.save(ahead_ns=-HOUR_NS)
    cluster.lose()
    plan = cluster.recover()
    assert (plan.switches, [each.backups for each in plan.steps]) == ((), [(backup,)])


def test_a_moment_in_the_future_never_wins_among_copies_without_marks() -> None:
    cluster = SwitchingCluster()
    cluster.covered("db", mount("data"), saved=True)
    cluster.saved()
    cluster.send()
    (series,) = cluster.series()
    cluster.write(lambda draft: draft.put(replace(series, good_at_ns=cluster.now_ns() + HOUR_NS)))
    listed = KnownCopies(cluster.tables, now_ns=cluster.now_ns()).of_volume("data")
    assert [each.kind for each in listed] == ["current", "standby", "backup"]


def test_backups_go_on_after_a_fast_clock_is_corrected(cluster: StampingCluster) -> None:
    cluster.add("db", mount("data"))
    cluster.now_ms += HOUR_NS // 10**6
    cluster.save()
    cluster.now_ms -= HOUR_NS // 10**6
    assert cluster.saved()


def test_a_recovered_cluster_takes_a_backup_that_was_made_after_a_restore(cluster: StampingCluster) -> None:
    cluster.add("db", mount("data"))
    first = cluster.save()
    cluster.save()
    cluster.go_back(first)
    state = cluster.series()
    last = cluster.save(ahead_ns=-HOUR_NS)
    cluster.lose()
    cluster.forget_backups_since(state)
    assert [(each.backups, each.skipped) for each in cluster.recover().steps] == [((last,), "")]


@pytest.mark.parametrize("replaced", [(), ("db",)])
def test_a_recovered_cluster_names_the_backup_of_a_later_volume_if_it_has_no_other(
    cluster: StampingCluster, replaced: tuple[str, ...]
) -> None:
    cluster.add("db", mount("data"))
    cluster.save()
    source = replace(cluster.series()[0].source, lineage="later")
    backup = Backup("0000000f", marks=(VolumeMark("later", 0, 99),))
    later = SeriesEntry(series_name(get_cluster(cluster.tables).id, source), source, backups=(backup,))
    cluster.lose()
    cluster.forget_backups_since([])
    (step,) = plan_recovery(cluster.tables, find_lost_node(cluster.tables, "c"), [later], replaced).steps
    assert step.skipped.endswith(f"(covey restore db.1 --from {later.name})")


def test_a_recovered_cluster_names_the_dump_that_a_later_volume_got_under_another_name(
    cluster: StampingCluster,
) -> None:
    cluster.add("db", POSTGRES, backup_database="postgres")
    cluster.save()
    listed = list[SeriesEntry]()
    for service, stamp in (("db", 98), ("renamed", 99)):
        source = replace(cluster.series()[0].source, service=service, lineage="later")
        backup = Backup(f"{stamp:08}", database="postgres", marks=(VolumeMark("later", 0, stamp),))
        listed.append(
            SeriesEntry(series_name(get_cluster(cluster.tables).id, source), source, backups=(backup,))
        )
    cluster.lose()
    cluster.forget_backups_since([])
    (step,) = plan_recovery(cluster.tables, find_lost_node(cluster.tables, "c"), listed, ()).steps
    assert f"(covey restore renamed.1 --from {listed[1].name} --into db.1)" in step.skipped


def test_a_recovered_cluster_remembers_the_dump_of_a_later_volume_that_it_has_restored(
    cluster: StampingCluster,
) -> None:
    cluster.add("db", POSTGRES, backup_database="postgres")
    cluster.save()
    source = replace(cluster.series()[0].source, lineage="later")
    backup = Backup("0000000f", 1, database="postgres", marks=(VolumeMark("later", 0, 99),))
    later = SeriesEntry(series_name(get_cluster(cluster.tables).id, source), source, backups=(backup,))
    cluster.listed = [later]
    cluster.lose()
    cluster.forget_backups_since([])
    cluster.take(RecoveryStep("db", "1", backups=(later.name,), node_id="a"))
    assert (
        later.name
        in backups_of(cluster.tables, [e for e in cluster.tables.all(Volume) if e.home == "a"]).series
    )


@pytest.mark.anyio
async def test_a_recovered_cluster_asks_for_backups_although_its_state_knows_of_none(
    cluster: StampingCluster,
) -> None:
    cluster.add("db", mount("data"))
    cluster.save()
    cluster.lose()
    cluster.forget_backups_since([])
    catalog = Mock(series=AsyncMock(return_value=cluster.listed), listed=AsyncMock(return_value=[]))
    server = SeriesServer(cluster.tables, Mock(), Mock(), Mock(), Mock())
    server.access = Mock(catalog=lambda: catalog)
    await server._lost_series(find_lost_node(cluster.tables, "c"), [])
    assert catalog.listed.call_args.args == ([cluster.listed[0].name],)


def test_files_that_differ_from_their_snapshot_come_after_it_although_no_stamp_was_raised() -> None:
    volume, mark = Volume("v"), VolumeMark("v", 0, SNAPSHOT_STEP)
    assert retired_position(volume, mark, is_as_sent=True) == mark
    assert retired_position(volume, mark, is_as_sent=False).stamp > mark.stamp


def test_a_recovered_cluster_restores_a_volume_that_its_state_calls_unwritten(
    cluster: StampingCluster,
) -> None:
    id = cluster.add("db", mount("data"))
    backup = cluster.save()
    cluster.lose()
    cluster.write(lambda draft: draft.put(replace(cluster.location("c"), is_written=False)))
    cluster.stop(id)
    cluster.write(doubt_all)
    assert [each.backups for each in cluster.recover().steps] == [(backup,)]


def test_a_recovered_cluster_names_the_backup_of_a_volume_that_it_does_not_know(
    cluster: StampingCluster,
) -> None:
    cluster.add("db", mount("data"))
    cluster.save()
    (known,) = cluster.listed
    source = replace(known.source, lineage="later")
    name = series_name(get_cluster(cluster.tables).id, source)
    later = SeriesEntry(name, source, backups=(Backup("0123abcd", 1, marks=(VolumeMark("later", 0, 99),)),))
    cluster.lose()
    cluster.write(doubt_all)
    cluster.listed.append(later)
    (step,) = cluster.recovery().steps
    assert (name in step.skipped, "covey node recover --replace db c" in step.skipped) == (True, True)
    assert [each.skipped for each in cluster.recovery("db").steps] == [""]


def test_a_standby_of_the_restored_files_counts_again(cluster: StampingCluster) -> None:
    cluster.covered("db", mount("data"), saved=True)
    first = cluster.save()
    cluster.save()
    cluster.send()
    cluster.go_back(first)
    assert [(each.kind, each.is_removed) for each in cluster.copies()[1:]] == [
        ("backup", False),
        ("standby", True),
    ]
    cluster.send()
    cluster.lose()
    assert ([each.warnings for each in cluster.recover().switches], cluster.recover().steps) == ([()], ())


def test_after_a_revert_the_newest_backup_counts_again(cluster: StampingCluster) -> None:
    cluster.add("db", mount("data"))
    first, last = cluster.save(), cluster.save()
    set_aside = mark_of(cluster.location("c"))
    cluster.go_back(first)
    now = cluster.location("c")
    cluster.volume("c", "data", mark=VolumeMark(now.id, now.generation + 1, now.stamp + 1), source=set_aside)
    cluster.lose()
    assert cluster.recover().steps[0].backups == (last,)


def test_a_restored_backup_that_was_removed_is_no_longer_listed(cluster: StampingCluster) -> None:
    cluster.add("db", mount("data"))
    first = cluster.save()
    cluster.save()
    cluster.go_back(first)
    (series,) = cluster.listed
    cluster.write(lambda draft: record_removal(draft, series.name, series.backups[-1:]))
    assert [each.is_removed for each in cluster.copies()[1:]] == [True]


def test_a_second_loss_takes_the_restored_backups_and_not_those_of_the_empty_start(
    cluster: StampingCluster,
) -> None:
    id = cluster.add("db", POSTGRES, mount("data"), backup_database="postgres")
    cluster.save()
    cluster.lose_node("c")
    (first,) = cluster.recovery().steps
    cluster.start_empty(id)
    cluster.run(8)
    cluster.save()
    cluster.take(*cluster.recovery("db").steps)
    (node,) = cluster.where(id)
    cluster.lose_node(node)
    assert "on node c" in cluster.recovery(node=node).steps[0].skipped
    (second,) = cluster.recovery("db", node=node).steps
    assert (len(first.backups), second.backups, second.skipped) == (2, first.backups, "")


def recovered_once(cluster: StampingCluster) -> str:
    """Lose node c, restore its backup a while later, and name the new home."""
    id = cluster.add("db", mount("data"))
    cluster.save()
    cluster.raise_stamp(cluster.location("c"))
    cluster.lose_node("c")
    cluster.now_ms += 600_000
    cluster.take(*cluster.recovery().steps)
    cluster.run(8)
    (node,) = cluster.where(id)
    return node


def test_the_copy_that_a_restore_leaves_on_a_lost_node_is_dated_by_the_loss(cluster: StampingCluster) -> None:
    recovered_once(cluster)
    (left,) = (each for each in cluster.copies() if each.node_id == "c")
    assert left.at_ns == down_at_ns(cluster.tables.get(Node, "c")) > 0


def test_a_copy_on_a_lost_node_only_may_be_better(cluster: StampingCluster) -> None:
    cluster.lose_node(node := recovered_once(cluster))
    (step,) = cluster.recovery(node=node).steps
    assert "may have a better copy" in step.skipped


def test_the_plan_of_an_earlier_home_leaves_out_what_another_node_has_lost(cluster: StampingCluster) -> None:
    cluster.lose_node(recovered_once(cluster))
    cluster.run(20)
    assert cluster.recovery().steps == ()


@pytest.mark.parametrize("is_recovered", [True, False])
def test_the_removal_of_a_node_names_the_backup_if_the_standby_is_lost_too(
    cluster: StampingCluster, is_recovered: bool
) -> None:
    cluster.covered("db", mount("data"), saved=True)
    cluster.save()
    cluster.send()
    if is_recovered:
        cluster.write(doubt_all)
        with pytest.raises(FailedPrecondition, match="has not reported since the cluster was recovered"):
            find_lost_node(cluster.tables, "c")
    for node in "bc":
        cluster.set_node(node, NodeState.DOWN)
    with pytest.raises(FailedPrecondition, match=r"restore the backup of .*\(covey restore db") as refusal:
        cluster.write(lambda draft: remove_node(draft, "c", force=False))
    assert "--empty" not in str(refusal.value)


def test_a_backup_of_the_empty_start_does_not_end_the_problem_of_the_data_that_it_left(
    cluster: StampingCluster,
) -> None:
    id = cluster.add("db", mount("data"))
    cluster.lose_node("c")
    cluster.start_empty(id)
    cluster.run(8)
    (node,) = cluster.where(id)
    cluster.take(RecoveryStep("db", "1", backups=(cluster.save(),), node_id=node, force=True, stop=("db",)))
    assert "volume data on node c" in cluster.problem("data-left:db")


def test_a_recovery_skips_a_service_whose_best_copy_is_in_a_trash(cluster: StampingCluster) -> None:
    cluster.add("db", mount("data"))
    cluster.save()
    mark = cluster.raise_stamp(cluster.location("c"))
    entry = SpareCopy("b.1", name="data", node_id="b", entry_id="a" * 12, files_ns=1, mark=mark)
    cluster.write(lambda draft: draft.put(entry))
    cluster.lose()
    (step,) = cluster.recover().steps
    assert ("has a better copy" in step.skipped, entry.entry_id in step.skipped) == (True, True)
    assert [each.skipped for each in cluster.recovery("db").steps] == [""]


def test_a_switch_to_an_older_standby_needs_the_name_of_its_service(cluster: StampingCluster) -> None:
    cluster.covered("db", mount("data"), saved=True)
    cluster.save()
    cluster.lose()
    lost = find_lost_node(cluster.tables, "c")
    switches = lost_switches(cluster.tables, lost, cluster.equal_at)
    plans = (plan_recovery(cluster.tables, lost, [], each, switches, "no route") for each in ((), ["db"]))
    assert [bool(each.switches[0].skipped) for each in plans] == [True, False]


def test_a_volume_that_a_service_no_longer_mounts_is_not_missed(cluster: StampingCluster) -> None:
    id = cluster.add("db", mount("data"), mount("other"), saved=False)
    cluster.lose_node("c")
    cluster.start_empty(id)
    cluster.run(8)
    assert "volume data, other" in cluster.problem("data-left:db")
    cluster.update(id, lambda spec: with_mounts(spec, mount("other")))
    cluster.run(20)
    assert "in volume other on" in cluster.problem("data-left:db")


@pytest.mark.parametrize("has_unsent", [True, False])
def test_the_old_home_is_a_problem_only_if_it_has_unsent_writes(has_unsent: bool) -> None:
    cluster = TrashCluster()
    cluster.turn("c", NodeState.DOWN)
    if has_unsent:
        cluster.add_row("unsent")
    move = cluster.begin_planned(cluster.recovery().switches[0].move)
    cluster.run(1)
    cluster.copy(move)
    assert cluster.end(move)
    cluster.keep(8)
    assert not cluster.problem("data-left")
    cluster.turn("c", NodeState.READY)
    (entry,) = cluster.nodes["c"].trash
    found = [each for each in problems_of(cluster) if f"covey trash rm {entry.id}" in each.text]
    assert [each.is_trouble for each in found] == [True] * has_unsent


def test_a_standby_at_rest_keeps_up_with_the_stamps_of_backups() -> None:
    cluster = TrashCluster()
    stamp = cluster.nodes["c"].raise_stamp("data").stamp
    cluster.report_volumes("c")
    sent = cluster.calls["difference"]
    cluster.keep(12)
    assert (cluster.status().mark.stamp, cluster.calls["difference"]) == (stamp, sent)


def test_a_disk_that_went_back_by_seconds_does_not_count_up_to_its_standby() -> None:
    cluster = TrashCluster()
    cluster.report_volumes("c")
    old = cluster.nodes["c"].image()
    cluster.add_row("newer")
    cluster.keep(12)
    cluster.nodes["c"].put_back(old)
    cluster.new_leader()
    for _ in range(5):
        cluster.nodes["c"].raise_stamp("data")
    cluster.keep(20)
    assert (cluster.nodes[cluster.keeper].standby_rows("data"), bool(cluster.location("c").fault)) == (
        {"first", "newer"},
        True,
    )


def put_back(cluster: StampingCluster, mark: VolumeMark) -> None:
    """Boot node c from an image on which the volume has this mark."""
    cluster.volume("c", "data", mark=mark)
    cluster.run(2)
    assert cluster.location("c").fault is VolumeFault.GONE_BACK


def test_an_old_disk_ranks_by_its_mark(cluster: StampingCluster) -> None:
    cluster.covered("db", mount("data"), saved=True)
    cluster.save()
    image = mark_of(cluster.location("c"))
    cluster.send()
    put_back(cluster, image)
    assert [each.kind for each in cluster.copies()] == ["standby", "current", "backup"]


def test_no_earlier_backup_is_advised_or_taken_in_place_of_an_old_disk(cluster: StampingCluster) -> None:
    cluster.add("db", mount("data"))
    cluster.save()
    image = cluster.raise_stamp(cluster.location("c"))
    cluster.raise_stamp(cluster.location("c"))
    put_back(cluster, image)
    (problem,) = [each.text for each in problems_of(cluster) if each.kind == "volume-gone-back"]
    assert "no better copy is known" in problem
    (step,) = plan_recovery(cluster.tables, find_lost_service(cluster.tables, "db"), cluster.listed, ()).steps
    assert "has a better copy" in step.skipped
    assert "covey restore db --from c" in step.skipped


def test_a_backup_follows_one_whose_stamp_a_full_disk_has_not_taken() -> None:
    volume = Volume("one", stamp=4, owed_stamp=5)
    assert next_marks(BackupSeries(), [volume], ()) == [VolumeMark("one", 0, 6)]


def test_a_restored_generation_that_no_fork_has_begun_follows_the_earlier_volume() -> None:
    first = Fork(to=VolumeMark("new"), left=VolumeMark("old"), parent=VolumeMark("old", 0, 1))
    recovery = Fork(to=VolumeMark("new", 2), left=VolumeMark("new"), parent=VolumeMark("new", 1, 9))
    history = VolumeHistory(Volume("new", generation=2, forks=(first, recovery)))
    assert history.epoch(("old", 0)) < history.epoch(("new", 1)) < history.epoch(("new", 2))


def test_the_first_backup_of_a_volume_follows_those_of_a_removed_one_of_its_name() -> None:
    removed = BackupSeries(source=BackupSource(volume="data"), good_marks=(VolumeMark("removed", 0, 7),))
    assert next_marks(BackupSeries(), [Volume("new", name="data")], (), [removed]) == [
        VolumeMark("new", 0, 8)
    ]


def alarms(cluster: StampingCluster) -> list[str]:
    return [each.text for each in problems_of(cluster) if "another copy" in each.title]


def in_trash(cluster: StampingCluster, node_id: str, mark: VolumeMark) -> None:
    entry = SpareCopy(f"{node_id}.entry", name="data", node_id=node_id, entry_id="entry", mark=mark)
    cluster.write(lambda draft: draft.put(replace(entry, is_permanent=True)))


@pytest.mark.parametrize(("stamp", "count"), [(AS_RESTORED, 0), (99, 1)])
def test_a_copy_that_is_unchanged_since_its_restore_raises_no_alarm(
    cluster: StampingCluster, stamp: int, count: int
) -> None:
    cluster.add("db", mount("data"))
    cluster.go_back(cluster.save())
    restored = mark_of(cluster.location("c"))
    cluster.lose()
    cluster.take(*cluster.recover().steps)
    in_trash(cluster, "b", replace(restored, stamp=stamp))
    assert len(alarms(cluster)) == count


def test_no_alarm_names_an_entry_of_a_lost_node_that_may_have_a_later_copy(cluster: StampingCluster) -> None:
    cluster.add("db", mount("data"))
    cluster.save()
    in_trash(cluster, "c", cluster.raise_stamp(cluster.location("c")))
    cluster.raise_stamp(cluster.location("c"))
    cluster.lose()
    cluster.take(*cluster.recover().steps)
    assert [each.kind for each in cluster.copies() if each.has_own_writes] == ["old", "trash"]
    assert alarms(cluster) == []
