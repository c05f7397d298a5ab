"""Going back to an earlier backup brings all that was saved with it, or says what it leaves out."""

from collections.abc import AsyncGenerator
from contextlib import nullcontext
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from covey.archives.entry import ArchivedKind, ArchiveEntry
from covey.backups.selection import choose_backups
from covey.backups.tags import backup_of, tags_of
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource
from covey.v1.backups_pb2 import BackupFilesRequest
from manager.backups.planner import request_backups
from manager.backups.restore_warnings import left_out_warnings
from manager.backups.runner.file_server import BackupFileServer
from tests.support.planners.backup_clusters import LosingCluster
from tests.support.planners.data_cluster import mount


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


@pytest.mark.parametrize("minutes", [(0, 77, 97, 98), (0, 77, 97, 170), (0, 9000, 5, 1)])
def test_the_stored_round_counts_whatever_the_times_are(minutes: tuple[int, ...]) -> None:
    def of_rounds(volume: str, *minutes: int, **facts: object) -> SeriesEntry:
        found = series(volume, *minutes, **facts)
        stored = (
            replace(each, id=f"{volume or 'dump'}{n}.", round_ns=n) for n, each in enumerate(found.backups, 1)
        )
        return replace(found, backups=tuple(backup_of(e.id, e.at_ns, tags_of(e)) for e in stored))

    found = [of_rounds("data", *minutes[::2]), of_rounds("files", *minutes[1::2])]
    dump = of_rounds("", 50, 60, beside=(DATA.name, FILES.name))
    for n in (1, 2):
        assert (
            chosen(found, f"app:data{n}.")
            == chosen(found, f"app:files{n}.")[::-1]
            == [f"data{n}", f"files{n}"]
        )
        for name in (f"app:data{n}.", f"app:dump{n}."):
            assert chosen([dump, *found], name) == [f"dump{n}", f"data{n}", f"files{n}"]
    assert chosen([found[0], FILES], "app:data1.") == ["data1"]


@pytest.mark.parametrize("by_hand", [False, True])
def test_the_attempts_of_one_run_share_a_round_however_late_they_begin(by_hand: bool) -> None:
    cluster, rounds = LosingCluster(), list[int]()
    id = cluster.add("db", mount("data"), mount("more"), saved=False)
    cluster.back_up(id, "0 3 * * * keep-last=1")
    cluster.begun()
    for _ in range(2):
        if by_hand:
            cluster.call(lambda draft: request_backups(draft, cluster.service(id), cluster.now_ns()))
        waiting = cluster.begun(0 if by_hand else 86_400)
        if not by_hand:  # it is tried again
            cluster.finish(waiting.pop(), "the disk is full")
        while waiting := waiting + cluster.begun(900):
            rounds.append((attempt := waiting.pop()).series.round_ns)
            cluster.finish(attempt)
    half = len(rounds) // 2
    assert all(rounds)
    assert [len(set(each)) for each in (rounds[:half], rounds[half:], rounds)] == [1, 1, 2]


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
