"""Small tar archives, as Covey packs them and as Python does."""

import io
import os
import tarfile
from pathlib import Path

from covey.archives.packing import Packing, batches
from covey.archives.unpacking import UnpackRules

UNPACK_ALL = UnpackRules(keep_owners=os.geteuid() == 0, privileged=True)


def packed(path: Path, name: bytes = b"tree", *, sparse: bool = True) -> bytes:
    place = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    try:
        return b"".join(batches(Packing(place, name, sparse=sparse).pieces()))
    finally:
        os.close(place)


def made(*entries: tarfile.TarInfo, data: bytes = b"") -> bytes:
    """An archive as Python writes it."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for entry in entries:
            entry.size = len(data) if entry.isreg() else 0
            archive.addfile(entry, io.BytesIO(data))
    return out.getvalue()


def entry(name: str, kind: bytes = tarfile.REGTYPE, target: str = "") -> tarfile.TarInfo:
    info = tarfile.TarInfo(name)
    info.type, info.linkname = kind, target
    return info
