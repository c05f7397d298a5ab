"""Backup files that are encrypted with a passphrase.

    COVEY-BACKUP encrypted 1\\n       the format, readable by `head -1`
    cost (1 byte), salt (16 bytes)   for scrypt (RFC 7914), which makes the key: N = 2**cost, r = 8, p = 1
    a tag (16 bytes)                 an empty frame, by which a wrong passphrase is noticed at once
    frames                           64 KiB each, with a tag of 16 bytes; only the last one may be shorter

Each frame is encrypted with AES-256-GCM, with the header as associated data. Its nonce is its number and
whether it is the last one, so a file that was changed, cut off or put together anew is refused. A nonce is never used
twice: each file has a salt of its own, and so a key of its own.
"""

import secrets
import struct
from collections.abc import Iterator
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from covey import limits
from covey.errors import Corrupt, InvalidArgument, Unavailable

FIRST_LINE = b"COVEY-BACKUP encrypted 1\n"
_SALT_BYTES = 16
_HEADER_BYTES = len(FIRST_LINE) + 1 + _SALT_BYTES
_TAG_BYTES = 16
_FRAME_BYTES = 64 * 1024
_NONCE = struct.Struct(">IQ")  # 96 bits, as GCM wants them: 1 for the last frame, and the number


class Encryptor:
    """Encrypts one file. What `start`, `add` and `finish` return is the file's content, in order."""

    def __init__(self, passphrase: str, cost: int = limits.passphrase_scrypt_cost) -> None:
        self._header = FIRST_LINE + bytes((cost,)) + secrets.token_bytes(_SALT_BYTES)
        self._cipher = _cipher(passphrase, self._header)
        self._number = 0
        self._rest = bytearray()

    def start(self) -> bytes:
        """Return the beginning of the file."""
        return self._header + self._seal(b"")

    def add(self, data: bytes) -> bytes:
        """Encrypt more data. Less than a frame is kept until there is more."""
        self._rest += data
        sealed = bytearray()
        while len(self._rest) > _FRAME_BYTES:  # a full frame may be the last one
            sealed += self._seal(bytes(self._rest[:_FRAME_BYTES]))
            del self._rest[:_FRAME_BYTES]
        return bytes(sealed)

    def finish(self) -> bytes:
        """Return the end of the file."""
        return self._seal(bytes(self._rest), last=True)

    def _seal(self, data: bytes, *, last: bool = False) -> bytes:
        nonce = _NONCE.pack(last, self._number)
        self._number += 1
        return self._cipher.encrypt(nonce, data, self._header)


def is_encrypted(path: Path) -> bool:
    """Whether a file is a backup that is encrypted with a passphrase. Raises `OSError` if it cannot be read."""
    with path.open("rb") as file:
        return file.read(len(FIRST_LINE)) == FIRST_LINE


def decrypt(path: Path, passphrase: str) -> Iterator[bytes]:
    """Give the content of an encrypted file, frame by frame; each was verified.

    Raises `InvalidArgument` if the passphrase is wrong, `Corrupt` if the file is cut short or was changed.
    """
    with path.open("rb") as file:
        header, check = file.read(_HEADER_BYTES), file.read(_TAG_BYTES)
        if len(check) != _TAG_BYTES:
            raise _damaged(path)
        if not 1 <= (cost := header[len(FIRST_LINE)]) <= limits.passphrase_scrypt_cost_max:
            raise Corrupt(
                f"{path}: the backup asks for scrypt with N = 2**{cost}, and the maximum is "
                f"2**{limits.passphrase_scrypt_cost_max}; use another copy of it, or an earlier backup"
            )
        cipher = _cipher(passphrase, header)
        try:
            cipher.decrypt(_NONCE.pack(False, 0), check, header)
        except InvalidTag:
            raise InvalidArgument(
                f"{path}: the passphrase is wrong; use the one that the backup was made with. If it is that one, the "
                "beginning of the file is damaged"
            ) from None
        number, frame = 1, file.read(_FRAME_BYTES + _TAG_BYTES)
        while frame:
            following = file.read(_FRAME_BYTES + _TAG_BYTES)
            try:
                yield cipher.decrypt(_NONCE.pack(not following, number), frame, header)
            except InvalidTag:
                raise _damaged(path) from None
            number, frame = number + 1, following
        if number == 1:
            raise _damaged(path)


def _cipher(passphrase: str, header: bytes) -> AESGCM:
    cost, salt = header[len(FIRST_LINE)], header[len(FIRST_LINE) + 1 :]
    try:
        return AESGCM(Scrypt(salt, 32, n=1 << cost, r=8, p=1).derive(passphrase.encode()))
    except MemoryError:
        needed = (1 << cost) // 1024
        raise Unavailable(
            f"a passphrase needs {needed} MiB of memory; free some, and repeat the command"
        ) from None


def _damaged(path: Path) -> Corrupt:
    return Corrupt(
        f"{path}: the backup is truncated or damaged; use another copy of it, or an earlier backup"
    )
