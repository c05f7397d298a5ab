"""Unpacks the context that a client has sent. Nothing in it may lead to a file of this host."""

import os
import stat
from contextlib import closing
from pathlib import Path
from typing import IO

from covey.archives.unpacking import Unpacking, UnpackRules
from covey.errors import InvalidArgument
from covey.io.trees import walk_tree

_PIECE_BYTES = 1024 * 1024


def unpack_context(archive: IO[bytes], folder: Path, dockerfile: str) -> Path:
    """Unpack into a new folder, and return the path of the Dockerfile. Raises `InvalidArgument`."""
    folder.mkdir()
    root = os.open(folder, os.O_PATH | os.O_DIRECTORY)
    try:
        with closing(Unpacking(root, b"/", UnpackRules(privileged=True))) as unpacking:  # it keeps setuid
            while piece := archive.read(_PIECE_BYTES):
                unpacking.add(piece)
            unpacking.finish()
    finally:
        os.close(root)
    for each in walk_tree(folder):
        for name in each.files:
            if stat.S_IFMT(os.lstat(name, dir_fd=each.fd).st_mode) in (stat.S_IFBLK, stat.S_IFCHR):
                raise InvalidArgument(
                    f"{Path(each.path, name)} in the build context is a device; add it to .dockerignore"
                )
    return _find_dockerfile(folder, dockerfile.lstrip("/") or "Dockerfile")


def _find_dockerfile(folder: Path, name: str) -> Path:
    if name == "Dockerfile" and not os.path.lexists(folder / name) and os.path.lexists(folder / "dockerfile"):
        name = "dockerfile"
    for each in (name, ".dockerignore", f"{name}.dockerignore"):
        if not Path(os.path.realpath(folder / each)).is_relative_to(folder.resolve()):
            raise InvalidArgument(f"{each} points outside the build context; put the file itself there")
    if not (folder / name).is_file():  # programs look for the first words, which are Docker's
        raise InvalidArgument(
            f"Cannot locate specified Dockerfile: {name}; name a file of the context with -f"
        )
    return folder / name
