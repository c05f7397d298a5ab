"""The source of `covey volume copy-folder` as one text: a node's folder is `/PATH`, and a volume's is `VOLUME:/PATH`."""

import posixpath

from covey.errors import InvalidArgument
from covey.model.objects import Storage
from covey.model.volumes import is_volume_name


def parse_folder(text: str) -> Storage:
    """Read a source, and normalize its path. Raises `InvalidArgument`."""
    volume, _, path = ("", "", text) if text.startswith("/") else text.partition(":")
    if not path.startswith("/") or "\0" in path or (path != text and not is_volume_name(volume)):
        raise InvalidArgument(
            f"{text!r} is not an absolute path; give the folder's path on its node, as `covey service inspect` shows "
            "it, or VOLUME:/PATH for a folder in a volume"
        )
    if volume and ".." in path.split("/"):
        raise InvalidArgument(f"{text!r} has '..'; give the folder's path from the top of the volume")
    return Storage(volume=volume, path=posixpath.normpath("/" + path.lstrip("/")))


def folder_text(folder: Storage) -> str:
    """Write a source."""
    return f"{folder.volume}:{folder.path}" if folder.volume else folder.path
