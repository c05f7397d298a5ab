"""The volumes of one node in a folder: archives to restore, and what the volumes then hold and report."""

import asyncio
import os
import tarfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from msgspec.structs import replace

from agent.runtime.runtime import Container
from agent.volumes.io.trash import Trash
from agent.volumes.io.volume_mounts import VolumeMounts
from agent.volumes.node_trash import TrashPolicy
from agent.volumes.node_volumes import NodeVolumes, VolumeRecord
from agent.volumes.stored_volumes import StoredVolumes
from agent.volumes.volume_records import VolumeRecords
from agent.volumes.volumes import Volumes
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.trash.folders import TrashFolders

DATA = (Mount(MountKind.VOLUME, "data", "/data"),)
TMPFS = {"type": "tmpfs", "device": "tmpfs", "o": "size=1m"}


async def pieces(archive: bytes) -> AsyncIterator[bytes]:
    for start in range(0, len(archive), 10_000):
        yield archive[start : start + 10_000]


async def backed_up(volumes: NodeVolumes, name: str) -> bytes:
    return b"".join([piece async for piece in volumes.back_up(name)])


def member(name: str, data: bytes = b"", **settings: object) -> bytes:
    """An archive with one member."""
    info = tarfile.TarInfo(name)
    info.size = len(data)
    for key, value in settings.items():
        setattr(info, key, value)
    return info.tobuf() + data + bytes(-len(data) % 512)


END = bytes(1024)


ARCHIVE = member("restored", b"x") + END


async def undated_report(volumes: NodeVolumes) -> VolumeReport:
    """Return the report without the times of creation and the trash, and without what only marks and scans add."""
    report = await volumes.report()
    plain = (replace(each, created_ns=0, mark=None, is_written=False) for each in report.volumes)
    return replace(report, volumes=tuple(plain), trash=None)


async def reported(volumes: NodeVolumes, name: str = "data") -> ReportedVolume:
    return next(each for each in (await undated_report(volumes)).volumes if each.name == name)


def bound(directory: Path) -> dict[str, str]:
    return {"type": "none", "o": "bind", "device": str(directory)}


MIB = 1 << 20


@asynccontextmanager
async def agent_volumes(top: Path) -> AsyncIterator[StoredVolumes]:
    """The volumes in `top/volumes`, as an agent has them from its start until all is deleted that it has to."""
    (top / "volumes").mkdir(parents=True, exist_ok=True)
    files, trash = Volumes(top / "volumes"), Trash(top, TrashPolicy(high_percent=100))
    volumes = StoredVolumes(files, VolumeRecords(files, top / "volumes"), VolumeMounts(top / "run"), trash)
    await trash.open()
    await volumes.open()
    try:
        yield volumes
    finally:
        await asyncio.gather(*trash._deleting.values())


def archive(word: str, size: int = 1) -> bytes:
    """Two files, whose names begin with the word."""
    return member(f"{word}.1", bytes(size)) + member(f"{word}.2") + END


async def restore(volumes: StoredVolumes, *words: str, name: str = "data", size: int = 1) -> None:
    for word in words:
        await volumes.restore(name, pieces(archive(word, size)), None)


def held(top: Path, name: str = "data") -> list[str]:
    """The words of the archives that are set aside, the oldest first, and then that in the volume. Each is whole."""
    place, words = top / "volumes" / name, list[str]()
    trashed = [each.files for each in TrashFolders(top).list() if each.note.name == name]
    for directory in (*trashed, place / "data"):
        names = sorted(os.listdir(directory))
        words.append(names[0].partition(".")[0] if names else "")
        assert names in ([], [f"{words[-1]}.1", f"{words[-1]}.2"])
    return words


async def write(volumes: StoredVolumes, name: str, file: str, data: bytes = b"x") -> None:
    """Write to a volume as a task does."""
    volume = await volumes.create(VolumeRecord(name, {"of": name}))
    await volumes.use(Container(id="t", layers=(), args=(), mounts=(Mount(MountKind.VOLUME, name, "/data"),)))
    (volumes.mountpoint(volume) / file).write_bytes(data)
