"""A manager whose log was emptied or deleted does not start as if it were new."""

import shutil
from pathlib import Path

import pytest

from covey.errors import Corrupt
from manager.raft.io.database import probe
from manager.raft.io.member_files import open_files


def test_a_missing_log_is_refused_until_the_directory_is_removed(tmp_path: Path) -> None:
    directory = tmp_path / "manager"
    open_files(directory, "c1").close()
    (directory / "log.db").unlink()
    with pytest.raises(Corrupt, match=r"log.db is missing, but this manager had one.*restore a backup"):
        open_files(directory, "c1")
    shutil.rmtree(directory)
    open_files(directory, "c1").close()


def test_an_emptied_log_is_refused_and_its_write_ahead_file_stays(tmp_path: Path) -> None:
    open_files(tmp_path, "c1").close()
    (tmp_path / "log.db").write_bytes(b"")
    (tmp_path / "log.db-wal").write_bytes(b"rest")
    with pytest.raises(Corrupt, match=r"log.db is empty, but this manager had one"):
        probe(tmp_path / "log.db", "c1")
    assert (tmp_path / "log.db-wal").read_bytes() == b"rest"
