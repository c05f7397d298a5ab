"""The ports that an image exposes, in the one form that Docker's clients read."""

import re
from collections.abc import Iterable

_PORTS = re.compile(r"(?:.*:)?([0-9]{1,5})(?:-([0-9]{1,5}))?(?:/([a-z]*))?")
_LAST_PORT = 65_535


def single_ports(words: Iterable[str]) -> list[str]:
    """Return each port that words of EXPOSE name once, like `80/tcp`. A word that names none is left out.

    buildah keeps `8000-8002`, `53/UDP` and `8080:80` in an image as they were written.
    """
    found = dict[str, None]()
    for word in words:
        if (match := _PORTS.fullmatch(word.lower())) and (last := int(match[2] or match[1])) <= _LAST_PORT:
            found |= {f"{port}/{match[3] or 'tcp'}": None for port in range(int(match[1]), last + 1)}
    return list(found)
