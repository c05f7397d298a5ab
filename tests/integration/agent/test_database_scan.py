"""Which files in a volume count as a database."""

import os
from pathlib import Path

import pytest

from agent.tasks.io.database_scan import find_databases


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
