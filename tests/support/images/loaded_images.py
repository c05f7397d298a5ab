"""Small images that tests load into a dev cluster, and what its nodes hold of them."""

import asyncio
import subprocess
import tempfile
from pathlib import Path
from random import Random

from covey.client.cluster_images import ClusterImages
from covey.client.host import Host
from covey.client.image_loads import load_images
from covey.client.image_removal import prune_cluster_images
from covey.client.manager_connection import open_manager
from covey.model.cluster_images import ListedImage
from devcluster import namespaces, queries
from devcluster.images import oci_layout
from tests.support.clusters.dev_cluster import DevCluster

_COMMAND = ["sh", "-c", "trap exit TERM; cat /version; sleep 3600 & wait"]


def write_image(folder: Path, version: str, ballast_bytes: int = 0) -> str:
    """Write an OCI layout whose container prints its version; return its digest. Versions share their lower layers."""
    ballast = (oci_layout.LayerEntry("ballast", Random(ballast_bytes).randbytes(ballast_bytes)),)
    layers = (oci_layout.busybox_layer(), ballast, (oci_layout.text("version", f"version {version}\n"),))
    return oci_layout.write(
        oci_layout.Image(layers, {"Cmd": _COMMAND, "Env": ["PATH=/bin"]}), folder, compression=0
    )


def load(dev: DevCluster, name: str, version: str, ballast_bytes: int = 0, node: str = "") -> str:
    """Load such an image through a manager; return its digest."""
    with tempfile.TemporaryDirectory() as folder:
        write_image(Path(folder), version, ballast_bytes)
        return asyncio.run(load_images(manager_host(dev, node), Path(folder), names=[name]))[0].digest


def manager_host(dev: DevCluster, node: str = "") -> Host:
    return Host(dev.paths.socket(node or next(iter(queries.managing(dev.paths)))))


def listed(dev: DevCluster) -> dict[str, ListedImage]:
    """The cluster's images, by digest."""

    async def ask() -> dict[str, ListedImage]:
        async with open_manager(manager_host(dev)) as channel:
            return {each.image.id: each for each in await ClusterImages(channel).list()}

    return asyncio.run(ask())


def remove_name(dev: DevCluster, name: str) -> None:
    async def ask() -> None:
        async with open_manager(manager_host(dev)) as channel:
            await ClusterImages(channel).remove(name)

    asyncio.run(ask())


def prune_untagged(dev: DevCluster) -> None:
    """Remove the images that have lost their last name, which would stay for a day."""

    async def ask() -> None:
        async with open_manager(manager_host(dev)) as channel:
            await prune_cluster_images(channel, lambda image: bool(image.untagged_ns))

    asyncio.run(ask())


def holders(dev: DevCluster, digest: str) -> set[str]:
    """The names of the available holders of an image."""
    return {each.name for each in listed(dev)[digest].holders if each.available}


def blob_file(dev: DevCluster, node: str, digest: str) -> Path:
    return dev.paths.state(node) / "blobs" / "sha256" / digest.removeprefix("sha256:")


def until_prints(dev: DevCluster, service: str, version: str) -> None:
    """Wait until the service is ready, and each of its tasks has printed this version."""

    def all_print() -> bool:
        tasks = dev.running(service)
        return bool(tasks) and all(
            f"version {version}\n" in dev.covey("service", "logs", each.id) for each in tasks
        )

    dev.until(f"{service} to run version {version}", all_print, 120)
    dev.until_ready(service)


def move_tag(dev: DevCluster, tag: str, image: str) -> None:
    """Have a tag of the dev cluster's own registry stand for another of its images."""
    assert all(each.startswith(f"{dev.paths.registry}/") for each in (tag, image))
    copy = [
        "skopeo",
        "--insecure-policy",
        "copy",
        "--quiet",
        "--src-tls-verify=false",
        "--dest-tls-verify=false",
    ]
    argv = namespaces.command(dev.paths.netns("m1"), [*copy, f"docker://{image}", f"docker://{tag}"])
    subprocess.run(argv, check=True, timeout=60)
