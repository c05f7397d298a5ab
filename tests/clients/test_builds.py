"""What Covey builds, from the cache after a change, equals what BuildKit builds without a cache.

`COVEY_COMPARED_DOCKERFILES` sets the number of random Dockerfiles, and `COVEY_E2E_SEED` repeats them.
"""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from covey.builds.buildah_export import export_image
from covey.builds.builder import Builder
from covey.builds.builder_process import Build, work_folder
from covey.builds.named_paths import named_paths
from covey.errors import FailedPrecondition
from covey.images.archives.reading import plain_layer
from tests.clients.builders import (
    Builders,
    contents,
    differences,
    in_memory,
    mounts_in,
    run,
    started_builders,
)
from tests.clients.dockerfiles import CASES, Case, Flags
from tests.clients.random_dockerfiles import RandomBuild, keep_only
from tests.support.runs.campaign import SEED
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

RANDOM_DOCKERFILES = int(os.environ.get("COVEY_COMPARED_DOCKERFILES", "12"))


@pytest.fixture(scope="module")
def module_builders(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Builders]:
    with in_memory(tmp_path_factory.mktemp("builders")) as folder, started_builders(folder) as made:
        yield made


@pytest.fixture
def builders(module_builders: Builders) -> Iterator[Builders]:
    """buildah reads all of its images for each step, so they are removed after a test."""
    yield module_builders
    assert not mounts_in(module_builders.folder)
    for each in module_builders.buildahs().values():
        run("sh", "-ec", "buildah rm --all; buildah rmi --prune", environment=each.environment)


def by_covey(builder: Builder, case: Case, context: Path, flags: Flags) -> str:
    if case.base:
        builder.build(Build(str(context), ("parent",), "Base"), "parent", None, quiet=True)
    return builder.build(Build(str(context), flags=flags), "app", None, quiet=True)


def alone(builder: Builder, case: Case, context: Path, flags: Flags) -> str:
    """Build without Covey and without a cache."""
    copy, argv = (
        shutil.copytree(context, context.with_name("alone"), symlinks=True),
        ("docker", "build", "--no-cache"),
    )
    if case.same_as:
        (copy / "Dockerfile").write_text(case.same_as)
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
    tried = builders.buildahs() | (
        {"docker": builders.docker} if case.flags else {}
    )  # it gets only flags from Covey
    for key in case.lacking if case.says else ():
        said = what_is_said(tried.pop(key), case, context) + capfd.readouterr().err
        assert case.says in said
        assert "build with Docker: COVEY_BUILDER=docker" in said
        assert key == "debian12" or "Debian 13" not in said
    first = {key: by_covey(each, case, context, case.flags) for key, each in tried.items()}

    run("sh", "-ec", case.change, folder=context)
    before, flags = listing(context), case.flags if case.then is None else case.then
    second = {key: by_covey(each, case, context, flags) for key, each in tried.items()}
    third = {key: by_covey(each, case, context, flags) for key, each in tried.items()}
    assert third == second or not case.is_cached, "an unchanged build must give the same image"
    assert listing(context) == before
    assert all(first[key] != second[key] for key in tried)

    wanted = contents(builders.docker, alone(builders.docker, case, context, flags), archive)
    differ = {key: differences(contents(each, second[key], archive), wanted) for key, each in tried.items()}
    assert not any(differ.values()), json.dumps(differ, indent=1)


@pytest.mark.parametrize("number", range(RANDOM_DOCKERFILES))
def test_a_random_dockerfile_gives_the_image_of_buildkit(
    builders: Builders, number: int, tmp_path: Path
) -> None:
    made, archive = RandomBuild(SEED + number, tmp_path), tmp_path / "image.tar"
    print(f"COVEY_E2E_SEED={SEED + number}\n{made}")
    wanted = contents(
        builders.docker, builders.docker.build(made.reference, "app", None, quiet=True), archive
    )
    tried, differ = builders.buildahs(), dict[str, object]()
    del tried["debian12" if made.needs_debian13 else "newest"]
    for key, each in tried.items():
        try:
            differ[key] = differences(
                contents(each, each.build(made.build, key, None, quiet=True), archive), wanted
            )
        except FailedPrecondition as error:
            differ[key] = str(error)
    assert not any(differ.values()), json.dumps(differ, indent=1)

    paths = named_paths(made.build.dockerfile_text, made.build.build_arguments({}))
    assert paths is not None or not made.names_its_paths
    if paths is not None:
        keep_only(Path(made.build.context), paths)
        reduced = builders.debian13.build(replace(made.build, named_paths=paths), "app", None, quiet=True)
        assert not differences(contents(builders.debian13, reduced, archive), wanted)


def what_is_said(builder: Builder, case: Case, context: Path) -> str:
    """Return the error of a build; nothing if it succeeds."""
    try:
        by_covey(builder, case, context, case.flags)
    except FailedPrecondition as error:
        return str(error)
    return ""


@pytest.mark.parametrize("which", ["debian12", "debian13", "newest"])
def test_buildah_does_not_write_a_known_layer(builders: Builders, tmp_path: Path, which: str) -> None:
    builder = getattr(builders, which)
    with work_folder() as folder:
        whole = export_image(builder, "base", {}, folder).image
    digest, size = whole.layers[0].digest, whole.layers[0].size_bytes
    assert export_image(builder, "base", {digest: plain_layer(digest, size, b"")}, tmp_path).image == whole
    assert sum(each.stat().st_size for each in tmp_path.glob("layout/blobs/*/*")) < size / 4


def test_a_killed_buildah_leaves_no_mounts(builders: Builders, tmp_path: Path) -> None:
    step = "FROM base\nRUN echo has $((1+1)) begun; sleep 600"
    script = (
        "import os; from covey.builds.builder import Build, find_builder; "
        f"find_builder(os.environ).build(Build('{tmp_path}', dockerfile_text={step!r}), 'app', None, quiet=False)"
    )
    said, environment = tmp_path / "said", builders.debian12.environment
    with (
        said.open("w") as file,
        subprocess.Popen([sys.executable, "-c", script], env=environment, stderr=file) as command,
    ):
        try:
            wait_until("the step", lambda: "has 2 begun" in said.read_text())
            assert not mounts_in(builders.folder)
        finally:
            command.terminate()
