"""A checkout names its commit, wherever git keeps it."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from covey import version
from covey.version import RELEASE, find_version

pytestmark = pytest.mark.programs

DEV = "1.2.0.dev0"


def git(folder: Path, *words: str) -> str:
    settings = ("-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "commit.gpgsign=false")
    return subprocess.check_output(["git", *settings, *words], cwd=folder, text=True, timeout=60).strip()


def commit(folder: Path) -> str:
    """Make one, and return the version that it should have."""
    git(folder, "commit", "-q", "--allow-empty", "-m", "more")
    return f"{DEV}+g{git(folder, 'rev-parse', 'HEAD')[:7]}"


@pytest.fixture
def clone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(version, "RELEASE", DEV)
    monkeypatch.setattr(version, "_ARCHIVED", "")
    git(tmp_path, "init", "-q", "clone")
    return tmp_path / "clone"


def test_the_version_follows_the_branch_also_when_it_is_packed(clone: Path) -> None:
    assert find_version(clone) == DEV
    first = commit(clone)
    assert find_version(clone) == first
    git(clone, "pack-refs", "--all")
    assert find_version(clone) == first
    second = commit(clone)
    assert find_version(clone) == second
    git(clone, "checkout", "-q", "--detach", "HEAD~")
    assert find_version(clone) == first


def test_a_worktree_has_its_own_commit(clone: Path) -> None:
    first, worktree = commit(clone), clone.with_name("worktree")
    git(clone, "worktree", "add", "-q", "-b", "topic/one", str(worktree))
    second = commit(worktree)
    assert (find_version(clone), find_version(worktree)) == (first, second)
    git(clone, "pack-refs", "--all")
    assert (find_version(clone), find_version(worktree)) == (first, second)
    shutil.rmtree(clone)
    assert find_version(worktree) == DEV


def test_an_installed_wheel_has_the_commit_of_its_build_not_of_a_clone_around_it(clone: Path) -> None:
    commit(clone)
    (clone / "packages").mkdir()
    assert find_version(clone / "packages") == DEV
    (clone / "packages" / f"covey-{DEV}+g1234abc.dist-info").mkdir()
    assert find_version(clone / "packages") == f"{DEV}+g1234abc"


def test_a_release_names_no_commit(clone: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    commit(clone)
    monkeypatch.setattr(version, "RELEASE", "1.2.0")
    assert find_version(clone) == "1.2.0"


def test_an_archive_names_the_commit_that_it_was_made_of(clone: Path, tmp_path: Path) -> None:
    (clone / "covey").mkdir()
    source = Path(version.__file__).read_text().replace(f'"{RELEASE}"', f'"{DEV}"')
    (clone / "covey/version.py").write_text(
        re.sub(r'(?m)^_ARCHIVED = "\w+"', '_ARCHIVED = "$Format:%H$"', source)
    )
    shutil.copy(Path(version.__file__).parents[1] / ".gitattributes", clone)
    git(clone, "add", ".")
    expected = commit(clone)
    git(clone, "archive", "-o", str(tmp_path / "source.tar"), "HEAD")
    subprocess.run(["tar", "xf", "source.tar"], cwd=tmp_path, check=True, timeout=60)
    ask = [sys.executable, "-c", "import runpy; print(runpy.run_path('covey/version.py')['VERSION'])"]
    assert subprocess.check_output(ask, cwd=tmp_path, text=True, timeout=60).strip() == expected
