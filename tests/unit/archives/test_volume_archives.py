"""The backup of a volume is whole, or fails; and so is its restore. None of this needs root."""

import bz2
import errno
import gzip
import io
import json
import lzma
import os
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from agent.volumes.io import volume_files
from covey import limits
from covey.archives import tar_headers
from covey.archives.digest import ArchiveDigest
from covey.archives.packing import ARCHIVE_READ_BYTES
from covey.errors import CoveyError, InvalidArgument
from tests.support.data import odd_tree
from tests.support.data.odd_tree import describe_volume

STORED = Path(__file__).parents[2] / "compat" / "stored"
COMPRESSORS = [gzip.compress, bz2.compress, lzma.compress]
END = bytes(1024)


@pytest.fixture(autouse=True)
def no_wait_for_the_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    """syncfs(2) would wait for all that other tests have written."""
    monkeypatch.setattr(volume_files, "syncfs", lambda _: None)


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    return odd_tree.make_volume(tmp_path / "tree")


@pytest.fixture
def small(tmp_path: Path) -> Path:
    (tmp_path / "small").mkdir()
    for name in "ab":
        (tmp_path / "small" / name).write_text(name * 600)
        os.utime(tmp_path / "small" / name, ns=(1, 1))
    return tmp_path / "small"


def backed_up(tree: Path) -> bytes:
    out = io.BytesIO()
    volume_files.pack(str(tree), out)
    return out.getvalue()


def restored(archive: bytes, tmp_path: Path, left_out: str = "") -> Path:
    if (tmp_path / "stage").exists():
        shutil.rmtree(tmp_path / "stage")
    said = volume_files.unpack(str(tmp_path / "stage"), io.BytesIO(archive))
    assert said.partition("were skipped: ")[2] == left_out
    return tmp_path / "stage" / "new"


def members(archive: bytes) -> list[tarfile.TarInfo]:
    with tarfile.open(fileobj=io.BytesIO(archive)) as opened:
        return opened.getmembers()


def member(name: str, **settings: Any) -> bytes:
    """A member without data, as Python writes it."""
    info = tarfile.TarInfo(name)
    for key, value in settings.items():
        setattr(info, key, value)
    return info.tobuf()


def flipped(data: bytes, at: int) -> bytes:
    changed = bytearray(data)
    changed[at] ^= 1
    return bytes(changed)


def failing(number: int) -> Callable[..., Any]:
    def call(*_: object, **__: object) -> None:
        raise OSError(number, os.strerror(number))

    return call


def test_everything_is_kept_and_a_copy_gives_the_same_bytes(tree: Path, tmp_path: Path) -> None:
    os.setxattr(tree / "empty", "user.a=b%3D%", b"c")
    (tree / volume_files.STAGE).mkdir()
    archive = backed_up(tree)
    modified_ns = tree.stat().st_mtime_ns
    (tree / volume_files.STAGE).rmdir()
    os.utime(tree, ns=(1, modified_ns))
    os.setxattr(tmp_path, "system.posix_acl_default", odd_tree.acl(7))  # as a mounted volume may have
    copy = restored(archive, tmp_path)
    assert describe_volume(copy) == describe_volume(tree)
    assert backed_up(copy) == archive


def test_the_order_in_which_files_and_attributes_were_made_does_not_count(tmp_path: Path) -> None:
    for folder, names in (("one", "abcdef"), ("other", "fedcba")):
        (tmp_path / folder).mkdir()
        for name in names:
            os.setxattr(tmp_path / folder, f"user.{name}", b"")
            (tmp_path / folder / name).touch()
            os.utime(tmp_path / folder / name, ns=(ord(folder[1]), 1))
        os.utime(tmp_path / folder, ns=(1, 1))
    archive = backed_up(tmp_path / "one")
    assert archive == backed_up(tmp_path / "other")
    assert [each.name for each in members(archive)] == [".", *(f"./{name}" for name in "abcdef")]


def digest(archive: bytes, piece: int = 10_007) -> str:
    made = ArchiveDigest()
    for at in range(0, len(archive), piece):
        made.update(archive[at : at + piece])
    return made.hexdigest()


def test_a_digest_counts_everything_but_whether_zeros_are_holes(small: Path) -> None:
    def archive(data: dict[int, bytes], size: int = 300_000, *, holes: bool = True) -> bytes:
        with open(small / "a", "wb") as file:
            file.write(b"" if holes else bytes(size))
            for offset, each in data.items():
                file.seek(offset)
                file.write(each)
            file.truncate(size)
        os.utime(small / "a", ns=(1, 1))
        return backed_up(small)

    data = {5000: b"a", 20_000: b"b", 65_535: b"cd", 200_000: b"e"}
    sparse, whole = archive(data), archive(data, holes=False)
    assert len(sparse) < len(whole)
    assert digest(sparse) == digest(whole) == digest(sparse, 511)
    others = [archive(data, 300_001), archive(data | {20_000: b"B"}), archive(data | {299_999: b"f"})]
    others += [archive({0: b"a"}), archive({65_536: b"a"}), archive({1: b"a"})]
    os.setxattr(small / "b", "user.a", b"")
    others.append(archive(data))
    assert len({digest(each) for each in (sparse, *others)}) == 1 + len(others)
    with pytest.raises(InvalidArgument, match="ends in the middle"):
        digest(sparse[: members(sparse)[-1].offset])


@pytest.mark.parametrize("release", sorted(path.parent.name for path in STORED.glob("*/volume.tar.gz")))
def test_a_backup_of_a_release_is_restored_identically(tmp_path: Path, release: str) -> None:
    expected = json.loads((STORED / release / "volume.json").read_text())
    is_root = os.geteuid() == 0
    if not is_root:
        expected = {name: {**each, "owner": ""} for name, each in expected.items()}
    copy = restored((STORED / release / "volume.tar.gz").read_bytes(), tmp_path)
    assert describe_volume(copy, owners=is_root) == expected


def by_gnu_tar(archive: bytes, folder: Path) -> Path:
    folder.mkdir()
    argv = ["tar", "-xpf-", "--xattrs", "--xattrs-include=*", "--warning=no-timestamp"]
    assert subprocess.run(argv, input=archive, cwd=folder, check=True, capture_output=True).stderr == b""
    return folder


def test_gnu_tar_reads_a_backup(tree: Path, tmp_path: Path) -> None:
    os.setxattr(tree / "empty", "user.a=b%3D%", b"c")
    for each in (tree, tree / "deep"):  # tar may pass them on to the files
        os.removexattr(each, "system.posix_acl_default")
    assert describe_volume(by_gnu_tar(backed_up(tree), tmp_path / "out")) == describe_volume(tree)


@pytest.mark.parametrize("order", ["content first", "folders first"])
def test_folders_keep_mode_and_time_in_any_order(tree: Path, tmp_path: Path, order: str) -> None:
    names = [".", "deep", "empty", "deep/same"][:: -1 if order == "content first" else 1]
    argv = ["tar", "-c", "--format=posix", "--no-recursion", *names]
    found = describe_volume(restored(subprocess.check_output(argv, cwd=tree), tmp_path))
    expected = describe_volume(tree)
    for key in ("mode", "modified_ns"):
        assert [found[name][key] for name in names] == [expected[name][key] for name in names]


def test_files_with_more_than_8_gib_of_data(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Their headers, forced onto small files."""
    tree = tmp_path / "tree"
    tree.mkdir()
    with open(tree / "a", "wb") as file:
        file.seek(odd_tree.HOLE_BYTES)
        file.write(b"a" * 5000)
    (tree / "b").write_bytes(b"b" * 5000)
    for each in (tree / "a", tree / "b", tree):
        os.utime(each, ns=(1, 1))
    usual = backed_up(tree)
    monkeypatch.setattr(tar_headers, "_OCTAL_11_MAX", 4999)
    archive = backed_up(tree)
    assert archive != usual
    assert describe_volume(restored(archive, tmp_path)) == describe_volume(tree)
    assert describe_volume(by_gnu_tar(archive, tmp_path / "out")) == describe_volume(tree)
    assert [each.name for each in members(archive)] == [".", "./a", "./b"], "the second release's reader"


def test_a_large_sparse_file_as_the_second_release_wrote_it(tmp_path: Path) -> None:
    records = {"major": "1", "minor": "0", "name": "./a", "realsize": "9000"}
    headers = {f"GNU.sparse.{key}": value for key, value in records.items()} | {"size": "1024"}
    data = b"2\n4096\n512\n9000\n0\n".ljust(512, b"\0") + b"x" * 512
    copy = restored(member("./GNUSparseFile.0/a", pax_headers=headers) + data + member("b") + END, tmp_path)
    assert (copy / "a").read_bytes() == (bytes(4096) + b"x" * 512).ljust(9000, b"\0")
    assert sorted(os.listdir(copy)) == ["a", "b"]


def test_volumes_do_not_have_the_limits_of_copies(
    tree: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for limit in ("archive_pieces_max", "archive_depth_max", "archive_header_bytes_max"):
        monkeypatch.setattr(limits, limit, 1)
    assert describe_volume(restored(backed_up(tree), tmp_path)) == describe_volume(tree)


def test_a_path_that_could_not_be_restored_is_not_backed_up(small: Path) -> None:
    folder = os.open(small, os.O_PATH)
    for _ in range(17):
        os.mkdir("n" * 255, dir_fd=folder)
        above, folder = folder, os.open("n" * 255, os.O_PATH, dir_fd=folder)
        os.close(above)
    os.close(folder)
    with pytest.raises(CoveyError, match="has more than 4095 bytes; move that file"):
        backed_up(small)


def test_no_cut_archive_is_restored(small: Path, tmp_path: Path) -> None:
    archive = backed_up(small)
    end = members(archive)[-1].offset_data + 1024 + len(END)
    for at in (*range(0, end, 256), end - 1):
        with pytest.raises(InvalidArgument, match="ends in the middle"):
            restored(archive[:at], tmp_path)
    for whole in (archive[:end], archive + bytes(100_001)):
        assert describe_volume(restored(whole, tmp_path)) == describe_volume(small)


def test_no_archive_with_a_damaged_header_is_restored(small: Path, tmp_path: Path) -> None:
    archive = backed_up(small)
    extended = members(archive)[-1].offset
    records, plain = extended + 512, extended + 1024
    assert archive[records:plain].rstrip(b"\0") == b"21 mtime=0.000000001\n"
    damaged = [
        *(flipped(archive, at) for at in range(records, records + 21)),
        *(flipped(archive, start + at) for start in (0, extended, plain) for at in range(0, 512, 25)),
        archive[:extended] + bytes(512) + archive[records:],
        archive[:extended] + bytes(1024) + archive[plain:],
        archive[:plain] + END,
    ]
    for each in damaged:
        with pytest.raises(InvalidArgument, match="damaged"):
            restored(each, tmp_path)


@pytest.mark.parametrize("compress", COMPRESSORS)
def test_a_compressed_archive_is_checked_to_its_end(
    small: Path, tmp_path: Path, compress: Callable[[bytes], bytes]
) -> None:
    archive = backed_up(small)
    between = members(archive)[-1].offset
    first = compress(archive[:between])
    whole = first + compress(archive[between:])
    for each in (whole, whole + bytes(512)):
        assert describe_volume(restored(each, tmp_path)) == describe_volume(small)
    for at in (len(first), *range(len(whole) - 12, len(whole))):
        with pytest.raises(InvalidArgument, match="ends in the middle"):
            restored(whole[:at], tmp_path)
    checksum = {gzip.compress: -8, bz2.compress: -3, lzma.compress: -12}[compress]
    for each in (
        flipped(whole, checksum),
        flipped(whole, len(first) + checksum),
        whole + b"x",
        whole + whole,
    ):
        with pytest.raises(InvalidArgument, match="damaged"):
            restored(each, tmp_path)


@pytest.mark.parametrize(
    ("archive", "words"),
    [
        (bytes(10_240), "nothing but zeros"),
        (member("a") + END + member("b") + END, "several were joined"),
        (member("a") + END + b"Done.\n", "data follow its end marker"),
        (b"\x28\xb5\x2f\xfd" + b"\xff" * 20, "compressed archive is damaged"),
        (member("a/../../b") + END, "points outside the volume"),
        (member("/a") + END, "points outside the volume"),
        (member("a", type=tarfile.LNKTYPE, linkname="../../outside/file") + END, "points outside the volume"),
        (member("a", type=tarfile.SYMTYPE, linkname="../../outside") + member("a/b") + END, "symbolic link"),
        (
            member("a", type=tarfile.SYMTYPE, linkname="../../outside")
            + member("b", type=tarfile.LNKTYPE, linkname="a/file")
            + END,
            "symbolic link",
        ),
        (
            member("a", type=tarfile.DIRTYPE)
            + member("a", type=tarfile.SYMTYPE, linkname="../../outside")
            + END,
            "is a folder",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_what_is_refused(tmp_path: Path, archive: bytes, words: str) -> None:
    (tmp_path / "outside").mkdir()
    (tmp_path / "outside" / "file").touch()
    before = describe_volume(tmp_path / "outside")
    with pytest.raises(CoveyError, match=words):
        restored(archive, tmp_path)
    assert describe_volume(tmp_path / "outside") == before


def test_a_later_member_replaces_a_link_and_is_not_written_through_it(tmp_path: Path) -> None:
    copy = restored(member("a", type=tarfile.SYMTYPE, linkname="../../x") + member("a") + END, tmp_path)
    assert not (copy / "a").is_symlink()
    assert not (tmp_path / "x").exists()


def test_a_file_system_without_attributes_loses_no_data(
    small: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (small / "link").symlink_to("a")
    (tmp_path / "volume").mkdir()
    with monkeypatch.context() as patch:
        patch.setattr(os, "listxattr", failing(errno.ENOTSUP))
        restored(backed_up(small), tmp_path)
        volume_files.exchange(str(tmp_path / "volume"), str(tmp_path / "stage"))
    assert describe_volume(tmp_path / "volume") == describe_volume(small)


def test_attributes_that_the_file_system_lacks_are_named(tmp_path: Path) -> None:
    headers = {
        f"SCHILY.xattr.{name}": "1" for name in ("com.apple.provenance", "security.selinux", "user.kept")
    }
    archive = member("a", pax_headers=headers) + member("b", pax_headers=headers) + END
    copy = restored(archive, tmp_path, "com.apple.provenance of 2 files")
    assert os.getxattr(copy / "b", "user.kept") == b"1"


@pytest.mark.parametrize(
    ("call", "number"),
    [
        ("pread", errno.EIO),
        ("listxattr", errno.EIO),
        ("getxattr", errno.EACCES),
        ("readlink", errno.EIO),
        ("listdir", errno.EACCES),
        ("open", errno.ESTALE),
    ],
)
def test_a_backup_that_cannot_read_fails_and_is_not_restored(
    tree: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsysbinary: pytest.CaptureFixture[bytes],
    call: str,
    number: int,
) -> None:
    real, fail = getattr(os, call), failing(number)
    with monkeypatch.context() as patch:
        patch.setattr(
            os, call, lambda *a, **k: real(*a, **k) if call == "open" and not k.get("dir_fd") else fail()
        )
        assert volume_files.main("pack", str(tree)) == 1
    archive, reason = capsysbinary.readouterr()
    assert reason.startswith(b"'.")
    assert os.strerror(number).encode() in reason
    with pytest.raises(InvalidArgument, match="ends in the middle"):
        restored(archive, tmp_path)


@pytest.mark.parametrize("call", ["lseek", "pread"])
def test_a_backup_whose_file_shrinks_fails_and_is_not_restored(
    small: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, call: str
) -> None:
    (small / "a").write_bytes(b"a" * 2 * ARCHIVE_READ_BYTES)
    real, out = getattr(os, call), io.BytesIO()

    def shrinking(*arguments: int) -> object:
        os.truncate(small / "a", 10)
        return real(*arguments)

    monkeypatch.setattr(os, call, shrinking)
    with pytest.raises(CoveyError, match=r"\./a shrank while it was read; try again"):
        volume_files.pack(str(small), out)
    with pytest.raises(InvalidArgument, match="ends in the middle"):
        restored(out.getvalue(), tmp_path)


def test_the_program_needs_no_packages(small: Path) -> None:
    argv = [sys.executable, "-I", "-S", volume_files.__file__, "pack", str(small)]
    assert subprocess.check_output(argv, cwd="/") == backed_up(small)


def test_copies_are_packed_in_place_of_their_paths_even_of_those_that_are_gone(tmp_path: Path) -> None:
    for path in ("live/in/app.db", "live/in/app.db-wal", "live/photo", "copy/app.db", "copy/journal"):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(path)
    copies = {
        "in/app.db": f"{tmp_path}/copy/app.db",
        "in/app.db-journal": f"{tmp_path}/copy/journal",
        "in/app.db-wal": "",
    }
    volume_files.pack(f"{tmp_path}/live", out := io.BytesIO(), copies)
    with tarfile.open(fileobj=io.BytesIO(out.getvalue())) as archive:
        files = [(each.name, file.read()) for each in archive if (file := archive.extractfile(each))]
    assert files == [
        ("./in/app.db", b"copy/app.db"),
        ("./in/app.db-journal", b"copy/journal"),
        ("./photo", b"live/photo"),
    ]
