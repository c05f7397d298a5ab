"""`covey backup cp` leaves no database with files of different moments."""

import pytest

from cli.copied_databases import alone, check_no_server_files, sparing_sqlite
from covey.archives.entry import ArchivedKind, ArchiveEntry
from covey.backups.io.archive_parts import ArchiveParts, renamed
from covey.errors import FailedPrecondition
from covey.model.database_files import SQLITE_HEADER
from covey.model.objects import MountInspection, Task, TaskStatus


async def parts(**files: bytes) -> ArchiveParts:
    for name, data in files.items():
        yield ArchiveEntry(name.replace("_", "-").encode(), ArchivedKind.FILE, size=len(data))
        if data:
            yield data


async def copied(*existing: str) -> list[bytes]:
    async def exists(path: str) -> bool:
        return path in existing

    named = renamed(parts(top=SQLITE_HEADER, top_wal=b"log", top_empty=b""), b"top", b"app.db")
    return [
        e.name if isinstance(e, ArchiveEntry) else e async for e in sparing_sqlite(named, "/data", exists)
    ]


@pytest.mark.anyio
async def test_the_log_of_an_sqlite_file_gets_its_new_name() -> None:
    assert await copied("/data/app.db-empty") == [
        b"app.db",
        SQLITE_HEADER,
        b"app.db-wal",
        b"log",
        b"app.db-empty",
    ]


@pytest.mark.anyio
@pytest.mark.parametrize("existing", ["/data/app.db", "/data/app.db-wal", "/data/app.db-journal"])
async def test_an_sqlite_file_meets_no_file_of_another(existing: str) -> None:
    with pytest.raises(FailedPrecondition, match=f"{existing} exists"):
        await copied(existing)


@pytest.mark.anyio
async def test_an_sqlite_file_with_a_log_cannot_be_printed() -> None:
    await anext(both := parts(top=SQLITE_HEADER, top_wal=b"log"))
    with pytest.raises(FailedPrecondition, match="name a file as DEST"):
        _ = [each async for each in alone(both, "/data/app.db")]


def test_no_file_of_a_server_is_replaced() -> None:
    task = Task(status=TaskStatus(database="etcd", inspection=MountInspection(("/srv/data",))))
    check_no_server_files(task, "/srv/data2")
    for path in ("/", "srv/data/", "/tmp/../srv/data/member/snap/db"):
        with pytest.raises(FailedPrecondition, match="/srv/data has the files of etcd"):
            check_no_server_files(task, path)
