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


def printed(logs: list[str], *pieces: bytes | ArchiveEntry) -> ArchiveParts:
    async def data() -> ArchiveParts:
        for each in pieces:
            yield each

    async def has_data(path: str) -> bool:
        return path in logs

    return alone(data(), "/app.db", has_data)


@pytest.mark.anyio
@pytest.mark.parametrize("log", ["/app.db-wal", "/app.db-journal"])
async def test_no_byte_of_an_sqlite_file_with_a_log_is_printed(log: str) -> None:
    with pytest.raises(FailedPrecondition, match="nothing was copied; name a file as DEST"):
        await anext(printed([log], SQLITE_HEADER[:3], SQLITE_HEADER[3:], b"rows"))


@pytest.mark.anyio
async def test_other_files_are_printed_whole() -> None:
    assert [each async for each in printed([], SQLITE_HEADER, b"rows")] == [SQLITE_HEADER, b"rows"]
    assert [each async for each in printed(["/app.db-wal"], b"te", b"xt")] == [b"text"]
    assert [each async for each in printed([])] == []


@pytest.mark.anyio
async def test_a_log_that_was_not_listed_still_fails_the_output() -> None:
    with pytest.raises(FailedPrecondition, match="this output is incomplete"):
        _ = [each async for each in printed([], SQLITE_HEADER, ArchiveEntry(b"top-wal", ArchivedKind.FILE))]


def test_no_file_of_a_server_is_replaced() -> None:
    task = Task(status=TaskStatus(database="etcd", inspection=MountInspection(("/srv/data",))))
    check_no_server_files(task, "/srv/data2")
    for path in ("/", "srv/data/", "/tmp/../srv/data/member/snap/db"):
        with pytest.raises(FailedPrecondition, match="/srv/data has the files of etcd"):
            check_no_server_files(task, path)
