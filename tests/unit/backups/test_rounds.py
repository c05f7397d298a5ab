"""Going back to an earlier backup brings all that was saved with it, or says what it leaves out."""

from collections.abc import AsyncGenerator
from contextlib import nullcontext
from unittest.mock import AsyncMock, Mock

import pytest

from covey.archives.entry import ArchivedKind, ArchiveEntry
from covey.backups.selection import choose_backups
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource
from covey.v1.backups_pb2 import BackupFilesRequest
from manager.backups.restore_warnings import left_out_warnings
from manager.backups.runner.file_server import BackupFileServer


def series(volume: str, *minutes: int, slot: str = "1", **facts: object) -> SeriesEntry:
    name = volume or "dump"
    backups = tuple(Backup(f"{name}{each}.", each * 60 * 10**9, **facts) for each in minutes)
    return SeriesEntry(f"app.{slot}.{name}", BackupSource("app", slot, volume, name), backups=backups)


DATA, FILES = series("data", 1, 20, 40), series("files", 0, 21, 41)


def chosen(all_series: list[SeriesEntry], *names: str) -> list[str]:
    return [each.backup.id.rstrip(".") for each in choose_backups(all_series, names)]


def warnings(all_series: list[SeriesEntry], *names: str) -> list[str]:
    live = [each.name for each in all_series]
    return list(left_out_warnings(all_series, live, choose_backups(all_series, names), "--into b "))


@pytest.mark.parametrize(
    ("names", "ids"),
    [
        (["app:data1."], ["data1", "files0"]),
        (["app.1:data20."], ["data20", "files21"]),
        (["app:files21."], ["files21", "data20"]),
        (["app:data1.", "app:files41."], ["data1", "files41"]),
        (["app:data1.", "app.1.files"], ["data1", "files41"]),
        (["app.1.data:data1."], ["data1"]),
    ],
)
def test_a_service_brings_the_round_and_a_series_only_itself(names: list[str], ids: list[str]) -> None:
    assert chosen([DATA, FILES, series("logs", 1, 20, slot="2")], *names) == ids


def test_a_round_has_its_dump() -> None:
    dump = series("", 0, 19, 39, beside=(DATA.name, FILES.name))
    found = [dump, series("data", 1, 20, 40, partial=True), FILES]
    assert chosen(found, "app:files21.") == ["dump19", "files21", "data20"]
    assert chosen(found, "app:data20.") == chosen(found, "app:dump19.") == ["dump19", "data20", "files21"]
    covered = [series("", 19, beside=(FILES.name,)), DATA, FILES]
    assert chosen(covered, "app:files21.") == ["dump19", "files21"]
    (said,) = warnings(covered, "app.1.files:files21.")
    assert "does not restore the dump of app.1" in said


@pytest.mark.parametrize(
    "files",
    [
        series("files", 21),
        series("files", -600),
        series("files"),
        series("files", 1, lacks_database=True),
        series("files", 1, partial=True),
    ],
)
def test_a_volume_without_a_whole_backup_in_the_round_stays_and_is_named(files: SeriesEntry) -> None:
    assert chosen([DATA, files], "app:data1.") == ["data1"]
    (said,) = warnings([DATA, files], "app:data1.")
    assert "volume files of app.1, which has no whole backup of that time" in said


def test_one_series_gets_the_command_for_all() -> None:
    (said,) = warnings([DATA, FILES], "app.1.data:data1.")
    assert "does not restore volume files of app.1" in said
    assert said.endswith("covey restore app.1 --into b --from app.1.data:data1. --from app.1.files:files0.")
    assert warnings([DATA, FILES], *said.split()[-3::2]) == warnings([DATA, FILES], "app") == []


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("fact", "said"), [("lacks_database", "could not be saved"), ("partial", "its dump")]
)
async def test_a_listing_says_that_the_database_is_not_in_it(
    fact: str, said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def listed(path: bytes) -> AsyncGenerator[ArchiveEntry, None]:
        yield ArchiveEntry(b"/upload", ArchivedKind.FILE)

    server = BackupFileServer(Mock(), Mock(reading=nullcontext))
    monkeypatch.setattr(server, "_series", AsyncMock(return_value=[series("data", 1, **{fact: True})]))
    monkeypatch.setattr(server, "_files", AsyncMock(return_value=Mock(listed=listed)))
    pages = [each async for each in server._list(BackupFilesRequest(name="app"), Mock())]
    assert [said in each.progress.warning for each in pages] == [False, True, False]
