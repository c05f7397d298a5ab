"""A digest of the names, sizes and times of a folder's files, by which a copy is recognized without reading it."""

import hashlib
import os
import stat
import time


class FolderListing:
    """Takes the files and links of a folder in any order. Times count in whole seconds, which all tools keep."""

    def __init__(self) -> None:
        self._total = 0

    def add(self, path: bytes, size_bytes: int, modified_s: int) -> None:
        """Take a file, by its path in the folder."""
        self._total ^= int.from_bytes(hashlib.sha256(b"%d %d %b" % (size_bytes, modified_s, path)).digest())

    def add_link(self, path_and_target: bytes) -> None:
        """Take a symbolic link, as `PATH/TARGET`. A link such as `current` often chooses the release that runs."""
        self.add(path_and_target, -1, 0)

    def hexdigest(self) -> str:
        """Return the digest; nothing if there are no files."""
        return f"{self._total:064x}" if self._total else ""


def listing_of(path: str, ends_at_s: float) -> str:
    """Return the digest of a folder, or of one file. Raises `OSError`, also at the `time.monotonic()` that is given."""
    listing, root = FolderListing(), os.fsencode(path)
    left = [(b"", os.stat(root))]
    while left:
        name, status = left.pop()
        if time.monotonic() > ends_at_s:
            raise TimeoutError(f"{path} has too many files")
        if stat.S_ISREG(status.st_mode):
            listing.add(name, status.st_size, status.st_mtime_ns // 10**9)
        elif stat.S_ISLNK(status.st_mode):
            listing.add_link(name + b"/" + os.readlink(os.path.join(root, name)))
        elif stat.S_ISDIR(status.st_mode):
            with os.scandir(os.path.join(root, name)) as entries:
                left += (
                    (os.path.join(name, each.name), each.stat(follow_symlinks=False)) for each in entries
                )
    return listing.hexdigest()
