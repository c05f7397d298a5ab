"""Which builder is taken, and what it is told. Scripts stand for the programs."""

import re
import tomllib
from pathlib import Path

import pytest

from covey.cli.commands.image.buildah import SETTINGS_VARIABLE, registry_settings, with_bound_files_in_key
from covey.cli.commands.image.builder import Build, find_builder
from covey.errors import FailedPrecondition, InvalidArgument

ENGINE, GATEWAY, SILENT = "echo Docker Engine", "echo Covey", "exit 1"


def machine(folder: Path, **programs: str) -> dict[str, str]:
    for name, script in programs.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    return {"PATH": str(folder)}


def test_buildah_comes_first_unless_docker_is_chosen(tmp_path: Path) -> None:
    both = machine(tmp_path, buildah="", docker=ENGINE)
    assert find_builder(both).program == "buildah"
    assert find_builder(both | {"COVEY_BUILDER": "docker"}).program == "docker"
    with pytest.raises(InvalidArgument, match="'kaniko'; set it to buildah or docker"):
        find_builder(both | {"COVEY_BUILDER": "kaniko"})


@pytest.mark.parametrize(
    ("programs", "says"),
    [
        ({}, "docker is not installed"),
        ({"docker": GATEWAY}, "talks to Covey"),
        ({"docker": SILENT}, "no Docker engine"),
    ],
)
def test_no_builder(tmp_path: Path, programs: dict[str, str], says: str) -> None:
    with pytest.raises(FailedPrecondition, match=f"{says}.*apt install buildah"):
        find_builder(machine(tmp_path, **programs) | {"DOCKER_HOST": "unix:///covey"})


def test_the_machines_engine_builds_while_docker_host_points_at_covey(tmp_path: Path) -> None:
    docker = f'if [ -n "$DOCKER_HOST" ]; then {GATEWAY}; else {ENGINE}; fi'
    builder = find_builder(machine(tmp_path, docker=docker) | {"DOCKER_HOST": "unix:///covey"})
    assert "DOCKER_HOST" not in builder.environment


def test_flags_are_one_word_each_and_empty_ones_are_left_out() -> None:
    flags = {
        "build_arg": ("A=-x", "B"),
        "no_cache": True,
        "target": None,
        "network": "default",
        "shm_size": "",
    }
    wanted = ["--tag=a:1", "--build-arg=A=-x", "--build-arg=B", "--no-cache"]
    assert list(Build(".", ("a:1",), flags=flags).arguments()) == wanted


def test_what_is_missing_is_named_before_a_builder_runs(tmp_path: Path) -> None:
    with pytest.raises(InvalidArgument, match="none is not a folder"):
        Build(str(tmp_path / "none")).find_dockerfile()
    with pytest.raises(InvalidArgument, match=f"there is no file {tmp_path}/Dockerfile"):
        Build(str(tmp_path)).find_dockerfile()
    with pytest.raises(InvalidArgument, match="cannot both be standard input"):
        Build("-", dockerfile="-").find_dockerfile()
    for name in ("Containerfile", "Dockerfile"):  # of both, buildah alone would take the first
        (tmp_path / name).touch()
        assert Build(str(tmp_path)).find_dockerfile() == str(tmp_path / name)


def test_short_names_are_on_docker_hub_unless_the_machine_says_otherwise(tmp_path: Path) -> None:
    def settings(text: str) -> object:
        (tmp_path / "own.conf").write_text(text)
        found = registry_settings({SETTINGS_VARIABLE: str(tmp_path / "own.conf")}, None)
        return found and tomllib.loads(found)

    assert settings("[aliases]") == {"unqualified-search-registries": ["docker.io"], "aliases": {}}
    assert settings("unqualified-search-registries = []") == {"unqualified-search-registries": []}
    assert settings("[registries.search]\nregistries = ['registry.example.com']") is None


def test_a_step_that_binds_files_gets_their_digest(tmp_path: Path) -> None:
    step = (
        "RUN --mount=type=cache,target=/c \\\n  # why\n  --mount=type=bind,source=src,target=/s \\\n  make\n"
    )
    others = "FROM a\nRUN --mount=type=secret,id=a true\nRUN --mount=from=stage,target=/s true\n"
    (tmp_path / "src").mkdir()

    def keyed(name: str, content: str) -> str:
        (tmp_path / name).write_text(content)
        return with_bound_files_in_key(others + step, {"": str(tmp_path)})

    first = keyed("src/a", "1")
    assert re.fullmatch(f"{re.escape(others)}ARG \\w+=\\w+\n{re.escape(step)}", first)
    assert keyed("unrelated", "1") == keyed("src/a", "1") == first
    assert keyed("src/a", "2") != first
