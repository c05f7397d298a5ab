"""Single files of backups, with the real restic: from a tree, and from the archive that releases up to 0.8.0 saved."""

import asyncio
import io
import json
import os
import tarfile
from pathlib import Path

import pytest

from covey.archives.entry import ArchiveEntry
from covey.archives.packing import Packing
from covey.archives.places import close_place, open_place
from covey.backups.destination import Repository
from covey.backups.io.archive_parts import archive_of, content_of
from covey.backups.io.backup_files import BackupFiles
from covey.backups.io.restic import Restic
from covey.backups.selection import ChosenBackup
from covey.errors import Corrupt, InvalidArgument, NotFound
from covey.model.backups import VOLUME_FILE, VOLUME_TREE, Backup, SeriesEntry
from covey.model.database_files import SQLITE_HEADER
from covey.model.objects import BackupSource
from tests.support.data.backups import PASSWORD, plain_restic

pytestmark = [pytest.mark.anyio, pytest.mark.programs, pytest.mark.timeout(600)]
SERIES = SeriesEntry("app.1.data.1", BackupSource("app", "1", "data", "a"))
LARGE, SPARSE = os.urandom(1_500_001), bytes(2_000_000) + b"middle" + bytes(1_000_000)
SQLITE = {"db/app.db": SQLITE_HEADER, "db/app.db-journal": b"", "db/app.db-wal": b"log"}
FILES = {"a/first": b"linked", "b/[x]*": b"odd", "b/c/large": LARGE, "b/\udcff": b"", "b2/other": b"beside"}


def _fill(top: Path) -> None:
    for name, data in (FILES | SQLITE).items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_bytes(data)
    for name in ("b/second", "b/third"):
        os.link(top / "a/first", top / name)
    (top / "b/link").symlink_to("/etc/passwd")
    (top / "empty").mkdir(0o750)
    with (top / "sparse").open("wb") as file:
        file.seek(2_000_000)
        file.write(b"middle")
        file.truncate(len(SPARSE))


def _saved(directory: Path, *, is_tree: bool) -> BackupFiles:
    _fill(top := directory / VOLUME_TREE)
    place = open_place(str(top), follow_link=False)
    (directory / VOLUME_FILE).write_bytes(b"".join(Packing(place, b".", exact=True).pieces()))
    close_place(place)
    restic = Restic(Repository(str(directory / "repository"), PASSWORD))
    asyncio.run(restic.create())
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(directory)
        done = plain_restic(
            directory / "repository", "backup", "--json", VOLUME_TREE if is_tree else VOLUME_FILE
        )
    id = json.loads(done.stdout.splitlines()[-1])["snapshot_id"]
    return BackupFiles(restic, ChosenBackup(SERIES, Backup(id, path="/srv/data/", is_tree=is_tree)))


@pytest.fixture(scope="module", params=[True, False], ids=["tree", "archive"])
def files(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> BackupFiles:
    return _saved(tmp_path_factory.mktemp("saved"), is_tree=request.param)


async def content(files: BackupFiles, path: bytes) -> bytes:
    top = await anext(parts := files.read(path))
    assert isinstance(top, ArchiveEntry)
    return b"".join([each async for each in content_of(top, parts)])


async def folder(files: BackupFiles, path: bytes) -> tarfile.TarFile:
    return tarfile.open(fileobj=io.BytesIO(b"".join([each async for each in archive_of(files.read(path))])))


async def test_files_are_listed_below_their_mount_point(files: BackupFiles) -> None:
    everything = {each.name: each.size async for each in files.listed(b"/srv")}
    assert (min(everything), len(everything)) == (b"/srv/data", 19)
    assert everything[b"/srv/data/sparse"] == len(SPARSE)
    assert [e.name async for e in files.listed(b"/srv/data/b/c")] == [
        b"/srv/data/b/c",
        b"/srv/data/b/c/large",
    ]


async def test_a_folder_comes_with_the_data_of_its_hard_links_and_nothing_else(files: BackupFiles) -> None:
    with await folder(files, b"/srv/data/b") as archive:
        assert archive.getnames()[0] == "top"
        assert archive.getmember("top/link").linkname == "/etc/passwd"
        found = {e.name: archive.extractfile(e) for e in archive if e.isfile() or e.islnk()}
        assert {name: each and each.read() for name, each in found.items()} == {
            "top/second": b"linked",
            "top/third": b"linked",
            **{f"top/{name[2:]}": data for name, data in FILES.items() if name.startswith("b/")},
        }


async def test_an_sqlite_file_comes_with_its_log(files: BackupFiles) -> None:
    with await folder(files, b"/srv/data/db/app.db") as archive:
        found = {each.name: file.read() for each in archive if (file := archive.extractfile(each))}
    assert found == {"top": SQLITE_HEADER, "top-wal": b"log"}


@pytest.mark.campaign
async def test_each_kind_of_file_is_read_or_refused(files: BackupFiles) -> None:
    for name, data in {"sparse": SPARSE, "b/third": b"linked", **FILES}.items():
        assert await content(files, os.fsencode(f"/srv/data/{name}")) == data
    with await folder(files, b"/srv/data/empty") as archive:
        assert [(each.name, each.mode, each.isdir()) for each in archive] == [("top", 0o750, True)]
    with await folder(files, b"/srv/data") as archive:
        assert len(archive.getnames()) == 19
    with pytest.raises(NotFound, match="has no /srv/data/b/la;"):
        await content(files, b"/srv/data/b/la")
    with pytest.raises(InvalidArgument, match="is a symbolic link"):
        await content(files, b"/srv/data/b/link")


@pytest.mark.campaign
def test_of_a_tree_only_the_wanted_file_is_read_and_damage_is_an_error(tmp_path: Path) -> None:
    files = _saved(tmp_path, is_tree=True)
    pack = max(tmp_path.glob("repository/data/*/*"), key=lambda each: each.stat().st_size)
    data = pack.read_bytes()
    pack.chmod(0o600)
    pack.write_bytes(data[: len(data) // 2] + b"garbage" + data[len(data) // 2 + 7 :])
    assert asyncio.run(content(files, b"/srv/data/b2/other")) == b"beside"
    with pytest.raises(Corrupt):
        asyncio.run(content(files, b"/srv/data/b/c/large"))
