"""Which files in a volume count as a database, and which of them are a server's."""

import asyncio
import ctypes
import os
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from pathlib import Path

import pytest
from msgspec.structs import replace

from agent.runtime.runtime import ContainerFacts
from agent.tasks.events import InspectVolumes, VolumesInspected, VolumeUse
from agent.tasks.io.database_scan import find_databases, inspect_container
from agent.tasks.server_files import conflicts
from covey.model.objects import MountInspection


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ("18/docker/PG_VERSION", "PostgreSQL"),
        ("ibdata1 aria_log_control", "MariaDB"),
        ("data/ibdata1", "MySQL"),
        ("db/WiredTiger.turtle", "MongoDB"),
        ("default.etcd/member/snap/db", "etcd"),
        ("appendonlydir/appendonly.aof.manifest", "Redis"),
        ("mnesia/rabbit@mq/nodes_running_at_shutdown", "RabbitMQ"),
        ("mnesia/rabbit@mq/msg_stores/vhosts/a", "RabbitMQ"),
        ("appendonly.aof", "Redis"),
        ("dump.rdb app.db app.db-wal member/photo.png OLD_PG_VERSION", ""),
        ("a/b/c/d/PG_VERSION ../outside/PG_VERSION", ""),
    ],
)
def test_databases_are_recognized(tmp_path: Path, files: str, expected: str) -> None:
    for name in files.split():
        (tmp_path / "data" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "data" / name).touch()
    (tmp_path / "data/link").symlink_to("../outside")
    root = os.open(tmp_path, os.O_PATH)
    try:
        assert find_databases(root, "/missing") == ({}, [])
        found, unreadable = find_databases(root, "/data/")
        assert (" ".join(found.values()), unreadable) == (expected, [])
    finally:
        os.close(root)


def inspected(folder: Path, args: tuple[str, ...], database: str = "") -> VolumesInspected:
    """Inspect this process as if it were a container that has `folder` mounted."""
    use = VolumeUse(targets={str(folder): "data", os.devnull: os.devnull}, database=database)
    facts, root = ContainerFacts(args=args, cwd="/"), os.open("/", os.O_PATH)
    try:
        return asyncio.run(
            inspect_container(nullcontext(root), InspectVolumes("t", os.getpid(), use), facts, ())
        )
    finally:
        os.close(root)


def test_a_server_has_only_the_files_in_its_directory_however_it_reaches_them(tmp_path: Path) -> None:
    (tmp_path / "data/16").mkdir(parents=True)
    (tmp_path / "data/16/PG_VERSION").touch()
    (tmp_path / "link").symlink_to("data")
    data, link = tmp_path / "data", tmp_path / "link"
    old, linked = inspected(data, ("postgres",)), inspected(link, ("postgres", "-D", f"{link}/16"))
    expected = MountInspection((str(data),), runs_server=True, file_targets=(os.devnull,))
    assert old.inspection is not None
    assert replace(old.inspection, shared_targets=()) == expected  # /tmp may be in memory
    assert list(conflicts(old.servers, linked.servers)) == [True]
    assert not list(conflicts(old.servers, inspected(data, ("postgres", "-D", f"{data}/17")).servers))
    tool = inspected(data, ("pg_dump", "postgres"))
    assert (tool.database, tool.servers) == ("PostgreSQL", ())


@pytest.mark.root
@pytest.mark.parametrize("guess", ["", "PostgreSQL"])
def test_a_folder_that_cannot_be_read_counts_only_with_a_guess(guess: str) -> None:
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(1) as thread:
        # Like root on a file server with root_squash. It holds for this thread, and those that it starts.
        thread.submit(ctypes.CDLL(None).setfsuid, 65534).result()
        found = thread.submit(inspected, Path(folder), ("postgres",), guess).result()
    assert found.inspection is not None
    assert (found.database, found.inspection.unreadable_targets) == (guess, (folder,))
    assert found.inspection.runs_server == bool(guess)
