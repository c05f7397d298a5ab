"""The version, the changelog and the security policy name the same releases."""

import re
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[2]
CHANGELOG = (ROOT / "CHANGELOG.md").read_text()
SCREEN_LINES = 45


def test_the_version_is_that_of_the_newest_release() -> None:
    newest = re.findall(r"(?m)^## (\d\S+)", CHANGELOG)[0]
    assert tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"] == newest
    assert f"supported release is {newest}." in (ROOT / "SECURITY.md").read_text()


def test_each_release_has_left_stored_files() -> None:
    commits = re.findall(r"(?m)^Commit `(\w+)`", CHANGELOG)
    assert sorted(commits) == sorted(path.name for path in (ROOT / "tests/compat/stored").iterdir())


def test_each_release_fits_a_screen() -> None:
    for section in CHANGELOG.split("\n## ")[1:]:
        assert section.count("\n") <= SCREEN_LINES, f"shorten {section.splitlines()[0]} to what users skim"
