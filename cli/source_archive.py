"""The source from which a host builds the Debian package of this very version: a tar archive for `deploy/deb/build.sh`.

A wheel carries it (`deploy/wheel_hook.py`), and in a checkout it is packed when it is needed. As in the archives of
git, each member has the time of the commit. The build of a wheel imports this, so it needs only the standard library.
"""

import gzip
import io
import os
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from covey.io.trees import walk_tree
from covey.version import find_commit

CARRIED = "covey/source.tar.gz"

_PACKAGES = ("agent", "cli", "covey", "devcluster", "gateway", "manager", "node")
_FOLDERS = (*_PACKAGES, "deploy", "docs")
_FILES = ("CHANGELOG.md", "README.md", "SECURITY.md", "pyproject.toml", "requirements-host.lock")
_LEFT_BY_USE = {"__pycache__", "secrets", "root.pem"}
_GIT_TIMEOUT_S = 60


def source_archive(root: Path, time_s: int = 0) -> bytes:
    """Return the source of the packages in `root`, with the time `time_s` if that is given. Raises OSError."""
    if (root / CARRIED).exists():
        return (root / CARRIED).read_bytes()
    try:
        names, changed_s = _known_to_git(root)
    except (OSError, subprocess.SubprocessError):  # no clone, or no git
        names = [*_FILES, *_walked(root)]
        changed_s = max(int((root / name).stat().st_mtime) for name in names)
    files = {name: (root / name).read_bytes() for name in sorted(names)}
    if commit := find_commit(root):
        files[".git/HEAD"] = f"{commit}\n".encode()  # all that covey/version.py reads
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            member.size, member.mtime = len(data), time_s or changed_s
            member.mode = 0o755 if data.startswith(b"#!") else 0o644  # a zip file or a copy may have lost it
            archive.addfile(member, io.BytesIO(data))
    return gzip.compress(packed.getvalue(), 6, mtime=0)


def archive_time(packed: bytes) -> int:
    """Return the time of the source in an archive, which orders the packages between two releases."""
    with tarfile.open(fileobj=io.BytesIO(packed), mode="r:gz") as archive:
        return int(next(iter(archive)).mtime)


def _known_to_git(root: Path) -> tuple[list[str], int]:
    """Return the files, and the time of the commit or of the last change since.

    Untracked files count only in the Python packages. Beside a sample, they may be somebody's passwords.
    """

    def git(*arguments: str) -> list[str]:
        argv = ["git", "--no-optional-locks", "--git-dir=.git", *arguments]
        done = subprocess.run(argv, cwd=root, capture_output=True, check=True, timeout=_GIT_TIMEOUT_S)
        return [each for each in os.fsdecode(done.stdout).split("\0") if each]

    committed_s = int(git("log", "-1", "-z", "--no-show-signature", "--format=%ct")[0])
    new = git("ls-files", "-z", "--others", "--exclude-standard", "--", *_PACKAGES)
    changed = git("diff", "-z", "--name-only", "--no-renames", "HEAD", "--", *_FOLDERS, *_FILES)
    names = {*git("ls-files", "-z", "--", *_FOLDERS, *_FILES), *new}
    times = [max(committed_s + 1, _changed_s(root / name)) for name in (*new, *changed)]
    return [name for name in names if (root / name).is_file()], max([committed_s, *times])


def _changed_s(path: Path) -> int:
    with suppress(FileNotFoundError):
        return int(path.lstat().st_ctime)
    return _changed_s(path.parent)


def _walked(root: Path) -> Iterator[str]:
    for top in _FOLDERS:
        for folder in walk_tree(root / top):
            for path in (Path(top, folder.path, name) for name in folder.files):
                parts = path.parent.parts if path.name == ".gitignore" else path.parts
                if not any(part.startswith(".") or part in _LEFT_BY_USE for part in parts):
                    yield str(path)
