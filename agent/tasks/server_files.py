"""Compares the files of database servers, by their locations (`io/file_identity.py`)."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import product

from .events import ServerFiles

_ONE_FAMILY = {"MariaDB", "MySQL"}  # either program opens the other's files


def is_within(path: str, outer: str) -> bool:
    """Tell whether a path is `outer`, or lies in it."""
    return f"{path}/".startswith(f"{outer.rstrip('/')}/")


def overlap(mine: Iterable[str], theirs: Iterable[str]) -> bool:
    """Tell whether one of these directories is, contains or lies in one of those."""
    return any(is_within(a, b) or is_within(b, a) for a, b in product(mine, theirs))


def same_database(title: str, other: str) -> bool:
    """Tell whether two servers use the same kind of files."""
    return title == other or {title, other} == _ONE_FAMILY


def conflicts(mine: Sequence[ServerFiles], theirs: Sequence[ServerFiles]) -> Iterator[bool]:
    """For each two servers that may use the same files, yield whether they certainly do. If not, there are none yet."""
    for a, b in product(mine, theirs):
        if overlap(a.locations, b.locations):
            if not (a.title and b.title):
                yield a.is_certain and b.is_certain
            elif same_database(a.title, b.title):
                yield a.is_certain or b.is_certain
