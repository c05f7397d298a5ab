"""The version of this code: `0.7.0` for a release, and `0.8.0.dev0+g1234abc`, with the commit, between two releases.

It is found once, at the import, so a process reports the code that it was started with, also after a `git pull`. The
build takes it from here, too (`pyproject.toml`), so this module imports nothing of Covey.
"""

import re
from contextlib import suppress
from pathlib import Path

RELEASE = "0.9.0"
_ARCHIVED = "$Format:%H$"  # `git archive` puts the commit here (.gitattributes)


def find_version(root: Path) -> str:
    """Return the version of the packages in `root`: a checkout, a source archive, or where a wheel was installed."""
    if ".dev" not in RELEASE:
        return RELEASE
    for installed in root.glob(f"covey-{RELEASE}*.dist-info"):
        return installed.stem.removeprefix("covey-")
    return f"{RELEASE}+g{commit[:7]}" if (commit := find_commit(root)) else RELEASE


def find_commit(root: Path) -> str:
    """Return the commit of a checkout or a source archive; empty if it is unknown."""
    commit = _ARCHIVED
    with suppress(OSError, UnicodeError):  # no checkout, or one that this user may not read
        commit = _head(root / ".git")
    return commit if re.fullmatch(r"[0-9a-f]{40,}", commit) else ""


def _head(git: Path) -> str:
    """Read what is checked out (gitrepository-layout(5)). `git` may not be installed, and refuses other users' clones."""
    shared = git
    if git.is_file():  # a worktree or a submodule
        shared = git = git.parent / git.read_text().removeprefix("gitdir:").strip()
        if (git / "commondir").exists():
            shared = git / (git / "commondir").read_text().strip()
    head = (git / "HEAD").read_text().strip()
    if not head.startswith("ref: "):
        return head
    ref = head.removeprefix("ref: ")
    if (shared / ref).exists():
        return (shared / ref).read_text().strip()
    packed = (line.partition(" ") for line in (shared / "packed-refs").read_text().splitlines())
    return next((commit for commit, _, name in packed if name == ref), "")


VERSION = find_version(Path(__file__).parents[1])
