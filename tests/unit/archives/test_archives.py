"""Archives: there and back, with other programs, and with what is damaged, hostile or breaks off."""

import bz2
import gzip
import io
import lzma
import os
import subprocess
import tarfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from covey.archives.unpacking import Unpacking, UnpackRules
from covey.errors import CoveyError
from tests.support.data import odd_tree
from tests.support.data.tar_archives import UNPACK_ALL, entry, made, packed


@contextmanager
def unpacking(root: Path, folder: bytes = b"/", rules: UnpackRules = UNPACK_ALL) -> Iterator[Unpacking]:
    top = os.open(root, os.O_PATH)
    work = Unpacking(top, folder, rules)
    try:
        yield work
    finally:
        work.close()
        os.close(top)


def unpack(
    data: bytes, root: Path, folder: bytes = b"/", rules: UnpackRules = UNPACK_ALL, piece: int = 65_537
) -> None:
    with unpacking(root, folder, rules) as work:
        for at in range(0, len(data), piece):
            work.add(data[at : at + piece])
        work.finish()


@pytest.mark.parametrize("piece", [511, 65_537])
def test_an_odd_tree_there_and_back(tmp_path: Path, piece: int) -> None:
    tree = odd_tree.make(tmp_path / "tree")
    data = packed(tree)
    assert len(data) < odd_tree.HOLE_BYTES, "holes are not sent"
    (tmp_path / "out").mkdir()
    unpack(data, tmp_path / "out", piece=piece)
    assert odd_tree.describe(tmp_path / "out" / "tree") == odd_tree.describe(tree)
    assert (tmp_path / "out" / "tree" / "sparse").stat().st_blocks * 512 < odd_tree.HOLE_BYTES


@pytest.mark.parametrize("kind", [tarfile.REGTYPE, tarfile.DIRTYPE])
@pytest.mark.parametrize("sent_bytes", [0, 1024], ids=["before", "meanwhile"])
def test_only_new_replaces_nothing(tmp_path: Path, kind: bytes, sent_bytes: int) -> None:
    data = made(entry("a", kind), data=bytes(2000))[: 512 if kind == tarfile.DIRTYPE else None]
    with unpacking(tmp_path, rules=UnpackRules(only_new=True)) as work:
        if sent_bytes:
            work.add(data[:sent_bytes])
        (tmp_path / "a").write_text("present")
        with pytest.raises(CoveyError, match="exists"):
            work.add(data[sent_bytes:] + bytes(1024))
    assert {each.name: each.read_text() for each in tmp_path.iterdir()} == {"a": "present"}


def test_gnu_tar_reads_and_writes_the_same(tmp_path: Path) -> None:
    tree = odd_tree.make(tmp_path / "tree")
    for number, sparse in enumerate((True, False)):
        out = tmp_path / str(number)
        out.mkdir()
        subprocess.run(
            ["tar", "-xpf-"], input=packed(tree, sparse=sparse), cwd=out, check=True, capture_output=True
        )
        assert odd_tree.describe(out / "tree") == odd_tree.describe(tree)
    for form in (
        "--format=posix",
        "--format=gnu",
        "--format=posix --sparse-version=0.1",
        "--format=posix -z",
    ):
        out = tmp_path / form.replace(" ", "")
        out.mkdir()
        command = ["tar", "-cS", *form.split(), "tree"]
        unpack(subprocess.run(command, cwd=tmp_path, check=True, capture_output=True).stdout, out)
        found, expected = odd_tree.describe(out / "tree"), odd_tree.describe(tree)
        if "gnu" in form:  # which keeps whole seconds
            expected = {key: (*v[:2], v[2] // 10**9 * 10**9, *v[3:]) for key, v in expected.items()}  # type: ignore[operator]
        assert found == expected, form


def test_python_reads_the_same(tmp_path: Path) -> None:
    tree = odd_tree.make(tmp_path / "tree")
    with tarfile.open(fileobj=io.BytesIO(packed(tree))) as archive:
        names = {os.fsencode(each.name) for each in archive}
        assert names == {os.path.normpath(b"tree/" + path) for path in odd_tree.describe(tree)}
        sparse = archive.extractfile("tree/sparse")
        assert sparse is not None
        assert sparse.read() == (tree / "sparse").read_bytes()


def test_links_lead_nowhere_outside(tmp_path: Path) -> None:
    (tmp_path / "secret").mkdir()
    (tmp_path / "root" / "secret").mkdir(parents=True)
    (tmp_path / "root" / "up").symlink_to("../" * 20 + "secret")
    (tmp_path / "root" / "absolute").symlink_to("/secret")
    for link in ("up", "absolute"):
        unpack(made(entry(f"{link}/{link}"), data=b"x"), tmp_path / "root")
    unpack(made(entry("new", tarfile.SYMTYPE, "/secret"), entry("new/via"), data=b"x"), tmp_path / "root")
    assert not list((tmp_path / "secret").iterdir())
    assert sorted(each.name for each in (tmp_path / "root" / "secret").iterdir()) == ["absolute", "up", "via"]


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (made(entry("a/../../x")), "points to a parent directory"),
        (made(entry("x", tarfile.LNKTYPE, "../secret")), "points to a parent directory"),
        (made(entry("x", tarfile.LNKTYPE, "")), "link with an empty target"),
        (b"this is a letter, and no archive" * 20, "not a tar archive"),
        (b"", "there is no data"),
        (b"short", "not sent completely"),
        (made(entry("new/x"), data=b"x" * 9_000)[:5_000], "not sent completely"),
        (gzip.compress(made(entry("new/x")))[:40] + b"?" * 90, "damaged"),
        (gzip.compress(made(entry("new/x"), data=os.urandom(9_000)))[:5_000], "not sent completely"),
        (gzip.compress(made(entry("new/x"))[:512], mtime=0)[:-8], "not sent completely"),
        (gzip.compress(made(entry("new/x"))[:512], mtime=0) + b"and something else", "other data follow"),
        (made(entry("new/x", tarfile.SYMTYPE, "x" * 200 + "\0")), "damaged at new/x"),
        (made(entry("/".join("a" * 600) + "/x")), "invalid file name"),
        (made(entry("n" * 300)), "File name too long"),
        (made(entry("folder")), "folder is a folder"),
        (made(entry("file", tarfile.DIRTYPE)), "a folder cannot replace it"),
        (made(entry("file/x")), "Not a directory"),
        (made(entry("new/x", tarfile.LNKTYPE, "nothing")), "No such file"),
    ],
)
def test_what_is_refused_leaves_nothing_behind(tmp_path: Path, data: bytes, words: str) -> None:
    (tmp_path / "folder").mkdir()
    (tmp_path / "file").write_text("stays")
    before = odd_tree.describe(tmp_path)
    with pytest.raises(CoveyError, match=words):
        unpack(data, tmp_path)
    after = odd_tree.describe(tmp_path)
    assert {key: value[3:] for key, value in after.items()} == {
        key: value[3:] for key, value in before.items()
    }


@pytest.mark.parametrize("compress", [gzip.compress, bz2.compress, lzma.compress])
@pytest.mark.parametrize("piece", [1, 65_537])
def test_all_compressed_streams_are_read(
    tmp_path: Path, compress: Callable[[bytes], bytes], piece: int
) -> None:
    data = made(entry("a"), entry("b"), data=b"x" * 600_064)
    between = 512 + 600_064
    streams = compress(data[:between]) + compress(b"") + bytes(8) + compress(data[between:])
    unpack(streams + b"what follows does not count", tmp_path, piece=piece)
    assert {each.name: each.stat().st_size for each in tmp_path.iterdir()} == {"a": 600_064, "b": 600_064}


def test_a_copy_needs_no_end_marker_and_may_begin_like_bzip2(tmp_path: Path) -> None:
    unpack(made(entry("BZh9"))[:512], tmp_path)
    assert os.listdir(tmp_path) == ["BZh9"]


def test_a_link_in_the_place_of_a_new_fifo_is_not_followed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A container can change its files while they are unpacked."""
    (tmp_path / "root").mkdir()
    (tmp_path / "secret").touch(0o600)
    monkeypatch.setattr(os, "mknod", lambda name, *_, dir_fd: os.symlink("../secret", name, dir_fd=dir_fd))
    with suppress(CoveyError):  # older kernels change the mode of a link
        unpack(made(entry("fifo", tarfile.FIFOTYPE)), tmp_path / "root")
    assert (tmp_path / "secret").stat().st_mode & 0o777 == 0o600


def test_kinds_are_replaced_on_request(tmp_path: Path) -> None:
    (tmp_path / "folder" / "sub").mkdir(parents=True)
    (tmp_path / "file").write_text("goes")
    unpack(
        made(entry("folder"), entry("file", tarfile.DIRTYPE)), tmp_path, rules=UnpackRules(keep_kinds=False)
    )
    assert (tmp_path / "folder").is_file()
    assert (tmp_path / "file").is_dir()


def test_without_privileges_no_devices_and_no_setuid(tmp_path: Path) -> None:
    program = entry("program")
    program.mode = 0o4755
    device = entry("device", tarfile.CHRTYPE)
    with unpacking(tmp_path, rules=UnpackRules()) as work:
        work.add(made(program, device))
        work.finish()
        assert work.left_out == ["device"]
    assert (tmp_path / "program").stat().st_mode & 0o7777 == 0o755


def test_a_folder_appears_once_it_is_complete(tmp_path: Path) -> None:
    data = made(entry("new/a"), entry("new/b"), data=b"x" * 1024)
    with unpacking(tmp_path) as work:
        work.add(data[:2048])
        assert not (tmp_path / "new").exists()
        work.add(data[2048:])
        work.finish()
    assert sorted(each.name for each in (tmp_path / "new").iterdir()) == ["a", "b"]


def test_a_damaged_archive_is_never_a_bug(tmp_path: Path) -> None:
    """Bytes all over it, changed one after the other: an error of ours, or files below the folder."""
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree" / ("n" * 120)).write_text("x")
    with open(tmp_path / "tree" / "sparse", "wb") as file:
        file.truncate(100_000)
    data = packed(tmp_path / "tree")
    (tmp_path / "out").mkdir()
    for at in range(0, len(data), 13):
        changed = bytearray(data)
        changed[at] ^= 0x91
        block = at // 512 * 512
        if changed[block + 257 : block + 262] == b"ustar" and not 148 <= at - block < 156:
            head = bytes(changed[block : block + 148]) + b" " * 8 + bytes(changed[block + 156 : block + 512])
            changed[block + 148 : block + 156] = b"%06o\0 " % sum(head)
        try:
            unpack(bytes(changed), tmp_path / "out", rules=UnpackRules(keep_kinds=False))
        except CoveyError:
            continue
    assert sorted(each.name for each in tmp_path.iterdir()) == ["out", "tree"]
