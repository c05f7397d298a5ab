"""Archives that are made to be costly, or to leave something behind."""

import gzip
import inspect
import os
import sys
import tracemalloc
from contextlib import closing
from pathlib import Path

import pytest

from covey.archives.compression import Decompression
from covey.archives.entry import ArchivedKind, ArchiveEntry
from covey.archives.tar_headers import END, header
from covey.archives.tar_reader import ArchiveInput, _records
from covey.archives.unpacking import Unpacking, UnpackRules
from covey.errors import CoveyError, InvalidArgument
from tests.fuzz.archives import member

REPLACING = UnpackRules(keep_kinds=False)
BROKEN = b"x" * 512


def unpack(data: bytes, root: Path, rules: UnpackRules = REPLACING) -> None:
    top = os.open(root, os.O_PATH)
    try:
        with closing(Unpacking(top, b"/", rules)) as work:
            work.add(data)
            work.finish()
    finally:
        os.close(top)


def entry(kind: bytes, name: bytes, target: bytes = b"") -> bytes:
    return header(ArchiveEntry(name, ArchivedKind(kind), 0o755, target=target))


def test_the_records_of_a_header_are_read_without_copies_of_the_rest() -> None:
    data = b"6 a=b\n" * 10_000 + b"8 uid=1\n"
    tracemalloc.start()
    try:
        assert _records(data) == {"uid": b"1"}
        assert tracemalloc.get_traced_memory()[1] < len(data) / 4
    finally:
        tracemalloc.stop()


def test_a_long_header_is_not_copied_for_each_piece() -> None:
    source = ArchiveInput()
    steps = source.exactly(100_000)
    for _ in range(100):
        next(steps)
        source.add(bytes(512))
    assert len(source._data) == 512


def test_many_small_streams_are_given_to_the_decompressor_in_bounded_pieces() -> None:
    data = gzip.compress(b"a") * 20_000
    tracemalloc.start()
    try:
        assert sum(map(len, Decompression().pieces(data))) == 20_000
        assert tracemalloc.get_traced_memory()[1] < len(data)
    finally:
        tracemalloc.stop()


def test_global_headers_are_bounded_unless_they_are_not_used(tmp_path: Path) -> None:
    def archive(key: bytes) -> bytes:
        return member(b"g", b"g", b"", b"5006 " + (key + b"=").ljust(5000, b"a") + b"\n") + entry(b"0", b"f")

    unpack(archive(b"comment"), tmp_path)
    with pytest.raises(InvalidArgument, match="global headers of more than"):
        unpack(archive(b"SCHILY.xattr.user.a"), tmp_path)


def test_a_device_number_that_the_kernel_cannot_have_is_refused(tmp_path: Path) -> None:
    block = bytearray(entry(b"3", b"device"))
    block[329:337] = b"\x80" + (2**31).to_bytes(7, "big")
    block[148:156] = b"%06o\0 " % (sum(block) - sum(block[148:156]) + 8 * 32)
    with pytest.raises(InvalidArgument, match="damaged at device"):
        unpack(bytes(block), tmp_path, UnpackRules(privileged=True))


@pytest.mark.parametrize(
    "begun",
    [
        entry(b"5", b"d") + entry(b"0", b"d"),
        entry(b"5", b"d") + entry(b"2", b"d", b"nowhere") + entry(b"0", b"d/f"),
    ],
    ids=["a file", "a link"],
)
def test_what_has_replaced_a_new_folder_is_removed_after_a_failure(tmp_path: Path, begun: bytes) -> None:
    with pytest.raises(CoveyError):
        unpack(begun + BROKEN, tmp_path)
    assert os.listdir(tmp_path) == []


def test_deep_folders_are_made_and_removed_without_recursion(tmp_path: Path) -> None:
    limit, frames = sys.getrecursionlimit(), len(inspect.stack(0))
    sys.setrecursionlimit(frames + 60)
    try:
        deep = entry(b"0", b"d/" * 100 + b"f")
        with pytest.raises(InvalidArgument, match="damaged"):
            unpack(deep + BROKEN, tmp_path)
        assert os.listdir(tmp_path) == []
        unpack(deep + END, tmp_path)
        unpack(entry(b"0", b"d") + END, tmp_path)
    finally:
        sys.setrecursionlimit(limit)
    assert (tmp_path / "d").is_file()
