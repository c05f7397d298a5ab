"""Which host builds a package, and where it may go. `tests/hosts/test_build_on_hosts.py` has real builds."""

import asyncio
import os
import subprocess
from hashlib import sha256
from pathlib import Path

import pytest

import covey
from cli.hosts.package_file import PackageFile, PackageVersion, read_package, version_for
from cli.hosts.package_supply import package_supply
from cli.hosts.remote_host import RemoteHost, parse_login
from cli.source_archive import CARRIED, archive_time, source_archive
from covey import limits
from covey.client.host import Host
from covey.errors import FailedPrecondition
from covey.version import VERSION, find_commit
from tests.fakes.fake_hosts import FakeHosts, build_package
from tests.support.repository import ROOT

TIME_S = 1_769_860_800
FILES = ("CHANGELOG.md", "README.md", "SECURITY.md", "pyproject.toml", "requirements-host.lock", "covey/a.py")
BUILD = """
echo "build ${HOST##*/}" >>"$HOSTS/calls"
[ ! -e "$HOST/offline" ] || { cat "$HOST/offline" >&2; exit 69; }
printf '\\ncovey:package\\n'
cat "$HOST/package"
"""


@pytest.fixture
def source(tmp_path: Path) -> Path:
    for name in FILES:
        (file := tmp_path / "source" / name).parent.mkdir(parents=True, exist_ok=True)
        file.touch()
        os.utime(file, (TIME_S, TIME_S))
    return tmp_path / "source"


@pytest.fixture
def hosts(tmp_path: Path, source: Path, monkeypatch: pytest.MonkeyPatch) -> FakeHosts:
    """Each host builds a package that names it as the maintainer."""
    made = FakeHosts(tmp_path)
    made.add_program("systemd-run", BUILD)
    made.add_program("systemctl", 'case "$*" in *ActiveState*) echo inactive ;; esac')
    for name, value in {**made.variables, "XDG_CACHE_HOME": str(tmp_path / "cache")}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(covey, "__file__", str(source / "covey/__init__.py"))
    monkeypatch.setattr(limits, "host_build_memory_bytes", 1)
    monkeypatch.setattr(limits, "host_build_disk_bytes", 1 << 20)
    return made


def remote(hosts: FakeHosts, name: str, system: str = "debian13", version: str = "") -> RemoteHost:
    if not (hosts.folder / name).exists():
        hosts.add_blank(name, hosts.folder / "socket")
        own = version_for(VERSION, TIME_S, system).version
        build_package(hosts.folder, Version=own, Maintainer=name).rename(hosts.folder / name / "package")
    facts = {"architecture": "amd64", "unit_state": "inactive", "package_state": "installed"}
    return RemoteHost(parse_login(name), hostname=name, system_id=system, package_version=version, **facts)


def builders(
    hosts: FakeHosts, targets: list[RemoteHost], managers: list[RemoteHost], cluster: str = "a"
) -> str:
    """Run a command's part; return who has built the package of each target."""

    def builder(package: PackageVersion) -> str:
        if not isinstance(package, PackageFile):
            return "nobody"
        built = hosts.folder.glob("*/package")
        return next(each.parent.name for each in built if read_package(str(each)).digest == package.digest)

    with package_supply(()) as supply:
        supply.use_cluster(Host.parse("ssh://m1"), cluster)
        return " ".join(builder(asyncio.run(supply.package_for(each, managers))) for each in targets)


def builds(hosts: FakeHosts) -> str:
    return " ".join(line.split()[1] for line in hosts.calls.splitlines() if line.startswith("build "))


def test_a_managers_package_is_reused_in_its_cluster_until_it_is_damaged(hosts: FakeHosts) -> None:
    m1, m2, w1 = (remote(hosts, name) for name in ("m1", "m2", "w1"))
    assert builders(hosts, [w1, m2], [m1, m2]) == "m1 m1"
    assert builders(hosts, [w1], []) == "m1"
    assert builders(hosts, [w1], [m2], cluster="b") == "m2"
    assert builds(hosts) == "m1 m2"
    for kept in hosts.folder.glob("cache/covey/packages/*/*"):
        kept.write_bytes(kept.read_bytes()[:-9] + b"something")
    assert builders(hosts, [w1], [m2]) == "m2"


def test_a_workers_package_goes_nowhere_else(hosts: FakeHosts) -> None:
    m1, w1, w2 = remote(hosts, "m1"), remote(hosts, "w1", "ubuntu24.04"), remote(hosts, "w2", "ubuntu24.04")
    assert builders(hosts, [w1, w2], [m1]) == "w1 w2"
    assert builders(hosts, [w2], [m1]) == "w2"
    assert not (hosts.folder / "cache").exists()


def test_the_next_host_builds_if_one_cannot(hosts: FakeHosts, monkeypatch: pytest.MonkeyPatch) -> None:
    m1, m2, w1 = (remote(hosts, name) for name in ("m1", "m2", "w1"))
    hosts.set("m1", offline="No matching distribution")
    assert builders(hosts, [m1, w1], [m1, m2]) == "m2 m2"
    assert builders(hosts, [w1], [m1], cluster="b") == "w1"
    with pytest.raises(FailedPrecondition, match=r"(?s)package index.*--package FILE.*No matching"):
        builders(hosts, [m1], [m1], cluster="b")
    monkeypatch.setattr(limits, "host_build_memory_bytes", 1 << 50)
    with pytest.raises(FailedPrecondition, match=r"w1 has .* of free memory"):
        builders(hosts, [w1], [], cluster="b")
    assert builds(hosts) == "m1 m2 m1 w1 m1"


def test_a_failed_download_is_told_briefly_and_by_its_cause(hosts: FakeHosts) -> None:
    m1 = remote(hosts, "m1")
    hosts.set("m1", offline="".join(f"WARNING: Retrying (Retry(total={left}, ...\n" for left in (2, 1, 0)))
    with pytest.raises(FailedPrecondition, match=r"reach a package index.*said:\n.*total=0.*$"):
        builders(hosts, [m1], [m1])
    hosts.set("m1", offline=f"        Expected sha256 {'a' * 64}\n             Got        {'b' * 64}\n\n")
    with pytest.raises(FailedPrecondition, match="damaged or altered"):
        builders(hosts, [m1], [m1])


def test_nothing_is_built_for_a_host_with_this_version_or_a_later_one(hosts: FakeHosts) -> None:
    same, later = (version_for(VERSION, TIME_S + each, "debian13").version for each in (0, 1))
    assert builders(hosts, [remote(hosts, "m1", version=same)], []) == "nobody"
    with pytest.raises(FailedPrecondition, match="never downgraded"):
        builders(hosts, [remote(hosts, "m1", version=later)], [])
    assert builds(hosts) == ""


def unpacked(root: Path, to: Path) -> tuple[set[str], int]:
    packed = source_archive(root)
    to.mkdir()
    names = subprocess.check_output(["tar", "-xzvm"], input=packed, cwd=to, timeout=60).decode().split()
    return set(names) - {".git/HEAD"}, archive_time(packed)


@pytest.mark.programs
def test_a_package_carries_the_very_source_from_which_it_was_built(tmp_path: Path) -> None:
    packed = source_archive(ROOT)
    subprocess.run(["tar", "-xzm"], input=packed, cwd=tmp_path, check=True, timeout=60)
    assert sha256(source_archive(tmp_path, archive_time(packed))).digest() == sha256(packed).digest()


@pytest.mark.programs
def test_the_source_has_its_commit_and_time_and_no_passwords(source: Path, tmp_path: Path) -> None:
    (source / "deploy/stacks/a/secrets").mkdir(parents=True)
    for name in (".env", "secrets/key"):
        (source / "deploy/stacks/a" / name).touch()
    assert unpacked(source, tmp_path / "plain") == ({*FILES}, TIME_S)
    commit = f"git init -q; git add {' '.join(FILES)}; git -c user.name=a -c user.email=a@b commit -qm a"
    variables = {"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": f"{TIME_S + 5} +0000"}
    subprocess.run(["sh", "-ec", commit], cwd=source, env=variables, check=True, timeout=60)
    (source / "deploy/restic.env").touch()
    assert unpacked(source, tmp_path / "clean") == ({*FILES}, TIME_S + 5)
    assert find_commit(tmp_path / "clean") == find_commit(source) != ""
    (source / "covey/a.py").rename(source / "covey/b.py")
    names, changed_s = unpacked(source, tmp_path / "changed")
    assert (names ^ {*FILES}, changed_s > TIME_S + 5) == ({"covey/a.py", "covey/b.py"}, True)
    (source / CARRIED).write_bytes(b"carried")
    assert source_archive(source) == b"carried"
