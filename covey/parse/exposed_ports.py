"""The ports that an image exposes, in the one form that Docker's clients read."""

import re
from collections import defaultdict
from collections.abc import Iterable

_PORTS = re.compile(r"(?:.*:)?([0-9]{1,5})(?:-([0-9]{1,5}))?(?:/([a-z]*))?")
_LAST_PORT = 65_535
_PROTOCOLS = ("tcp", "udp", "sctp")


def names_ports(word: str) -> bool:
    """Tell whether `single_ports` finds any in a word."""
    return _range(word) is not None


def single_ports(words: Iterable[str]) -> list[str]:
    """Return each port that words of EXPOSE name once, like `80/tcp`. A word that names none is left out.

    buildah keeps `8000-8002`, `53/UDP` and `8080:80` in an image as they were written. However many ranges overlap,
    each port is visited once, and only real protocols have ranges.
    """
    found = dict[str, None]()
    seen = defaultdict[str, bytearray](lambda: bytearray(_LAST_PORT + 1))
    for word in words:
        if named := _range(word):
            port, last, protocol = named
            if port == last:
                found[f"{port}/{protocol}"] = None
            else:
                while (port := seen[protocol].find(0, port, last + 1)) >= 0:
                    seen[protocol][port], found[f"{port}/{protocol}"] = 1, None
    return list(found)


def _range(word: str) -> tuple[int, int, str] | None:
    if (match := _PORTS.fullmatch(word.lower())) is None:
        return None
    first, last, protocol = int(match[1]), int(match[2] or match[1]), match[3] or "tcp"
    is_valid = first <= last <= _LAST_PORT and (first == last or protocol in _PROTOCOLS)
    return (first, last, protocol) if is_valid else None
