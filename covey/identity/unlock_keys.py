"""Unlock keys, written as Docker's: `SWMKEY-1-` and 32 random bytes in base64 without padding.

Pure, except that keys and nonces use the randomness of the operating system. No error contains a key.
"""

import base64
import re
import secrets
import struct
import zlib
from dataclasses import dataclass
from typing import Self

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from covey.errors import InvalidArgument

_PREFIX = "SWMKEY-1-"
_KEY = re.compile(f"{_PREFIX}[A-Za-z0-9+/]{{43}}")
_MAGIC = b"COVEYLCK\x01"
_BODY = struct.Struct(f">{len(_MAGIC)}sQ12s48s")  # magic word, time, nonce, the wrapped key with its tag
_CRC = struct.Struct(">I")


def new_unlock_key() -> str:
    """Make an unlock key."""
    return _PREFIX + base64.b64encode(secrets.token_bytes(32)).decode().rstrip("=")


def parse_unlock_key(text: str) -> str:
    """Return a key without the white space that pasting adds. Raises `InvalidArgument` if it is none."""
    key = "".join(text.split())
    if not _KEY.fullmatch(key):
        raise InvalidArgument(
            f"invalid key string: an unlock key is {_PREFIX} and 43 more characters, and this has {len(key)} in all; "
            "`covey unlock-key` on a manager that is not locked shows it"
        )
    return key


def _cipher(unlock_key: str) -> AESGCM:
    return AESGCM(base64.b64decode(f"{unlock_key.removeprefix(_PREFIX)}="))


@dataclass(frozen=True, slots=True)
class WrappedKey:
    """A host key, encrypted with an unlock key at `since_ns`."""

    since_ns: int
    nonce: bytes
    encrypted: bytes

    @classmethod
    def wrap(cls, host_key: bytes, unlock_key: str, now_ns: int) -> Self:
        """Encrypt a host key."""
        nonce = secrets.token_bytes(12)
        return cls(now_ns, nonce, _cipher(unlock_key).encrypt(nonce, host_key, _MAGIC))

    def unwrap(self, unlock_key: str) -> bytes | None:
        """Return the host key, or None if it was wrapped with another unlock key."""
        try:
            return _cipher(unlock_key).decrypt(self.nonce, self.encrypted, _MAGIC)
        except InvalidTag:
            return None

    def encode(self) -> bytes:
        """Return the content of its file. The checksum tells a damaged file from a wrong key."""
        body = _BODY.pack(_MAGIC, self.since_ns, self.nonce, self.encrypted)
        return body + _CRC.pack(zlib.crc32(body))

    @classmethod
    def decode(cls, data: bytes) -> Self | None:
        """Undo `encode`; None if the data is damaged."""
        body = data[: _BODY.size]
        if not body.startswith(_MAGIC) or data[_BODY.size :] != _CRC.pack(zlib.crc32(body)):
            return None
        return cls(*_BODY.unpack(body)[1:])
