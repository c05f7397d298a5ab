"""A file tree with every feature that a copy can lose, and a description by which to compare two trees."""

import hashlib
import os
import stat
import struct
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


def acl(user: int) -> bytes:
    """Return an ACL as the kernel stores it, which lets one more user read."""
    entries = [(1, 7, -1), (2, 4, user), (4, 5, -1), (16, 5, -1), (32, 0, -1)]  # kind, permissions, id
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in entries)


def make_volume(tree: Path) -> Path:
    """Make the tree with what only a volume's backup keeps, too: ACLs, setuid, all holes. None of it needs root."""
    make(tree)
    os.truncate(tree / "plain", 1001)
    os.setxattr(tree / "plain", "user.bytes", bytes(range(256)))
    os.setxattr(tree / "plain", "user.alpha", b"")
    os.setxattr(tree / "deep", "user.\u00fc", "\u00e4\n".encode())
    for each in (tree / "empty", tree / "fifo", tree / "deep"):
        os.setxattr(each, "system.posix_acl_access", acl(1001))
    for each in (tree, tree / "deep"):  # which the files in them have not inherited
        os.setxattr(each, "system.posix_acl_default", acl(1002))
    (tree / "program").chmod(0o6750)
    (tree / "deep").chmod(0o3750)
    os.utime(tree / "program", ns=(1, -1_500_000_001))
    os.utime(tree / "empty", ns=(1, 9_000_000_000 * 10**9))
    for name, data in (("hole", b""), ("hole, then data" * 9, b"end")):
        with open(tree / name, "wb") as file:
            file.truncate(file.seek(HOLE_BYTES) + file.write(data))
        os.removexattr(tree / name, "system.posix_acl_access")
    os.link(tree / "inside", tree / "linked link", follow_symlinks=False)
    return tree


def describe_volume(tree: Path, *, owners: bool = True) -> dict[str, dict[str, object]]:
    """Return what `describe` does, and attributes, devices and whether holes are kept, in a form that JSON keeps."""
    found = dict[str, dict[str, object]]()
    for name, (mode, owner, modified_ns, content, linked) in describe(tree).items():
        assert isinstance(content, bytes)
        path = os.path.join(os.fsencode(tree), name)
        status = os.lstat(path)
        keys = set(os.listxattr(path, follow_symlinks=False)) - {"security.selinux"}
        found[os.fsdecode(name)] = {
            "mode": mode,
            "owner": str(owner) if owners else "",
            "modified_ns": modified_ns,
            "content": hashlib.sha256(content).hexdigest()[:16],
            "linked": linked,
            "device": status.st_rdev,
            "sparse": status.st_size - status.st_blocks * 512 > HOLE_BYTES // 2,
            "attributes": {key: os.getxattr(path, key, follow_symlinks=False).hex() for key in sorted(keys)},
        }
    return found
