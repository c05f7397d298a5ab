"""A folder is copied into a volume, which counts as its current copy until something can write to either."""

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from agent.runtime.runtime import Container
from agent.volumes.copying_volumes import CopyingVolumes
from agent.volumes.io.trash import Trash
from agent.volumes.io.volume_mounts import VolumeMounts
from agent.volumes.node_trash import TrashPolicy
from agent.volumes.volume_records import VolumeRecords
from agent.volumes.volumes import Volumes
from covey.errors import AlreadyExists, Conflict, InvalidArgument, NotFound
from covey.model.specs import Mount
from covey.model.states import MountKind
from tests.support.data.node_volumes import restore

pytestmark = [pytest.mark.root, pytest.mark.anyio]


@asynccontextmanager
async def agent(top: Path) -> AsyncIterator[CopyingVolumes]:
    (top / "volumes").mkdir(exist_ok=True)
    files, trash = Volumes(top / "volumes"), Trash(top, TrashPolicy(high_percent=100))
    volumes = CopyingVolumes(files, VolumeRecords(files, top / "volumes"), VolumeMounts(top / "run"), trash)
    await trash.open()
    await volumes.open()
    try:
        yield volumes
    finally:
        await asyncio.gather(*trash._deleting.values())


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    made = tmp_path / "srv/data"
    (made / "sub").mkdir(parents=True)
    (made / "sub/rows").write_text("one")
    (made / "link").symlink_to("/etc/hostname")
    for path, mode in ((made, 0o700), (made / "sub/rows", 0o2640)):
        os.chown(path, 999, 998)
        path.chmod(mode)
    return made


def listing(top: Path) -> dict[Path, tuple[int, ...]]:
    found = {each.relative_to(top): each.lstat() for each in (top, *top.rglob("*"))}
    return {path: (s.st_mode, s.st_uid, s.st_gid, s.st_mtime_ns // 10**9) for path, s in found.items()}


async def copy(
    volumes: CopyingVolumes, folder: Path, check: Callable[[], Awaitable[None]] = lambda: asyncio.sleep(0)
) -> None:
    assert not await volumes.copy_folder("data", str(folder), volumes.uses("data"), check, stays_current=True)


async def mounted(volumes: CopyingVolumes, source: Path | str, *, read_only: bool = False) -> None:
    kind = MountKind.BIND if isinstance(source, Path) else MountKind.VOLUME
    mount = Mount(kind, str(source), "/data", read_only=read_only)
    await volumes.note_use(Container(id="t1", layers=(), args=(), mounts=(mount,)))


async def source(volumes: CopyingVolumes) -> str:
    (reported,) = (await volumes.report()).volumes
    assert (reported.used, reported.restored_ns) == (True, 0)
    return reported.copied_from


async def test_a_copy_is_current_until_a_container_can_write_to_the_folder(
    tmp_path: Path, folder: Path
) -> None:
    before = listing(folder)
    (tmp_path / "alias").symlink_to(folder)
    async with agent(tmp_path) as volumes:
        await copy(volumes, folder)
        assert listing(tmp_path / "volumes/data/data") == listing(folder) == before
        await mounted(volumes, folder, read_only=True)
        await mounted(volumes, folder.with_name("data2"))
    for path in (folder.parent, tmp_path / "alias/sub"):
        async with agent(tmp_path) as volumes:
            assert await source(volumes) == str(folder)
            await mounted(volumes, path)
        (folder / "sub/rows").write_text(path.name)
        async with agent(tmp_path) as volumes:
            assert await source(volumes) == ""
            await copy(volumes, folder)
        assert (tmp_path / "volumes/data/data/sub/rows").read_text() == path.name


async def test_a_volume_with_other_data_is_no_copy_and_is_not_replaced(tmp_path: Path, folder: Path) -> None:
    async with agent(tmp_path) as volumes:
        for change in (lambda: mounted(volumes, "data"), lambda: restore(volumes, "other")):
            await copy(volumes, folder)
            await change()
            assert (await volumes.report()).volumes[0].copied_from == ""
            with pytest.raises(AlreadyExists, match="has data of its own"):
                await copy(volumes, folder)
            await volumes.remove("data", volumes.uses("data"))


async def test_a_container_that_comes_during_the_copy_ends_it(tmp_path: Path, folder: Path) -> None:
    async with agent(tmp_path) as volumes:
        with pytest.raises(Conflict, match="has begun to write to the folder"):
            await copy(volumes, folder, lambda: mounted(volumes, folder))
        assert await volumes.list() == []


async def test_the_copy_of_a_folder_in_a_volume_ends_with_any_change_of_that_volume(
    tmp_path: Path, folder: Path
) -> None:
    async def copy_part(source: str) -> None:
        await volumes.copy_folder(
            "part", source, volumes.uses("part"), lambda: asyncio.sleep(0), stays_current=True
        )

    async def part_of() -> str:
        return {each.name: each.copied_from for each in (await volumes.report()).volumes}["part"]

    (folder / "away").symlink_to(tmp_path)
    async with agent(tmp_path) as volumes:
        await copy(volumes, folder)
        for text, error in (
            ("data:/away", InvalidArgument),
            ("data:/away/srv", InvalidArgument),
            ("data:/sub/rows", InvalidArgument),
            ("data:/missing", NotFound),
            ("other:/sub", NotFound),
        ):
            with pytest.raises(error):
                await copy_part(text)
        assert [each.name for each in await volumes.list()] == ["data"]
        for change in (
            lambda: copy(volumes, folder),
            lambda: mounted(volumes, "data"),
            lambda: mounted(volumes, tmp_path / "volumes/data/data"),
            lambda: restore(volumes, "other"),
        ):
            await copy_part("data:/sub")
            assert listing(tmp_path / "volumes/part/data") == listing(folder / "sub")
            await mounted(volumes, "data", read_only=True)
            assert await part_of() == "data:/sub"
            await change()
            assert await part_of() == ""
