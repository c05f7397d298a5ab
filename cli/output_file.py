"""Where a command writes an archive."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from covey.errors import FailedPrecondition
from covey.io import files


@contextmanager
def output_file(path: Path | None) -> Iterator[BinaryIO]:
    """Open a file, or else standard output. An existing file is replaced only if the block succeeds."""
    if path is None:
        yield sys.stdout.buffer
        sys.stdout.buffer.flush()
        return
    try:
        if path.exists() and not path.is_file():  # a pipe or a device
            with path.open("wb") as file:
                yield file
        else:
            with files.replace_file(path.absolute()) as file:
                yield file
    except OSError as error:
        raise FailedPrecondition(f"cannot write {path}: {error.strerror or error}") from error
