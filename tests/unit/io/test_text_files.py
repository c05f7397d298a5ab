"""Tests that text is read alike however an editor has saved it."""

from pathlib import Path

import pytest

from covey import limits
from covey.errors import InvalidArgument
from covey.io.text_files import decode_text, read_stored_text, read_text

TEXT = "A=1\nB=caf\u00e9\n"
WIDE = ("utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be")


@pytest.mark.parametrize(
    "data",
    [
        TEXT.encode(),
        TEXT.encode("utf-8-sig"),
        TEXT.replace("\n", "\r\n").encode("utf-8-sig"),
        b"A=1\r\r\n" + "\ufeffB=caf\u00e9\n".encode(),
    ],
    ids=["plain", "mark", "notepad", "joined files"],
)
def test_marks_and_line_ends_of_windows_do_not_reach_the_content(data: bytes) -> None:
    assert decode_text(data, "f") == TEXT


def test_lines_end_at_a_line_feed_alone() -> None:
    text = "A=1\f2\x0b3\x1c4\x855\u20286\r7"
    assert decode_text(f"{text}\n".encode(), "f") == f"{text}\n"
    assert decode_text(b"A=1\r", "f") == "A=1"


@pytest.mark.parametrize(
    ("data", "says"),
    [
        (b"A=1\nB=caf\xe9\n", r"f, line 2 is not text \(0xe9 is not UTF-8\); save the file as UTF-8"),
        (b"\x7fELF\0", "f, line 1 is not text .*null character"),
        ("A=1\nB=2\n".encode("utf-16-le"), "f, line 1 is not text .*null character"),
        (b"A=1\rB=2\r", "f: its lines end with a carriage return alone"),
        (b"\xef\xbb\xbfA\n\xe9", r"f, line 2 is not text \(0xe9 is not UTF-8\)"),
    ],
)
def test_what_cannot_be_read_is_refused_with_its_line(data: bytes, says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        decode_text(data, "f")


@pytest.mark.parametrize("errors", ["strict", "replace", "surrogateescape"])
@pytest.mark.parametrize("mark", ["", "\ufeff"])
@pytest.mark.parametrize("encoding", WIDE)
def test_wide_encodings_are_refused_with_the_remedy(encoding: str, mark: str, errors: str) -> None:
    with pytest.raises(InvalidArgument, match=r"f, line 1 is not text .*; save the file as UTF-8"):
        decode_text(f"{mark}A=1\r\n".encode(encoding), "f", errors)


@pytest.mark.parametrize("encoding", ["utf-8", *WIDE])
def test_a_stored_file_is_read_in_each_encoding_that_a_release_took(tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "f"
    file.write_bytes(("\ufeff" + TEXT.replace("\n", "\r\n")).encode(encoding))
    assert read_stored_text(file) == TEXT


def test_a_stored_file_in_latin_1_is_not_misread(tmp_path: Path) -> None:
    file = tmp_path / "f"
    file.write_bytes(TEXT.encode("latin-1"))
    with pytest.raises(InvalidArgument, match="line 2 is not text"):
        read_stored_text(file)


def test_files_that_are_too_large_or_missing_are_named(tmp_path: Path) -> None:
    file = tmp_path / "f"
    with pytest.raises(InvalidArgument, match=f"cannot read {file}: No such file"):
        read_text(file)
    file.write_bytes(b"x" * limits.text_file_bytes_max)
    assert len(read_text(file)) == limits.text_file_bytes_max
    file.write_bytes(b"x" * (limits.text_file_bytes_max + 1))
    with pytest.raises(InvalidArgument, match="is it the right file"):
        read_text(file)
