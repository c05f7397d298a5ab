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
SHORT_LENGTH = 12  # what lists print, and DNS answers
ALPHABET = "0123456789abcdefghijklmnopqrstuvwxyz"
_DIGITS = bytes(ord(ALPHABET[byte % len(ALPHABET)]) for byte in range(256))


def new_id(rng: Random) -> str:
    """Create an identifier: two of them are equal as rarely as two numbers of 128 random bits."""
    return rng.randbytes(LENGTH).translate(_DIGITS).decode("ascii")


def is_id(text: str) -> bool:
    """Return whether `text` has the form of an identifier."""
    return len(text) == LENGTH and all(c in ALPHABET for c in text)


def abbreviates(text: str, id: str) -> bool:
    """Return whether `text` stands for an id in a spec: it has at least the characters that lists print.

    A shorter text is more likely a name that does not exist. Taken as an id, it would give a task another's secret.
    """
    return len(text) >= SHORT_LENGTH and id.startswith(text)


def short_id_text(noun: str, text: str) -> str:
    """Say why the short beginning of an id is refused in a spec."""
    return (
        f"there is no {noun} {text!r}; give a name that `covey {noun} ls` lists, "
        f"or at least {SHORT_LENGTH} characters of an id"
    )
