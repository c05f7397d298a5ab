"""Unused images are removed from a real store, and a full disk gets room for the next image."""

import asyncio
import json
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from agent.images.collection import CollectionPolicy
from agent.images.image_collector import CollectorSettings, ImageCollector
from agent.images.store.skopeo_images import SkopeoImages
from covey.errors import Unavailable
from devcluster.images.oci_layout import Image, text
from tests.support.faults.small_disk import fill
from tests.support.images.registry import Registry, registry

pytestmark = pytest.mark.root

MIB = 1024 * 1024


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    disk = tmp_path / "disk"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=6m", "tmpfs", str(disk)], check=True)
    yield disk
    subprocess.run(["umount", "-l", str(disk)], check=True)


def large(seed: int) -> Image:
    """An image of 3 MiB, which cannot be compressed."""
    letters = Random(seed).randbytes(3 * MIB // 2).hex()
    return Image(layers=((text("small", str(seed)),), (text("data", letters),)), config={"Cmd": [str(seed)]})


@pytest.mark.campaign
def test_a_full_disk_gets_room_for_the_next_image_but_not_at_the_cost_of_what_is_used(
    tmp_path: Path, small_disk: Path
) -> None:
    in_use = set[str]()

    async def case(server: Registry) -> None:
        names = [f"{server.address}/large:{number}" for number in range(3)]
        store = SkopeoImages(small_disk / "images", tmp_path / "run")
        record = tmp_path / "uses.json"
        settings = CollectorSettings(CollectionPolicy(), small_disk / "images", record)
        collector = ImageCollector(store, settings, lambda: in_use)
        store.make_room = collector.make_room
        first = await store.ensure(names[0])
        with pytest.raises(Unavailable, match="disk for images is full"):
            await store.ensure(names[1])  # the first one was used a moment ago
        long_ago = time.time_ns() - 3 * CollectionPolicy().age_min_ns
        record.write_text(json.dumps({first.id: long_ago}))
        collector = ImageCollector(store, settings, lambda: in_use)
        store.make_room = collector.make_room
        second = await store.ensure(names[1])
        assert [image.id for image in (await store.list()).images] == [second.id]
        in_use.add(names[1])
        record.write_text(json.dumps({second.id: long_ago}))
        with pytest.raises(Unavailable, match="disk for images is full"):
            await store.ensure(names[2])
        await store.close()
        contents = await store.list()
        assert [image.id for image in contents.images] == [second.id]
        assert contents.leftovers == ()

    with registry(tmp_path / "registry") as server:
        for number in range(3):
            server.push(large(number), f"large:{number}")
        asyncio.run(case(server))


def test_an_image_is_removed_from_a_disk_without_a_free_block(tmp_path: Path, small_disk: Path) -> None:
    async def case(server: Registry) -> None:
        store = SkopeoImages(small_disk / "images", tmp_path / "run")
        await store.ensure(f"{server.address}/large:0")
        (image,) = (await store.list()).images
        fill(small_disk)
        assert await store.remove(image)
        assert (await store.list()).images == ()
        await store.close()

    with registry(tmp_path / "registry") as server:
        server.push(large(0), "large:0")
        asyncio.run(case(server))
