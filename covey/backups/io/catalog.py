"""The series of a destination, their keys and their whole backups. It knows nothing of a cluster."""

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Collection, Iterable
from contextlib import suppress
from datetime import tzinfo

from msgspec.structs import replace

from covey import limits
from covey.backups.destination import Repository
from covey.backups.retention import expired
from covey.backups.selection import series_meant
from covey.errors import FailedPrecondition, NotFound, Unauthenticated, Unavailable
from covey.io.waiting import cancel_and_wait
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource
from covey.model.specs import Retention

from .restic import Restic, ResticSnapshot

CATALOG = "catalog"
WHOLE = "whole"
_KEY_FILE = "key"
_ID_CHARS = 8  # as restic shows them
_LISTED_AT_ONCE = 3  # each restic takes a processor and 60 MB to derive its key


class Catalog:
    """One destination. It remembers the keys that it has read. Callers do one thing at a time with a series."""

    def __init__(self, destination: Repository) -> None:
        self.destination = destination
        self._restic = Restic(destination.below(CATALOG))
        self._keys = dict[str, str]()

    async def open(self, *, create: bool, hands_off: bool = False) -> bool:
        """Check that the password opens the catalog, and tell whether there was one.

        With `create`, one is made. One that exists is written to then, as a check, unless it is `hands_off`.
        """
        restic = Restic(self.destination.below(CATALOG), limits.backup_check_timeout_s)
        try:
            await (
                restic.keys() if create and not hands_off else restic.snapshots()
            )  # the first takes a lock, and so tries to write
        except NotFound:
            if create:
                await restic.create()
            return False
        except Unauthenticated:
            raise self._wrong_password() from None
        return True

    async def require(self) -> None:
        """Check, without writing, that there are backups which the password opens."""
        if not await self.open(create=False):
            raise NotFound(f"there are no backups at {self.destination.shown}; check RESTIC_REPOSITORY")

    def _wrong_password(self) -> FailedPrecondition:
        return FailedPrecondition(
            f"RESTIC_PASSWORD does not open the backups at {self.destination.shown}; give theirs. "
            "To change it, or complete an interrupted change, use `covey backup password`"
        )

    async def _entries(self) -> dict[str, ResticSnapshot]:
        """Read the newest entry of each series."""
        try:
            snapshots = await self._restic.snapshots()
        except Unauthenticated:
            raise self._wrong_password() from None
        except NotFound:
            raise Unavailable(
                f"the catalog of backups at {self.destination.shown} is gone; check the storage, or begin anew with "
                "`covey backup destination SECRET`"
            ) from None
        return {each.facts["series"]: each for each in snapshots if "series" in each.facts}

    async def series(self, *, removed: bool = False) -> list[SeriesEntry]:
        """List the series by name, without their backups. Those that were `removed` still have a repository."""
        entries = await self._entries()
        return [_entry(each) for _, each in sorted(entries.items()) if removed or "removed" not in each.facts]

    async def listed(self, names: Collection[str]) -> list[SeriesEntry]:
        """Read the series that these names mean, or all, with their backups."""
        found = await self.series()
        found = series_meant(found, names) if names else found
        backups = await self.backups(each.name for each in found)
        return [replace(each, backups=tuple(backups[each.name])) for each in found]

    async def repository(self, name: str) -> Repository:
        """Return a series with its own key, which is all that a node may have."""
        if name not in self._keys:
            if (entry := (await self._entries()).get(name)) is None:
                raise NotFound(f"there is no series {name}; `covey backup ls` lists them")
            self._keys[name] = await self._restic.read_text(entry.id, _KEY_FILE)
        return self.destination.below(name, self._keys[name])

    async def begin(self, series: SeriesEntry) -> None:
        """Make a series ready for backups. It completes what an earlier call has left undone."""
        entries = await self._entries()
        self._keys.pop(series.name, None)
        if (entry := entries.get(series.name)) is None:  # first, so that no repository is ever unknown
            await self._append(series, secrets.token_urlsafe(32), entry)
        elif "removed" in entry.facts:
            await self._append(series, (await self.repository(series.name)).password, entry)
        own, owner = await self.repository(series.name), Restic(self.destination.below(series.name))
        try:
            await Restic(own).snapshots()
        except NotFound:
            await owner.create()
            await owner.add_key(own.password)
        except Unauthenticated:
            await owner.add_key(own.password)

    async def _append(self, series: SeriesEntry, key: str, before: ResticSnapshot | None, *tags: str) -> None:
        async def data() -> AsyncIterator[bytes]:
            yield key.encode()

        at_ns = max(
            time.time_ns(), before.at_ns + 10**9 if before else 0
        )  # the newest counts, whatever the clock
        await self._restic.save(_KEY_FILE, data(), at_ns, (*_tags(series), *tags))
        self._keys[series.name] = key

    async def backups(self, names: Iterable[str]) -> dict[str, list[Backup]]:
        """List the whole backups of each series, the oldest first."""
        turns = asyncio.Semaphore(_LISTED_AT_ONCE)

        async def of(name: str) -> tuple[str, list[Backup]]:
            async with turns:
                try:
                    return name, _whole(await Restic(self.destination.below(name)).snapshots())
                except NotFound:  # it was never completed
                    return name, []
                except Unauthenticated:  # a change of the password is under way
                    return name, _whole(await Restic(await self.repository(name)).snapshots())

        listings = [asyncio.ensure_future(of(name)) for name in names]
        try:
            return dict(await asyncio.gather(*listings))
        finally:
            await cancel_and_wait(*listings)

    async def commit(
        self, name: str, snapshot_id: str, size_bytes: int
    ) -> tuple[Backup, list[ResticSnapshot]]:
        """Mark a snapshot as whole, now that its producer has succeeded. Returns it, and all snapshots of the series."""
        restic, mark = Restic(await self.repository(name)), f"saved-as={snapshot_id[:_ID_CHARS]}"
        await restic.add_tags(snapshot_id, (WHOLE, f"bytes={size_bytes}", mark))
        snapshots = await restic.snapshots()
        if not (made := _whole(each for each in snapshots if mark in (each.tags or ()))):
            raise Unavailable(
                f"the new backup is not in series {name}; check that all nodes reach the same storage"
            )
        return made[-1], snapshots

    async def unchanged(self, name: str, tag: str) -> tuple[Backup, list[ResticSnapshot]] | None:
        """Return what `commit` would, if the newest whole backup has this tag, which stands for its content."""
        snapshots = await Restic(await self.repository(name)).snapshots()
        newest = [each for each in snapshots if WHOLE in each.facts][-1:]
        return (_whole(newest)[0], snapshots) if newest and tag in (newest[0].tags or ()) else None

    async def retain(
        self,
        name: str,
        snapshots: Collection[ResticSnapshot],
        keep: Retention,
        zone: tzinfo,
        newest_id: str,
        *,
        prune: bool,
    ) -> None:
        """Remove the snapshots that are not whole, or have expired. With `prune`, also what failed attempts have left."""
        if (ids := to_forget(snapshots, keep, zone, newest_id)) or prune:
            await Restic(await self.repository(name)).forget(ids)

    async def remove(self, series: SeriesEntry, ids: Collection[str] = ()) -> None:
        """Remove these backups of a series, or else all, and the series from the list."""
        repository = await self.repository(series.name)
        with suppress(NotFound):  # it was never completed
            snapshots = await Restic(repository).snapshots()
            await Restic(repository).forget(
                [each.id for each in snapshots if not ids or each.id[:_ID_CHARS] in ids]
            )
        if not ids:
            await self._append(
                series, repository.password, (await self._entries()).get(series.name), "removed"
            )

    async def set_password_of(self, name: str, password: str) -> None:
        """Leave a series with its own key, and one for this password. It works whatever password it had."""
        restic = Restic(await self.repository(name))
        try:
            others = [key.id for key in await restic.keys() if not key.current]
        except NotFound:
            return
        except Unauthenticated:  # `begin` was interrupted before it added the key
            await Restic(self.destination.below(name)).add_key((await self.repository(name)).password)
            others = [key.id for key in await restic.keys() if not key.current]
        await restic.add_key(password)
        for id in others:
            await restic.remove_key(id)

    async def set_password(self, password: str) -> None:
        """Change the password of the catalog itself, after that of all series. This object is of no use afterwards."""
        await self._restic.change_password(password)


def to_forget(
    snapshots: Collection[ResticSnapshot], keep: Retention, zone: tzinfo, newest_id: str
) -> list[str]:
    """Select the ids of the snapshots that are not whole, or have expired. Only whole ones count for `keep`."""
    old = {each.id for each in expired(_whole(snapshots), keep, zone, newest_id)}
    return [each.id for each in snapshots if WHOLE not in each.facts or each.id[:_ID_CHARS] in old]


def _whole(snapshots: Iterable[ResticSnapshot]) -> list[Backup]:
    return [
        Backup(
            each.id[:_ID_CHARS],
            each.at_ns,
            int(size) if (size := each.facts.get("bytes", "")).isdecimal() else 0,
        )
        for each in snapshots
        if WHOLE in each.facts
    ]


def _tags(series: SeriesEntry) -> list[str]:
    source = series.source
    facts = {
        "series": series.name,
        "service": source.service,
        "place": source.place,
        "volume": source.volume,
        "lineage": source.lineage,
        "node": series.node.replace(",", ""),  # restic splits tags at commas
    }
    return [f"{key}={value}" for key, value in facts.items() if value]


def _entry(snapshot: ResticSnapshot) -> SeriesEntry:
    facts = snapshot.facts
    source = BackupSource(*(facts.get(key, "") for key in ("service", "place", "volume", "lineage")))
    return SeriesEntry(facts["series"], source, facts.get("node", ""))
