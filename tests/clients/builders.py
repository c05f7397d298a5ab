"""Three versions of buildah and Docker's BuildKit, each with the image `base`, and what their images contain."""

import asyncio
import hashlib
import json
import os
import posixpath
import shutil
import subprocess
import tarfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from covey.builds.buildah_export import export_image
from covey.builds.buildah_health import with_start_interval
from covey.builds.builder import Builder, find_builder
from covey.builds.builder_process import Build, work_folder
from covey.client.image_exports import archive_of
from covey.images.archives.reading import ArchivedImage
from devcluster.cluster_config import DevClusterConfig
from tests.bench.docker_packages import current, current_buildah
from tests.bench.docker_swarm import docker_hosts
from tests.support.docker_api.buildx import buildx_client
from tests.support.docker_api.real_programs import HOW_TO_INSTALL, program
from tests.support.images.buildah import private_buildah
from tests.support.waiting import TIMEOUT_S

DEBIANS_BUILDAH = "/usr/bin/buildah"
BASE = """FROM scratch
COPY busybox /bin/
COPY passwd group /etc/
RUN ["/bin/busybox", "--install", "-s", "/bin"]
ENV PATH=/bin
"""
AS_IF_INSTALLED = """#!/bin/sh
exec unshare --mount sh -ec 'mount -t overlay overlay -o lowerdir={packages}/usr:/usr /usr
exec /usr/bin/buildah "$@"' - "$@"
"""
CURRENT_SETTINGS = """
[containers]
netns = "host"  # so that it leaves no bridge or firewall rule on this machine
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]  # its own are above what a container may have
[engine]
helper_binaries_dir = ["{prefix}/lib/podman"]
"""
SETTINGS = (
    "Env", "Cmd", "Entrypoint", "User", "WorkingDir", "ExposedPorts", "Volumes", "Labels", "Healthcheck", "Shell",
    "StopSignal", "OnBuild",
)  # fmt: skip
OF_THE_RUNTIME = ("dev", "etc", "proc", "run", "sys")
"""Builders differ in which of their own mount points they leave in an image."""


@dataclass(frozen=True)
class Builders:
    folder: Path
    debian12: Builder
    debian13: Builder
    newest: Builder
    docker: Builder

    def buildahs(self) -> dict[str, Builder]:
        return {"debian12": self.debian12, "debian13": self.debian13, "newest": self.newest}


def run(*argv: str | Path, folder: Path | None = None, environment: Mapping[str, str] | None = None) -> str:
    done = subprocess.run(
        argv, cwd=folder, env=environment, capture_output=True, text=True, timeout=4 * TIMEOUT_S, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@contextmanager
def in_memory(folder: Path) -> Iterator[Path]:
    """On a disk, each step of buildah would flush the whole file system."""
    run("mount", "-t", "tmpfs", "-o", "size=2g", "tmpfs", folder)
    try:
        yield folder
    finally:
        run("umount", "--recursive", folder)


@contextmanager
def started_builders(folder: Path) -> Iterator[Builders]:
    """No cluster is needed. dockerd is in a network namespace that reaches no registry."""
    newest, debian13 = program("buildah"), folder / "buildah"
    assert " 1.28." not in run(newest, "--version"), f"a current buildah is needed. {HOW_TO_INSTALL}"
    debian13.write_text(AS_IF_INSTALLED.format(packages=current_buildah()))
    debian13.chmod(0o755)
    (folder / "containers.conf").write_text(CURRENT_SETTINGS.format(prefix=newest.parents[1]))
    settings = {"CONTAINERS_CONF": str(folder / "containers.conf")}
    (folder / "base").mkdir()
    (folder / "base/Dockerfile").write_text(BASE)
    (folder / "base/passwd").write_text("root:x:0:0::/:/bin/sh\nnode:x:1000:1001::/:/bin/sh\n")
    (folder / "base/group").write_text("root:x:0:\nnode:x:1001:\nstaff:x:50:\n")
    shutil.copy(program("busybox"), folder / "base")
    with docker_hosts(DevClusterConfig(managers=1, workers=0), current()) as host:
        own = (
            private_buildah(folder / "debian12", program=DEBIANS_BUILDAH, overlay=True),
            private_buildah(folder / "debian13", program=str(debian13), overlay=True) | settings,
            private_buildah(folder / "newest", program=str(newest), overlay=True) | settings,
            buildx_client(host.socket_of("m1"), folder / "docker").variables | {"COVEY_BUILDER": "docker"},
        )
        made = Builders(folder, *(find_builder({**os.environ, **each}) for each in own))
        for builder in (*made.buildahs().values(), made.docker):
            builder.build(Build(str(folder / "base"), ("base",)), "base", None, quiet=True)
        yield made


def mounts_in(folder: Path) -> list[str]:
    points = (line.split()[1] for line in Path("/proc/mounts").read_text().splitlines())
    return [each for each in points if each.startswith(f"{folder}/")]


def differences(image: Mapping[str, object], wanted: Mapping[str, object]) -> dict[str, object]:
    pairs = ((at, image.get(at), wanted.get(at)) for at in sorted({*image, *wanted}))
    return {at: f"{one}, not {other}" for at, one, other in pairs if one != other}


async def save(image: ArchivedImage, archive: Path) -> None:
    await asyncio.to_thread(archive.write_bytes, b"".join([piece async for piece in archive_of([image])]))


def contents(builder: Builder, image_id: str, archive: Path) -> dict[str, Any]:
    """Return the files and the configuration of an image, without times, history and the builder's label."""
    with work_folder() as folder:
        if builder.program == "docker":
            builder.export(folder, "save", f"--output={archive}", image_id)
        else:
            image_of_buildah = export_image(builder, image_id, {}, folder)
            stored = json.loads(builder.export(folder, "inspect", "--type=image", image_id))[
                "Config"
            ].encode()
            is_same = image_of_buildah.image.config.digest.endswith(image_id)
            assert is_same == (with_start_interval(stored) == stored)
            asyncio.run(save(image_of_buildah, archive))
    files = dict[str, object]()
    with tarfile.open(archive) as image:
        (manifest,) = json.load(image.extractfile("manifest.json") or pytest.fail("no manifest"))
        config = json.load(image.extractfile(manifest["Config"]) or pytest.fail("no configuration"))["config"]
        for name in manifest["Layers"]:
            with tarfile.open(fileobj=image.extractfile(name)) as layer:
                _apply(layer, files)
    archive.unlink()
    config["Labels"] = {k: v for k, v in (config.get("Labels") or {}).items() if k != "io.buildah.version"}
    config["Env"], config["WorkingDir"] = (
        sorted(config["Env"]),
        posixpath.normpath(config.get("WorkingDir") or "/"),
    )
    return files | {key: config[key] for key in SETTINGS if config.get(key)}


def _apply(layer: tarfile.TarFile, files: dict[str, object]) -> None:
    for member in layer:
        path = posixpath.normpath(f"/{member.name}")
        folder, name = posixpath.split(path)
        if name == ".wh..wh..opq" or name.startswith(".wh."):
            gone = f"{folder}/" if name == ".wh..wh..opq" else f"{posixpath.join(folder, name[4:])}/"
            for each in [each for each in files if f"{each}/".startswith(gone) and each != folder]:
                del files[each]
        elif path.split("/")[1] not in ("", *OF_THE_RUNTIME):
            data = layer.extractfile(member) if member.isfile() or member.islnk() else None
            content = data.read() if data else member.linkname.encode()
            shown = content if len(content) < 80 else hashlib.sha256(content).hexdigest()
            files[path] = (member.isdir(), oct(member.mode & 0o7777), member.uid, member.gid, shown)
