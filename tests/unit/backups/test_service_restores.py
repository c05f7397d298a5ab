"""`covey restore` brings back each kind of copy, and whatever ends it early, the service has its files or is closed."""

from contextlib import suppress
from itertools import count

import pytest
from msgspec.structs import replace

from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, Unavailable
from covey.model.objects import Service, SpareCopy, Task, Volume
from covey.model.specs import Mount
from covey.model.standbys import StandbyStatus
from covey.model.states import MountKind, VolumeState
from covey.model.volume_marks import mark_of
from manager.standbys.sets import data_fault
from manager.store.lookup import find_service
from tests.support.planners.backup_clusters import POSTGRES, backup_of, restore
from tests.support.planners.data_cluster import mount
from tests.support.planners.restore_scenes import (
    BOTH,
    NEW,
    SCENES,
    MakeScene,
    after_a_restore,
    after_a_return,
    dumped,
    failing,
    from_a_dump,
    from_a_node_that_cannot_run_it,
    from_a_standby,
    from_another_trash,
    from_backups,
    from_replaced_files,
    half_restored,
    saved,
)
from tests.support.planners.restoring_cluster import Leader, RestoringCluster

pytestmark = pytest.mark.anyio


def check_at_rest(cluster: RestoringCluster) -> None:
    assert not any(
        e.stopped_for or (e.restore and not e.restore.has_ended) for e in cluster.tables.all(Service)
    )


def all_files(cluster: RestoringCluster) -> set[str]:
    return {*cluster.files.values(), *cluster.in_trash()}


@pytest.mark.parametrize("make", SCENES)
async def test_the_leader_is_lost_at_every_step(make: MakeScene) -> None:
    for step in count(1):
        cluster, copies, restored = await make()
        before, had, leader, earlier = (
            cluster.serving(),
            all_files(cluster),
            Leader(cluster, step),
            cluster.record(),
        )
        cluster.served.clear()
        with suppress(CoveyError):
            await cluster.command("db", *copies, leader=leader)
        await cluster.undo()
        record = cluster.record()
        is_done = record != earlier and record.is_done
        assert cluster.serving() == (restored if is_done else before), (step, record)
        assert cluster.served <= {before, restored}, step
        assert had <= all_files(cluster), step
        check_at_rest(cluster)
        if record != earlier and not is_done:
            assert ("runs on the files that it had" if before else "stays closed") in record.outcome, step
        if not leader.is_lost:
            assert is_done
            assert step > 6
            return
        if not (is_done or copies):
            await cluster.command()
            assert cluster.serving()[1:] == restored[1:], step


@pytest.mark.parametrize(
    ("make", "kind"),
    [(from_backups, "load_backup"), (from_a_dump, "load_backup"), (from_replaced_files, "restore_trash")],
)
async def test_the_leader_is_lost_at_every_step_of_the_undo(make: MakeScene, kind: str) -> None:
    for step in count(1):
        cluster, copies, _ = await make()
        before, had, leader = cluster.serving(), all_files(cluster), Leader(cluster, step)
        cluster.refuses = failing(kind, 2, FailedPrecondition("the disk is full"))
        cluster.served.clear()
        with pytest.raises(FailedPrecondition, match=r"the disk is full$"):
            await cluster.command("db", *copies)
        await cluster.undo(leader)
        await cluster.undo()
        assert (cluster.served, all_files(cluster)) == ({before}, had), step
        check_at_rest(cluster)
        if not leader.is_lost:
            assert step > 6
            return


async def test_an_undone_restore_discards_no_copy() -> None:
    cluster = saved()
    cluster.save()
    cluster.refuses = failing("load_backup", 2, FailedPrecondition("no"))
    with pytest.raises(FailedPrecondition):
        await cluster.command("db", "00000001")
    await cluster.undo()
    cluster.lose("c")
    await cluster.command()
    assert cluster.serving() == ("a", "backup 3", "backup 4")


async def test_the_undo_waits_for_its_node() -> None:
    cluster = await half_restored()
    with pytest.raises(FailedPrecondition, match="still undoing"):
        await cluster.command("db", "backup")
    cluster.lose("c")
    await cluster.undo()
    assert not cluster.record().has_ended
    cluster.bring_back("c")
    await cluster.undo()
    assert cluster.serving() == NEW


async def test_a_restore_takes_over_from_an_undo_whose_node_is_lost() -> None:
    cluster = await half_restored()
    cluster.lose("c")
    await cluster.command()
    assert cluster.serving() == ("a", "backup 1", "backup 2")


async def test_a_lost_node_returns_after_half_a_restore() -> None:
    cluster = saved()
    cluster.lose("c")
    cluster.refuses = failing("load_backup", 2, FailedPrecondition("no"))
    with pytest.raises(FailedPrecondition):
        await cluster.command()
    await cluster.undo()
    cluster.bring_back("c")
    with pytest.raises(FailedPrecondition, match=r"node c is back with the files that db\.1 had"):
        await cluster.command()
    await cluster.command("db", "c")
    assert cluster.serving() == NEW


async def test_nothing_is_undone_once_a_person_has_accepted_the_files() -> None:
    cluster = await half_restored()
    cluster.start_empty("svc-db")
    cluster.settle()
    await cluster.undo()
    assert cluster.serving() == ("c", "backup 1", "new more")
    assert "another command has taken over" in cluster.record().outcome


async def test_a_restored_cluster_undoes_nothing() -> None:
    cluster = await half_restored()
    restore(cluster, backup_of(cluster))
    assert cluster.record() is None


async def test_a_stopped_service_stays_so_after_a_failure_and_starts_after_a_success() -> None:
    cluster = dumped()
    cluster.stop("svc-db")
    cluster.refuses = failing("load_backup", 2, FailedPrecondition("no"))
    with pytest.raises(FailedPrecondition):
        await cluster.command("db", "backup")
    await cluster.undo()
    assert (cluster.service("svc-db").stopped, cluster.files["c", "rows"]) == (True, "new rows")
    await cluster.command("db", "backup")
    assert cluster.serving() == ("c", "dump 1")


async def test_a_volume_that_was_empty_is_so_again() -> None:
    cluster = saved()
    del cluster.files["c", "data"]
    data = cluster.location("c")
    cluster.volume("c", "data", used=False, is_written=False)
    cluster.write(lambda draft: draft.put(replace(cluster.tables.get(Volume, data.id), is_written=False)))
    cluster.writes = lambda task, each: each.source != "data"
    cluster.refuses = failing("load_backup", 2, FailedPrecondition("no"))
    with pytest.raises(FailedPrecondition):
        await cluster.command("db", "backup")
    await cluster.undo()
    assert cluster.serving() == ("c", "", "new more")


async def test_without_a_trash_the_plan_warns_and_a_failure_leaves_the_service_closed() -> None:
    cluster = saved()
    cluster.trash_off, cluster.refuses = True, failing("load_backup", 2, FailedPrecondition("no"))
    with pytest.raises(FailedPrecondition):
        await cluster.command("db", "backup")
    assert ["this cannot be undone" in each for each in cluster.shown.warnings] == [True, True]
    assert not any("keep the present files" in each for each in cluster.shown.steps)
    await cluster.undo()
    assert cluster.serving() == ()
    assert "stays closed: volume data had no files that could be set aside" in cluster.record().outcome


async def test_a_dump_that_fails_over_a_folder_leaves_the_service_closed() -> None:
    cluster = saved(Mount(MountKind.BIND, "/srv/db", POSTGRES.target), backup_database="postgres")
    cluster.refuses = failing("load_backup", 1, FailedPrecondition("no"))
    with pytest.raises(FailedPrecondition):
        await cluster.command("db", "backup")
    assert "this cannot be undone" in cluster.shown.warnings[0]
    await cluster.undo()
    assert cluster.serving() == ()


@pytest.mark.parametrize("is_removed", [False, True])
async def test_all_advice_for_a_lost_folder_leads_to_its_dump(is_removed: bool) -> None:
    cluster = saved(Mount(MountKind.BIND, "/srv/db", POSTGRES.target), backup_database="postgres")
    cluster.lose("c")
    assert "db (dump from " in cluster.problem("node-down:c")
    texts = [cluster.waiting("svc-db")[0].status.err, *(cluster.remove_c() if is_removed else ())]
    texts.append(cluster.recovery().steps[0].skipped)
    for copies in ((), ("backup",), ("00000001",)):
        with pytest.raises(FailedPrecondition, match=r"db\.1 lacks its data: folder /srv/db") as raised:
            await cluster.command("db", *copies)
        texts.append(str(raised.value))
    assert cluster.record() is None
    load = "covey restore db.1 --from 00000001"
    for text in texts:
        assert f"`covey service start --empty db.1`, and then `{load}`" in text
    cluster.start_empty("svc-db", 1)
    cluster.settle()
    assert load in cluster.recovery().steps[0].skipped
    await cluster.command("db.1", "00000001")
    assert cluster.record().is_done
    assert cluster.serving()[0] != "c"


async def test_after_single_failed_statements_the_user_chooses() -> None:
    cluster = dumped()
    cluster.failed_statements = 2
    with pytest.raises(FailedPrecondition, match="2 statements of the dump failed") as raised:
        await cluster.command("db", "backup")
    await cluster.undo()
    back = cluster.entry_with("new rows")
    assert cluster.serving() == ()
    assert f"earlier files: `covey restore db --from {back}`" in str(raised.value)
    await cluster.command("db", back)
    assert cluster.serving() == ("c", "new rows")


async def test_the_accepted_rest_of_a_dump_gets_standbys_and_backups_again() -> None:
    cluster = dumped()
    cluster.failed_statements = 2
    with pytest.raises(FailedPrecondition, match="2 statements of the dump failed"):
        await cluster.command("db", "backup")
    assert "has not finished" in data_fault(cluster.tables, cluster.location("c", "rows"))
    cluster.start_empty("svc-db")
    cluster.settle()
    assert cluster.serving() == ("c", "dump 1")
    assert data_fault(cluster.tables, cluster.location("c", "rows")) == ""


async def test_a_service_gets_its_standby_and_the_backup_of_another_one_together() -> None:
    cluster = RestoringCluster()
    cluster.add("app", mount("data"))
    cluster.add("db", *BOTH, saved=False)
    cluster.write_files("old")
    cluster.save("app")
    cluster.keep_standby("b", "more")
    cluster.lose("c")
    await cluster.command()
    assert cluster.serving() == ("b", "backup 1", "standby of more")


async def test_the_list_has_a_standby_as_of_its_last_pass() -> None:
    cluster = saved(mount("data"))
    cluster.keep_standby("b", "data")
    await cluster.command("db", "backup")
    volume = cluster.location("c")
    cluster.statuses = [StandbyStatus("data", "c", "b", equal_at_ns=cluster.now_ns(), mark=mark_of(volume))]
    with pytest.raises(FailedPrecondition, match="has its data"):
        await cluster.command()
    assert (cluster.shown.copies[0].name, cluster.shown.copies[0].notes) == ("standby", ())


async def test_a_backup_that_does_not_open_stops_nothing() -> None:
    cluster = saved()
    cluster.refuses, index = failing("check_backup", 2, Unavailable("wrong key")), cluster.tables.index
    with pytest.raises(FailedPrecondition, match=r"node c cannot open .*:00000002, so nothing was changed"):
        await cluster.command("db", "backup")
    assert cluster.tables.index == index


async def test_a_service_with_data_gets_the_list_and_no_restore() -> None:
    cluster = await after_a_restore()
    cluster.keep_standby("b", "data", "more")
    with pytest.raises(FailedPrecondition, match="has its data; to replace that, name a copy"):
        await cluster.command()
    assert [(e.what, e.volumes, bool(e.notes)) for e in cluster.shown.copies] == [
        ("standby on b", ("data", "more"), False),
        ("backup", ("data", "more"), False),
        ("trash on c", ("data",), True),
        ("trash on c", ("more",), True),
    ]
    for each in cluster.shown.copies:
        await cluster.command("db", each.name, only_plan=True)


@pytest.mark.parametrize("make", [from_backups, from_a_standby, from_another_trash])
async def test_replaced_files_are_discarded(make: MakeScene) -> None:
    cluster, copies, _ = await make()
    had = cluster.serving()[1:]
    await cluster.command("db", *copies)
    cluster.settle()
    spares = {each.entry_id: each for each in cluster.tables.all(SpareCopy)}
    for each in (spares[cluster.entry_with(files)] for files in had):
        assert (each.is_removed, each.is_permanent, each.pinned_for) == (True, False, "")


async def test_a_kept_copy_is_kept_again_after_a_failure() -> None:
    cluster, copies, _ = await from_a_node_that_cannot_run_it()
    cluster.refuses = failing("back_up_volume", 2, FailedPrecondition("no"))
    with pytest.raises(FailedPrecondition):
        await cluster.command("db", *copies)
    await cluster.undo()
    assert [e.is_permanent for e in cluster.tables.all(SpareCopy) if e.node_id == "c"] == [True, True]
    assert all(each.state is VolumeState.READY for each in cluster.tables.all(Volume) if each.home == "a")


async def test_an_older_copy_is_not_taken_for_a_better_one_that_is_out_of_reach() -> None:
    cluster = saved()
    cluster.keep_standby("b", "data", "more")
    cluster.lose("b")
    cluster.lose("c")
    with pytest.raises(FailedPrecondition, match="the standby on b cannot be reached: node b is down"):
        await cluster.command()
    await cluster.command("db", "backup")
    assert cluster.serving() == ("a", "backup 1", "backup 2")


async def test_a_node_means_its_old_files_although_it_keeps_the_standby_by_now() -> None:
    cluster = await after_a_return()
    cluster.keep_standby("c", "data", "more")
    await cluster.command("db", "c")
    assert cluster.serving() == NEW


async def test_a_standby_needs_no_destination() -> None:
    cluster = saved()
    cluster.keep_standby("b", "data", "more")
    cluster.lose("c")
    cluster.unreadable = "connection refused"
    await cluster.command()
    assert cluster.serving()[0] == "b"
    assert "the backups cannot be read: connection refused" in cluster.shown.warnings


async def test_a_backup_brings_its_round_and_a_series_only_its_volume() -> None:
    cluster = saved()
    cluster.save()
    await cluster.command("db", "00000002")
    assert cluster.serving() == ("c", "backup 1", "backup 2")
    await cluster.command("db", cluster.listed[0].name)
    assert cluster.serving() == ("c", "backup 3", "backup 2")
    assert "this does not restore volume more" in cluster.shown.warnings[0]


async def test_a_confirmation_is_for_the_plan_that_was_shown() -> None:
    cluster = saved()
    await cluster.command("db", "backup", only_plan=True)
    digest = cluster.shown.digest
    await cluster.command("db", "backup", only_plan=True, digest=digest)
    cluster.save()
    with pytest.raises(FailedPrecondition, match="the plan has changed"):
        await cluster.command("db", "backup", digest=digest)
    assert (cluster.serving(), cluster.record()) == (NEW, None)


async def test_another_service_gets_only_backups_and_the_original_goes_on() -> None:
    cluster = saved()
    cluster.deploy("test", "", *(replace(each, source=f"test-{each.source}") for each in BOTH))
    cluster.write_files("new")
    tasks = cluster.running("svc-db")
    with pytest.raises(FailedPrecondition, match="has data; to replace that, add --from backup"):
        await cluster.command(into="test")
    with pytest.raises(InvalidArgument, match="--into takes only backups"):
        await cluster.command("db", "standby", into="test")
    with pytest.raises(InvalidArgument, match=r"covey restore db\.1 --into test"):
        await cluster.command("test", cluster.listed[0].name)
    await cluster.command("db", "backup", into="test")
    assert cluster.serving("test")[1:] == ("backup 1", "backup 2")
    assert (cluster.serving(), cluster.running("svc-db")) == (NEW, tasks)


async def test_another_service_must_not_share_the_volumes() -> None:
    cluster = saved()
    cluster.deploy("test", "", *BOTH)
    with pytest.raises(FailedPrecondition, match="test shares data, more with db"):
        await cluster.command("db", "backup", into="test")


async def test_volumes_are_not_emptied_for_a_dump_that_may_not_cover_them() -> None:
    cluster = saved(backup_command="dump")
    dump = next(each for each in cluster.listed if not each.source.volume)
    cluster.listed[cluster.listed.index(dump)] = replace(dump, backups=(replace(dump.backups[0], beside=()),))
    with pytest.raises(FailedPrecondition, match="this empties data, more"):
        await cluster.command("db", dump.backups[0].id, command="load")


async def test_of_replicas_with_separate_data_the_lost_one_is_meant() -> None:
    cluster = RestoringCluster()
    cluster.only("b", "c")
    id = cluster.back_up(cluster.deploy_separate(2))
    cluster.save()
    with pytest.raises(FailedPrecondition, match=r"name one of db\.1, db\.2"):
        await cluster.command()
    (other,) = (each for each in cluster.running(id) if each.node_id == "b")
    cluster.lose("c")
    await cluster.command()
    assert sorted(cluster.where(id)) == ["a", "b"]
    assert other.id in {each.id for each in cluster.running(id)}


async def test_only_the_volume_that_has_vanished_is_restored() -> None:
    cluster = saved()
    cluster.lose_volume("c", "more")
    del cluster.files["c", "more"]
    await cluster.command()
    assert cluster.serving() == ("c", "new data", "backup 2")


async def test_a_global_service_gets_its_backup_and_then_its_earlier_files() -> None:
    cluster = RestoringCluster()
    cluster.add("db", mount("data"), words="mode=global")
    cluster.write_files("old")
    cluster.save()
    cluster.write_files("new")
    await cluster.command("db.c", "backup")
    assert cluster.serving() == ("c", "backup 1")
    assert cluster.said[-1].endswith(f"covey restore db.c --from {cluster.entry_with('new data')}")
    await cluster.command("db.c", cluster.entry_with("new data"))
    assert cluster.serving() == ("c", "new data")


async def test_a_job_that_runs_is_not_stopped_and_one_that_has_ended_does_not_run_again() -> None:
    cluster = RestoringCluster()
    cluster.finishes = lambda task: False
    id = cluster.add("db", mount("data"), words="mode=replicated-job")
    cluster.write_files("old")
    cluster.save()
    with pytest.raises(FailedPrecondition, match="stop it first"):
        await cluster.command("db", "backup")
    cluster.finishes = lambda task: True
    cluster.settle()
    tasks = {each.id for each in cluster.tables.all(Task)}
    await cluster.command("db", "backup")
    assert (cluster.files["c", "data"], cluster.service(id).stopped) == ("backup 1", False)
    assert {each.id for each in cluster.tables.all(Task)} <= tasks


@pytest.mark.parametrize(
    ("name", "copies", "options", "text"),
    [
        ("nothing", (), {}, "there is no service 'nothing'"),
        ("db.7", (), {}, "service db has no slot '7'"),
        ("db", ("yesterday",), {}, "db has no copy 'yesterday'"),
        ("db", ("standby",), {}, "db has no copy 'standby'"),
        ("db", ("backup",), {"node": "a"}, "has its data on node c; leave out --node"),
        ("db", ("backup",), {"command": "psql"}, "leave out --command"),
    ],
)
async def test_bad_input_changes_nothing(
    name: str, copies: tuple[str, ...], options: dict[str, str], text: str
) -> None:
    cluster = saved()
    with pytest.raises(CoveyError, match=text):
        await cluster.command(name, *copies, **options)
    assert (cluster.serving(), find_service(cluster.tables, "db").restore) == (NEW, None)
