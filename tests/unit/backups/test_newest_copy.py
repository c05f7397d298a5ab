"""A recovery takes the newest standby or backup, whatever has become of the service that made it."""

import re

import pytest
from msgspec.structs import replace

from covey import limits
from covey.derived.known_copies import KnownCopies
from covey.derived.lost_data import choice_after_restore
from covey.derived.recovery_plan import RecoveryStep
from covey.errors import FailedPrecondition, NotFound
from covey.model.backups import Backup, SeriesEntry, series_by_copy
from covey.model.objects import BackupSeries, Node, SpareCopy
from covey.model.states import NodeState
from covey.wording.backups import earlier_backup_notes, first_backup_notes, omission_warnings
from covey.wording.known_copies import with_command
from manager.backups.known_series import as_listed, naming_other_copies
from manager.backups.planner import record_removal
from manager.control.volumes.users import Room
from tests.support.planners.backup_clusters import POSTGRES
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.old_directories import put_back_old_directory
from tests.support.planners.problems import problems_of
from tests.support.planners.switching_cluster import RenamingCluster


@pytest.fixture
def cluster() -> RenamingCluster:
    return RenamingCluster()


def restore_archive(cluster: RenamingCluster, node_id: str, name: str) -> None:
    """Do as `covey volume restore --node` does for a volume that is lost."""
    cluster.restore_volume(node_id, name)
    assert choice_after_restore(cluster.tables, name, node_id)
    cluster.use(node_id, name, alone=True)
    cluster.run(8)


def command_of(cluster: RenamingCluster, name: str, kind: str, node_id: str = "") -> str:
    known = KnownCopies(cluster.tables)
    (copy,) = (each for each in known.of_volume(name) if (each.kind, each.node_id) == (kind, node_id))
    return with_command(known, copy).command


# --- standby or backup ---


def test_of_volumes_that_switch_together_one_gets_its_newer_backup_before_its_task_starts(
    cluster: RenamingCluster,
) -> None:
    db = cluster.covered("db", mount("data"), saved=True)
    worker = cluster.covered("worker", mount("data"), mount("scratch"))
    cluster.save()
    cluster.lose()
    plan = cluster.recover()
    (switch,), step = plan.switches, plan.steps[0]
    assert (switch.move.volumes, step.slot, step.node_id, step.skipped) == (("scratch",), "db.1", "b", "")
    assert "gets its newer backup, so its volumes will be from different moments" in switch.warnings[0]
    cluster.switch(switch.move)
    assert (cluster.where(db), cluster.where(worker)) == ([], [])
    assert cluster.recover().steps[0] == step
    cluster.take(step)
    assert (cluster.where(db), cluster.where(worker)) == (["b"], ["b"])


def test_an_old_copy_is_advised_to_join_the_volumes_that_have_switched(cluster: RenamingCluster) -> None:
    cluster.covered("web", mount("data"))
    work = cluster.add("work", mount("data"), mount("scratch"), saved=False)
    cluster.lose()
    cluster.volume("a", "scratch", used=True)
    cluster.switch(cluster.recover().switches[0].move)
    cluster.run(3)
    command = "(covey restore work --from a)"
    assert command in cluster.waiting(work)[0].status.err
    restore_archive(cluster, "b", "scratch")
    assert cluster.where(work) == ["b"]
    assert command_of(cluster, "scratch", "old", "a") == "covey restore work --from a"


def test_the_standby_of_a_shared_volume_is_not_pinned_after_its_newer_backup_was_restored(
    cluster: RenamingCluster,
) -> None:
    cluster.covered("db", mount("data"), saved=True)
    cluster.covered("worker", mount("data"))
    cluster.save()
    cluster.lose()
    cluster.recover_all()
    cluster.run(3)
    assert [each.pinned_for for each in cluster.tables.all(SpareCopy)] == [""]


def test_the_files_of_a_running_database_never_outrank_its_standby_but_are_named(
    cluster: RenamingCluster,
) -> None:
    cluster.covered("db", POSTGRES, saved=True)
    cluster.save()
    cluster.lose()
    plan = cluster.recover()
    assert ([each.move.volumes for each in plan.switches], plan.steps) == ([("rows",)], ())
    (warning,) = plan.switches[0].warnings
    assert "is newer than its standby, but may be inconsistent" in warning
    assert cluster.kinds("rows") == ["current", "standby", "backup"]


def test_a_database_gets_all_its_volumes_from_one_source(cluster: RenamingCluster) -> None:
    db = cluster.covered("db", POSTGRES, replace(POSTGRES, source="wal", target="/var/lib/postgresql/wal"))
    cluster.covered("tool", mount("wal"), saved=True)
    cluster.stop(db)
    cluster.run(2)
    cluster.save()
    cluster.lose()
    (switch,) = cluster.recover().switches
    assert sorted(switch.move.volumes) == ["rows", "wal"]
    assert "volume wal has a copy that is newer than its standby;" in switch.warnings[0]


def test_a_backup_that_is_too_close_to_tell_does_not_outrank_the_standby(cluster: RenamingCluster) -> None:
    cluster.covered("data", saved=True)
    cluster.save()
    cluster.lose()
    for apart_ns, switches in ((limits.copy_moments_apart_ns, 1), (limits.copy_moments_apart_ns + 1, 0)):
        cluster.equal_at["data"] = cluster.series()[0].good_at_ns - apart_ns
        assert len(cluster.recover().switches) == switches


def _go_back(cluster: RenamingCluster, *, has_standby: bool) -> Backup:
    """Restore an earlier backup than the newest, in place of the files of service db."""
    if has_standby:
        cluster.covered("db", mount("data"), saved=True)
    else:
        cluster.add("db", mount("data"))
    cluster.save()
    earlier = replace(cluster.listed[0].backups[0], id="0ea411e4")
    cluster.save()
    (series,) = cluster.listed
    cluster.listed = [replace(series, backups=(earlier, *series.backups))]
    cluster.send()
    step = RecoveryStep(
        "db", "1", backups=(f"{series.name}:{earlier.id}",), node_id="c", force=True, stop=("db",)
    )
    cluster.take(step)
    return earlier


@pytest.mark.parametrize("has_standby", [True, False])
def test_a_recovery_takes_the_backup_that_the_user_has_gone_back_to(
    cluster: RenamingCluster, has_standby: bool
) -> None:
    earlier = _go_back(cluster, has_standby=has_standby)
    cluster.lose()
    plan = cluster.recover()
    assert (plan.switches, plan.steps[0].backup_at_ns, plan.steps[0].warnings) == ((), earlier.at_ns, ())
    _, backup, *rest = KnownCopies(cluster.tables).of_volume("data")
    assert (backup.at_ns, backup.advice.source.endswith(f":{earlier.id}")) == (earlier.at_ns, True)
    assert [(each.kind, each.is_removed) for each in rest] == [("standby", True)] * has_standby


def test_a_standby_of_replaced_files_is_not_taken_if_no_backup_can_be_read(cluster: RenamingCluster) -> None:
    earlier = _go_back(cluster, has_standby=True)
    cluster.lose()
    (switch,) = cluster.recover(unreadable="no answer").switches
    assert re.search(f"has a better copy.*{earlier.id}.*covey node recover --replace db c", switch.skipped)


def test_a_standby_of_replaced_files_is_listed_with_what_brings_those_back(cluster: RenamingCluster) -> None:
    _go_back(cluster, has_standby=True)
    assert command_of(cluster, "data", "standby", "b") == "covey restore db --from standby"
    cluster.lose()
    assert command_of(cluster, "data", "standby", "b") == "covey restore db --from standby"


def test_a_task_that_waits_for_an_old_disk_is_not_advised_to_move_it(cluster: RenamingCluster) -> None:
    id = cluster.covered("db", mount("data"))
    put_back_old_directory(cluster, "c", "data")
    cluster.only("a", "b")
    for stopped in (True, False):
        cluster.stop(id, stopped)
        cluster.run(3)
    hint = cluster.waiting(id)[0].status.err
    assert ("switch to the standby on b" in hint, "volume move" in hint) == (True, False)


def test_a_recovery_restores_no_backup_of_a_volume_that_is_intact(cluster: RenamingCluster) -> None:
    cluster.covered("work", mount("data"), mount("scratch"), saved=True)
    cluster.save()
    cluster.send()
    cluster.make_incomplete("data")
    put_back_old_directory(cluster, "c", "scratch")
    plan = cluster.recover("work")
    assert [each.move.volumes for each in plan.switches] == [("scratch",)]
    (step,) = plan.steps
    assert (step.skipped.startswith("volume data is intact on node c; "), step.is_note) == (True, False)
    assert "bring its volumes together: covey volume move data --to b --from " in step.skipped


def test_a_restored_shared_volume_does_not_part_the_volumes_of_a_task(
    cluster: RenamingCluster,
) -> None:
    cluster.covered("web", mount("data"))
    work = cluster.covered("work", mount("data"), mount("scratch"))
    cluster.lose()
    cluster.switch(cluster.recover().switches[0].move)
    cluster.restore_volume("a", "data")
    with pytest.raises(FailedPrecondition, match="also needs volume scratch"):
        cluster.use("a", alone=True)
    assert cluster.where(work) == ["b"]


def test_the_volumes_of_an_old_disk_get_their_newest_copies_on_one_node(
    cluster: RenamingCluster,
) -> None:
    cluster.covered("db", mount("data"), saved=True)
    work = cluster.covered("work", mount("data"), mount("scratch"))
    cluster.save()
    for name in ("data", "scratch"):
        put_back_old_directory(cluster, "c", name)
    plan = cluster.recover("work")
    assert [each.move.volumes for each in plan.switches] == [("scratch",)]
    assert [(each.slot, each.node_id) for each in plan.steps if not each.skipped] == [("db.1", "b")]
    cluster.recover_all("work")
    assert cluster.where(work) == ["b"]


def test_a_volume_that_was_split_off_is_said_to_lack_a_backup_and_is_found_in_its_parent(
    cluster: RenamingCluster,
) -> None:
    wiki = cluster.add("wiki", replace(mount("storage"), target="/storage"))
    cluster.save()
    before, media = cluster.revision(wiki).spec, replace(mount("media"), target="/storage/data/media")
    cluster.update(wiki, lambda spec: with_mounts(spec, *spec.task.container.mounts, media))
    cluster.run(8)
    (note,) = first_backup_notes(cluster.revision(wiki).spec, before)
    assert "lack volume media so far" in note
    cluster.lose()
    cluster.recover_all()
    assert (
        "covey volume copy-folder --node NODE storage:/data/media media" in cluster.recover().steps[0].skipped
    )


def test_the_recovery_of_a_later_copy_does_not_settle_one_that_the_slot_has_left(
    cluster: RenamingCluster,
) -> None:
    db = cluster.add("db", mount("data"), saved=False)
    cluster.only("b")
    cluster.lose()
    cluster.start_empty(db)
    cluster.run(8)
    cluster.only("a", "b")
    cluster.set_node("b", NodeState.DOWN)
    cluster.run(2)
    restore_archive(cluster, "a", "data")
    assert (cluster.where(db), "volume data on node c" in cluster.problem("data-left:db")) == (["a"], True)


def test_the_volumes_of_removed_services_can_be_given_a_node(cluster: RenamingCluster) -> None:
    nodes = list(cluster.tables.all(Node))
    assert Room(cluster.tables).choose([], nodes) == nodes[0]


@pytest.mark.parametrize("restored", ["data", "files"])
def test_a_standby_that_a_restore_holds_back_is_only_advice(cluster: RenamingCluster, restored: str) -> None:
    cluster.covered("db", mount("data"), mount("files"))
    cluster.send(is_late=True)
    for awaits_dump, severity in ((False, "warning"), (True, "advice")):
        source = replace(cluster.location("c", restored), awaits_dump=awaits_dump)
        cluster.write(lambda draft, source=source: draft.put(source))
        assert [each.severity for each in problems_of(cluster) if each.kind == "standby-late"] == [severity]


def test_a_second_loss_does_not_take_the_mark_from_unsent_writes(cluster: RenamingCluster) -> None:
    cluster.covered("data")
    cluster.lose()
    cluster.recover_all()
    cluster.set_node("c", NodeState.READY)
    cluster.send()
    cluster.set_node("b", NodeState.DOWN)
    cluster.run(2)
    assert cluster.retirements["data"].is_permanent
    assert [each.mark.id for each in cluster.node_disks.trash["c"]] == [cluster.location("b").id]


# --- series that have ended ---


@pytest.mark.parametrize("when", ["before the loss", "after the loss", "the node is removed"])
@pytest.mark.parametrize("dump", [{}, {"backup_database": "postgres"}], ids=["files", "dump"])
def test_a_renamed_service_gets_the_backup_of_its_earlier_name(
    cluster: RenamingCluster, when: str, dump: dict
) -> None:
    old = cluster.add("database", POSTGRES, **dump)
    cluster.save()
    if when == "after the loss":
        cluster.lose()
    cluster.drop(old)
    new = cluster.add("postgres", POSTGRES, saved=False)
    cluster.lose()
    assert "postgres (backup from " in cluster.problem("node-down:c")
    if when == "the node is removed":
        cluster.stop(new)
        cluster.remove_c()
    (step,) = cluster.recover().steps
    assert (step.slot, step.backups) == ("postgres.1", (f"{cluster.listed[0].name}:0123abcd",))
    cluster.take(step)
    cluster.stop(new, False)
    cluster.run(2)
    assert cluster.where(new) == [step.node_id]
    assert when == "the node is removed" or cluster.recovery().steps == ()


def test_the_last_backup_of_a_copy_may_be_one_of_a_series_that_has_ended(cluster: RenamingCluster) -> None:
    old = cluster.add("old", mount("data"))
    cluster.save()
    cluster.drop(old)
    cluster.back_up(cluster.add("new", mount("data"), saved=False), "@daily")
    (found,) = series_by_copy(cluster.tables.all(BackupSeries), [cluster.location("c")]).values()
    assert (found.source.service, [each.good_id for each in cluster.series()]) == ("old", [""])
    (note,) = earlier_backup_notes(["data", "other"], cluster.tables.all(BackupSeries))
    assert note.endswith("`covey volume inspect data`")


def test_the_newest_series_is_taken_when_both_names_have_one(cluster: RenamingCluster) -> None:
    old = cluster.add("old", mount("data"))
    cluster.save()
    cluster.drop(old)
    cluster.add("new", mount("data"))
    cluster.save()
    cluster.lose()
    (step,) = cluster.recover().steps
    assert ([each.partition(".")[0] for each in step.backups], step.warnings) == (["new"], ())


def test_a_restore_by_the_new_name_names_the_backup_of_the_old_one(cluster: RenamingCluster) -> None:
    old = cluster.add("old", mount("data"))
    cluster.save()
    cluster.drop(old)
    cluster.add("new", mount("data"), saved=False)
    named = r"none; for volume data, .*covey restore new --from old\.1\.data"
    with pytest.raises(NotFound, match=named), naming_other_copies(cluster.tables, ["new.1"]):
        raise NotFound("none")


def test_a_schedule_that_was_off_knows_its_last_backup_and_raises_no_alarm_meanwhile(
    cluster: RenamingCluster,
) -> None:
    id = cluster.add("data")
    cluster.save()
    (before,) = cluster.series()
    cluster.update(id, lambda spec: replace(spec, backup=None))
    cluster.run(1)
    cluster.begun(86_400)
    assert (cluster.series(), cluster.kinds("data"), problems_of(cluster)) == ([], ["current", "backup"], [])
    cluster.back_up(id, "@daily")
    assert [(each.id, each.good_at_ns, each.owed_ns) for each in cluster.series()] == [
        (before.id, before.good_at_ns, 0)
    ]


def leave_unconfirmed_backup(cluster: RenamingCluster, id: str, fate: str) -> str:
    """Let the first attempt of a service make a backup of which the leader never hears. Returns its series."""
    cluster.back_up(id)
    (attempt,) = cluster.begun(60)
    series = attempt.series
    cluster.listed.append(
        SeriesEntry(series.id, series.source, backups=(Backup("0123abcd", cluster.now_ns()),))
    )
    if fate == "interrupted":
        cluster.running_attempts.clear()
    else:
        cluster.finish(attempt, "the storage does not answer")
    if fate != "still scheduled":
        cluster.update(id, lambda spec: replace(spec, backup=None))
        cluster.run(1)
        cluster.begun()
        assert (cluster.series(), problems_of(cluster)) == ([], [])
    return series.id


@pytest.mark.parametrize("fate", ["failed", "interrupted", "still scheduled"])
def test_a_recovery_takes_a_backup_of_which_the_leader_never_heard(
    cluster: RenamingCluster, fate: str
) -> None:
    id = cluster.add("data", saved=False)
    name = leave_unconfirmed_backup(cluster, id, fate)
    cluster.only("a", "b", "c")
    cluster.lose()
    assert "restore a backup, if one was made (covey node recover c)" in cluster.waiting(id)[0].status.err
    assert "data (its backups are yet to be read)" in str(problems_of(cluster))
    (step,) = cluster.recover().steps
    assert (step.backups, step.skipped) == ((f"{name}:0123abcd",), "")


@pytest.mark.parametrize("fate", ["failed", "interrupted", "still scheduled"])
def test_such_a_backup_is_offered_if_the_standby_is_lost_too(cluster: RenamingCluster, fate: str) -> None:
    name = leave_unconfirmed_backup(cluster, cluster.covered("data"), fate)
    cluster.lose()
    cluster.equal_at.clear()
    (switch,) = cluster.recover().switches
    assert f"if one was made (covey restore data --from {name}), or else give up" in switch.skipped


def test_an_ended_series_is_forgotten_once_it_is_known_to_be_empty(cluster: RenamingCluster) -> None:
    name = leave_unconfirmed_backup(cluster, cluster.add("data", saved=False), "failed")
    assert not series_by_copy(cluster.tables.all(BackupSeries), [cluster.location("c")])
    assert cluster.tables.get(BackupSeries, name)
    cluster.write(lambda draft: record_removal(draft, name, ()))
    assert not cluster.tables.get(BackupSeries, name)


def test_the_number_of_ended_series_has_a_bound(
    cluster: RenamingCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "ended_series_max", 1)
    for name in ("first", "second"):
        id = cluster.add(name)
        cluster.save()
        cluster.drop(id)
    assert [each.source.service for each in cluster.tables.all(BackupSeries)] == ["second"]


@pytest.mark.parametrize("is_removed", [False, True])
def test_the_next_service_waits_for_the_backup_unless_the_user_has_removed_the_data(
    cluster: RenamingCluster, is_removed: bool
) -> None:
    id = cluster.add("data")
    cluster.save()
    cluster.drop(id)
    if is_removed:
        cluster.remove_volume("c", "data")
    else:
        cluster.lose()
        cluster.remove_c()
    assert not cluster.risks_of(lambda: cluster.deploy("data", "", mount("data")))
    waits = ["restore the backup of " in each.status.err for each in cluster.waiting(id)]
    assert waits == [True] * (not is_removed)


# --- old disks ---


def test_backups_pause_on_an_old_disk(cluster: RenamingCluster) -> None:
    cluster.covered("data", saved=True)
    cluster.save()
    put_back_old_directory(cluster, "c", "data")
    assert ["has older files than before" in each.obstacle for each in cluster.begun(600)] == [True]
    assert cluster.location("c").standby


def test_a_backup_that_is_newer_than_the_standby_replaces_the_files_of_an_old_disk(
    cluster: RenamingCluster,
) -> None:
    id = cluster.covered("data", saved=True)
    cluster.save()
    command = command_of(cluster, "data", "backup")
    assert command == f"covey restore data --from {cluster.listed[0].name}"
    put_back_old_directory(cluster, "c", "data")
    key = f"gone-back:{cluster.location('c').id}"
    assert "UTC (covey restore data), or keep" in cluster.problem(key)
    cluster.recover_all("data")
    assert (cluster.where(id), cluster.problem(key)) == (["c"], "")


# --- services that return ---


@pytest.mark.parametrize("when", ["before", "after"])
def test_a_service_that_is_added_again_follows_the_current_copy(cluster: RenamingCluster, when: str) -> None:
    wiki = cluster.add("wiki", mount("data"))
    runner = cluster.add("runner", mount("data"), saved=False)
    cluster.stop(runner)
    cluster.save()
    if when == "before":
        cluster.drop(runner)
    cluster.lose()
    cluster.recover_all()
    if when == "after":
        cluster.drop(runner)
    cluster.set_node("c", NodeState.READY)
    assert not cluster.risks_of(lambda: cluster.deploy("runner", "", mount("data"), id="again"))
    cluster.run(2)
    assert cluster.where("again") == cluster.where(wiki) != ["c"]


def test_a_slot_that_was_scaled_away_raises_no_alarm_about_its_outdated_copy(
    cluster: RenamingCluster,
) -> None:
    id = cluster.add("wiki", mount("data"), words="replicas=2")
    cluster.scale(id, 1)
    cluster.run(2)
    cluster.save()
    cluster.lose()
    cluster.recover_all()
    assert cluster.remove_c() == []
    assert not problems_of(cluster)


# --- messages ---


def test_the_backups_of_a_removed_volume_are_named_once_it_is_restored(cluster: RenamingCluster) -> None:
    cluster.add("old", mount("data"))
    cluster.save()
    removed = [replace(each, has_ended=True, is_removed=True) for each in cluster.series()]
    assert earlier_backup_notes(["data"], removed) == []
    assert "earlier data of volume data has a backup" in earlier_backup_notes(["data"], removed, {"data"})[0]


def test_a_repository_is_not_missing_while_the_first_backup_sets_it_up() -> None:
    idle = BackupSeries("web.1.data")
    running, entry = replace(idle, ends_by_ns=1), SeriesEntry(idle.id, idle.source, unreadable="missing")
    known = (running, replace(idle, ends_by_ns=0), replace(running, good_id="0123abcd"))
    assert [as_listed([each], [entry])[0].unreadable for each in known] == ["", "missing", "missing"]


def test_the_overview_does_not_warn_of_what_an_ended_series_left_out() -> None:
    entries = [SeriesEntry(name, backups=(Backup(warnings=("no views",)),)) for name in ("old", "new")]
    assert omission_warnings(entries, [BackupSeries("new")]) == ["new: no views"]
    assert omission_warnings(entries, None) == ["old: no views", "new: no views"]


def test_a_lost_node_says_that_it_has_the_data_that_a_service_went_on_without(
    cluster: RenamingCluster,
) -> None:
    web = cluster.add("web", mount("data"), saved=False)
    cluster.lose_c()
    assert "started without" not in cluster.problem("node-down:c")
    cluster.start_empty(web)
    cluster.run(8)
    assert "the data that web started without, which its removal gives up" in cluster.problem("node-down:c")
