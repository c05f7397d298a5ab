"""Encrypts the values in etcd, and binds each to the key that it is stored at.

A value has flags, the number and the salt that decryption needs (see `manager.raft.io.keys.CounterCipher`), and the
encrypted bytes. Each process draws a salt of its own. So readers need a cipher for every leader there was, and cache
the last few.
"""

# shell: draws a random salt for its cipher

import secrets
import struct
from collections import OrderedDict

from covey.errors import FailedPrecondition
from manager.raft.io.keys import KEY_BYTES, SALT_BYTES, CounterCipher, DataKey, DecryptionFailed

from .layout import EntryPart, EtcdFormat, EtcdKeys, damaged, encode

_HEAD = struct.Struct(f">BQ{SALT_BYTES}s")
_SALTS_KEPT = 16


def nonce_of(value: bytes) -> bytes:
    """Give the beginning of an encrypted value, which no other value has."""
    return value[: _HEAD.size]


class ValueCipher:
    """Encrypts and decrypts one cluster's values. Only for one thread: two could use the same number."""

    def __init__(self, key: bytes, layout: EtcdKeys) -> None:
        if len(key) != KEY_BYTES:
            raise FailedPrecondition(
                "STATE/manager/store.msgpack has no key for the data in etcd; copy that file from another manager"
            )
        self._key = DataKey(key)
        self._layout = layout
        self._salt = secrets.token_bytes(SALT_BYTES)
        self._own_cipher = CounterCipher(self._key, "etcd", self._salt)
        self._other_ciphers: OrderedDict[bytes, CounterCipher] = OrderedDict()

    @property
    def format(self) -> bytes:
        """The value of the `format` key, by which managers see whether they have the right data key."""
        return encode(EtcdFormat(1, self._layout.cluster_id, self._key.fingerprint))

    def encrypt(self, key: bytes, part: EntryPart) -> bytes:
        """Give the value to store at a key."""
        flags = bytes((part.flags,))
        number, encrypted = self._own_cipher.encrypt(part.data, flags + self._layout.context(key))
        return _HEAD.pack(part.flags, number, self._salt) + encrypted

    def decrypt(self, key: bytes, value: bytes) -> EntryPart:
        """Decrypt a value; raises `Corrupt` if it is not what was stored at this key."""
        try:
            flags, number, salt = _HEAD.unpack_from(value)
            about = bytes((flags,)) + self._layout.context(key)
            return EntryPart(flags, self._cipher_for(salt).decrypt(number, value[_HEAD.size :], about))
        except (struct.error, DecryptionFailed) as error:
            raise damaged(key, type(error).__name__) from error

    def _cipher_for(self, salt: bytes) -> CounterCipher:
        if salt == self._salt:
            return self._own_cipher
        cipher = self._other_ciphers.pop(salt, None) or CounterCipher(self._key, "etcd", salt)
        self._other_ciphers[salt] = cipher
        if len(self._other_ciphers) > _SALTS_KEPT:
            self._other_ciphers.popitem(last=False)
        return cipher
