"""Which harmless warnings the last deploy of a stack had. The next one leaves these out, whoever makes it.

A stack has no object of its own, so one of its services stores them, as digests.
"""

from collections.abc import Iterable
from hashlib import sha256

from covey.model.objects import Service

KNOWN_WARNINGS_MAX = 1000  # further ones are shown each time
DIGEST_CHARS = 10


def warning_digest(matter: str) -> str:
    """Identify a warning by what it is about, which must be the same on each machine."""
    return sha256(matter.encode(errors="replace")).hexdigest()[:DIGEST_CHARS]


def known_warnings(services: Iterable[Service]) -> frozenset[str]:
    """Return the digests that the services of a stack have."""
    return frozenset(digest for each in services for digest in each.known_warnings)
