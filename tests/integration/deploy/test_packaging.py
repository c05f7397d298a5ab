"""Covey installed as people install it: from a wheel, by setup.sh, and as a Debian package.

The dependencies are borrowed from .venv. `make nightly` also downloads them: the oldest allowed, and the locked ones.
"""

import os
import re
import subprocess
import sys
import sysconfig
import tarfile
import tomllib
from functools import partial
from pathlib import Path

import msgspec
import pytest

from cli.hosts.package_file import read_package
from cli.source_archive import CARRIED
from covey.version import find_version
from node.settings import DaemonSettings
from tests.support import repository
from tests.support.waiting import TIMEOUT_S

pytestmark = pytest.mark.root

ROOT = Path(__file__).parents[3]
PYTHON = f"python{sys.version_info.major}.{sys.version_info.minor}"
IMPORT_ALL = """
import importlib, pkgutil
for top in ("covey", "cli", "manager", "agent", "gateway", "node", "devcluster"):
    package = importlib.import_module(top)
    for module in pkgutil.walk_packages(package.__path__, f"{top}."):
        if not module.name.endswith("__main__"):
            importlib.import_module(module.name)
"""


def run(*argv: object, cwd: Path | None = None, packages: Path | str = "") -> str:
    environment = os.environ | {"PYTHONPATH": str(packages)}
    done = subprocess.run(
        [str(each) for each in argv],
        cwd=cwd,
        env=environment,
        capture_output=True,
        text=True,
        timeout=4 * TIMEOUT_S,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def borrowed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with links to the packages of .venv, but for Covey and pip."""
    folder = tmp_path_factory.mktemp("packages")
    for package in Path(sysconfig.get_path("purelib")).iterdir():
        if "covey" not in package.name and not package.name.startswith("pip"):
            (folder / package.name).symlink_to(package)
    return folder


@pytest.fixture(
    scope="module",
    params=["borrowed", pytest.param("oldest", marks=[pytest.mark.campaign, pytest.mark.nightly])],
)
def installed(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, borrowed: Path
) -> Path:
    """The programs of a wheel that was installed in a virtual environment of its own."""
    folder = tmp_path_factory.mktemp("wheel")
    run(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder, cwd=ROOT)
    (wheel,) = folder.glob("*.whl")
    run(sys.executable, "-m", "uv", "venv", "-q", "--python", sys.executable, folder / "venv")
    python = folder / "venv" / "bin" / "python"
    install = (sys.executable, "-m", "uv", "pip", "install", "-q", "--python", python)
    if request.param == "oldest":
        run(*install, "--resolution", "lowest-direct", f"covey[acme,etcd,notify,otel] @ file://{wheel}")
    else:
        run(*install, "--offline", "--no-deps", wheel)
        (folder / "venv" / "lib" / PYTHON / "site-packages" / "borrowed.pth").write_text(f"{borrowed}\n")
    return python.parent


def test_every_module_of_a_wheel_can_be_imported(installed: Path, tmp_path: Path) -> None:
    run(installed / "python", "-P", "-W", "error::ImportWarning", "-c", IMPORT_ALL, cwd=tmp_path)
    assert "service" in run(installed / "covey", "--help", cwd=tmp_path)
    assert "--state-dir" in run(installed / "coveyd", "--help", cwd=tmp_path)


def test_a_wheel_reports_the_version_of_its_checkout(installed: Path, tmp_path: Path) -> None:
    for program in ("covey", "coveyd"):
        assert (
            run(installed / program, "--version", cwd=tmp_path)
            == f"{program}, version {find_version(ROOT)}\n"
        )


def test_a_wheel_brings_what_a_host_needs(installed: Path, tmp_path: Path) -> None:
    told = run(installed / "covey", "system", "install", "--unit-dir", tmp_path)
    assert "systemctl enable --now coveyd" in told
    assert f"ExecStart={installed}/coveyd\n" in (tmp_path / "coveyd.service").read_text()
    (package,) = (installed.parent / "lib" / PYTHON / "site-packages").glob("covey")
    assert (package / "py.typed").exists()
    with tarfile.open(package.parent / CARRIED) as source:
        assert source.getmember("deploy/deb/build.sh").mode == 0o755
        assert {"requirements-host.lock", "deploy/wheel_hook.py", "docs/index.md"} <= set(source.getnames())


def missing_files(site: Path) -> list[str]:
    """The files of Covey's packages that an installation lacks, such as templates."""
    packages = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"][
        "wheel"
    ]
    files = [name for name in repository.files() if name.partition("/")[0] in packages["packages"]]
    return [name for name in files if not (site / name).exists()]


def test_a_wheel_has_every_file_of_the_packages(installed: Path) -> None:
    assert missing_files(installed.parent / "lib" / PYTHON / "site-packages") == []


def test_the_debian_package_depends_on_what_the_installer_finds_missing(tmp_path: Path) -> None:
    fields = dict(line.split(": ") for line in run(ROOT / "deploy/install.sh", "--control").splitlines())
    bare_host = ("env", f"COVEY_INSTALL_ROOT={tmp_path}")
    missing = run(*bare_host, ROOT / "deploy/install.sh", "--list").split()
    first_choices = fields["Depends"].replace("runc | crun", "runc").split(", ")
    assert first_choices == [each for each in missing if not each.startswith("python3")]
    assert "runc | crun" in fields["Depends"]
    assert {"haproxy", "procps"} <= set(fields["Recommends"].split(", "))
    assert "buildah" in fields["Suggests"].split(", ")


@pytest.mark.campaign
@pytest.mark.timeout(900)
@pytest.mark.nightly
def test_a_debian_package_works_on_the_release_that_built_it(tmp_path: Path) -> None:
    """It is only unpacked; `tests/hosts` installs one."""
    package = Path(run(ROOT / "deploy/deb/build.sh", tmp_path).strip())
    python = Path("/usr/bin/python3").resolve().name
    libc = os.confstr("CS_GNU_LIBC_VERSION") or ""
    assert run("dpkg-deb", "--field", package, "Depends").startswith(
        f"{python}, libc6 (>= {libc.split()[1]}), "
    )
    version = run("dpkg-deb", "--field", package, "Version").strip()
    release, _, commit = find_version(ROOT).partition("+")
    assert commit in version
    run("dpkg", "--compare-versions", version, "gt", "0.3.0-99999999")
    if ".dev" in release:
        run("dpkg", "--compare-versions", version, "lt", f"{release.partition('.dev')[0]}-0")
    (tmp_path / "status").touch()  # as if nothing were installed
    bare_host = ("-o", f"Dir::State::status={tmp_path}/status", "-o", f"Dir::Cache={tmp_path}")
    planned = run("apt-get", "--simulate", *bare_host, "install", package)
    assert all(f"Inst {name} " in planned for name in (python, "conmon", "covey"))

    run("dpkg-deb", "--extract", package, tmp_path / "host")
    home = tmp_path / "host/usr/lib/covey/package"
    site = home / "lib" / python / "site-packages"
    run(home / "bin/python", "-P", "-c", f"{IMPORT_ALL}\nimport acme, aetcd, opentelemetry.sdk", cwd=tmp_path)
    imports = run(
        "sh", "-c", '"$0" -v "$1" --help 2>&1', home / "bin/python", home / "bin/covey", cwd=tmp_path
    )
    assert f"matches {site}/cli/app.py" in imports, "what was compiled at the build is used"
    assert missing_files(site) == []
    documents = tmp_path / "host/usr/share/doc/covey"
    assert "cryptography" in (documents / "copyright").read_text()
    example = re.sub(r"(?m)^#(?=\w)", "", (documents / "examples/coveyd.toml").read_text())
    assert msgspec.convert(tomllib.loads(example), DaemonSettings) == DaemonSettings()
    assert (tmp_path / "host/usr/share/man/man1/covey-node-add.1.gz").exists()
    assert not (tmp_path / "host/etc/covey").exists()
    assert read_package(str(package)).covey_version == find_version(ROOT)
    assert not [name for name in ("hatchling", "pip", "pytest") if (site / name).exists()]
    assert run("sh", "-c", 'grep -rlF "$0" "$1" || true', ROOT, tmp_path / "host") == "", (
        "no path of the build"
    )


@pytest.mark.campaign
@pytest.mark.nightly
def test_the_lock_file_can_be_installed_by_every_supported_python(tmp_path: Path) -> None:
    """Its packages are there for each of them, built: a host has no compiler."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    versions = [each.rpartition(" ")[2] for each in project["classifiers"] if ":: Python :: 3." in each]
    assert versions[0] == project["requires-python"].removeprefix(">=")
    install = ("-m", "uv", "pip", "install", "-q", "--dry-run", "--no-deps", "--only-binary", ":all:")
    locked = ("--require-hashes", "-r", ROOT / "requirements-host.lock", "--target", tmp_path)
    for version in versions:
        run(sys.executable, *install, *locked, "--python-version", version)


@pytest.mark.campaign
@pytest.mark.parametrize("locked", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_a_virtual_environment_of_another_python_is_replaced(
    tmp_path: Path, borrowed: Path, locked: bool
) -> None:
    """As after an upgrade of Debian: .venv/bin/python is the new version, and the packages are the old one's."""
    copied = [name for name in repository.files() if not name.startswith("tests/")]
    run("cp", "--parents", *copied, tmp_path, cwd=ROOT)
    if not locked:
        (tmp_path / "requirements-host.lock").write_text("# nothing to download\n")
    here = partial(run, cwd=tmp_path, packages="" if locked else borrowed)
    run(sys.executable, "-m", "venv", "--without-pip", tmp_path / ".venv")
    libraries = tmp_path / ".venv" / "lib"
    (libraries / PYTHON).rename(libraries / "python3.9")
    here("deploy/setup.sh", "--host")
    assert [folder.name for folder in libraries.iterdir()] == [PYTHON]
    assert "Client: " in here(".venv/bin/covey", "version")
    assert not list(libraries.glob("*/site-packages/mypy")), "a host needs no tools for development"
    assert here("deploy/setup.sh", "--host") == "", "nothing has changed"
    # Its Python was removed, and another one of the same version is there.
    for link in (tmp_path / ".venv" / "bin").glob("python*"):
        link.unlink()
        link.symlink_to(tmp_path / "removed" / "python3")
    here("deploy/setup.sh", "--host")
    assert "Client: " in here(".venv/bin/covey", "version")
