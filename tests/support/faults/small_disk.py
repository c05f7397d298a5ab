"""Small disks that tests may fill or break: a tmpfs, or ext4 in a file."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from devcluster import members, nodes
from devcluster.fabric import Fabric
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.images.loaded_images import prune_untagged


def run(*argv: str | Path) -> None:
    subprocess.run(argv, check=True, timeout=60)


def mount(place: Path, size: str, kind: str = "tmpfs", options: str = "") -> None:
    """Mount an empty file system. The file of an ext4 has no name, so it ends with the mount."""
    if kind == "tmpfs":
        run("mount", "-t", "tmpfs", "-o", f"size={size},{options}", "none", place)
        return
    image = place.with_name(f"{place.name}.ext4")
    try:
        run("truncate", "-s", size, image)
        run("mkfs.ext4", "-q", "-b", "4096", image)
        run("mount", "-o", f"loop,{options}", image, place)
    finally:
        image.unlink()


@contextmanager
def mounted(place: Path, size: str, kind: str = "tmpfs", options: str = "") -> Iterator[Path]:
    place.mkdir(exist_ok=True)
    mount(place, size, kind, options)
    try:
        yield place
    finally:
        run("umount", "--lazy", place)


def fill(directory: Path) -> None:
    """Take the rest of a small disk, with the file `much`."""
    assert shutil.disk_usage(directory).total < 1 << 29, f"{directory} is on a disk of the machine"
    with (directory / "much").open("ab", buffering=0) as much:
        for size in (1 << 20, 1 << 12):
            with suppress(OSError):
                while much.write(bytes(size)) == size:
                    pass


def empty(directory: Path) -> None:
    (directory / "much").unlink()


@contextmanager
def immutable(*paths: Path) -> Iterator[None]:
    """Have the kernel refuse all writes to some files or directories, also to those that are open."""
    run("chattr", "+i", *paths)
    try:
        yield
    finally:
        run("chattr", "-i", *paths)


@contextmanager
def small_disk(dev: DevCluster, node: str, size: str, kind: str = "tmpfs") -> Iterator[Path]:
    """A node whose state is on a small disk for a while. Its images are left behind."""
    place, kept = dev.paths, dev.paths.home(node) / "kept"
    dev.until_agents_answer()
    prune_untagged(dev)  # those of earlier tests, which the cluster would copy to the small disk
    nodes.power_loss(place, node)
    Fabric(place).plug(node)
    members.start(place, node, ["sleep", "600"])  # so that boot finds a host that is on
    place.state(node).rename(kept)
    place.state(node).mkdir()
    try:
        mount(place.state(node), size, kind)
        heavy = shutil.ignore_patterns("images", "blobs", "builds", "containers", "volumes")
        shutil.copytree(kept, place.state(node), dirs_exist_ok=True, ignore=heavy)
        dev.power_on()
        yield place.state(node)
    finally:
        nodes.power_loss(place, node)
        shutil.rmtree(place.state(node))
        kept.rename(place.state(node))
