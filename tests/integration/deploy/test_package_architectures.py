"""`make deb ARCH=...` up to the first download, and which package a host gets. `tests/vm/test_arm64.py` installs one."""

import asyncio
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from cli.hosts.package_file import common_version, read_package
from cli.hosts.remote_host import RemoteHost, parse_login
from tests.fakes.fake_hosts import FakeHosts, build_package

ROOT = Path(__file__).parents[3]


def shell(line: str, folder: Path = ROOT) -> str:
    """Run a line with the functions that the build scripts share."""
    argv = ["bash", "-euc", f'. "$0"; {line}', str(ROOT / "deploy/deb/origin.sh")]
    return subprocess.check_output(argv, cwd=folder, text=True, timeout=60).strip()


@pytest.mark.parametrize(
    ("given", "name"),
    [("arm64", "arm64"), ("aarch64", "arm64"), ("x86_64", "amd64"), ("", "s390x"), ("s390x", "s390x")],
)
def test_an_architecture_gets_debians_name_and_defaults_to_the_machines(given: str, name: str) -> None:
    assert shell(f"dpkg() {{ echo s390x; }}; ARCH={given} target_architecture") == name


@pytest.mark.parametrize("system", ["", "debian12", "debian13"])
@pytest.mark.parametrize("given", ["armhf", "amd64 arm64"])
def test_another_architecture_is_refused_before_anything_is_made(
    tmp_path: Path, system: str, given: str
) -> None:
    shutil.copytree(ROOT / "deploy/deb", tmp_path / "deploy/deb")
    argv = ["make", "-f", str(ROOT / "Makefile"), "deb", f"ARCH={given}", f"FOR={system}"]
    environment = {"PATH": os.environ["PATH"]}
    done = subprocess.run(argv, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60)
    assert done.returncode != 0
    assert f"cannot build for ARCH='{given}'; choose amd64 or arm64" in done.stderr
    assert [each.name for each in tmp_path.iterdir()] == ["deploy"]


def test_wheels_may_need_the_libc_of_the_release_or_an_older_one() -> None:
    tags = shell("wheel_platforms arm64 2.36").split()
    assert tags[0] == "manylinux_2_36_aarch64"
    assert {"manylinux_2_28_aarch64", "manylinux_2_17_aarch64", "manylinux2014_aarch64"} <= set(tags)
    assert "manylinux_2_37_aarch64" not in tags


def test_all_architectures_need_the_same_python_projects() -> None:
    """pip evaluates markers for the machine that builds, also with `--platform`."""
    assert "platform_machine" not in (ROOT / "requirements-host.lock").read_text()


def test_a_package_replaces_only_that_of_its_system_and_architecture(tmp_path: Path) -> None:
    others, new = {"covey_1+debian13_amd64.deb", "covey_1+debian12_arm64.deb"}, "covey_2+debian13_arm64.deb"
    (tmp_path / "dist").mkdir()
    for name in (*others, "covey_1+debian13_arm64.deb"):
        (tmp_path / "dist" / name).touch()
    shell(f"touch {new}; publish {new} dist", tmp_path)
    assert {each.name for each in (tmp_path / "dist").iterdir()} == {*others, new}


@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
@pytest.mark.parametrize("installed", [False, True])
def test_a_host_gets_the_package_of_its_architecture(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, architecture: str, installed: bool
) -> None:
    """Both packages have one version, so a host that has one of them seems to have the other too."""
    packages = [
        read_package(str(build_package(tmp_path, "0.5.0", Architecture=each))) for each in ("amd64", "arm64")
    ]
    hosts = FakeHosts(tmp_path)
    hosts.add_program(
        "dpkg", f'[ "$1" = --print-architecture ] || exec /usr/bin/dpkg "$@"\necho {architecture}'
    )
    hosts.add_blank("h1", tmp_path / "socket")
    if installed:
        hosts.set("h1", status="installed", version=packages[0].version)
    for name, value in hosts.variables.items():
        monkeypatch.setenv(name, value)
    remote = asyncio.run(RemoteHost.inspect(parse_login("h1")))
    assert common_version(packages) == "0.5.0"
    assert asyncio.run(remote.choose(packages)).architecture == architecture
