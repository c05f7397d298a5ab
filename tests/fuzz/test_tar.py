"""Tar archives, unpacked as by `covey cp` and by the restore of a volume.

The first byte chooses the rules, and whether the rest is an archive or a script for one (`archives.built`).
"""

import bz2
import gzip
import io
import lzma
import os
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

from covey.archives.entry import ArchivedKind, ArchiveEntry
from covey.archives.tar_headers import END, header
from covey.archives.unpacking import Unpacking, UnpackRules
from covey.errors import Refused, Unavailable
from tests.fuzz.archives import FIELD, NEXT, built, expands_much, with_checksums
from tests.fuzz.campaign import fuzz
from tests.fuzz.target import Target

RULES = (
    UnpackRules(),
    UnpackRules(keep_kinds=False, inherit_owners=True),
    UnpackRules(keep_owners=True, privileged=True),
    UnpackRules(keep_owners=True, privileged=True, exact=True),
)
SCRIPT, SMALL_PIECES = 4, 8


def parse(data: bytes) -> None:
    mode = data[0] if data else 0
    archive = built(data[1:]) if mode & SCRIPT else with_checksums(data[1:])
    if expands_much(archive):
        return
    top = Path(tempfile.mkdtemp())
    try:
        (top / "root").mkdir()
        (top / "outside").write_bytes(b"kept")
        before = state(top)
        try:
            unpack(archive, top / "root", RULES[mode % 4], 509 if mode & SMALL_PIECES else 512 * 1024)
        finally:
            assert state(top) == before, "something has changed outside of the root"
            assert not [name for name in os.listdir(top / "root") if is_unfinished(name, archive)]
    finally:
        remove(top)


def unpack(archive: bytes, root: Path, rules: UnpackRules, piece: int) -> None:
    place = os.open(root, os.O_PATH)
    try:
        with closing(Unpacking(place, b"/", rules)) as unpacking:
            for at in range(0, len(archive), piece):
                unpacking.add(archive[at : at + piece])
            unpacking.finish()
    finally:
        os.close(place)


def state(top: Path) -> object:
    """What an unpacker must not change: the files beside its root, and the number of open descriptors."""
    files = [(each.st_mode, each.st_nlink, each.st_ctime_ns) for each in map(os.stat, (top, top / "outside"))]
    return files, sorted(os.listdir(top)), len(os.listdir("/proc/self/fd"))


def is_unfinished(name: str, archive: bytes) -> bool:
    return name.startswith(".covey-copy-") and b".covey-copy-" not in archive


def remove(top: Path) -> None:
    with suppress(RecursionError):
        return shutil.rmtree(top)
    subprocess.run(["rm", "-rf", "--one-file-system", top], check=True)
    return None


def archives() -> Iterator[bytes]:
    sparse = ArchiveEntry(b"sparse", ArchivedKind.FILE, size=9000, pieces=[(0, 2), (4096, 2)])
    yield header(sparse) + b"abcd".ljust(512, b"\0") + END
    entries = (
        ArchiveEntry(b"./", ArchivedKind.FOLDER, 0o755, modified_ns=-1),
        ArchiveEntry(b"d/" + b"n" * 120, ArchivedKind.FILE, uid=1 << 22, attributes={"user.a=": b"1"}),
        ArchiveEntry(b"null", ArchivedKind.CHARACTER_DEVICE, device=(1, 3)),
    )
    yield b"".join(map(header, entries)) + END
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=tarfile.GNU_FORMAT) as archive:
        link = tarfile.TarInfo("l" * 101)
        link.type, link.linkname = tarfile.SYMTYPE, "t" * 101
        archive.addfile(link)
    yield out.getvalue()[:3584]
    old = bytearray(built(b"Sold" + FIELD * 2 + b"ab"))
    old[386:410], old[483:495] = b"%011o\0%011o\0" % (512, 2), b"%011o\0" % 1024
    yield bytes(old)
    plain = built(b"0file" + FIELD * 2 + b"data")
    yield gzip.compress(plain[:700], mtime=0) + gzip.compress(plain[700:], mtime=0)
    yield bz2.compress(plain)
    yield lzma.compress(plain, preset=0)
    yield b"\x28\xb5\x2f\xfd\0\x58" + (len(plain) << 3 | 1).to_bytes(3, "little") + plain  # zstd, not packed


def scripts() -> Iterator[bytes]:
    for text in (
        b"5d;0d/f||data;1d/h|d/f;2d/s|f;6d/p;5d/e;0d/f||again;0a/b/c;5a;0d",
        b"2up|..;0up/outside||changed;2out|../outside;1hard|out;0out||changed;1h|../outside",
        b"5d;2l|d;0l/f;5l/e;2d/back|/;5d/back/x;0d/e",
        b"gg||11 uid=123\n13 comment=a\n;xx||12 path=a/b\n13 mtime=1.5\n25 SCHILY.xattr.user.a=b\n;0f;0g",
        b"xx||26 GNU.sparse.map=0,1,9,1\n22 GNU.sparse.size=99\n;0f||ab;Kk||target;2l",
    ):
        yield text.replace(b";", NEXT).replace(b"|", FIELD)


def seeds() -> Iterator[bytes]:
    for rules in range(len(RULES)):
        yield from (bytes([rules | SMALL_PIECES * (rules % 2)]) + each for each in archives())
        yield from (bytes([rules | SCRIPT]) + each for each in scripts())


WORDS = b"../ ./ / ustar path= linkpath= size= GNU.sparse.major=1 SCHILY.xattr. \x80\0\0\0 \xff\xff\xff\xff"
# `Unavailable` has what the file system refuses for a reason that has no error of its own, such as a file's size.
TARGET = Target(parse, (Refused, Unavailable), seeds, (*WORDS.split(b" "), NEXT, FIELD))


def test_tar_archives() -> None:
    fuzz("tar")
