"""The real restic saves and restores directories, in a root of its own."""

import asyncio
import json
import os
import shutil
import stat
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from agent.volumes.io.saved_files import SavedFiles, restore_files, save_files
from agent.volumes.io.volume_program import VolumeFilesError, pack
from agent.volumes.node_volumes import VolumeRecord
from covey import limits
from covey.backups.destination import Repository
from covey.backups.io import confinement
from covey.backups.io.confinement import ResticRoot
from covey.backups.io.restic import LINKS_SINCE, Restic, restic_version
from covey.errors import Corrupt, InvalidArgument, NotFound, Unavailable
from covey.io.process import require_program
from covey.io.syscalls import unmount
from tests.support.data import odd_tree
from tests.support.data.backups import PASSWORD, plain_restic
from tests.support.data.node_volumes import agent_volumes
from tests.support.data.rest_server import LOGIN, Handler, RestServer
from tests.support.odd_trees import make_deep

pytestmark = [pytest.mark.anyio, pytest.mark.root, pytest.mark.timeout(600)]
MIB = 1 << 20
NET_BIND_SERVICE = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)


@pytest.fixture(scope="module")
def empty(tmp_path_factory: pytest.TempPathFactory) -> Path:
    made = tmp_path_factory.mktemp("repository")
    assert plain_restic(made, "init").returncode == 0
    return made


@pytest.fixture
def repository(empty: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(empty, tmp_path / "series"))


@pytest.fixture
def restic(repository: Path) -> Restic:
    return Restic(Repository(str(repository), PASSWORD))


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    (tmp_path / "data").mkdir()
    return tmp_path / "data"


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    (place := tmp_path / "small").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "small", place], check=True)
    yield place
    unmount(place)


def write(top: Path, *names: str, text: str = "live") -> None:
    for name in names:
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(text)


def texts(top: Path) -> dict[str, str]:
    return {str(e.relative_to(top)): e.read_text() for e in top.rglob("*") if stat.S_ISREG(e.lstat().st_mode)}


def stored(repository: Path) -> dict[Path, int]:
    return {each: each.stat().st_size for each in repository.glob("data/*/*")}


async def restored(restic: Restic, saved: SavedFiles, stage: Path, *only: str) -> Path:
    assert not await restore_files(restic, saved.snapshot_id, stage, only=only)
    return stage / "new"


def in_root(root: ResticRoot, script: str, tmp_path: Path) -> "subprocess.Popen[str]":
    """Start a shell in restic's place."""
    (tmp_path / "plan").write_text(json.dumps(root._replace(program=require_program("sh", "dash"))))
    argv = ["python3", "-I", "-S", confinement.__file__, str(tmp_path / "plan"), "-c", script]
    return subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


async def test_a_restored_tree_equals_its_original(
    restic: Restic, repository: Path, volume: Path, tmp_path: Path
) -> None:
    (odd_tree.make_volume(volume) / "linked link").unlink()  # restic makes two symbolic links of it
    os.mknod(volume / "device", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    os.chown(volume, 999, 998)
    os.setxattr(volume / "sparse", "security.capability", NET_BIND_SERVICE)
    (volume / "sparse").chmod(0o4755)
    saved = await save_files(restic, volume, time.time_ns())
    assert not saved.warnings
    assert await restic.has_tree(saved.snapshot_id)
    copy = await restored(restic, saved, tmp_path / "stage")
    assert odd_tree.describe_volume(copy) == odd_tree.describe_volume(volume)
    # An upgrade must not look as if the data had shrunk.
    assert saved.size_bytes == pytest.approx(sum([len(each) async for each in pack(volume)]), rel=0.3)
    assert plain_restic(repository, "restore", "latest", "--target", str(tmp_path / "plain")).returncode == 0
    assert odd_tree.describe(tmp_path / "plain/volume") == odd_tree.describe(volume)


async def test_a_bound_folder_is_saved_and_replaced(restic: Restic, volume: Path, tmp_path: Path) -> None:
    os.chown(volume, 999, 998)
    os.chmod(volume, 0o2750)
    before = odd_tree.describe_volume(volume)
    async with agent_volumes(tmp_path / "node") as volumes:
        await volumes.create(
            VolumeRecord("bound", options={"type": "none", "device": str(volume), "o": "bind"})
        )
        async with volumes.reading("bound") as directory:
            saved = await save_files(restic, directory, time.time_ns())
        write(volume, "later")
        os.chown(volume, 0, 0)
        await volumes.restore("bound", partial(restore_files, restic, saved.snapshot_id), None)
    assert odd_tree.describe_volume(volume) == before


async def test_only_what_has_changed_is_sent(restic: Restic, repository: Path, volume: Path) -> None:
    for number in range(20):
        (volume / str(number)).mkdir()
        (volume / f"{number}/large").write_bytes(os.urandom(MIB // 2))
    await save_files(restic, volume, time.time_ns())
    before = stored(repository)
    write(volume, *(f"{number}/new" for number in range(20)))
    saved = await save_files(restic, volume, time.time_ns())
    assert sum(stored(repository).values()) - sum(before.values()) < 50_000
    assert b'"parent"' in plain_restic(repository, "cat", "snapshot", saved.snapshot_id).stdout


async def test_paths_are_left_out_staged_and_restored_by_their_very_names(
    restic: Restic, volume: Path, tmp_path: Path
) -> None:
    write(
        volume,
        "a*",
        "ab",
        "[x]",
        "x",
        "db/app.db",
        "db/app.db-shm",
        "db/upload",
        "db/pg/old",
        ".covey-restore/f",
    )
    write(tmp_path / "copy", "app.db", "app.db-wal", "pg/base", text="staged")
    (volume / "db/link").symlink_to("/etc/passwd")
    os.chown(volume / "db", 70, 71)
    os.setxattr(volume / "db", "system.posix_acl_default", odd_tree.acl(1002))
    staged = {f"db/{name}": tmp_path / "copy" / name for name in ("app.db", "app.db-wal", "pg")}
    without = ("a*", "[x]", "./db/app.db-shm", "none")
    saved = await save_files(restic, volume, time.time_ns(), without=without, staged=staged)
    copy = await restored(restic, saved, tmp_path / "stage")
    assert texts(copy) == dict.fromkeys(("ab", "x", "db/upload"), "live") | dict.fromkeys(
        ("db/app.db", "db/app.db-wal", "db/pg/base"), "staged"
    )
    for name in (".", "db", "db/link"):
        assert odd_tree.describe_volume(copy)[name] == odd_tree.describe_volume(volume)[name]
    part = await restored(restic, saved, tmp_path / "part", "db/pg", "a?")
    assert texts(part) == {"db/pg/base": "staged"}
    assert (part / "db").stat().st_uid == 70
    with pytest.raises(InvalidArgument, match="not a path below the top"):
        await save_files(restic, volume, 0, staged={"../x": volume})


def test_a_staged_file_stays_when_a_task_replaces_the_live_one(volume: Path, tmp_path: Path) -> None:
    write(volume, "wal")
    write(tmp_path, "copy", text="staged")
    root = ResticRoot(str(volume), staged={"wal": str(tmp_path / "copy")})
    with in_root(root, "echo; read _; cat /volume/wal", tmp_path) as shell:
        assert shell.stdout is not None
        shell.stdout.readline()
        (volume / "wal").unlink()
        write(volume, "wal")
        assert shell.communicate("\n")[0] == "staged"


@pytest.mark.parametrize("is_restore", [False, True])
def test_restic_sees_only_the_volume_and_follows_no_link(
    volume: Path, tmp_path: Path, is_restore: bool
) -> None:
    write(tmp_path, "of-host", "key", "series/config", "data/file")
    (volume / "link").symlink_to(tmp_path)
    root = ResticRoot(
        str(volume), is_restore, repository=str(tmp_path / "series"), secrets=[f"{tmp_path}/key"]
    )
    tests = {
        "cat /volume/file": True,
        f"cat {tmp_path}/key": True,
        f"cat {tmp_path}/of-host": False,
        "cat /volume/link/of-host": False,
        "cat /volume/link/key": False,
        "ls /proc/self": False,
        "ls /etc/shadow": False,
        "test -w /usr": False,
        "touch /volume/new": is_restore,
        "touch /repository/new": not is_restore,
    }
    script = "".join(f"{each} >/dev/null 2>&1 && echo True || echo False\n" for each in tests)
    with in_root(root, script, tmp_path) as shell:
        assert dict(zip(tests, map("True".__eq__, shell.communicate()[0].split()), strict=True)) == tests


def test_a_repository_that_is_mounted_read_only_stays_so(
    volume: Path, small_disk: Path, tmp_path: Path
) -> None:
    subprocess.run(["mount", "-o", "remount,bind,ro", small_disk], check=True)
    root = ResticRoot(str(volume), repository=str(small_disk))
    with in_root(root, "touch /repository/new 2>&1", tmp_path) as shell:
        assert "Read-only file system" in shell.communicate()[0]


async def test_a_link_whose_target_is_not_utf8_is_kept_or_named(
    restic: Restic, volume: Path, tmp_path: Path
) -> None:
    os.symlink(b"t\xff", volume / "odd")
    saved = await save_files(restic, volume, time.time_ns())
    warnings = [*saved.warnings, *await restore_files(restic, saved.snapshot_id, tmp_path / "stage")]
    is_kept = os.readlink(os.fsencode(tmp_path / "stage/new/odd")) == b"t\xff"
    assert is_kept == (await restic_version() >= LINKS_SINCE)
    assert [each.rpartition(": ")[2] for each in warnings] == ([] if is_kept else ["odd", "odd"])


@pytest.mark.campaign
async def test_files_may_vanish_during_a_backup(restic: Restic, volume: Path, tmp_path: Path) -> None:
    write(volume, "stays")
    stop = threading.Event()

    def churn() -> None:
        while not stop.is_set():
            write(volume, *(f"tmp/{number % 9}/{number}" for number in range(300)))
            shutil.rmtree(volume / "tmp")

    churning = asyncio.create_task(asyncio.to_thread(churn))
    try:
        saves = [await save_files(restic, volume, time.time_ns()) for _ in range(15)]
    finally:
        stop.set()
        await churning
    assert texts(await restored(restic, saves[-1], tmp_path / "stage"))["stays"] == "live"


@pytest.mark.campaign
async def test_errors_tell_the_files_from_the_repository(
    restic: Restic, repository: Path, volume: Path, small_disk: Path, tmp_path: Path
) -> None:
    (volume / "large").write_bytes(os.urandom(2 * MIB))
    saved = await save_files(restic, volume, time.time_ns())
    with pytest.raises(VolumeFilesError, match=r"'/large': no space left on device; free some space there"):
        await restored(restic, saved, small_disk / "stage")
    with pytest.raises(NotFound, match="there is no repository"):
        await save_files(Restic(Repository(f"{tmp_path}/none", PASSWORD)), volume, 0)
    with pytest.raises(VolumeFilesError, match="No such file"):
        await save_files(restic, tmp_path / "none", 0)
    largest = max(stored(repository).items(), key=lambda each: each[1])[0]
    with largest.open("r+b") as file:
        file.write(bytes(100))
    with pytest.raises(Corrupt, match="is damaged"):
        await restored(restic, saved, tmp_path / "stage")
    make_deep(volume, 25, "d" * 200)
    with pytest.raises(VolumeFilesError, match="file name too long"):
        await save_files(restic, volume, time.time_ns())


@pytest.mark.campaign
@pytest.mark.parametrize("is_deleted", [False, True])
async def test_no_backup_builds_on_a_lost_folder_of_the_last(
    restic: Restic, repository: Path, volume: Path, is_deleted: bool
) -> None:
    (volume / "large").write_bytes(os.urandom(MIB))
    await save_files(restic, volume, time.time_ns())
    folders, size = min(stored(repository).items(), key=lambda each: each[1])
    if is_deleted:
        os.unlink(folders)
    else:
        folders.write_bytes(bytes(size))
    with pytest.raises(Corrupt, match="is damaged"):
        await save_files(restic, volume, time.time_ns())


@pytest.mark.campaign
async def test_a_server_is_reached_by_its_name_and_may_stall(
    repository: Path, volume: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write(volume, "file")
    with RestServer(("127.0.0.1", 0), Handler) as server:
        server.root = repository.parent
        threading.Thread(target=server.serve_forever, daemon=True).start()
        restic = Restic(
            Repository(f"rest:http://user:{LOGIN}@localhost:{server.server_port}/series", PASSWORD)
        )
        saved = await save_files(restic, volume, time.time_ns())
        assert texts(await restored(restic, saved, tmp_path / "stage")) == {"file": "live"}
        server.shutdown()  # it still listens
        monkeypatch.setattr(limits, "backup_stall_s", 3.0)
        with pytest.raises(Unavailable, match="no answer within 3 s"):
            await save_files(restic, volume, time.time_ns())
