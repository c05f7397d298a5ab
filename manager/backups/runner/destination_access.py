"""A manager's access to the destination of backups, and the locks that keep work on one series apart."""

# shell: runs restic, and waits for turns

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

from covey.backups.io.catalog import Catalog
from covey.errors import FailedPrecondition
from covey.model.backups import SeriesEntry
from manager.backups.destination import destination_in, destination_secret, secret_data
from manager.backups.shared_series import shared_series
from manager.backups.sources import BackupItem
from manager.store.store import Store


class DestinationAccess:
    """Gives access to the catalog, and tracks which series are in use.

    `attempts` has the running attempts and checks, by series. `as_owner` is a lock: take it to write with the owner's
    password, or to change that password.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._catalog: Catalog | None = None
        self._exclusive = set[str]()  # the series that commands have exclusive use of
        self._readers = Counter[str]()
        self.attempts = dict[str, tuple[BackupItem | None, asyncio.Task[None]]]()  # a check has no item
        self.as_owner = asyncio.Lock()
        self.restores = set[str]()  # the ids of those that this manager runs

    def catalog(self) -> Catalog:
        """Return the destination that the secret names now. Raises `FailedPrecondition` if there is none."""
        secret = destination_secret(self._store)
        destination = destination_in(secret, secret_data(self._store, secret))
        if self._catalog is None or self._catalog.destination != destination:
            self._catalog = Catalog(destination)
        return self._catalog

    async def listed(self, names: Iterable[str]) -> list[SeriesEntry]:
        """Read the series that these names mean, or all, with their backups. Those of shared volumes count too."""
        shared = {name: shared_series(self._store, name) for name in names}
        return await self.catalog().listed(shared, shared=shared)

    def busy(self) -> dict[str, BackupItem | None]:
        """Return the series for which no attempt may begin, each with the item of its running attempt, or else None."""
        return dict.fromkeys(self._exclusive) | {name: item for name, (item, _) in self.attempts.items()}

    def is_read(self, name: str) -> bool:
        """Tell whether a command is `reading` a series, so that none of its backups may be removed."""
        return name in self._readers

    @asynccontextmanager
    async def restoring(self, id: str) -> AsyncIterator[None]:
        """Run a restore in this block. After it, `BackupLoop` starts whatever is still stopped for it."""
        self.restores.add(id)
        try:
            yield
        finally:
            self.restores.discard(id)

    @asynccontextmanager
    async def reading(self, names: Iterable[str]) -> AsyncIterator[None]:
        """Keep the backups of some series from expiring while a command reads them. New backups are still made."""
        wanted = Counter(names)
        self._readers += wanted
        try:
            yield
        finally:
            self._readers -= wanted

    @asynccontextmanager
    async def holding(self, names: Iterable[str]) -> AsyncIterator[None]:
        """Get exclusive use of some series. Their attempts and checks are cancelled, and made again later."""
        wanted = set(names)
        if taken := sorted(wanted & self._exclusive):
            raise FailedPrecondition(
                f"another command is using series {taken[0]}; try again when that is done"
            )
        self._exclusive |= wanted
        try:
            if running := [task for name, (_, task) in self.attempts.items() if name in wanted]:
                for task in running:
                    task.cancel()
                await asyncio.wait(running)
            yield
        finally:
            self._exclusive -= wanted
