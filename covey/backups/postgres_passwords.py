"""Compares a password with what PostgreSQL has stored of it. Pure.

A trial login would not tell: the official image trusts its socket and loopback, and a task may have no other address.
"""

import hashlib
import hmac
import re
import stringprep
import unicodedata
from base64 import b64decode

_SCRAM = re.compile(rb"SCRAM-SHA-256\$(\d{1,7}):([\w+/=]+)\$([\w+/=]+):.*")


def is_password_of(user: bytes, password: bytes, stored: bytes) -> bool:
    """Tell whether `stored`, the user's `rolpassword`, was made of this password (RFC 5802, section 3, or MD5)."""
    if (found := _SCRAM.fullmatch(stored)) is None:
        return stored == b"md5" + hashlib.md5(password + user, usedforsecurity=False).hexdigest().encode()
    for each in {password, _prepared(password)}:  # the server takes it as it is if SASLprep prohibits it
        salted = hashlib.pbkdf2_hmac("sha256", each, b64decode(found[2]), int(found[1]))
        if hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest() == b64decode(found[3]):
            return True
    return False


def _prepared(password: bytes) -> bytes:
    """Map and normalize a password as SASLprep does (RFC 4013)."""
    text = password.decode(errors="replace")
    mapped = (" " if stringprep.in_table_c12(c) else "" if stringprep.in_table_b1(c) else c for c in text)
    return unicodedata.normalize("NFKC", "".join(mapped)).encode()
