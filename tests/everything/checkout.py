"""The commit to which results belong."""

import subprocess
from pathlib import Path

from tests.everything.journal import digest

JOURNALS = Path("tests/everything/journals")


def commit() -> str:
    return _git("rev-parse", "--short=8", "HEAD")


def code() -> str:
    """Identifies the commit's files but for journals and prose: a change of those does not count as a fix."""
    files = _git("ls-tree", "-r", "HEAD").splitlines()
    return digest(each for each in files if f"\t{JOURNALS}/" not in each and not each.endswith(".md"))


def changes(since: str) -> str:
    """The files that differ from a commit, but for journals."""
    paths = ("--", ".", f":!{JOURNALS}")
    return _git("status", "--porcelain", *paths) or _git("diff", "--name-status", since, "HEAD", *paths)


def _git(*arguments: str) -> str:
    return subprocess.check_output(
        ["git", "--no-optional-locks", *arguments], text=True, timeout=120
    ).rstrip()
