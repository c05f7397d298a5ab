"""Shortens a list of messages that end with the same remedies. Pure."""

import re
from collections import Counter
from collections.abc import Sequence

_HINT = "; hint: "
_VOLUME = re.compile(r"(covey volume (?:move|restore --node NODE)) [^ )]+")
_SERVICE = re.compile(r"(covey service start --empty) [^ )]+")


def split_shared_hints(messages: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the messages without the hints that several of them have, and each of those hints once.

    Hints count as the same if they differ only in the names of volumes and services.
    """
    hints = [
        _SERVICE.sub(r"\1 SERVICE", _VOLUME.sub(r"\1 VOLUME", each.partition(_HINT)[2])) for each in messages
    ]
    shared = [hint for hint, count in Counter(hints).items() if hint and count > 1]
    short = [
        each.partition(_HINT)[0] if hint in shared else each
        for each, hint in zip(messages, hints, strict=True)
    ]
    return short, [f"for the tasks that wait: {hint}" for hint in shared]
