"""The secret of a login, and the digests of it that nodes get. Pure.

The secret has a line of `USER:PASSWORD` for each user. Proxies compare digests, so nodes are not sent the passwords.

A login always uses the newest version of its secret, even after a rollback or with `--no-roll`. A revocation asks
the nodes only if the secret is a login in the history of an existing service. It names a node that is down even if
that is denied routes, since the node may not have heard of the denial. A removed node cannot be asked, and must be
shut down.
"""

import re
from base64 import b64encode
from collections.abc import Iterator
from hashlib import sha256

from covey import limits

_HASH = re.compile(r"\$(apr1|1|2[abxy]?|5|6|y)\$.+\$.+|\{SHA\}.{27}=")


def login_fault(data: bytes) -> str:
    """Say why a secret cannot be a login, and what to do; empty if it can. Nothing of the data is quoted."""
    try:
        lines = list(_lines(data))
    except UnicodeDecodeError:
        return "it is not UTF-8; write a line of USER:PASSWORD for each user"
    if not lines:
        return "it has no user; write a line of USER:PASSWORD for each user"
    if len(lines) > limits.route_login_users_max:
        return (
            f"it has {len(lines)} users, more than the maximum of {limits.route_login_users_max}; remove some"
        )
    return next((f"line {number} {fault}" for number, line in lines if (fault := _line_fault(line))), "")


def _line_fault(line: str) -> str:
    user, _, password = line.partition(":")
    if not user or not password:
        return "lacks a user or a password; write USER:PASSWORD"
    if len(line.encode()) > limits.route_login_line_bytes_max:
        return f"has more than {limits.route_login_line_bytes_max} bytes; use a shorter password"
    if re.search(r"[\x00-\x1f\x7f]", line):
        return "has a control character, which no browser sends; remove it"
    if user != user.strip() or password != password.strip():
        return "has a space around the user or the password; remove it"
    if _HASH.fullmatch(password):
        return "has a hash as htpasswd writes it, which proxies cannot check; write the password itself"
    return ""


def _lines(data: bytes) -> Iterator[tuple[int, str]]:
    """Yield the lines that are not empty, with their numbers. Editors on Windows add a mark and carriage returns."""
    for number, line in enumerate(data.decode("utf-8-sig").split("\n"), 1):
        if line.strip():
            yield number, line.removesuffix("\r")


def login_digests(name: str, data: bytes) -> list[str]:
    """Return for each user the SHA-256 of `NAME:CREDENTIALS`, with these as a browser sends them (RFC 7617)."""
    if login_fault(data):
        return []
    sent = (b64encode(line.encode()).decode() for _, line in _lines(data))
    return sorted({sha256(f"{name}:{each}".encode()).hexdigest() for each in sent})
