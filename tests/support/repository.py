"""The files of the repository, in a clone and in a source archive."""

import os
import subprocess
from fnmatch import fnmatch
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]


@cache
def files(root: Path = ROOT) -> tuple[str, ...]:
    """Their paths from the root, sorted: those that git tracks, or without git all that .gitignore does not name."""
    if (root / ".git").exists():
        listed = subprocess.run(
            ["git", "ls-files", "-z"], cwd=root, stdout=subprocess.PIPE, text=True, check=True
        )
        return tuple(sorted(name for name in listed.stdout.split("\0") if (root / name).is_file()))
    patterns = [line.rstrip("/") for line in (root / ".gitignore").read_text().split()]

    def not_ignored(names: list[str]) -> list[str]:
        return [name for name in names if not any(fnmatch(name, pattern) for pattern in patterns)]

    found = []
    for folder, folders, names in os.walk(root):
        folders[:] = not_ignored(folders)
        found += [os.path.relpath(f"{folder}/{name}", root) for name in not_ignored(names)]
    return tuple(sorted(found))
