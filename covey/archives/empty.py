"""The archive that a restore unpacks to leave a volume empty."""

import tarfile

from .tar_headers import END


def empty_archive() -> bytes:
    """Return the archive of a volume as it is when it has just been created."""
    top = tarfile.TarInfo(".")
    top.type, top.mode = tarfile.DIRTYPE, 0o755
    return top.tobuf() + END
