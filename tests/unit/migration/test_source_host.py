"""What is read on a host of the swarm, and what the way back writes there. The host is this machine."""

import asyncio
import io
import os
import shutil
import tarfile
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from cli.migration.exported import SwarmNode, SwarmVolume
from cli.migration.io.source_host import MissingFolderError, SourceHost
from covey.archives.listing import listing_of
from covey.errors import Unavailable

HOST = SourceHost(SwarmNode("id", "h1", "unix://"))


@pytest.fixture(autouse=True)
def _no_sudo(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cli.migration.io.source_host._AS_ROOT", ())


def test_a_node_and_a_host_of_the_swarm_list_a_copy_alike(tmp_path: Path) -> None:
    def listings(path: Path) -> set[str]:
        return {listing_of(str(path), time.monotonic() + 100), asyncio.run(HOST.survey(str(path))).listing}

    (tmp_path / "site" / "a b").mkdir(parents=True)
    assert listings(tmp_path / "site") == {""}
    (tmp_path / "site" / "current").symlink_to("a b")
    (tmp_path / "other").mkdir()
    (tmp_path / "other" / "current").symlink_to("/etc")
    assert len({""} | listings(tmp_path / "site") | listings(tmp_path / "other")) == 3
    file = tmp_path / "site" / "a b" / os.fsdecode(b"\xff\n")
    file.write_text("rows")
    shutil.copytree(tmp_path / "site", tmp_path / "copy", symlinks=True)
    (first,) = listings(tmp_path / "site") | listings(tmp_path / "copy")
    os.utime(file, (1, 1))
    assert len({first} | listings(tmp_path / "site") | listings(file)) == 3
    with pytest.raises(MissingFolderError):
        asyncio.run(HOST.survey(str(tmp_path / "nothing")))


@pytest.mark.parametrize("is_link", [False, True])
def test_a_volume_is_replaced_only_by_a_whole_copy_and_its_files_are_kept(
    tmp_path: Path, is_link: bool
) -> None:
    data = tmp_path / "it's $(data)" / "_data"
    data.parent.mkdir()
    if is_link:
        data.symlink_to(tmp_path / "other disk")
    data.resolve().mkdir()
    (data / "old").touch()
    volume, archive = SwarmVolume("data", "h1", str(data)), io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("new"))

    async def pieces(*, fails: bool) -> AsyncIterator[bytes]:
        yield archive.getvalue()[: 512 if fails else None]
        if fails:
            raise Unavailable("the node is gone")

    with pytest.raises(Unavailable):
        asyncio.run(HOST.unpack_beside(volume, pieces(fails=True)))
    assert (os.listdir(data), asyncio.run(HOST.returned_digest(volume))) == (["old"], "")
    for digest, before in (("first", "old"), ("second", "new")):
        asyncio.run(HOST.unpack_beside(volume, pieces(fails=False)))
        assert os.listdir(asyncio.run(HOST.replace_files(volume, digest))) == [before]
        assert (os.listdir(data), asyncio.run(HOST.returned_digest(volume))) == (["new"], digest)
