"""The version, the changelog and the security policy name the same releases."""

import re
from pathlib import Path

from covey.version import RELEASE
from tests.support.releases.released import LATEST

ROOT = Path(__file__).parents[2]
CHANGELOG = (ROOT / "CHANGELOG.md").read_text()
RELEASES = re.findall(r"(?m)^## (\d\S+)", CHANGELOG)


def numbers(version: str) -> list[int]:
    return [int(each) for each in version.split(".")[:3]]


def test_only_a_release_has_the_version_of_a_release() -> None:
    if CHANGELOG.split("\n## ")[1].startswith("Unreleased"):
        assert RELEASE.endswith(".dev0")
        assert numbers(RELEASE) > numbers(RELEASES[0])
    else:
        assert RELEASES[0] == RELEASE


def test_the_newest_release_is_supported() -> None:
    assert f"supported release is {RELEASES[0]}." in (ROOT / "SECURITY.md").read_text()


def test_each_release_has_left_stored_files() -> None:
    commits = re.findall(r"(?m)^Commit `(\w+)`", CHANGELOG)
    assert len(commits) == len(set(RELEASES) - {RELEASE}), (
        "a release cannot name its own commit; the next one does"
    )
    assert sorted(commits) == sorted(path.name for path in (ROOT / "tests/compat/stored").iterdir())
    assert LATEST.startswith(commits[0]), "`make extended` upgrades from the newest release"
