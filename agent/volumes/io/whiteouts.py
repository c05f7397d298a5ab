"""The marks by which overlayfs records deleted files in a layer."""

import os
import stat
from pathlib import Path

from covey.io.trees import walk_tree


def is_whiteout(status: os.stat_result) -> bool:
    """Tell whether a file is such a mark."""
    return stat.S_ISCHR(status.st_mode) and status.st_rdev == 0


def remove_whiteouts(upper: Path) -> None:
    """Remove the marks of deleted files from a layer that is to become a plain directory."""
    for folder in walk_tree(upper):
        for name in folder.files:
            if is_whiteout(os.lstat(name, dir_fd=folder.fd)):
                os.unlink(name, dir_fd=folder.fd)
