"""What `covey cp` copies, and what the copy is called. The rules are those of `docker cp`."""

import posixpath
from enum import Enum
from typing import NamedTuple

from covey.errors import FailedPrecondition, InvalidArgument, NotFound


class CopyPlace(NamedTuple):
    """A path in a task, or without one, on this machine. `-` there is standard input or output."""

    task: str
    path: str

    def __str__(self) -> str:
        return f"{self.task}:{self.path}" if self.task else self.path

    @property
    def is_stream(self) -> bool:
        """Whether an archive is read from standard input, or written to standard output."""
        return not self.task and self.path == "-"


class Existing(Enum):
    """What is at a path."""

    NOTHING = "nothing"
    FILE = "a file"
    FOLDER = "a folder"


def parse_place(text: str) -> CopyPlace:
    """Parse `TASK:PATH`. What begins with `/` or `.` is always a path on this machine."""
    task, colon, path = text.partition(":")
    if not colon or text.startswith(("/", ".")):
        if not text:
            raise InvalidArgument("a path is empty; write TASK:PATH, or a path on this machine")
        return CopyPlace("", text)
    if not task or not path:
        raise InvalidArgument(f"{text!r} has no {'path' if task else 'task'}; write it like web.1:/etc/hosts")
    return CopyPlace(task, posixpath.join("/", path))


def means_content(path: str) -> bool:
    """Return whether a folder's path means what is in it, as `data/.` does."""
    return path.rstrip("/") in ("", ".") or path.endswith("/.")


def place_copy(source: CopyPlace, is_folder: bool, target: CopyPlace, there: Existing) -> tuple[str, str]:
    """Return the folder that the copy is made in, and its name there. `.` means that the content goes into the folder.

    A copy goes into a folder that exists, and else gets the name that was typed.
    """
    if there is Existing.FOLDER:
        if is_folder and means_content(source.path):
            return target.path, "."
        return target.path, posixpath.basename(posixpath.normpath(source.path))
    if there is Existing.FILE and is_folder:
        raise FailedPrecondition(
            f"{target} is a file, and the folder {source} cannot replace it; remove it first"
        )
    if not is_folder and target.path.endswith(("/", "/.")):
        raise NotFound(
            f"there is no folder {target}; make it first, or leave out the slash to copy {source} under this name"
        )
    folder, name = posixpath.split(target.path.removesuffix("/.").rstrip("/"))
    return folder or ".", name
