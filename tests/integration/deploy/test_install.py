"""What the scripts of deploy/ ask of apt, also where others have installed container programs. apt installs nothing."""

import hashlib
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

from covey.io import process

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
        self.bin = folder / "bin"  # the root directory of the host is `folder`
        for name in (
            "bin",
            "lists/partial",
            "cache/archives/partial",
            "repository",
            "var/log",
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
        (self.bin / name).unlink(missing_ok=True)  # it may be a link to this machine's own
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
        environment["COVEY_INSTALL_ROOT"] = str(self._folder)
        return subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=120)

    def install(self) -> subprocess.CompletedProcess[str]:
        self.run(self.bin / "apt-get", "update").check_returncode()
        return self.run(SCRIPT)


OFFERED = (
    "runc", "conmon", "catatonit", "skopeo", "containers-storage", "golang-github-containers-common", "iproute2",
    "nftables", "wireguard-go", "python3", "python3-venv", "ca-certificates", "tzdata", "haproxy", "restic", "procps",
    "btrfs-progs",
)  # fmt: skip


def test_a_runc_that_docker_brought_is_used_and_nothing_is_removed(tmp_path: Path) -> None:
    host = Host(tmp_path, [DOCKER_CE, "Package: docker-ce\nDepends: containerd.io\n"], OFFERED)
    host.add_program("runc")
    done = host.install()
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Inst conmon" in done.stdout
    assert "Inst runc" not in done.stdout
    assert "Remv" not in done.stdout


@pytest.mark.parametrize(
    ("has_v2", "present", "installed"),
    [(True, "", {"crun"}), (False, "", {"runc"}), (True, "runc", set()), (True, "crun", set())],
)
def test_a_host_gets_the_runtime_for_its_cgroups_and_never_a_second(
    tmp_path: Path, has_v2: bool, present: str, installed: set[str]
) -> None:
    host = Host(tmp_path, [], [*OFFERED, "crun"])
    (tmp_path / "sys/fs/cgroup").mkdir(parents=True)
    (tmp_path / "sys/fs/cgroup" / ("cgroup.controllers" if has_v2 else "memory")).touch()
    if present:
        host.add_program(present)
    said = host.install().stdout
    assert {each for each in ("runc", "crun") if f"Inst {each}" in said} == installed
    assert "Depends: runc | crun, conmon" in host.run(SCRIPT, "--control").stdout


@pytest.mark.parametrize("release", ["ID=ubuntu", 'ID=pop\nID_LIKE="ubuntu debian"'])
def test_ubuntu_gets_runc_even_beside_crun(tmp_path: Path, release: str) -> None:
    host = Host(tmp_path, [], [*OFFERED, "crun"])
    (tmp_path / "sys/fs/cgroup").mkdir(parents=True)
    (tmp_path / "sys/fs/cgroup/cgroup.controllers").touch()
    (tmp_path / "etc/os-release").write_text(f"{release}\n")
    host.add_program("crun")
    assert "Inst runc" in host.install().stdout
    assert "Depends: runc | crun, conmon" in host.run(SCRIPT, "--control").stdout


@pytest.mark.parametrize(
    ("address", "mirror"),
    [
        ("http://a.test/debian/", "http://a.test/debian/\n"),
        ("mirror+file:{list}/", "https://b.test/debian\n"),
        ("tor+http://c.test/debian/", ""),
    ],
)
def test_debootstrap_gets_only_mirrors_that_it_knows(tmp_path: Path, address: str, mirror: str) -> None:
    (tmp_path / "list").write_text("# a cloud's\nhttps://b.test/debian\tpriority:1\nhttps://d.test/debian\n")
    host = Host(tmp_path, [], [])
    (host.bin / "awk").symlink_to("/usr/bin/awk")
    host.add_program("apt-get", prints=address.format(list=tmp_path / "list"))
    done = host.run(ROOT / "deploy/deb/mirror.sh")
    assert (done.returncode, done.stdout) == (0, mirror)


def test_a_new_daemon_is_disabled_whether_or_not_systemd_runs(tmp_path: Path) -> None:
    host = Host(tmp_path, [], OFFERED)
    host.add_program("systemctl", prints='systemctl "$@"')
    assert "systemctl disable --quiet haproxy.service" in host.install().stdout


def test_what_cannot_be_had_without_removing_something_is_named(tmp_path: Path) -> None:
    host = Host(tmp_path, [DOCKER_CE, "Package: docker-ce\nDepends: containerd.io\n"], OFFERED)
    done = host.install()  # containerd.io is installed, but its runc is gone
    assert done.returncode == 1
    assert "could not install runc without removing other packages" in done.stderr
    assert "Inst conmon" in done.stdout, "the others are installed all the same"
    assert "Remv" not in done.stdout


DEMO = (
    "docker-registry", "busybox-static", "iputils-ping", "curl", "vde-wirefilter", "vdeplug", "redis-tools", "util-linux",
)  # fmt: skip


def test_the_demo_lists_its_few_packages_and_logs_the_output_of_apt(tmp_path: Path) -> None:
    done = Host(tmp_path, [], [*OFFERED, *DEMO, "buildah\nDepends: libextra", "libextra"]).run(
        SCRIPT, "--demo"
    )
    assert (done.returncode, done.stderr) == (0, ""), "also without package lists"
    assert {"buildah", "libextra"} <= set(done.stdout.split())
    assert "Inst " not in done.stdout
    assert "Inst buildah" in (tmp_path / "var/log/covey-install.log").read_text()


def test_the_demo_shows_the_output_of_apt_if_it_fails(tmp_path: Path) -> None:
    done = Host(tmp_path, [], [*OFFERED, *DEMO]).run(SCRIPT, "--demo")
    assert done.returncode == 1
    assert "Unable to locate package buildah" in done.stderr


def test_old_programs_are_named_with_the_supported_systems_before_anything_is_installed(
    tmp_path: Path,
) -> None:
    host = Host(tmp_path, [], OFFERED)
    (tmp_path / "etc/os-release").write_text('PRETTY_NAME="Ubuntu 22.04.4 LTS"\n')
    for name, says in (
        ("python3", "Python 3.10.12"),
        ("crun", "crun version 0.17"),
        ("skopeo", "skopeo version 1.13.3"),
    ):
        host.add_program(name, says)
    done = host.run(SCRIPT)
    assert (done.returncode, done.stdout) == (1, "")
    for words in (
        "3.10.12, and Covey needs 3.11",
        "0.17, and Covey needs 1.4",
        "Ubuntu 22.04.4",
        "Ubuntu 24.04 or newer",
    ):
        assert words in done.stderr
    assert "skopeo" not in done.stderr
    host.add_program("runc", "runc version 1.1.12")  # one of the two will do
    packaged = shutil.copy(SCRIPT, tmp_path)  # as uv installs it, with a Python of its own
    assert host.run(packaged, "--list").returncode == 0
    host.add_program("python3.12", "Python 3.12.1")
    assert host.run(SCRIPT, "--list").returncode == 0


def test_programs_count_only_if_the_agent_would_use_them(tmp_path: Path) -> None:
    assert f"places=({process._PLACES.replace(':', ' ')})" in SCRIPT.read_text()
    host = Host(tmp_path, [], OFFERED)
    host.add_program("tini")
    assert "catatonit" in host.run(SCRIPT, "--list").stdout.split()
    host.add_program("conmon")
    (tmp_path / "usr/libexec/podman").mkdir(parents=True)
    (host.bin / "conmon").rename(tmp_path / "usr/libexec/podman/conmon")
    host.add_program("skopeo")
    host.bin = host.bin.rename(tmp_path / "only-on-the-path")
    missing = set(host.run(SCRIPT, "--list").stdout.split())
    assert missing & {"conmon", "skopeo"} == {"skopeo"}


def test_a_host_is_complete_without_optional_programs(tmp_path: Path) -> None:
    listed = Host(tmp_path, [], OFFERED).run(SCRIPT, "--list").stdout.split()
    assert "conmon" in listed
    assert "haproxy" not in listed


def test_a_system_without_apt_is_told_programs_and_not_debians_packages(tmp_path: Path) -> None:
    host = Host(tmp_path, [], [])
    (host.bin / "apt-get").unlink()
    done = host.run(SCRIPT, "--list")
    assert (done.returncode, done.stdout) == (1, "")
    for words in ("Debian 12 or newer", "SELinux", "crun or runc;", "/usr/share/containers/seccomp.json;"):
        assert words in done.stderr
    assert "golang" not in done.stderr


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
