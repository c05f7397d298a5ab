"""Builds streams of `btrfs send` by hand, with the numbers of Linux's `fs/btrfs/send.h`."""

import os
import stat
import struct

_UUID, _CTRANSID, _INO, _MODE, _RDEV, _PATH, _OFFSET, _DATA = 1, 2, 3, 5, 8, 15, 18, 19
_CLONE_UUID, _CLONE_CTRANSID, _CLONE_PATH, _CLONE_OFFSET, _CLONE_LEN = range(20, 25)


def _command(number: int, attributes: dict[int, bytes | int]) -> bytes:
    values = {k: struct.pack("<Q", v) if isinstance(v, int) else v for k, v in attributes.items()}
    content, crc = b"".join(struct.pack("<HH", k, len(v)) + v for k, v in values.items()), 0
    for byte in struct.pack("<IHI", len(content), number, 0) + content:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return struct.pack("<IHI", len(content), number, crc) + content


def difference(parent_uuid: bytes, *commands: bytes) -> bytes:
    """A whole stream that makes `data` from a parent."""
    first = {
        _PATH: b"data",
        _UUID: os.urandom(16),
        _CTRANSID: 1,
        _CLONE_UUID: parent_uuid,
        _CLONE_CTRANSID: 1,
    }
    return b"btrfs-stream\0\1\0\0\0" + _command(2, {**first}) + b"".join(commands) + _command(21, {})


def mkfile(path: bytes) -> bytes:
    return _command(3, {_PATH: path, _INO: 999})


def write_to_null_device(path: bytes) -> bytes:
    made = _command(5, {_PATH: path, _INO: 999, _MODE: stat.S_IFCHR | 0o600, _RDEV: os.makedev(1, 3)})
    return made + _command(15, {_PATH: path, _OFFSET: 0, _DATA: b"x"})


def clone(path: bytes, source_uuid: bytes, source_path: bytes, size: int) -> bytes:
    """Make a file with the first bytes of another."""
    source: dict[int, bytes | int] = {_CLONE_UUID: source_uuid, _CLONE_CTRANSID: 1, _CLONE_PATH: source_path}
    return mkfile(path) + _command(
        16, {_PATH: path, _OFFSET: 0, _CLONE_LEN: size, _CLONE_OFFSET: 0, **source}
    )
