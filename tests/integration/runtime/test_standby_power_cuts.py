"""Passes after the source has lost power, on real Btrfs."""

import os
from pathlib import Path

import pytest

from agent.volumes.io import subvolumes
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.standby_bed import (
    MB,
    data_of,
    files_in,
    make_pass,
    standby_files,
    take,
    task,
    volumes_of,
    with_agents,
    write,
)
from tests.support.faults.disk_images import place_for_disks, take_image
from tests.support.faults.small_disk import run

pytestmark = pytest.mark.root


def write_synced(path: Path, data: bytes) -> None:
    """Write so that only the log of the Btrfs has it."""
    with open(os.open(path, os.O_CREAT | os.O_WRONLY), "wb", buffering=0) as file:
        file.write(data)
        os.fsync(file.fileno())


@pytest.mark.parametrize("lost", ["host", "disk"])
@with_agents
async def test_writes_that_were_replayed_from_the_log_reach_the_standby(
    a: ContainerBed, b: ContainerBed, tmp_path: Path, lost: str
) -> None:
    options = "loop,noatime,commit=300"  # neither a reader nor the clock commits a transaction
    with place_for_disks(tmp_path / "below", "1G") as below:
        run("truncate", "-s", "300M", disk := below / "a.img")
        run("mkfs.btrfs", "-q", disk)
        run("mount", "-o", options, disk, volumes_of(a))
        await task(a, "head -c 4096 /dev/zero > /db/small")
        write(data_of(a) / "large", 1)
        write(data_of(a) / "untouched", 2)
        await make_pass(a, b)
        subvolumes.flush(volumes_of(a))  # the note of the snapshot, as the kernel does by itself
        before = files_in(data_of(a))
        for name in ("small", "large", "upload"):
            write_synced(data_of(a) / name, b"acknowledged".ljust(4096))
        cut, written = take_image(disk, "cut.img"), files_in(data_of(a))
        run("umount", volumes_of(a))
        # Another file: `mount` would reuse the read-only loop device, which is detached late.
        run("mount", "-o", "loop,ro,rescue=nologreplay", take_image(cut, "look.img"), volumes_of(a))
        assert files_in(data_of(a)) == before, "only the log has the writes"
        run("umount", volumes_of(a))
        run("mount", "-o", options, cut, volumes_of(a))
        if lost == "host":
            await a.restart()
        assert files_in(data_of(a)) == written
        sent = await make_pass(a, b)
        assert await standby_files(b) == written
        assert 0 < sent < 2 * MB, "only the difference is sent"
        assert (await take(a, b)).unchanged


@with_agents
async def test_an_agent_vouches_only_for_snapshots_that_it_has_taken(
    a: ContainerBed, b: ContainerBed
) -> None:
    await task(a, "echo 1 > /db/f")
    await make_pass(a, b)
    await a.restart()
    assert [await make_pass(a, b) > 0 for _ in range(2)] == [True, False]
