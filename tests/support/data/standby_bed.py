"""Nodes with real containers whose volumes are on a Btrfs of their own, and passes between them as a leader's."""

import asyncio
import functools
import hashlib
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.v1 import standbys_pb2 as pb
from tests.support.agents.container_bed import ContainerBed, container_bed
from tests.support.faults.small_disk import run

MB = 1 << 20


@contextmanager
def btrfs_bed(directory: Path, name: str, image: Path, size: str = "400M") -> Iterator[ContainerBed]:
    """A node on the Btrfs in `image`, which is made if it is missing."""
    if not image.exists():
        run("truncate", "-s", size, image)
        run("mkfs.btrfs", "-q", image)
    try:
        with container_bed(directory, name) as bed:
            volumes_of(bed).mkdir(parents=True)
            run("mount", "-o", "loop", image, volumes_of(bed))
            yield bed
    finally:
        image.unlink()


def with_agents(test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    @functools.wraps(test)
    def wrapped(**fixtures: object) -> None:
        beds = [each for each in fixtures.values() if isinstance(each, ContainerBed)]

        async def main() -> None:
            for each in beds:
                await each.runtime.open()
            try:
                await test(**fixtures)
            finally:
                for each in beds:
                    await each.runtime.close()

        asyncio.run(main())

    return wrapped


def write(path: Path, megabytes: int) -> None:
    with path.open("r+b" if path.exists() else "wb") as file:
        for _ in range(megabytes):
            file.write(os.urandom(MB))


async def trashed(bed: ContainerBed) -> list[tuple[str, dict[str, str]]]:
    return [(each.note.cause, files_in(each.files)) for each in await bed.runtime.trash.list()]


def volumes_of(bed: ContainerBed) -> Path:
    return bed.directory / "state/volumes"


def data_of(bed: ContainerBed, name: str = "db") -> Path:
    return volumes_of(bed) / name / "data"


def snapshots_of(bed: ContainerBed) -> list[str]:
    """All folders of snapshots, also unfinished ones."""
    root = volumes_of(bed) / ".standby"
    return sorted(each.name for each in (*root.glob("[!.]*/*"), *root.glob(".new-*")))


def files_in(top: Path) -> dict[str, str]:
    """The content of each file, or its hash if it is large."""
    found = {str(each.relative_to(top)): each.read_bytes() for each in top.rglob("*") if each.is_file()}
    return {k: v.decode().strip() if len(v) < 99 else hashlib.sha256(v).hexdigest() for k, v in found.items()}


async def standby_files(bed: ContainerBed, name: str = "db") -> dict[str, str]:
    (held,) = await bed.runtime.standbys.read([name])
    assert held.snapshot_id
    return files_in(volumes_of(bed) / ".standby" / name / held.snapshot_id / "data")


async def start(bed: ContainerBed, script: str, names: Sequence[str] = ("db",), **settings: Any) -> str:
    """Start a task that has each volume at /NAME."""
    id, mounts = f"t{os.urandom(4).hex()}", tuple(Mount(MountKind.VOLUME, each, f"/{each}") for each in names)
    await bed.runtime.create(
        bed.container(id, "sh", "-c", script, mounts=mounts, **{"has_standby": True, **settings})
    )
    await bed.runtime.start(id)
    return id


async def task(bed: ContainerBed, script: str, names: Sequence[str] = ("db",), **settings: Any) -> None:
    """Run a task to its end."""
    id = await start(bed, script, names, **settings)
    assert (await bed.runtime.wait(id)).code == 0, bed.runtime.log_path(id).read_text()
    await bed.runtime.remove(id)


async def take(
    source: ContainerBed, target: ContainerBed, names: Sequence[str] = ("db",)
) -> pb.TakenSnapshot:
    held = await target.runtime.standbys.read(names)
    return await source.runtime.standbys.take(pb.TakeSnapshot(names=names, standbys=held))


async def stream_of(source: ContainerBed, volume: pb.SnapshotVolume) -> bytes:
    return b"".join([piece async for piece in source.runtime.standbys.send(volume)])


async def pieces(data: bytes) -> AsyncIterator[bytes]:
    for at in range(0, len(data), 1 << 18):
        yield data[at : at + (1 << 18)]


async def make_pass(source: ContainerBed, target: ContainerBed, names: Sequence[str] = ("db",)) -> int:
    """Bring a standby up to date. Returns the bytes that were sent."""
    here, there, sent = source.runtime.standbys, target.runtime.standbys, 0
    expected, at_ns = {each.name: each.snapshot_id for each in await there.read(names)}, time.time_ns()
    taken = await take(source, target, names)
    assert not taken.needs_restart
    for volume in taken.volumes:
        sent += len(stream := await stream_of(source, volume))
        await there.receive(volume, pieces(stream))
    await there.commit(pb.CommitStandbys(snapshot_id=taken.id, expected=expected, equal_at_ns=at_ns))
    await here.release(names, taken.id)
    return sent


async def promote(bed: ContainerBed, names: Sequence[str] = ("db",), **wanted: Any) -> None:
    uses = {each: bed.runtime.volumes.uses(each) for each in names}
    await bed.runtime.standbys.promote(pb.PromoteStandbys(names=names, **wanted), uses)


async def demote(bed: ContainerBed, name: str = "db", **how: bool) -> None:
    await bed.runtime.standbys.demote(pb.DemoteVolume(name=name, **how), bed.runtime.volumes.uses(name))
