"""Unpacks the context that a client has sent. Nothing in it may lead to a file of this host."""

import os
from contextlib import closing
from pathlib import Path
from typing import IO

from covey.archives.unpacking import Unpacking, UnpackRules
from covey.errors import InvalidArgument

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
    for path in (Path(parent, name) for parent, _, names in os.walk(folder) for name in names):
        if not path.is_symlink() and (path.is_block_device() or path.is_char_device()):
            raise InvalidArgument(
                f"{path.relative_to(folder)} in the build context is a device; name it in .dockerignore"
            )
    return _find_dockerfile(folder, dockerfile.lstrip("/") or "Dockerfile")


def _find_dockerfile(folder: Path, name: str) -> Path:
    if name == "Dockerfile" and not os.path.lexists(folder / name) and os.path.lexists(folder / "dockerfile"):
        name = "dockerfile"
    for each in (name, ".dockerignore", f"{name}.dockerignore"):
        if not Path(os.path.realpath(folder / each)).is_relative_to(folder.resolve()):
            raise InvalidArgument(f"{each} leads out of the build context; put the file itself there")
    if not (folder / name).is_file():  # programs look for the first words, which are Docker's
        raise InvalidArgument(
            f"Cannot locate specified Dockerfile: {name}; name a file of the context with -f"
        )
    return folder / name
