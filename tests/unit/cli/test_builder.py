"""Which builder is taken, and what it is told. Scripts stand for the programs."""

import json
import os
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from covey.builds.buildah import SETTINGS_VARIABLE, registry_settings
from covey.builds.builder import find_builder
from covey.builds.builder_process import Build
from covey.errors import FailedPrecondition, InvalidArgument
from tests.support.processes.fake_programs import machine_with
from tests.support.waiting import TIMEOUT_S, wait_until

ENGINE, GATEWAY, SILENT = "echo Docker Engine", "echo Covey", "exit 1"


def test_buildah_comes_first_unless_docker_is_chosen(tmp_path: Path) -> None:
    both = machine_with(tmp_path, buildah="", docker=ENGINE)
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
        find_builder(machine_with(tmp_path, **programs) | {"DOCKER_HOST": "unix:///covey"})


def test_the_machines_engine_builds_while_docker_host_points_at_covey(tmp_path: Path) -> None:
    docker = f'if [ -n "$DOCKER_HOST" ]; then {GATEWAY}; else {ENGINE}; fi'
    builder = find_builder(machine_with(tmp_path, docker=docker) | {"DOCKER_HOST": "unix:///covey"})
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


def runs(pid: str) -> bool:
    try:
        return bool(Path("/proc", pid, "cmdline").read_bytes())
    except (FileNotFoundError, ProcessLookupError):
        return False


def test_sigterm_ends_the_builder_with_its_step_and_removes_its_folder(tmp_path: Path) -> None:
    builds = f"trap '' TERM; /bin/sleep {TIMEOUT_S * 4} & trap - TERM; echo $$ $! >{tmp_path}/pid; wait"
    info = json.dumps({"debug": {"buildah version": "1.28.2"}, "store": {"GraphRoot": str(tmp_path)}})
    program = f"[ $1 = info ] && echo '{info}'; [ $1 = build ] || exit 0; {builds}"
    variables = machine_with(tmp_path, buildah=program) | {"TMPDIR": str(tmp_path)}
    (tmp_path / "Dockerfile").write_text("FROM scratch\n")
    script = (
        f"import os; from {find_builder.__module__} import Build, find_builder; "
        f"find_builder(os.environ).build(Build('{tmp_path}'), 'web', None, quiet=True)"
    )
    pid = tmp_path / "pid"
    with subprocess.Popen([sys.executable, "-c", script], env=os.environ | variables) as command:
        try:
            wait_until("the builder", lambda: pid.exists() and pid.read_text())
            assert list(tmp_path.glob("covey-build-*"))
        finally:
            command.terminate()
        assert command.wait(TIMEOUT_S) == 143
    wait_until("the end of the builder and its step", lambda: not any(map(runs, pid.read_text().split())))
    assert not list(tmp_path.glob("covey-build-*"))
