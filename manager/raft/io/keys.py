"""The key that a manager's log and snapshots are encrypted with: STATE/manager/key.

The file has a magic word, a format byte, the key, and a CRC. The key is drawn at random once, made durable before
anything is encrypted with it, and never leaves the host. It is beside the files that it protects. So it protects
copies of them that were made without the key: of the log, of single files, of parts of a disk. With autolock the
file has format 2: the key in it is wrapped by the host key (`covey.io.host_key`).

Other keys are derived from it, and never used twice with the same nonce: see `CounterCipher` and `snapshots`.
"""

import hashlib
import secrets
import struct
import zlib
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from covey import errors
from covey.io import host_key

from .files import refusal, rejoin, write_file

MAGIC = b"COVEYKEY"
PLAIN, WRAPPED = 1, 2
KEY_BYTES = 32
SALT_BYTES = 32
_CRC = struct.Struct(">I")
_COUNTED = struct.Struct(">4xQ")  # 96 bits, as GCM wants them
DecryptionFailed = InvalidTag  # raised if the data, or what it is bound to, has changed


class DataKey:
    """The key itself. Printing it does not show it."""

    def __init__(self, secret: bytes) -> None:
        assert len(secret) == KEY_BYTES, "a key for AES-256"
        self._secret = secret

    @property
    def fingerprint(self) -> bytes:
        """Identifies this key without revealing it; it is stored beside what is encrypted."""
        return hashlib.sha256(b"covey data key" + self._secret).digest()[:8]

    def derive(self, purpose: str, salt: bytes) -> AESGCM:
        """Derive a cipher for a purpose and a salt (RFC 5869)."""
        derived = HKDF(SHA256(), KEY_BYTES, salt=salt, info=f"covey {purpose}".encode())
        return AESGCM(derived.derive(self._secret))


class KeyFile:
    """The file with the key."""

    def __init__(self, path: Path) -> None:
        self._path = path

    @property
    def exists(self) -> bool:
        """Whether there is a key."""
        return self._path.exists()

    @property
    def is_wrapped(self) -> bool:
        """Whether the key can be read only with the host key."""
        return self._read()[0] == WRAPPED

    def create(self) -> DataKey:
        """Draw a key at random, and make it durable."""
        secret = secrets.token_bytes(KEY_BYTES)
        self._write(secret)
        return DataKey(secret)

    def rewrite(self) -> None:
        """Write the same key again: wrapped if autolock is on now, else plain."""
        self._write(self._secret())

    def _write(self, secret: bytes) -> None:
        data = MAGIC + bytes((WRAPPED if host_key.is_on() else PLAIN,)) + host_key.encrypt(secret, self._path)
        try:
            write_file(self._path, data + _CRC.pack(zlib.crc32(data)))
        except OSError as error:
            raise refusal(self._path, error) from error

    def key(self) -> DataKey:
        """Read the key; raises `FailedPrecondition` if it is locked, has another format, or is missing."""
        return DataKey(self._secret())

    def _secret(self) -> bytes:
        format, secret = self._read()
        if format == WRAPPED and not host_key.current():
            raise errors.FailedPrecondition(f"the key {self._path} is encrypted: {host_key.LOCKED}")
        return host_key.decrypt(secret, self._path) if format == WRAPPED else secret

    def _read(self) -> tuple[int, bytes]:
        try:
            data = self._path.read_bytes()
        except FileNotFoundError:
            raise errors.FailedPrecondition(
                f"the key {self._path} is missing, and the log cannot be read without it; "
                f"restore the key. Or, {rejoin(self._path.parent)}"
            ) from None
        except OSError as error:
            raise errors.Unavailable(f"cannot read {self._path}: {error.strerror}; check the disk") from error
        body, crc = data[: -_CRC.size], data[-_CRC.size :]
        if not body.startswith(MAGIC) or len(body) < len(MAGIC) + 1 or crc != _CRC.pack(zlib.crc32(body)):
            raise errors.Corrupt(
                f"the key {self._path} is damaged; replace it by a copy of it. Or, {rejoin(self._path.parent)}"
            )
        format, secret = body[len(MAGIC)], body[len(MAGIC) + 1 :]
        if format not in {PLAIN, WRAPPED} or (format == PLAIN and len(secret) != KEY_BYTES):
            raise errors.FailedPrecondition(
                f"the key {self._path} has format {format}, and this version reads {PLAIN} and {WRAPPED}; run the "
                "version that wrote it"
            )
        return format, secret


class CounterCipher:
    """Encrypts with AES-GCM, with a counter as nonce.

    The cipher's key is derived with a salt that is drawn at random for this object alone. So a counter never repeats
    a nonce (NIST SP 800-38D, 8.2.1), even if the files are replaced by an older copy: whoever opens them draws
    another salt. Random nonces would be limited to 2**32 messages per key (8.3), which a busy log reaches in days.
    """

    def __init__(self, key: DataKey, purpose: str, salt: bytes) -> None:
        self._cipher = key.derive(purpose, salt)
        self._next = 0

    def encrypt(self, data: bytes, about: bytes) -> tuple[int, bytes]:
        """Encrypt `data` and bind it to `about`; give the number that `decrypt` needs, and the encrypted bytes."""
        number = self._next
        self._next += 1
        return number, self._cipher.encrypt(_COUNTED.pack(number), data, about)

    def decrypt(self, number: int, sealed: bytes, about: bytes) -> bytes:
        """Give back what was sealed; raises `DecryptionFailed`."""
        return self._cipher.decrypt(_COUNTED.pack(number), sealed, about)
