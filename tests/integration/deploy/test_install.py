"""What the scripts of deploy/ ask of apt, also where others have installed container programs. apt installs nothing."""

import hashlib
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

pytestmark = pytest.mark.root

ROOT = Path(__file__).parents[3]
SCRIPT = ROOT / "deploy" / "install.sh"
DOCKER_CE = "Package: containerd.io\nProvides: containerd, runc\nConflicts: containerd, runc\n"
TOOLS = (
    "bash", "apt-get", "dpkg", "dpkg-query", "dpkg-deb", "sed", "rm", "sort", "comm", "cat", "python3", "ip", "nft",
    "env", "install", "mktemp", "realpath", "tar",
)  # fmt: skip


def paragraph(about: str, version: str = "1") -> str:
    return f"{about}Architecture: all\nMaintainer: a test\nVersion: {version}\nDescription: a package\n"


class Host:
    """A host as apt sees it: the packages that are installed, those to be had, and the programs on PATH."""

    def __init__(self, folder: Path, installed: Sequence[str], offered: Sequence[str]) -> None:
        self._folder = folder
        self.bin = folder / "bin"
        for name in (
            "bin",
            "lists/partial",
            "cache/archives/partial",
            "repository",
            "etc/apt.conf.d",
            "etc/preferences.d",
        ):
            (folder / name).mkdir(parents=True)
        for name in TOOLS:
            (self.bin / name).symlink_to(shutil.which(name) or pytest.fail(f"{name} is not installed"))
        status = [
            paragraph(each).replace("Version:", "Status: install ok installed\nVersion:")
            for each in installed
        ]
        (folder / "status").write_text("\n".join(status))
        files = "Filename: ./none.deb\nSize: 1\nSHA256: " + "0" * 64 + "\n"
        (folder / "repository" / "Packages").write_text(
            "\n".join(paragraph(f"Package: {each}\n") + files for each in offered)
        )
        (folder / "sources.list").write_text(f"deb [trusted=yes] file:{folder}/repository ./\n")
        (folder / "apt.conf").write_text(
            f'Dir::State "{folder}"; Dir::State::status "{folder}/status"; Dir::State::lists "{folder}/lists";\n'
            f'Dir::Cache "{folder}/cache"; Dir::Etc "{folder}/etc"; Dir::Etc::sourcelist "{folder}/sources.list";\n'
            f'Dir::Etc::sourceparts "-"; APT::Get::Simulate "true"; APT::Sandbox::User "root";\n'
        )

    def add_program(self, name: str, prints: str = "") -> None:
        (self.bin / name).write_text(f"#!/bin/sh\necho {prints}\n")
        (self.bin / name).chmod(0o755)

    def offer_client(self, package: str) -> None:
        """Offer a real package with a `docker` that says which package it came from."""
        tree, file = self._folder / package, self._folder / "repository" / f"{package}.deb"
        for name in ("DEBIAN", "usr/bin"):
            (tree / name).mkdir(parents=True)
        (tree / "DEBIAN").chmod(0o755)
        (tree / "DEBIAN" / "control").write_text(about := paragraph(f"Package: {package}\n"))
        (tree / "usr/bin/docker").write_text(f"#!/bin/sh\necho Docker version of {package}\n")
        subprocess.run(["dpkg-deb", "--build", tree, file], check=True, capture_output=True)
        digest = hashlib.sha256(file.read_bytes()).hexdigest()
        with file.with_name("Packages").open("a") as index:
            index.write(f"\n{about}Filename: ./{file.name}\nSize: {file.stat().st_size}\nSHA256: {digest}\n")

    def run(self, *argv: Path | str) -> subprocess.CompletedProcess[str]:
        environment = {"PATH": str(self.bin), "APT_CONFIG": str(self._folder / "apt.conf"), "LC_ALL": "C"}
        return subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=120)

    def install(self) -> subprocess.CompletedProcess[str]:
        self.run(self.bin / "apt-get", "update").check_returncode()
        return self.run(SCRIPT)


OFFERED = (
    "runc", "conmon", "catatonit", "skopeo", "containers-storage", "golang-github-containers-common", "iproute2",
    "nftables", "wireguard-go", "python3", "python3-venv", "ca-certificates",
)  # fmt: skip


def test_a_runc_that_docker_brought_is_used_and_nothing_is_removed(tmp_path: Path) -> None:
    host = Host(tmp_path, [DOCKER_CE, "Package: docker-ce\nDepends: containerd.io\n"], OFFERED)
    host.add_program("runc")
    done = host.install()
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Inst conmon" in done.stdout
    assert "Inst runc" not in done.stdout
    assert "Remv" not in done.stdout


def test_what_cannot_be_had_without_removing_something_is_named(tmp_path: Path) -> None:
    host = Host(tmp_path, [DOCKER_CE, "Package: docker-ce\nDepends: containerd.io\n"], OFFERED)
    done = host.install()  # containerd.io is installed, but its runc is gone
    assert done.returncode == 1
    assert "could not install runc without removing other packages" in done.stderr
    assert "Inst conmon" in done.stdout, "the others are installed all the same"
    assert "Remv" not in done.stdout


@pytest.mark.parametrize(
    "packages", [("docker.io",), ("docker-cli", "docker.io")], ids=["Debian 12", "Debian 13"]
)
def test_dockers_client_is_unpacked_unless_the_host_has_one(
    tmp_path: Path, packages: tuple[str, ...]
) -> None:
    host = Host(tmp_path, [], [])
    for package in packages:
        host.offer_client(package)
    host.add_program("docker", "podman version 4.3.1")
    script, client = SCRIPT.with_name("docker-client.sh"), tmp_path / "docker"
    done = host.run(script, tmp_path)  # on a new machine, which has no package lists yet
    assert done.returncode == 0, done.stderr
    assert host.run(client).stdout == f"Docker version of {packages[0]}\n"
    assert host.run(script, tmp_path).stdout == "", "nothing is left to do"
    host.add_program("docker", "Docker version 28.2.2")
    host.run(script, tmp_path).check_returncode()
    assert not client.exists(), "it would hide the host's"
