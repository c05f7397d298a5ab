"""Identifiers: 25 random digits and letters, never used again.

The types are distinct for readers and the type checker; at run time, each one is a string. The random generator
is an argument, so that code that decides stays deterministic.
"""

from random import Random
from typing import NewType

ClusterId = NewType("ClusterId", str)
NodeId = NewType("NodeId", str)
ServiceId = NewType("ServiceId", str)
RevisionId = NewType("RevisionId", str)
TaskId = NewType("TaskId", str)
NetworkId = NewType("NetworkId", str)
EndpointId = NewType("EndpointId", str)
SessionId = NewType("SessionId", str)

LENGTH = 25
ALPHABET = "0123456789abcdefghijklmnopqrstuvwxyz"
_DIGITS = bytes(ord(ALPHABET[byte % len(ALPHABET)]) for byte in range(256))


def new_id(rng: Random) -> str:
    """Create an identifier: two of them are equal as rarely as two numbers of 128 random bits."""
    return rng.randbytes(LENGTH).translate(_DIGITS).decode("ascii")


def is_id(text: str) -> bool:
    """Return whether `text` has the form of an identifier."""
    return len(text) == LENGTH and all(c in ALPHABET for c in text)
