"""A restore or a late attempt costs no backup, and one into another service leaves the original alone."""

import asyncio
from functools import partial
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from covey.backups.selection import ChosenBackup
from covey.errors import CoveyError, FailedPrecondition
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import (
    BackupFinding,
    BackupSeries,
    BackupSettings,
    BackupSource,
    Service,
    VolumeMark,
)
from covey.model.specs import Mount
from covey.model.states import MountKind, NodeState
from covey.parse.backup import backup_policy
from manager.backups.known_series import live_series, with_losses, without_earlier_series
from manager.backups.planner import reads_data, record_check, record_damage, request_backups
from manager.backups.restore_plan import RestorePlan, check_no_shared_storage, plan_restore, services_to_stop
from manager.backups.restore_progress import failed_loads, set_awaits_dump
from manager.backups.runner.backup_loop import BackupLoop
from manager.backups.runner.destination_access import DestinationAccess
from manager.backups.runner.restorer import Restorer
from manager.backups.sources import lacks_its_dump
from manager.control.services.changes import stop_service
from manager.volumes.doubts import doubt_all
from tests.support.planners.backup_clusters import MINUTE_S, BackupCluster
from tests.support.planners.data_cluster import mount
from tests.support.planners.problems import problems_of

DAY_S = 86_400


@pytest.fixture
def cluster() -> BackupCluster:
    return BackupCluster()


def newest(series: BackupSeries, **facts: object) -> ChosenBackup:
    backup = Backup("0123abcd", **facts)
    return ChosenBackup(SeriesEntry(series.id, series.source, backups=(backup,)), backup)


def carry_out(cluster: BackupCluster, plan: RestorePlan) -> None:
    cluster.carry_out(plan)
    cluster.run(8)


def kinds(cluster: BackupCluster) -> list[str]:
    return [each.kind for each in problems_of(cluster)]


def test_the_end_of_an_attempt_does_not_count_for_a_series_that_was_begun_anew(
    cluster: BackupCluster,
) -> None:
    id = cluster.back_up(cluster.deploy())
    (late,) = cluster.begun(MINUTE_S)
    cluster.update(id, lambda spec: replace(spec, backup=None))
    cluster.running_attempts.clear()  # the planner keeps the series of an attempt that it knows of
    cluster.begun()
    cluster.back_up(id, "@yearly")
    cluster.running_attempts[late.series.id] = late
    cluster.finish(late)
    (asked,) = cluster.call(lambda draft: request_backups(draft, cluster.service(id), 0))
    assert (asked.finished < asked.wanted, asked.good_id) == (True, "")
    assert [each.by_hand for each in cluster.begun()] == [True]


@pytest.mark.parametrize(("is_newest", "saved_since"), [(1, 0), (1, 1), (0, 0)])
def test_a_spare_copy_has_a_series_of_its_own(
    cluster: BackupCluster, is_newest: bool, saved_since: bool
) -> None:
    cluster.back_up(cluster.deploy_on_c())
    ((name, _),) = cluster.saved()
    chosen = newest(cluster.series()[0])
    chosen = chosen if is_newest else chosen._replace(backup=Backup("00000000"))
    carry_out(cluster, plan_restore(cluster.tables, [chosen], "a", "", force=False))
    assert cluster.homes() == {"": "c"}
    if saved_since:
        assert cluster.saved() == [(name, "c")]
    cluster.use("a")
    cluster.run(8)
    ((after, node),) = cluster.saved()
    assert (after == name, node) == (False, "a")


def test_a_restore_changes_the_generation_and_a_move_does_not(cluster: BackupCluster) -> None:
    def generation() -> str:
        (attempt,) = cluster.begun(MINUTE_S)
        cluster.finish(attempt)
        return attempt.item.generation

    cluster.back_up(cluster.deploy_on_c())
    assert generation() == ""
    cluster.restore_volume("c", "data")
    assert generation() == "1"
    cluster.complete(cluster.begin("a"))
    assert generation() == "1"


def test_a_refused_restore_advises_no_backup_that_would_become_the_newest(cluster: BackupCluster) -> None:
    cluster.stop(cluster.back_up(cluster.deploy_on_c()))
    cluster.run(2)
    with pytest.raises(FailedPrecondition, match="sets the current files aside") as refusal:
        cluster.restore(cluster.series()[0])
    assert "backup run" not in str(refusal.value)


def test_a_task_that_goes_to_its_restored_data_is_no_problem(cluster: BackupCluster) -> None:
    cluster.back_up(cluster.deploy_on_c())
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    cluster.restore(cluster.series()[0])
    assert "data-left" not in kinds(cluster)


@pytest.mark.parametrize("only_files", [False, True])
def test_a_volume_that_has_vanished_is_not_saved_and_an_empty_start_begins_another_series(
    cluster: BackupCluster, only_files: bool
) -> None:
    id = cluster.back_up(cluster.deploy_on_c())
    before = cluster.saved()
    if only_files:
        cluster.volume("c", "data", used=False, lost=True)
    else:
        cluster.lose_volume("c", "data")
    (attempt,) = cluster.begun(MINUTE_S)
    assert "volume data is missing" in attempt.obstacle
    cluster.finish(attempt, attempt.obstacle)
    cluster.crash(id)
    cluster.run(8)
    cluster.start_empty(id)
    cluster.run(8)
    assert before != cluster.saved() == cluster.saved()


def test_restores_are_spread_over_the_nodes(cluster: BackupCluster) -> None:
    cluster.only("c")
    for name in ("one", "two"):
        cluster.back_up(cluster.deploy(name, "", mount(name)))
    cluster.only("a", "b", "c")
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    assert sorted(cluster.restore(each).node.id for each in cluster.series()) == ["a", "b"]


def test_a_backup_of_a_global_service_is_restored_although_a_replicated_one_has_its_name(
    cluster: BackupCluster,
) -> None:
    cluster.deploy()
    chosen = newest(BackupSeries("old", source=BackupSource("db", "a", "other", "x")))
    plan = plan_restore(cluster.tables, [chosen], "", "", force=False)
    assert (plan.node.id, plan.service_id) == ("a", "")


# --- a database with other volumes, and another service ---

PG, UPLOADS = Mount(MountKind.VOLUME, "pg", "/var/lib/postgresql/data"), Mount(MountKind.VOLUME, "up", "/up")


def database(cluster: BackupCluster) -> list[ChosenBackup]:
    """Return its dump and its uploads."""
    id = cluster.deploy("db", "", PG, UPLOADS)
    cluster.update(
        id, lambda spec: replace(spec, backup=backup_policy("* * * * *"), backup_database="postgres")
    )
    cluster.begun()
    (dump,) = cluster.begun(MINUTE_S)
    assert cluster.begun() == [], "the files come after the dump"
    cluster.finish(dump)
    (files,) = cluster.begun()
    cluster.finish(files)
    assert (list(dump.item.beside), files.item.source.volume, files.item.path) == (
        [files.item.source],
        "up",
        "/up",
    )
    return [newest(dump.series, database="postgres"), newest(files.series, path="/up")]


def stopped(cluster: BackupCluster, *mounts: Mount) -> None:
    cluster.stop(cluster.deploy("staging", "", *mounts))
    cluster.run(2)


def written(plan: RestorePlan) -> dict[str, bool]:
    return {each.name: each.chosen is not None for each in plan.volumes}


def test_a_dump_empties_only_the_volume_of_its_database(cluster: BackupCluster) -> None:
    chosen = database(cluster)
    cluster.stop(next(each.id for each in cluster.tables.all(Service) if each.name == "db"))
    cluster.run(2)
    plan = plan_restore(cluster.tables, chosen, "", "", force=True)
    assert (written(plan), plan.database, plan.warnings) == ({"pg": False, "up": True}, "postgres", [])
    assert written(plan_restore(cluster.tables, chosen[:1], "", "", force=True)) == {"pg": False}
    later = chosen[0]._replace(backup=replace(chosen[0].backup, at_ns=10**9, beside=("gone",)))
    earlier, lacking = plan_restore(cluster.tables, [later, chosen[1]], "", "", force=True).warnings
    assert ("but the dump is from" in earlier, "is not restored" in lacking) == (True, True)


def test_files_keep_their_old_backups_while_their_dump_fails(cluster: BackupCluster) -> None:
    database(cluster)
    for error in ("the image lacks its program", ""):
        (dump,) = cluster.begun(MINUTE_S)
        cluster.finish(dump, error)
        (files,) = cluster.begun()
        assert lacks_its_dump(cluster.tables, files.item) is bool(error)
        cluster.finish(files)
        (again,) = cluster.begun(11) if error else (None,)
        if again:
            cluster.finish(again)


@pytest.mark.parametrize("is_reverted", [False, True])
def test_what_a_failed_load_has_left_is_not_set_aside_and_its_series_are_remembered(
    cluster: BackupCluster, is_reverted: bool
) -> None:
    chosen = database(cluster)
    cluster.stop(next(each.id for each in cluster.tables.all(Service) if each.name == "db"))
    cluster.run(2)
    plan = plan_restore(cluster.tables, chosen, "", "", force=True)
    assert failed_loads(cluster.tables, plan) == set()
    carry_out(cluster, plan)
    if is_reverted:
        cluster.restore_volume(plan.node.id, "pg")
    assert failed_loads(cluster.tables, plan) == ({"up"} if is_reverted else {"pg", "up"})
    assert (cluster.begun(MINUTE_S), [bool(each.good_id) for each in cluster.series()]) == ([], [True, True])
    cluster.start_empty(plan.service_id)
    cluster.write(lambda draft: set_awaits_dump(draft, plan, True))  # weeks later, and then interrupted
    assert failed_loads(cluster.tables, plan) == set()


def test_the_restore_of_one_slot_does_not_forget_the_failed_load_of_another(cluster: BackupCluster) -> None:
    id = cluster.deploy_separate(2)
    cluster.back_up(id, command="dump")
    cluster.saved()
    first, second = cluster.series()
    cluster.stop(id)
    cluster.run(2)
    failed = cluster.restore(first, force=True)
    cluster.restore(second, force=True)
    assert failed_loads(cluster.tables, failed) == {each.name for each in failed.volumes}


def test_another_service_gets_the_volumes_by_their_paths_and_keeps_their_ids(cluster: BackupCluster) -> None:
    chosen = database(cluster)
    stopped(cluster, replace(PG, source="pg2"), replace(UPLOADS, source="up2"))
    with pytest.raises(FailedPrecondition, match="--force"):
        plan_restore(cluster.tables, chosen, "", "", force=False, into="staging")
    plan = plan_restore(cluster.tables, chosen, "", "", force=True, into="staging.1")
    assert (written(plan), plan.service) == ({"pg2": False, "up2": True}, "staging")
    own = {each.volume_id for each in map(cluster.binding, ("pg2", "up2"))}
    assert {each.former_id for each in plan.volumes} == own
    check_no_shared_storage(plan, {"up": "/srv/up", "up2": "/srv/up2"})
    with pytest.raises(FailedPrecondition, match="shares /srv/up/x with db"):
        check_no_shared_storage(plan, {"up": "/srv/up/", "up2": "/srv//up/x"})


def test_only_a_restore_into_another_service_stops_those_that_use_its_volumes(cluster: BackupCluster) -> None:
    chosen, uploads = database(cluster), replace(UPLOADS, source="up2")
    cluster.deploy("staging", "", replace(PG, source="pg2"), uploads)
    cluster.deploy("worker", "", uploads)
    cluster.deploy("unrelated", "", mount("other"))
    plan = plan_restore(cluster.tables, chosen, "", "", force=True, into="staging")
    assert [each.name for each in services_to_stop(cluster.tables, plan)] == ["staging", "worker"]
    with pytest.raises(FailedPrecondition, match="covey service stop db"):
        plan_restore(cluster.tables, chosen, "", "", force=True)


@pytest.mark.anyio
async def test_a_new_leader_starts_what_a_restore_has_stopped(cluster: BackupCluster) -> None:
    async def stopped_after_a_pass(access: DestinationAccess) -> list[str]:
        await BackupLoop(store, access, Mock(), asyncio.Event())._plan()
        return sorted(each.name for each in cluster.tables.all(Service) if each.stopped)

    chosen, uploads = database(cluster), replace(UPLOADS, source="up2")
    cluster.deploy("staging", "", replace(PG, source="pg2"), uploads)
    worker = cluster.deploy("worker", "", uploads)
    plan = plan_restore(cluster.tables, chosen, "", "", force=True, into="staging")
    store = Mock(wraps=cluster.tables, update=AsyncMock(side_effect=cluster.call))
    old = DestinationAccess(store)
    async with old.restoring(plan.id):
        cluster.call(partial(Restorer(store, Mock(), Mock(), plan, force=True)._begin, now_ns=0))
        assert await stopped_after_a_pass(old) == ["staging", "worker"]
        cluster.call(lambda draft: stop_service(draft, worker))  # a person wants it stopped
        assert await stopped_after_a_pass(DestinationAccess(store)) == ["worker"]


@pytest.mark.parametrize(
    ("mounts", "into", "said"),
    [
        ((replace(PG, source="pg2"), UPLOADS), "staging", "shares up with db"),
        ((PG, replace(UPLOADS, source="up2")), "staging", "shares pg with db"),
        ((replace(PG, source="pg2"),), "staging", "no named local volume at /up"),
        ((PG,), "staging.2", "has no slot 2"),
        ((PG,), "db", "leave out --into"),
        ((PG,), "nothing", "no service"),
    ],
)
def test_a_restore_into_the_wrong_place_is_refused(
    cluster: BackupCluster, mounts: tuple[Mount, ...], into: str, said: str
) -> None:
    chosen = database(cluster)
    stopped(cluster, *mounts)
    with pytest.raises(CoveyError, match=said):
        plan_restore(cluster.tables, chosen, "", "", force=True, into=into)


def test_a_dump_goes_back_to_the_file_that_it_is_of(cluster: BackupCluster) -> None:
    id = cluster.back_up(cluster.deploy("db", "", UPLOADS), command="dump")
    chosen = newest(cluster.series()[0], database="sqlite:/up/old.db")
    cluster.update(id, lambda spec: replace(spec, backup_command="", backup_database="sqlite:/up/new.db"))
    cluster.stop(id)
    cluster.run(2)
    assert plan_restore(cluster.tables, [chosen], "", "", force=True).database == "sqlite:/up/old.db"


def test_a_dump_is_not_loaded_into_another_kind_of_database(cluster: BackupCluster) -> None:
    chosen = database(cluster)
    id = cluster.deploy("cache", "", mount("keys"))
    cluster.update(id, lambda spec: replace(spec, backup_database="redis"))
    cluster.stop(id)
    cluster.run(2)
    with pytest.raises(FailedPrecondition, match="is a dump of postgres, but cache has"):
        plan_restore(cluster.tables, chosen[:1], "", "", force=True, into="cache")


# --- checks ---


def test_a_series_is_checked_daily_and_read_weekly_but_not_beside_a_backup_or_in_a_drill(
    cluster: BackupCluster,
) -> None:
    def check(after_s: int, busy: tuple[str, ...] = ()) -> str:
        cluster.now_ms += after_s * 1000
        if (
            due := cluster.planner.begin_check(cluster.tables, busy, cluster.now_ms, cluster.now_ns())
        ) is None:
            return ""
        reads = reads_data(*due, cluster.now_ns())
        cluster.write(lambda draft: record_check(draft, due[0].id, cluster.now_ns(), has_read=reads))
        return "data" if reads else "structure"

    id = cluster.back_up(cluster.deploy())
    assert check(0) == "", "it has no backup"
    ((name, _),) = cluster.saved()
    assert [check(0, (name,)), check(0), check(DAY_S - 1), check(1), check(6 * DAY_S)] == [
        *("", "data", "", "structure", "data")
    ]
    cluster.back_up(id, "@yearly check-data=off")
    assert check(7 * DAY_S) == "structure"
    cluster.set_cluster(is_paused=True)
    assert check(DAY_S) == ""


def test_damage_is_critical_until_a_whole_backup_is_made_which_is_due_at_once(cluster: BackupCluster) -> None:
    def severities() -> list[str]:
        return [each.severity for each in problems_of(cluster) if each.kind == "backup-damaged"]

    cluster.back_up(cluster.deploy(), "@yearly")
    cluster.write(
        lambda draft: record_damage(draft, cluster.series()[0].id, "a pack is gone", cluster.now_ns())
    )
    (attempt,) = cluster.begun(2 * DAY_S)
    assert severities() == ["critical"]
    cluster.finish(attempt)
    assert severities() == []


def test_what_was_found_at_one_destination_says_nothing_of_the_next(cluster: BackupCluster) -> None:
    cluster.back_up(cluster.deploy(), "@yearly")
    cluster.finish(*cluster.begun(366 * DAY_S))
    found = replace(
        cluster.series()[0], checked_ns=1, read_ns=1, check_error="no answer", restore_error="gone"
    )
    cluster.write(lambda draft: draft.put(found))
    cluster.set_cluster(backups=BackupSettings("other", "s3:elsewhere"))
    cluster.begun()
    (series,) = cluster.series()
    assert (series.checked_ns, series.read_ns, series.check_error, series.restore_error) == (0, 0, "", "")


def test_a_shrinking_and_checks_that_keep_failing_are_problems(cluster: BackupCluster) -> None:
    cluster.back_up(cluster.deploy(), "@yearly")
    found = BackupFinding(cluster.now_ns(), "from 9MB to 1kB", "0123abcd")
    series = replace(
        cluster.series()[0], shrinking=found, checked_ns=cluster.now_ns(), check_error="no answer"
    )
    cluster.write(lambda draft: draft.put(series))
    assert [each for each in kinds(cluster) if "backup" in each] == ["backup-shrunk"]
    cluster.now_ms += 3 * DAY_S * 1000
    assert [each for each in kinds(cluster) if "backup" in each] == ["backup-unchecked"]


def test_the_store_knows_that_the_newest_backup_or_a_whole_series_is_missing(cluster: BackupCluster) -> None:
    cluster.back_up(cluster.deploy())
    cluster.saved()
    (known,) = cluster.series()

    def unreadable(*backups: Backup) -> str:
        listed = [SeriesEntry(known.id, known.source, backups=backups)] if backups else []
        return with_losses(live_series(cluster.tables), listed, ["db"])[0].unreadable

    assert unreadable(Backup(known.good_id)) == unreadable(Backup("later", known.good_at_ns + 1)) == ""
    assert unreadable(Backup("earlier")) == f"its backup {known.good_id} is missing at the destination"
    assert unreadable() == "it is missing in the catalog"


@pytest.mark.parametrize("cause", ["", "doubt", "restore"])
def test_the_series_of_a_doubted_or_restored_volume_is_meant_unless_another_is_newer(
    cluster: BackupCluster, cause: str
) -> None:
    cluster.deploy_on_c()
    id = cluster.location("c").id
    if cause == "doubt":
        cluster.write(doubt_all)
    else:  # without a backup since, the last one may be of an empty start
        cluster.restore_volume("c", "data")
    marks = {name: (VolumeMark(name, int(cause == "restore"), 1),) for name in ("a", id, "c")}
    listed = [
        SeriesEntry(
            name, BackupSource("db", "1", "data", name), backups=(Backup(name, at, marks=marks[name]),)
        )
        for at, name in enumerate(("a", id, "c"))
    ]
    assert without_earlier_series(cluster.tables, listed, ["db.1"]) == listed[bool(cause) :]
    assert without_earlier_series(cluster.tables, listed[:2], ["a"]) == listed[:2]
