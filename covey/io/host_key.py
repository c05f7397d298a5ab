"""The host key, which encrypts the files with a manager's keys while autolock is on (`node.autolock`).

On disk it exists only wrapped by the cluster's unlock key. coveyd keeps it in a file in memory, whose descriptor the
agent and the manager inherit. So it is gone when they have ended, and an agent that started on a locked manager has it
as soon as coveyd does. The file has one byte, which says whether to encrypt what is written, and then the key.

Without autolock, `read` and `write` read and write plain files.
"""

import os
import secrets
from contextlib import ExitStack, suppress
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from covey.errors import Corrupt, FailedPrecondition

from . import files
from .syscalls import memfd_create

VARIABLE = "COVEYD_HOST_KEY_FD"
KEY_BYTES = 32
LOCKED = "this manager is locked; run `covey unlock` on its host, and enter the cluster's unlock key"

_MAGIC = b"COVEYENC\x01"
_NONCE_BYTES = 12  # random: a key encrypts only a few files a month
_descriptor: int | None = None


def create() -> int:
    """Make the empty file in memory, in coveyd. Returns the descriptor for its processes, to be named in `VARIABLE`."""
    global _descriptor
    _descriptor = memfd_create("host-key")
    return _descriptor


def inherit() -> None:
    """Take over coveyd's descriptor, if there is one. The children of this process do not get it."""
    global _descriptor
    if number := os.environ.pop(VARIABLE, ""):
        _descriptor = int(number)
        os.set_inheritable(_descriptor, False)


def publish(key: bytes, *, encrypts: bool = True) -> None:
    """Set the key of all processes. Unless it `encrypts`, it is only for reading."""
    os.pwrite(create() if _descriptor is None else _descriptor, bytes((encrypts,)) + key, 0)


def forget() -> None:
    """Take the key from all processes."""
    if _descriptor is not None:
        os.ftruncate(_descriptor, 0)


def _content() -> bytes:
    return b"" if _descriptor is None else os.pread(_descriptor, 1 + KEY_BYTES, 0)


def current() -> bytes:
    """Return the key; it is empty if there is none."""
    return _content()[1:]


def is_on() -> bool:
    """Return whether what is written gets encrypted."""
    return _content()[:1] == b"\x01"


def is_encrypted(path: Path) -> bool:
    """Return whether a file was written with a host key."""
    with path.open("rb") as file:
        return file.read(len(_MAGIC)) == _MAGIC


def encrypt(data: bytes, path: Path) -> bytes:
    """Encrypt data for the file with this name, if autolock is on."""
    if not is_on():
        return data
    nonce = secrets.token_bytes(_NONCE_BYTES)
    return _MAGIC + nonce + AESGCM(current()).encrypt(nonce, data, path.name.encode())


def decrypt(data: bytes, path: Path) -> bytes:
    """Undo `encrypt`. Raises `FailedPrecondition` while this host is locked, and `Corrupt` for a damaged file."""
    if not data.startswith(_MAGIC):
        return data
    if not (key := current()):
        raise FailedPrecondition(LOCKED)
    body = data.removeprefix(_MAGIC)
    try:
        return AESGCM(key).decrypt(body[:_NONCE_BYTES], body[_NONCE_BYTES:], path.name.encode())
    except (InvalidTag, ValueError):
        raise Corrupt(
            f"{path} is damaged, or was encrypted on another host; restore this host's file, "
            "or run `covey leave --force` and join again"
        ) from None


def read(path: Path) -> bytes:
    """Read a file that has a secret."""
    return decrypt(path.read_bytes(), path)


def write(path: Path, data: bytes) -> None:
    """Write a file that has a secret, atomically and durably."""
    files.write_atomic(path, encrypt(data, path))


def rewrite(path: Path) -> None:
    """Encrypt or decrypt a file, if it exists and is not as `write` would leave it."""
    if path.exists() and is_encrypted(path) != is_on():
        with overwriting(path):
            write(path, read(path))


def overwriting(path: Path) -> ExitStack:
    """Return a context in which `path` is replaced or removed. After it, zeros are written over the old content.

    Some file systems and disks write them to another place, and keep the old blocks.
    """
    stack = ExitStack()
    with suppress(FileNotFoundError):
        old = stack.enter_context(path.open("r+b", buffering=0))

        def overwrite() -> None:
            if not (status := os.fstat(old.fileno())).st_nlink:
                old.write(bytes(status.st_size))
                os.fsync(old.fileno())

        stack.callback(overwrite)
    return stack
