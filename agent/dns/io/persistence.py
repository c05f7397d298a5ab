"""Saves the DNS server's tables and resolvers for its next start: one file for each, below `RUN/dns`.

Files are replaced atomically. They are not synced to disk, as `RUN` and all containers end with a reboot anyway.
"""

import logging
import os
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

import msgspec

from covey.errors import InvalidArgument
from covey.model.networks.tables import NetworkTable

from ..feed import FeedMessage, Resolver

log = logging.getLogger(__name__)

_SUFFIX = ".msgpack"

StoredT = TypeVar("StoredT")


class OpenResolver(FeedMessage, frozen=True):
    """A resolver with its ports, which the next start uses again if they are free."""

    resolver: Resolver
    udp_port: int = 0
    tcp_port: int = 0


class Persistence:
    """Reads and writes the files. Writing has two steps, so that the slow one, `write`, can run in a thread."""

    def __init__(self, root: Path) -> None:
        self._tables = root / "tables"
        self._resolvers = root / "resolvers"
        self._changes: dict[Path, Callable[[], object] | None] = {}
        for folder in (self._tables, self._resolvers):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)

    def keep_table(self, network_id: str, table: Callable[[], NetworkTable]) -> None:
        """Save a table with the next write. `table` is called then, as the table may change many times before."""
        self._changes[_file(self._tables, network_id)] = table

    def drop_table(self, network_id: str) -> None:
        """Remove the table's file with the next write."""
        self._changes[_file(self._tables, network_id)] = None

    def keep_resolver(self, kept: OpenResolver) -> None:
        """Save a resolver with the next write."""
        self._changes[_file(self._resolvers, kept.resolver.task_id)] = lambda: kept

    def drop_resolver(self, task_id: str) -> None:
        """Remove the resolver's file with the next write."""
        self._changes[_file(self._resolvers, task_id)] = None

    def take_changes(self) -> dict[Path, bytes | None]:
        """Return the changes since the last call, for `write`."""
        changes, self._changes = self._changes, {}
        return {
            path: None if kept is None else msgspec.msgpack.encode(kept()) for path, kept in changes.items()
        }

    def tables(self) -> list[NetworkTable]:
        """Read all tables. A file that cannot be read is logged and removed: the agent sends the table again."""
        return _read_all(self._tables, NetworkTable)

    def resolvers(self) -> list[OpenResolver]:
        """Read all resolvers, in the same way."""
        return _read_all(self._resolvers, OpenResolver)


def write(changes: dict[Path, bytes | None]) -> None:
    """Write and remove files. Raises OSError at the first one that fails."""
    for path, data in changes.items():
        if data is None:
            path.unlink(missing_ok=True)
            continue
        beside = path.with_suffix(".new")
        descriptor = os.open(beside, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            file.write(data)
        beside.replace(path)


def _file(folder: Path, name: str) -> Path:
    if not name.isalnum() or not name.isascii():
        raise InvalidArgument(f"{name!r} is not a valid id: it must have only letters and digits")
    return folder / f"{name}{_SUFFIX}"


def _read_all(folder: Path, kind: type[StoredT]) -> list[StoredT]:
    decoder = msgspec.msgpack.Decoder(kind)
    found = []
    for path in sorted(folder.glob(f"*{_SUFFIX}")):
        try:
            found.append(decoder.decode(path.read_bytes()))
        except (msgspec.DecodeError, OSError) as error:
            log.warning("removing %s, which cannot be read (%s); the agent sends it again", path, error)
            path.unlink(missing_ok=True)
    return found
