"""A file tree with every feature that a copy can lose, and a description by which to compare two trees."""

import os
import stat
from pathlib import Path

HOLE_BYTES = 3_000_000


def make(tree: Path) -> Path:
    """Make a tree with links, hard links, modes, old times, odd names, attributes, sparse and empty files."""
    (tree / "deep" / "er").mkdir(parents=True)
    (tree / "plain").write_bytes(os.urandom(300_001))
    os.link(tree / "plain", tree / "deep" / "same")
    (tree / "empty").touch()
    (tree / "program").write_text("#!/bin/sh\n")
    (tree / "program").chmod(0o750)
    (tree / "inside").symlink_to("deep/er")
    (tree / "outside").symlink_to("/etc/passwd")
    (tree / "dangling").symlink_to("../" * 40 + "nowhere")
    (tree / ("long" * 60)).write_text("its name does not fit into a plain header")
    (tree / "deep" / "er" / "ü \n*").write_text("odd")
    with open(os.fsencode(tree) + b"/no-\xff-utf8", "wb") as file:
        file.write(b"x" * 512)
    with open(tree / "sparse", "wb") as file:
        for at in range(3):
            file.seek(at * HOLE_BYTES)
            file.write(b"data")
        file.truncate(3 * HOLE_BYTES)
    os.mkfifo(tree / "fifo", 0o600)
    if os.geteuid() == 0:
        os.chown(tree / "plain", 1234, 3_000_000)
        os.chown(tree / "outside", 7, 8, follow_symlinks=False)
    (tree / "deep" / "er").chmod(0o500)
    for each in (tree / "plain", tree / "deep" / "er", tree / "deep", tree):
        os.utime(each, ns=(1, 981_173_106_123_456_789))
    return tree


def describe(tree: Path, *, owners: bool = True) -> dict[bytes, tuple[object, ...]]:
    """Return the metadata and content of each file, by path. Hard links to one file get the same number."""
    found, numbers = dict[bytes, tuple[object, ...]](), dict[int, int]()
    top = os.fsencode(tree)
    for folder, folders, files in sorted(os.walk(top)):
        for path in (folder, *(os.path.join(folder, name) for name in sorted([*folders, *files]))):
            status = os.lstat(path)
            content = b""
            if stat.S_ISREG(status.st_mode):
                with open(path, "rb") as file:
                    content = file.read()
            elif stat.S_ISLNK(status.st_mode):
                content = os.readlink(path)
            linked = numbers.setdefault(status.st_ino, len(numbers)) if status.st_nlink > 1 else -1
            found[os.path.relpath(path, top)] = (
                stat.filemode(status.st_mode),
                (status.st_uid, status.st_gid) if owners else (),
                status.st_mtime_ns,
                content,
                linked if not stat.S_ISDIR(status.st_mode) else -1,
            )
    return found
