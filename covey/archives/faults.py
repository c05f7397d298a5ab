"""Turns errors of the system about a file into errors that name the file and the remedy."""

import errno
from collections.abc import Iterator
from contextlib import contextmanager

from covey.errors import (
    CoveyError,
    FailedPrecondition,
    NotFound,
    PermissionDenied,
    ResourceExhausted,
    Unavailable,
)

from .entry import shown

GONE = (errno.ENOENT, errno.ESTALE)


@contextmanager
def naming(verb: str, path: bytes) -> Iterator[None]:
    """Raise what goes wrong in the block as one of our errors: `cannot VERB PATH`, why, and what to do.

    Its cause is the system's error, with the path as `filename`.
    """
    try:
        yield
    except OSError as error:
        error.filename = shown(path)
        raise _fault(f"cannot {verb} {shown(path)}: {error.strerror}", error.errno or 0) from error


def _fault(words: str, number: int) -> CoveyError:
    match number:
        case errno.ENOSPC | errno.EDQUOT:
            return ResourceExhausted(f"{words}; free some space there, and copy again")
        case errno.EROFS:
            return FailedPrecondition(f"{words}; choose a folder that can be written to, such as a volume")
        case errno.EBUSY:
            return FailedPrecondition(f"{words}; it is a mount point, which cannot be replaced")
        case errno.EACCES | errno.EPERM:
            return PermissionDenied(f"{words}; copy as a user who has permission")
        case errno.ENOENT | errno.ESTALE:
            return NotFound(f"{words}; check the path")
        case errno.ENOTDIR | errno.EISDIR | errno.ENOTEMPTY | errno.EEXIST | errno.ELOOP | errno.ENAMETOOLONG:
            return FailedPrecondition(f"{words}; check the path")
        case errno.EILSEQ:
            return FailedPrecondition(
                f"{words}; this file system takes only names in UTF-8, so rename the file"
            )
        case _:
            return Unavailable(words)
