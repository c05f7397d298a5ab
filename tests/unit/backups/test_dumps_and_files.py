"""Which files a dump stands for, which are saved beside it, and which backups a restore takes."""

import pytest
from msgspec.structs import replace

from cli.spec.apply_options import update_spec
from covey.backups.dumped_files import dumped_files
from covey.backups.selection import choose_backups
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.backups import Backup, SeriesEntry, policy_text
from covey.model.objects import BackupSource, Volume
from covey.model.specs import ContainerSpec, Mount, ServiceSpec, TaskSpec
from covey.model.states import MountKind
from covey.parse.backup import backup_policy
from covey.validation.backups import backup_risks, check_backup
from covey.wording.backups import first_backup_notes
from manager.backups.sources import BackupItem, SlotVolumes, ephemeral_data_warnings, without_covered

PG = "/var/lib/postgresql/data"


def service(
    *targets: str, env: tuple[str, ...] = (), more: str = "", subpath: str = "", **dump: str
) -> ServiceSpec:
    mounts = tuple(
        Mount(MountKind.VOLUME, f"v{at}", each, subpath=subpath) for at, each in enumerate(targets)
    )
    spec = ServiceSpec("db", task=TaskSpec(ContainerSpec(image="db", mounts=mounts, env=env)))
    return update_spec(spec, {"backup": f"@daily keep-last=1 {more}", **dump})


@pytest.mark.parametrize(
    ("spec", "files"),
    [
        (service(PG, "/uploads"), [(), ()]),
        (service(PG, "/uploads", backup_database="PostgreSQL"), [(".",), ()]),
        (service("/srv", "/srv2", env=("PGDATA=/srv/pg/",), backup_database="postgres"), [("pg",), ()]),
        (service("/var/lib/postgresql", "/var/lib/postgresql/x", backup_database="postgres"), [(".",), ()]),
        (
            service("/data", "/data/x", backup_database="redis"),
            [(".covey-load", "appendonly.aof", "appendonlydir", "dump.rdb"), ()],
        ),
        (service(PG, subpath="pg", backup_database="postgres"), [("pg",)]),
        (service("/data/db", "/data/configdb", backup_database="mongo"), [(".",), ()]),
        (service("/db", "/up", more="dump-covers=/db", backup_database="mariadb"), [(".",), ()]),
        (
            service("/d/", backup_database="sqlite:/d//x/a"),
            [("x/a", "x/a-covey-tmp", "x/a-journal", "x/a-shm", "x/a-wal")],
        ),
        (service("/db", "/up", subpath="s", backup_command="dump"), [(".",), (".",)]),
        (service("/db", "/up", more="dump-covers=/db/", backup_command="dump"), [(".",), ()]),
        (service("/up", more="dump-covers=none", backup_command="dump"), [()]),
    ],
)
def test_a_dump_stands_only_for_the_files_of_its_database(spec: ServiceSpec, files: list) -> None:
    check_backup(spec)
    assert [dumped_files(spec, each.source) for each in spec.task.container.mounts] == files
    assert backup_policy(policy_text(spec.backup)) == spec.backup


@pytest.mark.parametrize(
    ("given", "said"),
    [
        ({"backup_database": "mysql"}, "--backup-command"),
        ({"backup_database": "sqlite:app.db"}, "absolute path"),
        ({"backup_database": "redis:/data"}, "takes no path"),
        ({"backup_database": "postgres"}, "dump-covers=PATH"),
        ({"backup_database": "sqlite:/db/a", "backup_command": "dump"}, "--backup-command none"),
        ({"backup_command": "dump", "more": "dump-covers=/dbx"}, "those are at /db"),
        ({"more": "dump-covers=db"}, "write it like"),
        ({"more": "check-data=no"}, "check-data=off"),
    ],
)
def test_a_dump_that_would_save_the_wrong_thing_is_refused(given: dict[str, str], said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        check_backup(service("/db", **given))


@pytest.mark.parametrize(
    ("command", "kind"),
    [
        ("pg_dumpall -U postgres", "postgres"),
        ('mariadb-dump --all-databases --single-transaction -p"$MARIADB_ROOT_PASSWORD"', "mariadb"),
        ('mongodump --archive -u root -p "$PASSWORD"', "mongodb"),
        ("redis-cli --rdb /tmp/saved.rdb >&2 && cat /tmp/saved.rdb", "redis"),
        ("sqlite3 -bail /data/app.db .dump", "sqlite:PATH"),
    ],
)
def test_a_command_for_a_known_database_and_one_beside_other_volumes_are_warned_of(
    command: str, kind: str
) -> None:
    known, several = backup_risks(service("/db", "/uploads", backup_command=command))
    assert (f"--backup-database {kind} " in known, "dump-covers=PATH" in several) == (True, True)
    assert backup_risks(service("/db", "/uploads", backup_command="dump", more="dump-covers=/db")) == []


@pytest.mark.parametrize(
    ("args", "said"),
    [((), "writes wait during each dump"), (("sh", "-c", "mongod --replSet=rs0"), "are of one moment,")],
)
def test_whether_the_dumps_of_mongodb_are_of_one_moment_is_noted_once(
    args: tuple[str, ...], said: str
) -> None:
    spec = service("/data/db", backup_database="mongodb")
    spec = replace(spec, task=replace(spec.task, container=replace(spec.task.container, args=args)))
    assert [said in each for each in first_backup_notes(spec, service("/data/db"))] == [True]
    assert first_backup_notes(spec, spec) == []


def series(volume: str, *hours: int, **facts: object) -> SeriesEntry:
    backups = tuple(Backup(f"{volume}{each}", each, **facts) for each in hours)
    return SeriesEntry(f"db.1.{volume or 'dump'}.x", BackupSource("db", "1", volume, "a"), backups=backups)


DUMP, UPLOADS = series("", 1, 5, beside=("db.1.up.x",)), series("up", 2, 4, 9)


def chosen(all_series: list[SeriesEntry], *names: str) -> list[str]:
    return [each.backup.id for each in choose_backups(all_series, names)]


def test_a_dump_brings_the_volumes_along_that_were_saved_with_it() -> None:
    both = [UPLOADS, DUMP]
    assert chosen(both, "db") == chosen(both, DUMP.name) == ["5", "up9"]
    assert chosen(both, f"{DUMP.name}:1") == ["1", "up2"]
    assert chosen(both, f"{DUMP.name}:5") == ["5", "up9"], "not the nearer one of the run before"
    assert chosen(both, f"{DUMP.name}:1", f"{UPLOADS.name}:up4") == ["1", "up4"]
    assert chosen(both, UPLOADS.name) == ["up9"]
    with pytest.raises(FailedPrecondition, match="matches several series"):
        chosen([*both, series("data", 7)], "db")


def test_a_dump_that_stood_for_more_volumes_makes_no_name_ambiguous() -> None:
    before = replace(series("", 0), name="db.1.dump.y", source=BackupSource("db", "1", "", "a+b"))
    assert chosen([before, DUMP, UPLOADS], "db") == ["5", "up9"]
    assert chosen([before, DUMP, UPLOADS], before.name) == ["0"]


def test_a_dump_is_loaded_over_later_files_of_its_database_only_by_its_name() -> None:
    both = [series("", 1, database="sqlite:/d/a.db", beside=("db.1.up.x",)), series("up", 5, path="/d")]
    with pytest.raises(FailedPrecondition, match="now contains the database files"):
        chosen(both, "db")
    assert chosen(both, f"{DUMP.name}:1") == ["1", "up5"]


def test_the_files_beside_a_database_are_not_restored_without_it() -> None:
    with pytest.raises(FailedPrecondition, match="name the series of its dump"):
        chosen([DUMP, series("up", 2, partial=True)], UPLOADS.name)


@pytest.mark.parametrize("name", ["db", DUMP.name])
@pytest.mark.parametrize("left", [UPLOADS.backups, ()])
def test_an_older_backup_is_taken_for_a_lost_one_only_by_its_name(name: str, left: tuple) -> None:
    both = [DUMP, replace(UPLOADS, backups=left, unreadable="a snapshot cannot be read")]
    with pytest.raises(
        FailedPrecondition, match="may be lost, as a snapshot cannot be read; nothing was restored"
    ):
        chosen(both, name)
    assert chosen(both, f"{DUMP.name}:5") == (["5", "up9"] if left else ["5"])
    if left:
        assert chosen(both, DUMP.name, f"{UPLOADS.name}:up9") == ["5", "up9"]


def item(spec: ServiceSpec) -> BackupItem:
    return BackupItem(BackupSource(), spec, "n", SlotVolumes("1", None, ()), [Volume()])


def test_a_tablespace_is_left_out_of_the_files_beside_its_dump() -> None:
    files = item(service(PG, "/fast", subpath="s", backup_database="postgres"))._replace(
        path="/fast", dump=BackupSource()
    )
    assert without_covered(files, ["/fast/a/PG_15_1", "/other/PG_15_1"]).without == ("s/a/PG_15_1",)


@pytest.mark.parametrize(
    ("more", "path", "warns"),
    [
        ("", "/cache", True),
        ("dump-covers=/db", "/db/data", True),
        ("dump-covers=/db", "/cache", False),
        ("data=external", "/cache", False),
    ],
)
def test_an_anonymous_volume_counts_if_the_dump_covers_it(more: str, path: str, warns: bool) -> None:
    assert (
        bool(ephemeral_data_warnings(item(service("/db", more=more, backup_command="dump")), [path])) is warns
    )
