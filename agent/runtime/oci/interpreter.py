"""Finds out why the kernel would not run a program that is there: what it needs to run is missing.

The kernel says "no such file or directory" for that as well, and only in the container's log. The usual reasons are a
script that was saved with CRLF, whose interpreter is then `/bin/sh\\r`, and a program built for another C library.
"""

import os
import struct
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from agent.open_in_root import open_in_root, read_bytes_in_root
from agent.runtime.runtime import CommandNotStarted, Container
from covey.model.one_offs import NO_COMMAND

_HEAD_BYTES = 4096  # of a program; linkers put the loader's name there
_ELF_64 = b"\x7fELF\x02\x01"  # little-endian, as all hosts are
_ELF_PROGRAM_HEADERS = struct.Struct("<32xQ14xHH")
_ELF_PROGRAM_HEADER = struct.Struct("<I4xQ16xQ")
_PT_INTERP = 3


def require_interpreter(root: Path, container: Container) -> None:
    """Raise `CommandNotStarted` if what the container's command needs to run is missing below its `root`."""
    for path in _places(container):
        try:
            head = read_bytes_in_root(root, path, _HEAD_BYTES)
        except OSError:
            return  # the OCI runtime finds out more
        if head:
            fault = _script_fault(root, head) if head.startswith(b"#!") else _loader_fault(root, head)
            if fault:
                raise CommandNotStarted(
                    NO_COMMAND, f"container {container.id} cannot be created: {path} {fault}"
                )
            return


def _places(container: Container) -> Iterator[str]:
    """Yield the paths where the command's program may be, in the order in which it is looked for."""
    program = container.args[0]
    if "/" in program:
        yield os.path.join(container.cwd, program)
        return
    search = next((each.removeprefix("PATH=") for each in container.env if each.startswith("PATH=")), "")
    yield from (os.path.join(container.cwd, folder, program) for folder in search.split(":") if folder)


def _script_fault(root: Path, head: bytes) -> str:
    """Return what is wrong with a script's first line. Only blanks and tabs separate its words, see execve(2)."""
    interpreter, _, argument = head[2:].partition(b"\n")[0].replace(b"\t", b" ").strip(b" ").partition(b" ")
    needed = interpreter
    if interpreter.endswith(b"/env") and argument.endswith(b"\r"):
        needed = argument.rpartition(b" ")[2]
    elif not interpreter.startswith(b"/") or _exists(root, interpreter):
        return ""
    remedy = (
        "save the script with LF line ends, not CRLF" if needed.endswith(b"\r") else "install it in the image"
    )
    return f"needs the interpreter {os.fsdecode(needed)!r}, which is not there; {remedy}"


def _loader_fault(root: Path, head: bytes) -> str:
    """Return which loader a dynamically linked program lacks, if it does."""
    with suppress(struct.error):
        offset, size, count = (
            _ELF_PROGRAM_HEADERS.unpack_from(head) if head.startswith(_ELF_64) else (0, 0, 0)
        )
        for number in range(count):
            kind, start, length = _ELF_PROGRAM_HEADER.unpack_from(head, offset + number * size)
            loader = head[start : start + length].rstrip(b"\0")
            if kind == _PT_INTERP and loader.startswith(b"/") and not _exists(root, loader):
                return (
                    f"needs the loader {os.fsdecode(loader)!r}, which is not there; build it for the C library of this "
                    "image, or link it statically"
                )
    return ""


def _exists(root: Path, path: bytes) -> bool:
    try:
        os.close(open_in_root(root, os.fsdecode(path), os.O_PATH))
    except FileNotFoundError:
        return False
    except OSError:
        pass
    return True
