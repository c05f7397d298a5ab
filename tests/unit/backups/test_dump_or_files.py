"""Whether a database is saved by a dump or as files, and which of the two a restore takes."""

from datetime import UTC

import pytest
from msgspec.structs import replace

from covey.backups.retention import expired
from covey.backups.saved_paths import choose_for_path
from covey.backups.selection import choose_backups
from covey.backups.tags import backup_of, tags_of
from covey.errors import InvalidArgument
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource, MountInspection
from covey.model.specs import Mount, Retention
from covey.model.states import MountKind
from covey.parse.backup import backup_policy
from covey.validation.backups import backup_risks, check_backup_change
from manager.backups.coverage import coverage
from manager.backups.other_service import for_another_service, password_warnings
from manager.backups.planner import record_end, record_success, request_backups
from manager.backups.restore_plan import plan_restore
from manager.backups.restore_warnings import emptied_volume_risks, passed_over_warnings, torn_database_risks
from tests.support.planners.backup_clusters import POSTGRES, BackupCluster
from tests.support.planners.data_cluster import mount
from tests.support.planners.problems import problems_of

UPLOADS = replace(mount("uploads"), target="/uploads")


class ServerCluster(BackupCluster):
    """The nodes find a database in the first mount of the service `db`, which has only a schedule."""

    def __init__(self, *mounts: Mount, title: str = "PostgreSQL", runs_server: bool = True) -> None:
        super().__init__()
        self.databases["svc-db"] = title
        self.inspections["svc-db"] = MountInspection((mounts[0].target,), runs_server=runs_server)
        self.id = self.back_up(self.deploy("db", "", *mounts))

    def round(self, after_s: float = 60, dump_error: str = "", **facts: object) -> list[object]:
        """End the attempts that are due. Returns `dump`, or a volume with what is left out of it, for each."""
        done, begun = list[object](), self.begun(after_s)
        while begun:
            for each in begun:
                volume = each.item.source.volume
                done.append((volume, *each.item.without) if volume else "dump")
                if error := each.obstacle or ("" if volume else dump_error):
                    self.finish(each, error)
                    continue
                made = Backup("0123abcd", self.now_ns(), **facts)
                self.write(lambda draft, e=each, made=made: record_success(draft, e, "s3:there", made))
                self.write(lambda draft, e=each: record_end(draft, e, "", failed=False))
                del self.running_attempts[each.series.id]
            begun = self.begun()
        return done

    def by_hand(self) -> list[object]:
        self.call(lambda draft: request_backups(draft, self.service(self.id), self.now_ns()))
        done = self.round(0)
        assert all(each.finished >= each.wanted and not each.failures for each in self.series())
        return done


def test_a_running_server_is_dumped_and_its_other_files_are_saved() -> None:
    cluster = ServerCluster(POSTGRES, UPLOADS)
    assert cluster.round() == cluster.round() == cluster.by_hand() == ["dump", ("uploads",)]
    around = ServerCluster(replace(POSTGRES, target="/var/lib"))
    assert around.round() == ["dump", ("rows", "postgresql/data")]


def test_its_files_are_saved_if_the_dump_fails_or_is_incomplete() -> None:
    cluster = ServerCluster(POSTGRES)
    assert cluster.round(dump_error="no login") == ["dump", ("rows",)]
    assert (cluster.round(20), cluster.problems()) == ([], []), "that is no failure"
    assert cluster.round(warnings=("a file is not saved",)) == ["dump", ("rows",)]
    assert not coverage(cluster.tables)[-1].is_dumped
    assert cluster.round() == ["dump"]
    assert coverage(cluster.tables)[-1].is_dumped


@pytest.mark.parametrize("named", ["", "postgres"])
def test_a_stopped_server_is_saved_as_files(named: str) -> None:
    cluster = ServerCluster(POSTGRES)
    cluster.update(cluster.id, lambda spec: replace(spec, backup_database=named))
    assert cluster.round() == ["dump"]
    cluster.stop(cluster.id)
    cluster.run(1)
    assert cluster.by_hand()[-1] == ("rows",)


@pytest.mark.parametrize(
    ("title", "target", "runs_server"),
    [
        ("PostgreSQL", POSTGRES.target, False),
        ("PostgreSQL", "/elsewhere", True),
        ("MySQL", "/var/lib/mysql", True),
        ("MongoDB", "/data/db", True),
    ],
)
def test_other_databases_are_saved_as_files(title: str, target: str, runs_server: bool) -> None:
    cluster = ServerCluster(replace(POSTGRES, target=target), title=title, runs_server=runs_server)
    assert cluster.round() == [("rows",)]


def test_the_dumps_of_a_folder_are_one_series_and_must_succeed() -> None:
    cluster = ServerCluster(Mount(MountKind.BIND, "/srv/db", POSTGRES.target))
    assert cluster.round() == ["dump"]
    (first,) = cluster.series()
    cluster.crash(cluster.id)
    cluster.run(10)
    assert cluster.round(dump_error="no login") == ["dump"]
    assert [(each.id, each.failures) for each in cluster.series()] == [(first.id, 1)]


def test_a_database_that_is_left_out_is_a_problem_until_it_is_saved() -> None:
    def remedies() -> list[str]:
        return [each.remedy for each in problems_of(cluster) if each.kind == "backup-incomplete"]

    cluster = ServerCluster(mount("data"), title="etcd")
    cluster.round(
        consistent=True, lacks_database=True, warnings=("etcd is not saved, as it is large; free space",)
    )
    assert (remedies(), cluster.round(20)) == (["free space; then: covey backup run db"], [])
    cluster.round(consistent=True)
    assert (remedies(), [each.is_doubtful for each in cluster.series()]) == ([], [False])


def test_a_command_with_several_volumes_needs_dump_covers_unless_the_service_has_it_already() -> None:
    cluster = ServerCluster(POSTGRES, UPLOADS)
    before = cluster.revision(cluster.id).spec
    spec = replace(before, backup_command="dump")
    for had in (None, before):
        with pytest.raises(InvalidArgument, match="add dump-covers=PATH"):
            check_backup_change(spec, had)
    check_backup_change(spec, spec)
    by_default = replace(spec, backup=None)
    for new, had in (
        (by_default, None),
        (by_default, replace(by_default, no_backup=True)),
        (spec, by_default),
    ):
        with pytest.raises(InvalidArgument, match="add dump-covers=PATH"):
            check_backup_change(new, had)
    check_backup_change(by_default, by_default)
    check_backup_change(replace(by_default, no_backup=True), None)
    assert "the restore of its dump empties" in backup_risks(by_default)[0]
    check_backup_change(replace(spec, backup=backup_policy("@daily dump-covers=none")), before)
    cluster.update(cluster.id, lambda _: spec)
    assert set(cluster.round()) == {"dump", ("rows",), ("uploads",)}


def series(volume: str, lineage: str, *backups: Backup) -> SeriesEntry:
    return SeriesEntry(
        f"db.1.{volume or 'dump'}.x", BackupSource("db", "1", volume, lineage), backups=backups
    )


def chosen(*all_series: SeriesEntry) -> list[str]:
    return [each.backup.id for each in choose_backups(all_series, ["db"])]


def test_a_restore_takes_the_newer_of_dump_and_files() -> None:
    dump, whole = series("", "a", Backup("dump", 5, database="postgres")), Backup("files", 6, consistent=True)
    assert chosen(dump, series("rows", "a", whole)) == ["files"]
    assert chosen(dump, series("rows", "a", replace(whole, at_ns=4))) == ["dump"]
    assert chosen(dump, series("rows", "a", Backup("of 0.8.0", 4))) == ["dump"]
    assert chosen(dump, series("rows", "a", replace(whole, lacks_database=True))) == ["dump"]
    with_log = series("", "a+b", *dump.backups)
    assert chosen(with_log, series("rows", "a", replace(whole, at_ns=4)), series("log", "b", whole)) == [
        "dump"
    ]
    by_command = series("", "a+b", Backup("dump", 5))
    assert chosen(by_command, series("rows", "a", whole), series("uploads", "b", whole)) == ["dump"]


def test_another_service_gets_an_incomplete_dump_rather_than_the_files_saved_for_it() -> None:
    def taken(dump: Backup, *files: Backup, name: str = "db") -> list[str]:
        found = for_another_service([series("", "a", dump), series("rows", "a", *files)], [name])
        return [each.backup.id for each in choose_backups(found, [name])]

    dump = Backup("dump", 5, database="postgres", warnings=("the settings of ALTER SYSTEM",))
    files = Backup("files", 6, consistent=True)
    assert taken(dump, replace(files, id="older", at_ns=4), files) == ["dump"]
    assert taken(dump, files, name="db.1.rows.x") == taken(dump, files, name="db:files") == ["files"]
    assert taken(replace(dump, warnings=()), files) == ["files"], "a later dump has failed"
    assert taken(dump, files, replace(files, id="later", at_ns=7)) == ["later"]
    assert taken(dump, replace(files, at_ns=86_400 * 10**9)) == ["files"]


def test_another_service_is_told_that_the_files_of_a_server_bring_its_passwords() -> None:
    cluster = ServerCluster(replace(POSTGRES, target="/var/lib/mysql"), title="MySQL")
    cluster.round(consistent=True)
    (known,) = cluster.series()
    cluster.deploy("staging", "", replace(mount("other"), target="/var/lib/mysql"))
    backup = Backup("0123abcd", path="/var/lib/mysql", consistent=True)
    taken = choose_backups([SeriesEntry(known.id, known.source, backups=(backup,))], ["db"])
    plan = plan_restore(cluster.tables, taken, "", "", force=True, into="staging")
    assert "staging gets the passwords and settings of db" in password_warnings(cluster.tables, plan)[0]
    assert password_warnings(cluster.tables, plan._replace(original="")) == []


def test_volumes_that_a_command_may_not_cover_are_found_and_not_emptied_unasked() -> None:
    db, uploads = (Backup(each, 6, path=f"/{each}", consistent=True) for each in ("db", "uploads"))
    found = [series("", "a+b", Backup("dump", 5)), series("rows", "a", db), series("up", "b", uploads)]
    assert [e.backup.id for e in choose_for_path(found, "db", b"", above=True)] == ["db", "uploads", "dump"]
    assert [e.backup.id for e in choose_for_path(found, "db", b"/uploads/a", above=False)] == ["uploads"]
    (risk,) = emptied_volume_risks(found, choose_backups(found, ["db"]))
    assert "db.1.dump.x together with their series: db.1.rows.x, db.1.up.x" in risk
    assert emptied_volume_risks(found, choose_backups(found, ["db.1.dump.x", "db.1.up.x"])) == []


def test_the_last_dump_can_be_copied_although_the_files_are_newer() -> None:
    both = [series("", "a", Backup("dump", 5)), series("rows", "a", Backup("files", 6, consistent=True))]
    assert [each.backup.id for each in choose_for_path(both, "db", b"dump", above=False)] == ["dump"]


def test_a_backup_that_lacks_a_database_is_passed_over_and_pushes_out_none() -> None:
    good = [Backup(f"good{each}", each, consistent=True) for each in (1, 5)]
    lacking = [Backup(f"lacking{each}", each, consistent=True, lacks_database=True) for each in (2, 3)]
    (taken,) = choose_backups([series("rows", "a", good[0], *lacking)], ["db"])
    assert taken.backup == good[0]
    assert "lacking3" in passed_over_warnings([taken])[0]
    assert expired([*good, *lacking], Retention(last=2), UTC, "good5") == lacking[:1]
    assert backup_of("lacking2", 2, tags_of(lacking[0])) == lacking[0]


@pytest.mark.parametrize("title", ["etcd", ""])
def test_only_the_restore_of_an_earlier_copy_of_a_server_is_risky(title: str) -> None:
    cluster = ServerCluster(mount("data"), title=title, runs_server=bool(title))
    cluster.round(consistent=True)
    (known,) = cluster.series()
    listed = SeriesEntry(
        known.id, known.source, backups=(Backup("old", 1), Backup("new", 2, consistent=True))
    )
    risks = [
        torn_database_risks(cluster.tables, choose_backups([listed], [f"db:{e}"])) for e in ("old", "new")
    ]
    assert list(map(bool, risks)) == [bool(title), False]
