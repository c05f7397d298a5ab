"""Reads the files of a stack. Everything else in this package is pure, and gets this function."""

import os
import sys
from pathlib import Path
from typing import Protocol

from covey import limits
from covey.errors import InvalidArgument
from covey.io.text_files import read_at_most, read_bytes

STANDARD_INPUT = "-"


class ReadFile(Protocol):
    """Reads a file. One that is missing and not `required` is None; all else raises `InvalidArgument`."""

    def __call__(self, path: str, required: bool = True) -> bytes | None:
        """Return the content of the file."""
        ...


def read_file(path: str, required: bool = True) -> bytes | None:
    """Read a file of a stack, or standard input for `-`. A missing one that is not `required` is None."""
    most = limits.stack_file_bytes_max
    try:
        if path == STANDARD_INPUT:
            return read_at_most(sys.stdin.buffer, path, most) if sys.stdin else b""
        return read_bytes(Path(path), most)
    except OSError as error:
        # `.env` can be a Python environment.
        if not required and isinstance(error, FileNotFoundError | IsADirectoryError):
            return None
        if isinstance(error, FileNotFoundError):
            raise InvalidArgument(f"{path} does not exist; check the path") from None
        raise InvalidArgument(f"cannot read {path}: {os.strerror(error.errno or 0)}") from error
