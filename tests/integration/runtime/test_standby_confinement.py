"""A stream reaches only its parent on the receiver, on real Btrfs."""

import asyncio
import os
import subprocess
from contextlib import suppress
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from agent.volumes.io import subvolumes
from agent.volumes.io.snapshot_streams import SnapshotStreams
from covey.errors import Corrupt, Unavailable
from covey.v1 import standbys_pb2 as pb
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.send_streams import clone, difference, write_to_null_device
from tests.support.data.standby_bed import (
    MB,
    data_of,
    demote,
    files_in,
    make_pass,
    pieces,
    promote,
    snapshots_of,
    standby_files,
    stream_of,
    take,
    task,
    volumes_of,
    with_agents,
    write,
)
from tests.support.faults.small_disk import run

pytestmark = pytest.mark.root
SECRET = b"of another volume".ljust(8192)


def uuid_of(bed: ContainerBed, name: str) -> bytes:
    """The UUID by which streams name the newest snapshot that a node has taken."""
    return bytes.fromhex(subvolumes.describe(max(volumes_of(bed).glob(f".standby/{name}/*/data"))).uuid)


async def next_snapshot(b: ContainerBed) -> pb.SnapshotVolume:
    """What a source would say of a difference to the standby of `db`."""
    held = b.runtime.standbys._folders.standbys()["db"]
    return pb.SnapshotVolume(
        name="db", snapshot_id="f" * 24, parent_id=held.snapshot_id, data_id=held.note.data_id
    )


def received(b: ContainerBed) -> list[bytes]:
    return [each.read_bytes() for each in volumes_of(b).glob(f".standby/db/{'f' * 24}/data/f*")]


@pytest.mark.parametrize(
    "way",
    [
        "clone source",
        "path to a volume",
        "path to a snapshot",
        "link in the parent",
        "parent",
        "all snapshots",
    ],
)
@with_agents
async def test_a_stream_reads_no_other_volume(a: ContainerBed, b: ContainerBed, way: str) -> None:
    await task(a, "ln -s ../../../../local/data /db/link", ["db", "other"])
    await task(b, "true", ["local"])
    for each in (data_of(a, "other"), data_of(b, "local")):
        (each / "f").write_bytes(SECRET)
    (data_of(a) / "own").write_bytes(own := os.urandom(len(SECRET)))
    for name in ("db", "other"):
        await make_pass(a, b, [name])
    db, other, (held,) = uuid_of(a, "db"), uuid_of(a, "other"), await b.runtime.standbys.read(["other"])

    def cloning(uuid: bytes, path: str) -> bytes:
        return difference(db, clone(b"f", uuid, path.encode(), len(SECRET)))

    stream = {
        "clone source": cloning(other, "f"),
        "path to a volume": cloning(db, "../../../../local/data/f"),
        "path to a snapshot": cloning(db, f"../../../other/{held.snapshot_id}/data/f"),
        "link in the parent": cloning(db, "link/f"),
        "parent": difference(other),
        "all snapshots": difference(bytes.fromhex(subvolumes.describe(volumes_of(b) / ".standby").uuid)),
    }[way]
    volume, before = await next_snapshot(b), snapshots_of(b)
    with suppress(Corrupt):
        await b.runtime.standbys.receive(volume, pieces(stream))
        pytest.fail(f"it was received, with {[each[:17] for each in received(b)]}")
    assert snapshots_of(b) == before
    await b.runtime.standbys.receive(volume, pieces(cloning(db, "own")))
    assert received(b) == [own]


@with_agents
async def test_a_snapshot_of_other_data_with_the_same_name_is_no_parent(
    a: ContainerBed, b: ContainerBed
) -> None:
    await task(a, "echo 1 > /db/f")
    await make_pass(a, b)
    volume = await next_snapshot(b)
    volume.data_id = "other"
    with pytest.raises(Corrupt, match="other data"):
        await b.runtime.standbys.receive(volume, pieces(difference(uuid_of(a, "db"))))


@with_agents
async def test_a_clone_that_btrfs_skips_fails_the_stream(a: ContainerBed, b: ContainerBed) -> None:
    await task(a, "true", ["db", "other"])
    (data_of(a, "other") / "f").write_bytes(SECRET)
    await make_pass(a, b)
    (volume,) = (await take(a, b, ["other"])).volumes
    (elsewhere := volumes_of(b) / ".elsewhere").mkdir()
    argv, stream = ["btrfs", "-q", "receive", str(elsewhere)], await stream_of(a, volume)
    await asyncio.to_thread(subprocess.run, argv, input=stream, check=True, timeout=60)
    stream = difference(uuid_of(a, "db"), clone(b"f", uuid_of(a, "other"), b"f", len(SECRET)))
    with pytest.raises(Corrupt):
        await b.runtime.standbys.receive(await next_snapshot(b), pieces(stream))


@with_agents
async def test_a_stream_makes_devices_but_opens_none(a: ContainerBed, b: ContainerBed) -> None:
    await task(a, "mknod /db/null c 1 3")
    await make_pass(a, b)
    assert [each.is_char_device() for each in volumes_of(b).glob(".standby/db/*/data/null")] == [True]
    stream = difference(uuid_of(a, "db"), write_to_null_device(b"device"))
    with pytest.raises(Corrupt, match="Permission denied"):
        await b.runtime.standbys.receive(await next_snapshot(b), pieces(stream))


@pytest.mark.parametrize("layout", ["whole", "subvolume", "folder", "copied"])
@with_agents
async def test_differences_with_clones_apply_in_both_directions(
    a: ContainerBed, b: ContainerBed, layout: str
) -> None:
    name = "data"  # as the folder that a stream makes
    for bed in (a, b):
        if layout in ("subvolume", "folder"):
            (subvolumes.create if layout == "subvolume" else Path.mkdir)(part := volumes_of(bed) / "@part")
            run("mount", "--bind", part, volumes_of(bed))
        elif layout == "copied":  # `cp -a` to a new disk makes a folder of the subvolume
            (volumes_of(bed) / ".standby").mkdir()

    async def change_and_pass(source: ContainerBed, target: ContainerBed, *copies: tuple[str, str]) -> None:
        write(data_of(source, name) / copies[0][0], 1)
        for old, new in copies:
            run("cp", "--reflink=always", data_of(source, name) / old, data_of(source, name) / new)
        assert await make_pass(source, target, [name]) < 2 * MB
        assert await standby_files(target, name) == files_in(data_of(source, name))

    await task(a, "true", [name])
    await change_and_pass(a, b, ("first", "first copy"))
    await change_and_pass(a, b, ("second", "second copy"), ("first", "later copy"))
    await promote(b, [name])
    await task(b, "true", [name])
    await demote(a, name)
    await change_and_pass(b, a, ("third", "third copy"), ("second", "copy on the way back"))


@with_agents
async def test_a_receiver_that_cannot_be_confined_does_not_blame_the_stream(b: ContainerBed) -> None:
    with pytest.raises(Unavailable, match="mount namespace"):
        await SnapshotStreams().receive(volumes_of(b), volumes_of(b) / "missing", pieces(b""), AsyncMock())
