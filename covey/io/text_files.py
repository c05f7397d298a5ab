"""Text files that people hand over: env files, coveyd.toml, password files.

Text is UTF-8, with or without a byte-order mark. Lines end at LF or CRLF, and nowhere else: a form feed or U+2028 is
part of a value, though `str.splitlines` would cut there.
"""

import json
import re
from pathlib import Path
from typing import BinaryIO

from covey import limits
from covey.errors import InvalidArgument

_AROUND_LINES = re.compile("^\ufeff+|\r+$", re.MULTILINE)  # a mark is inside where files were joined


def read_text(path: Path) -> str:
    """Read a text file whose lines then end with `\\n`. Raises InvalidArgument if it is too large or not text."""
    return decode_text(_read(path), str(path))


def read_stored_text(path: Path) -> str:
    """Like `read_text`, for a file that a host needs in order to start (see `stored_as_utf8`)."""
    return decode_text(stored_as_utf8(_read(path)), str(path))


def read_at_most(file: BinaryIO, name: str, most: int) -> bytes:
    """Read a file or a pipe to its end. Raises InvalidArgument as soon as it has more than `most` bytes."""
    data = file.read(most + 1)
    if len(data) > most:
        raise InvalidArgument(f"{name} is larger than {most} bytes; is it the right file?")
    return data


def read_bytes(path: Path, most: int) -> bytes:
    """Like `Path.read_bytes`, with the limit of `read_at_most`."""
    with path.open("rb") as file:
        return read_at_most(file, str(path), most)


def decode_text(data: bytes, name: str, errors: str = "strict") -> str:
    """Decode the content of a text file. Raises InvalidArgument with the first line that is not text.

    `errors` is that of `bytes.decode`, for formats whose comments may be in any encoding.
    """
    try:
        text = _AROUND_LINES.sub("", data.decode("utf-8-sig", errors))
    except UnicodeDecodeError as error:
        reason = f"0x{error.object[error.start]:02x} is not UTF-8"
        raise not_text(name, error.object[: error.start], reason) from error
    if "\0" in text:  # UTF-16 without a mark is valid UTF-8
        raise not_text(name, data.partition(b"\0")[0], "it contains a null character")
    if "\r" in text and "\n" not in text:
        raise InvalidArgument(
            f"{name}: its lines end with a carriage return alone; save the file with LF or CRLF"
        )
    return text


def stored_as_utf8(data: bytes) -> bytes:
    """Convert what a host or a cluster has stored: releases up to 0.8.0 took UTF-16 and UTF-32. Not for new input."""
    encoding = json.detect_encoding(data)
    return data if encoding.startswith("utf-8") else data.decode(encoding, "replace").encode()


def not_text(name: str, before: bytes, reason: str) -> InvalidArgument:
    """Return the error for a file that is text only as far as `before`."""
    line = before.count(b"\n") + 1
    return InvalidArgument(f"{name}, line {line} is not text ({reason}); save the file as UTF-8")


def _read(path: Path) -> bytes:
    try:
        return read_bytes(path, limits.text_file_bytes_max)
    except OSError as error:
        raise InvalidArgument(f"cannot read {path}: {error.strerror or error}") from error
