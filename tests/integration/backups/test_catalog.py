"""The real restic on a REST server. Each of its calls takes half a second or more, so these are campaign tests."""

import asyncio
import os
import shutil
import subprocess
import threading
import time
from collections.abc import AsyncIterator, Iterator
from datetime import UTC
from pathlib import Path

import pytest
from msgspec.structs import replace

from covey import limits
from covey.backups.destination import Repository
from covey.backups.io.catalog import Catalog
from covey.backups.io.restic import Restic
from covey.backups.retention import expired
from covey.errors import Corrupt, FailedPrecondition, Unauthenticated, Unavailable
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource
from covey.model.specs import Retention
from tests.support.data.backups import PASSWORD, plain_restic
from tests.support.data.rest_server import LOGIN, Handler, RestServer
from tests.support.waiting import until

pytestmark = [pytest.mark.anyio, pytest.mark.programs, pytest.mark.campaign, pytest.mark.timeout(600)]
ONE = SeriesEntry("db.1.data.1", BackupSource("db", "1", "data", "a"), "w1")
TWO = SeriesEntry("web.1.dump.2", BackupSource("web", "1"), "w2")


@pytest.fixture(scope="module")
def prepared(tmp_path_factory: pytest.TempPathFactory) -> Path:
    root = tmp_path_factory.mktemp("destination")

    async def prepare() -> None:
        catalog = Catalog(Repository(str(root), PASSWORD))
        assert not await catalog.open(create=True)
        for series in (ONE, TWO):
            await catalog.begin(series)

    asyncio.run(prepare())
    return root


@pytest.fixture
def server(prepared: Path, tmp_path: Path) -> Iterator[RestServer]:
    with RestServer(("127.0.0.1", 0), Handler) as made:
        made.root = Path(shutil.copytree(prepared, tmp_path / "root"))
        threading.Thread(target=made.serve_forever, daemon=True).start()
        yield made
        made.shutdown()


async def pieces(*data: bytes, fails: bool = False) -> AsyncIterator[bytes]:
    for each in data:
        yield each
    if fails:
        raise FailedPrecondition("the producer has failed")


async def back_up(catalog: Catalog, data: bytes, keep: int = 0) -> Backup:
    id = await Restic(await catalog.repository(ONE)).save("dump", pieces(data), time.time_ns())
    made, contents = await catalog.commit(ONE, Backup(id, size_bytes=len(data)))
    await catalog.forget(contents, expired(contents.series.backups, Retention(last=keep), UTC, made.id))
    return made


async def backups(catalog: Catalog) -> list[Backup]:
    return list((await catalog.contents(ONE)).series.backups)


async def test_a_catalog_without_series_passes_its_check(tmp_path: Path) -> None:
    """It is checked when a destination is named again before its first backup."""
    catalog = Catalog(Repository(str(tmp_path), PASSWORD))
    await catalog.open(create=True)
    assert not await catalog.renew_lost_keys()


async def test_only_whole_backups_are_listed_and_counted(server: RestServer) -> None:
    catalog = Catalog(server.destination)
    restic, good = Restic(await catalog.repository(ONE)), await back_up(catalog, b"good")
    with pytest.raises(FailedPrecondition):
        await restic.save("dump", pieces(bytes(4 << 20), fails=True), time.time_ns())
    await restic.save(
        "dump", pieces(b"half"), time.time_ns()
    )  # as when an agent dies, and so closes the pipe
    assert len((await restic.snapshots()).snapshots) == 2
    fresh = Catalog(server.destination)
    assert (await fresh.series(), await backups(fresh)) == ([ONE, TWO], [good])
    newer = await back_up(catalog, b"newer", keep=2)
    assert [each.id[:8] for each in (await restic.snapshots()).snapshots] == [good.id, newer.id]
    assert plain_restic(server.root / ONE.name, "dump", "--tag", "whole", "latest", "dump").stdout == b"newer"
    await catalog.remove(ONE)
    assert (await catalog.series(), await restic.snapshots()) == ([TWO], ([], ""))
    await fresh.begin(ONE)
    assert await fresh.series() == [ONE, TWO]


async def test_the_key_of_a_series_opens_nothing_else(server: RestServer) -> None:
    own = await Catalog(server.destination).repository(ONE)
    assert own.password != PASSWORD
    for name in ("catalog", TWO.name):
        with pytest.raises(Unauthenticated):
            await Restic(server.destination.below(name, own.password)).snapshots()


@pytest.mark.root
async def test_the_lock_of_a_node_that_was_lost_in_a_backup_blocks_nothing(server: RestServer) -> None:
    locks, env = server.root / ONE.name / "locks", {"RESTIC_PASSWORD": PASSWORD, "PATH": "/usr/bin:/bin"}
    script = 'hostname lost; exec restic --no-cache -r "$0" backup --stdin'
    argv = ("unshare", "--uts", "sh", "-c", script, str(locks.parent))
    lost = await asyncio.create_subprocess_exec(*argv, stdin=subprocess.PIPE, env=env)
    try:
        await until(lambda: [each for each in locks.iterdir() if "tmp" not in each.name])
    finally:
        lost.kill()
        await lost.communicate()
    catalog = Catalog(server.destination)
    await back_up(catalog, b"one")
    last = await back_up(catalog, b"two", keep=1)
    assert await backups(catalog) == [last]


async def test_a_change_of_the_password_can_be_interrupted_and_repeated_with_another(
    server: RestServer,
) -> None:
    catalog = Catalog(server.destination)
    await catalog.set_password_of(ONE, "abandoned")
    good = await back_up(catalog, b"meanwhile")
    assert await backups(catalog) == [good]
    await catalog.set_password_of(ONE, "final")
    await catalog.set_password("final")
    opens = [
        plain_restic(server.root / ONE.name, "snapshots", password=each).returncode == 0
        for each in (PASSWORD, "abandoned", "final")
    ]
    assert opens == [False, False, True]
    with pytest.raises(FailedPrecondition, match="covey backup password"):
        await catalog.open(create=True)


async def test_a_damaged_backup_is_not_read_as_whole(
    server: RestServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "backup_stall_s", 10.0)
    catalog = Catalog(server.destination)
    made = await back_up(catalog, os.urandom(1 << 20))
    pack = max(
        (each for each in (server.root / ONE.name / "data").rglob("*") if each.is_file()),
        key=lambda each: each.stat().st_size,
    )
    pack.write_bytes(bytes(100) + pack.read_bytes()[100:])
    with pytest.raises(Corrupt, match="is damaged"):
        _ = [each async for each in Restic(await catalog.repository(ONE)).read(made.id, "dump")]


async def test_troubles_of_the_storage_have_a_remedy_and_no_credentials(
    server: RestServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    good = server.destination.below(ONE.name)

    async def refusal(repository: Repository) -> str:
        with pytest.raises(Unavailable) as raised:
            await Restic(repository, 8).keys()
        print(raised.value)
        assert LOGIN not in str(raised.value)
        return str(raised.value)

    assert "401" in await refusal(replace(good, address=good.address.replace("user:", "other:")))
    server.is_full = True
    assert "free some space there" in await refusal(good)
    server.shutdown()
    server.server_close()
    assert "check the server" in await refusal(good)
    monkeypatch.setattr(shutil, "which", lambda name, path: None if name == "restic" else f"/usr/bin/{name}")
    assert "install the package restic" in await refusal(good)


async def test_restic_uses_the_proxy_of_its_host(server: RestServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """The test's server is the proxy too. restic uses none for loopback, and no name below `.invalid` resolves."""
    for name in ("no_proxy", "NO_PROXY", "http_proxy"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HTTP_PROXY", f"http://127.0.0.1:{server.server_port}")
    behind = replace(server.destination, address=f"rest:http://user:{LOGIN}@storage.invalid")
    assert await Catalog(behind).series() == [ONE, TWO]


def test_a_repository_is_created_although_ssh_ends_without_an_exit_status(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What stands in for ssh runs OpenSSH's server directly, and ends as ssh does then."""
    (ssh := tmp_path / "ssh").write_text("#!/bin/sh\n/usr/lib/openssh/sftp-server\nexit 255\n")
    ssh.chmod(0o755)
    which = shutil.which
    monkeypatch.setattr(
        shutil, "which", lambda name, path: str(ssh) if name == "ssh" else which(name, path=path)
    )
    catalog = Catalog(Repository(f"sftp:user@storage.invalid:{tmp_path}/root", PASSWORD))
    assert [asyncio.run(catalog.open(create=True)) for _ in range(2)] == [False, True]


async def test_a_restic_that_fails_at_one_snapshot_lists_the_others(
    prepared: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder, strict = shutil.copytree(prepared / "catalog", tmp_path / "catalog"), tmp_path / "restic"
    bad, good = (folder / "snapshots").iterdir()
    strict.write_text(f"""#!/bin/sh
        case "$*" in *{bad.name}* | "snapshots --json --no-lock --"*)
            echo 'failed to load snapshot {bad.name[:8]}: LoadRaw(<snapshot/{bad.name[:10]}>): invalid data returned' >&2
            exit 1
        esac
        exec restic "$@"
    """)
    strict.chmod(0o755)
    monkeypatch.setattr("covey.backups.io.restic._find_restic", lambda: str(strict))
    found, damage = await Restic(Repository(str(folder), PASSWORD)).snapshots()
    assert [each.id for each in found] == [good.name]
    assert bad.name[:8] in damage
