"""What Covey builds, from the cache after a change, equals what a current buildah and Docker build without a cache."""

import asyncio
import hashlib
import json
import os
import posixpath
import shutil
import subprocess
import tarfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from covey.builds.buildah_export import export_image
from covey.builds.builder import Builder, find_builder
from covey.builds.builder_process import Build, work_folder
from covey.client.image_exports import archive_of
from covey.errors import FailedPrecondition
from covey.images.archives.reading import ArchivedImage, plain_layer
from devcluster.cluster_config import DevClusterConfig
from tests.bench.docker_packages import unpacked
from tests.bench.docker_swarm import docker_hosts
from tests.clients.dockerfiles import CASES, Case, Flags
from tests.support.docker_api.real_programs import HOW_TO_INSTALL, program
from tests.support.images.buildah import private_buildah
from tests.support.waiting import TIMEOUT_S

pytestmark = pytest.mark.root

DEBIANS_BUILDAH = "/usr/bin/buildah"
BASE = 'FROM scratch\nCOPY busybox /bin/\nRUN ["/bin/busybox", "--install", "-s", "/bin"]\nENV PATH=/bin\n'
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
MOUNT_TARGETS = ("/src", "/in", "/cache")
OF_THE_RUNTIME = ("dev", "etc", "proc", "run", "sys")
"""Builders differ in which of their own mount points they leave in an image."""


@dataclass(frozen=True)
class Builders:
    old: Builder
    current: Builder
    docker: Builder


def run(*argv: str | Path, folder: Path | None = None, environment: Mapping[str, str] | None = None) -> str:
    done = subprocess.run(
        argv, cwd=folder, env=environment, capture_output=True, text=True, timeout=4 * TIMEOUT_S, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def builders(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Builders]:
    folder, current = tmp_path_factory.mktemp("builders"), program("buildah")
    assert " 1.28." not in run(current, "--version"), f"a current buildah is needed. {HOW_TO_INSTALL}"
    (folder / "containers.conf").write_text(CURRENT_SETTINGS.format(prefix=current.parents[1]))
    (folder / "base").mkdir()
    (folder / "base/Dockerfile").write_text(BASE)
    shutil.copy(program("busybox"), folder / "base")
    with docker_hosts(DevClusterConfig(managers=1, workers=0), unpacked()) as host:
        docker = {
            "PATH": f"{unpacked()}/usr/bin:{os.environ['PATH']}",  # this client needs no plugin for BuildKit
            "DOCKER_HOST": f"unix://{host.paths.home('m1')}/docker.sock",
            "DOCKER_CONFIG": str(folder / "docker"),
            "DOCKER_BUILDKIT": "1",
            "COVEY_BUILDER": "docker",
        }
        own = (
            private_buildah(folder / "old", program=DEBIANS_BUILDAH),
            private_buildah(folder / "current", program=str(current))
            | {"CONTAINERS_CONF": str(folder / "containers.conf")},
            docker,
        )
        made = Builders(*(find_builder({**os.environ, **each}) for each in own))
        for builder in (made.old, made.current, made.docker):
            builder.build(Build(str(folder / "base"), ("base",)), "base", None, quiet=True)
        yield made
    shutil.rmtree(folder)


async def save(image: ArchivedImage, archive: Path) -> None:
    await asyncio.to_thread(archive.write_bytes, b"".join([piece async for piece in archive_of([image])]))


def contents(builder: Builder, image_id: str, archive: Path) -> dict[str, Any]:
    """Return the files and the configuration of an image, without times, history and the builder's label."""
    with work_folder() as folder:
        if builder.program == "docker":
            builder.export(folder, "save", f"--output={archive}", image_id)
        else:
            image_of_buildah = export_image(builder, image_id, {}, folder)
            assert image_of_buildah.image.config.digest.endswith(image_id)
            asyncio.run(save(image_of_buildah, archive))
    files = dict[str, object]()
    with tarfile.open(archive) as image:
        (manifest,) = json.load(image.extractfile("manifest.json") or pytest.fail("no manifest"))
        config = json.load(image.extractfile(manifest["Config"]) or pytest.fail("no configuration"))["config"]
        for name in manifest["Layers"]:
            with tarfile.open(fileobj=image.extractfile(name)) as layer:
                _apply(layer, files)
    archive.unlink()
    if builder.program == "docker":  # 20.10 leaves the empty targets of mounts in the image
        files = {path: each for path, each in files.items() if path not in MOUNT_TARGETS}
    config["Labels"] = {k: v for k, v in (config.get("Labels") or {}).items() if k != "io.buildah.version"}
    config["Env"], config["WorkingDir"] = sorted(config["Env"]), config.get("WorkingDir") or "/"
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


def by_covey(builder: Builder, case: Case, context: Path, flags: Flags) -> str:
    if case.base:
        builder.build(Build(str(context), ("parent",), "Base"), "parent", None, quiet=True)
    return builder.build(Build(str(context), flags=flags), "app", None, quiet=True)


def alone(builder: Builder, case: Case, context: Path, flags: Flags) -> str:
    """Build without Covey and without a cache, in a copy, as buildah may write to it."""
    copy = shutil.copytree(context, context.with_name(builder.program), symlinks=True)
    argv = [
        builder.program,
        "build",
        "--no-cache",
        *(["--format=docker"] if builder.program == "buildah" else []),
    ]
    if case.base:
        run(*argv, "--tag=parent", "--file=Base", ".", folder=copy, environment=builder.environment)
    words = Build(".", flags=flags).arguments()
    run(*argv, "--iidfile=../id", *words, ".", folder=copy, environment=builder.environment)
    return (copy / "../id").read_text().strip()


def listing(folder: Path) -> str:
    return run("find", folder, "-printf", r"%p %m %s %T@\n")


@pytest.mark.parametrize("name", CASES)
def test_a_build_after_a_change_gives_the_image_of_a_build_without_cache(
    builders: Builders,
    name: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
) -> None:
    case, context, archive = CASES[name], tmp_path / "context", tmp_path / "image.tar"
    run(
        "sh",
        "-ec",
        "mkdir -p context/d more; echo 1 | tee context/a context/d/b more/m token",
        folder=tmp_path,
    )
    (context / "Dockerfile").write_text(f"{case.dockerfile}\n")
    (context / "Base").write_text(f"{case.base}\n")
    run("sh", "-ec", case.files, folder=context)
    monkeypatch.chdir(context)
    tried = {"buildah 1.28": builders.old, "current buildah": builders.current, "docker": builders.docker}
    if case.docker:
        del tried["docker"]
    if case.old:
        said = what_is_said(tried.pop("buildah 1.28"), case, context) + capfd.readouterr().err
        assert case.old in said
        assert "install a newer buildah, or build with Docker: COVEY_BUILDER=docker" in said
    first = {key: by_covey(each, case, context, case.flags) for key, each in tried.items()}

    run("sh", "-ec", case.change, folder=context)
    before, flags = listing(context), case.flags if case.then is None else case.then
    second = {key: by_covey(each, case, context, flags) for key, each in tried.items()}
    third = {key: by_covey(each, case, context, flags) for key, each in tried.items()}
    assert third == second or not case.is_cached, "an unchanged build must give the same image"
    assert listing(context) == before
    assert case.old or first["buildah 1.28"] != second["buildah 1.28"]

    built = {key: contents(each, second[key], archive) for key, each in tried.items()}
    references = [
        each for each, why in ((builders.docker, case.docker), (builders.current, case.buildah)) if not why
    ]
    assert references
    for reference in references:
        wanted = contents(reference, alone(reference, case, context, flags), archive)
        for key, image in built.items():
            differ = {
                at: (image.get(at), wanted.get(at))
                for at in {*image, *wanted}
                if image.get(at) != wanted.get(at)
            }
            assert not differ, f"Covey with {key}, and {reference.program} alone: {differ}"


def what_is_said(builder: Builder, case: Case, context: Path) -> str:
    """Return the error of a build; nothing if it only warns."""
    try:
        by_covey(builder, case, context, case.flags)
    except FailedPrecondition as error:
        return str(error)
    return ""


@pytest.mark.parametrize("which", ["old", "current"])
def test_buildah_does_not_write_a_known_layer(builders: Builders, tmp_path: Path, which: str) -> None:
    builder = getattr(builders, which)
    with work_folder() as folder:
        whole = export_image(builder, "base", {}, folder).image
    digest, size = whole.layers[0].digest, whole.layers[0].size_bytes
    assert export_image(builder, "base", {digest: plain_layer(digest, size, b"")}, tmp_path).image == whole
    assert sum(each.stat().st_size for each in tmp_path.glob("layout/blobs/*/*")) < size / 4
