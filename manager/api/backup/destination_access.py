"""A manager's access to the destination of backups, and whose turn it is with each series."""

# shell: runs restic, and waits for turns

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

from covey.backups.io.catalog import Catalog
from covey.errors import FailedPrecondition
from covey.model.backups import SeriesEntry
from manager.backups.destination import destination_in, destination_secret, secret_data
from manager.backups.sources import Feed
from manager.store.store import Store


class DestinationAccess:
    """Who needs the owner's password to write, or changes it, holds `as_owner`."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._catalog: Catalog | None = None
        self._held = set[str]()  # the series that people's commands work on
        self._read = Counter[str]()
        self.attempts = dict[str, tuple[Feed | None, asyncio.Task[None]]]()  # a check has no feed
        self.as_owner = asyncio.Lock()

    def catalog(self) -> Catalog:
        """Return the destination that the secret names now. Raises `FailedPrecondition` if there is none."""
        secret = destination_secret(self._store)
        destination = destination_in(secret, secret_data(self._store, secret))
        if self._catalog is None or self._catalog.destination != destination:
            self._catalog = Catalog(destination)
        return self._catalog

    async def listed(self, names: Iterable[str]) -> list[SeriesEntry]:
        """Read the series that these names mean, or all, with their backups."""
        return await self.catalog().listed(list(names))

    def busy(self) -> dict[str, Feed | None]:
        """Return the series for which no attempt may begin, with the feeds of those that have one."""
        return dict.fromkeys(self._held) | {name: feed for name, (feed, _) in self.attempts.items()}

    def is_read(self, name: str) -> bool:
        """Tell whether a command reads a series that it does not hold."""
        return name in self._read

    @asynccontextmanager
    async def reading(self, names: Iterable[str]) -> AsyncIterator[None]:
        """Let the backups of some series go on, but without removing any."""
        wanted = Counter(names)
        self._read += wanted
        try:
            yield
        finally:
            self._read -= wanted

    @asynccontextmanager
    async def holding(self, names: Iterable[str]) -> AsyncIterator[None]:
        """Get exclusive use of some series. Their attempts and checks are cancelled, and made again later."""
        wanted = set(names)
        if taken := sorted(wanted & self._held):
            raise FailedPrecondition(
                f"another command works on series {taken[0]}; try again when that is done"
            )
        self._held |= wanted
        try:
            if running := [task for name, (_, task) in self.attempts.items() if name in wanted]:
                for task in running:
                    task.cancel()
                await asyncio.wait(running)
            yield
        finally:
            self._held -= wanted
