"""Which backup has a path, and who may read it."""

import pytest

from covey.backups.saved_paths import backup_path, choose_for_path
from covey.errors import CoveyError
from covey.model.backups import STATE, Backup, SeriesEntry
from covey.model.objects import BackupSource
from covey.wire.method import OPERATORS
from covey.wire.services import BackupsService


def series(name: str, volume: str, path: str, slot: str = "1") -> SeriesEntry:
    backups = (Backup(f"{name}-old", path=path), Backup(f"{name}-new", path=path))
    return SeriesEntry(name, BackupSource("app", slot, volume, name), backups=backups)


ALL = [
    series("data", "data", "/srv/data/"),
    series("inner", "inner", "/srv/data/in"),
    series("sql", "", ""),
    series("logs1", "logs", "/logs"),
    series("logs2", "logs", "/logs", "2"),
    SeriesEntry("state", STATE, backups=(Backup("keys"),)),
]


@pytest.mark.parametrize(
    ("name", "path", "above", "ids"),
    [
        ("app", "/srv/data/in2", False, ["data-new"]),
        ("app", "srv//data/x/../in/a", False, ["inner-new"]),
        ("app", "/srv/data/.", False, ["data-new", "inner-new"]),
        ("app", "dump", False, ["sql-new"]),
        ("app:data-old", "/srv/data/a", False, ["data-old"]),
        ("app.2", "/logs/a", False, ["logs2-new"]),
        ("app", "/srv", True, ["data-new", "inner-new"]),
        ("app.1", "", True, ["logs1-new", "data-new", "inner-new", "sql-new"]),
    ],
)
def test_the_deepest_mount_has_a_path(name: str, path: str, above: bool, ids: list[str]) -> None:
    chosen = choose_for_path(ALL, name, backup_path(path.encode()), above=above)
    assert [each.backup.id for each in chosen] == ids


def test_the_series_of_replicas_with_one_volume_are_no_choice() -> None:
    shared = [
        SeriesEntry(
            f"s{slot}", BackupSource("app", slot, "up", "same"), backups=(Backup(slot, at_ns, path="/up"),)
        )
        for slot, at_ns in (("1", 9), ("2", 5))
    ]
    chosen = [choose_for_path(shared, name, b"/up/a", above=False) for name in ("app", "app.2")]
    assert [[each.backup.id for each in some] for some in chosen] == [["1"], ["2"]]


@pytest.mark.parametrize(
    ("name", "path", "said"),
    [
        ("app", "/logs/a", "matches several series"),
        ("app", "/srv", "/srv is in no backup of app; name /logs, /srv/data, /srv/data/in, dump"),
        ("app", "/srv/data/../../volume.tar", "is in no backup"),
        ("app.1", "", "an empty path is in no backup"),
        ("app", "/srv/data/\0", "is not a path"),
        ("app:nothing", "dump", "has no backup 'nothing'"),
        ("state", "dump", "a backup of the cluster itself"),
    ],
)
def test_nothing_is_guessed(name: str, path: str, said: str) -> None:
    with pytest.raises(CoveyError, match=said):
        choose_for_path(ALL, name, backup_path(path.encode()), above=False)


def test_only_those_who_may_read_a_volume_may_read_its_backups() -> None:
    assert BackupsService.list_backup_files.roles == BackupsService.read_backup_files.roles == OPERATORS
