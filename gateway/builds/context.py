"""Unpacks the context that a client has sent. Nothing in it may lead to a file of this host."""

import os
import stat
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import IO

from covey.archives.unpacking import Unpacking, UnpackRules
from covey.errors import InvalidArgument
from covey.io.trees import walk_tree

_PIECE_BYTES = 1024 * 1024


def unpack_context(archive: IO[bytes], folder: Path, dockerfile: str) -> Path:
    """Unpack into a new folder, and return the path of the Dockerfile. Raises `InvalidArgument`."""
    unpack_folder(iter(lambda: archive.read(_PIECE_BYTES), b""), folder)
    check_inside(folder, ".dockerignore")
    return find_dockerfile(folder, dockerfile)


def unpack_folder(archive: Iterable[bytes], folder: Path) -> None:
    """Unpack the pieces of an archive into a new folder. Raises `InvalidArgument`."""
    folder.mkdir()
    root = os.open(folder, os.O_PATH | os.O_DIRECTORY)
    try:
        with closing(Unpacking(root, b"/", UnpackRules(privileged=True))) as unpacking:  # it keeps setuid
            for piece in filter(None, archive):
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


def check_inside(folder: Path, name: str) -> Path:
    """Return the path of a file that this host will read. Raises `InvalidArgument` if it leads out of the folder."""
    if not Path(os.path.realpath(folder / name)).is_relative_to(folder.resolve()):
        raise InvalidArgument(f"{name} points outside the build context; put the file itself there")
    return folder / name


def find_dockerfile(folder: Path, name: str) -> Path:
    """Return the path of the Dockerfile in what was unpacked. Raises `InvalidArgument`."""
    name = name.lstrip("/") or "Dockerfile"
    if name == "Dockerfile" and not os.path.lexists(folder / name) and os.path.lexists(folder / "dockerfile"):
        name = "dockerfile"
    for each in (name, f"{name}.dockerignore"):
        check_inside(folder, each)
    if not (folder / name).is_file():  # programs look for the first words, which are Docker's
        raise InvalidArgument(
            f"Cannot locate specified Dockerfile: {name}; name a file of the context with -f"
        )
    return folder / name
